"""Servers that come and go: terminations, strangers at freed addresses, recycled names, and many that leave at once."""

import json
import os
import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import invariant, wait_until
from lab.zone import ask, refused, succeeded, wait_for_words


def wait_until_lost(zone, server):
    wait_until(lambda: all(zone.rows(agent)[server.name]["lost"] for agent in zone.running()), 20, f"the loss of {server.name}", every=0.1)


def responders(zone):
    return set(zone.lan.client.run("curl", "-s", "-m", "1", "--noproxy", "*", f"http://{zone.vip}/[1-30]", check=False).stdout.split())


def test_a_stranger_at_a_freed_address_gets_no_client_from_any_member(zone):
    gone, other = zone.add(2)
    zone["n3"].stop()
    gone.terminate()
    wait_until_lost(zone, gone)
    stranger = zone.heir(gone, "stranger")
    # n3 has missed the loss, and n2 has it on its disk.
    zone["n2"].stop()
    zone["n2"].start(), zone["n3"].start()
    zone.wait_for_core()
    wait_until_lost(zone, gone)
    for agent in zone.agents:
        wait_until(lambda agent=agent: agent.afloat("move", "web", agent.name).returncode == 0 or zone.holder() is agent, 20, "the move")
        time.sleep(1)
        seen = responders(zone)
        with invariant():
            assert stranger.name not in seen
        assert seen == {other.name}
    assert "unreachable, lost" in succeeded(zone["n1"].afloat("members", "--all"))
    gone.start()
    zone.wait_for_answers([stranger, other])


@pytest.mark.slow
def test_an_outage_of_the_members_costs_no_server_without_an_agent_its_place(zone):
    servers = zone.add(2)
    for server in servers:
        server.kill()
    time.sleep(34)
    for server in servers:
        zone.lan.silence(server.host)
    wait_until(lambda: all(row["down"] for agent in zone.agents for row in zone.rows(agent).values()), 20, "servers that are down")
    time.sleep(4)
    for server in servers:
        zone.lan.restore(server.host)
    zone.wait_for_answers(servers)


@pytest.mark.slow
def test_a_new_machine_waits_for_a_recycled_name(zone):
    old, *others = zone.add(3)
    invitation = zone.invite("app")
    assert "--replace" in refused(zone.server().join([*invitation, "--wait", "1m"], old.name))
    zone.reload(cluster={"forget_after": "5s"})
    assert "cluster.forget_after" in refused(zone.server().join(invitation, old.name))
    old.terminate()
    new = zone.heir(old, old.name)
    succeeded(new.join([*invitation, "--wait", "1m"]))
    new.start()
    zone.wait_for_answers([new, *others])
    zone.reload()


@pytest.mark.slow
def test_many_servers_leave_at_once_without_a_failed_request(zone):
    *leaving, last = zone.add(4)
    succeeded(last.afloat("drain", "--detach"))
    assert leaving[0].afloat("leave", "--wait", "0s").returncode == 3
    succeeded(last.afloat("undrain"))

    def scale_in(server):
        succeeded(server.afloat("leave"))
        server.terminate()

    with zone.traffic() as traffic, ThreadPoolExecutor() as threads:
        list(threads.map(scale_in, leaving))
        seen = traffic.stop()
    assert seen["requests"] > 0 and seen["failed"] == 0, seen
    assert set(zone.rows()) == {last.name}


@pytest.mark.slow
def test_a_leave_goes_before_the_next_server_of_a_run(zone):
    *targets, leaving = zone.add(4)
    n1 = zone["n1"]
    succeeded(n1.afloat("rolling", "--node", *(one.name for one in targets), "--detach", "--", "sleep", "2"))
    wait_until(lambda: ask(n1, "drains"), 20, "the run's first drain")
    succeeded(leaving.afloat("leave"))
    assert ask(n1, "rolling")["done"] < len(targets)
    assert "3 of 3 done" in succeeded(n1.afloat("rolling"))


@pytest.mark.slow
def test_a_run_skips_an_earlier_loss_and_can_skip_one_during_its_turn(zone):
    early, during, _, _ = zone.add(4)
    n1 = zone["n1"]
    early.terminate()
    command = ["sh", "-c", f'[ "$AFLOAT_NODE" != {during.name} ]']
    done = n1.afloat("rolling", "--node", *(one.name for one in zone.servers[-4:]), "--timeout", "20s", "--", *command)
    assert done.returncode == 4 and f"{early.name}: skipped: it was unreachable and down before its turn" in done.stdout, done.stdout
    during.terminate()
    done = n1.afloat("rolling", "--resume", "--skip")
    assert done.returncode == 7 and "2 of 4 done" in done.stdout, done.stdout
    assert ask(n1, "drains") == []


@pytest.mark.slow
def test_no_view_hides_one_fact_behind_another(zone):
    server, _ = zone.add(2)
    n1 = zone["n1"]
    wait_until(lambda: server.afloat("status").returncode == 0, 20, "the status OK")
    on_server, on_member = (json.loads(succeeded(one.afloat("members", "--json"))) for one in (server, n1))
    assert [[one[key] for key in ("name", "address", "role", "state")] for one in on_server] == [
        [one[key] for key in ("name", "address", "role", "state")] for one in on_member]
    server.application.stop()
    wait_for_words(server, "this server is down in pool app")
    assert server.afloat("status").stdout.startswith("DEGRADED")
    succeeded(server.afloat("drain", "--detach"))
    wait_until(lambda: "app drain and down" in n1.afloat("members", "--all").stdout, 20, "a drained server that is down")
    server.kill()
    wait_until(lambda: server.name in n1.afloat("members", "--state", "unreachable").stdout, 20, "a drained, unreachable server")
    assert "1 both drained and unreachable" in n1.afloat("members").stdout


@pytest.mark.parametrize("command", ["members --all", "status", "vips", "pools", "listeners"])
def test_tables_fit_a_terminal(zone, command):
    zone.add(1)
    n1 = zone["n1"]
    shell = f"stty cols 80 rows 24; {n1.programs}/afloat {command}"
    text = n1.host.run("script", "-qc", shell, "/dev/null", input="", env=dict(os.environ, AFLOAT_SOCKET=n1.socket, NO_COLOR="1")).stdout
    rows = [line for line in text.splitlines() if re.search(r"\S  ", line)]
    assert rows and max(map(len, rows)) <= 80, text
