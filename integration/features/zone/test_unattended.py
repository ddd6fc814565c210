"""Servers without an operator: late cores, new installations, machines that vanish, and their own reboots."""

import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from lab import wait_until
from lab.zone import QUICK_CHECK, Application, ask, pool, refused, succeeded

ZONE = {"pools": {"app": pool(), "all": f"{{servers: {{members: {{label: app, core: yes}}, port: 8080}}, check: {QUICK_CHECK}}}"}}


@pytest.mark.slow
def test_a_reload_refuses_a_busy_port_for_servers(zone):
    with zone["n1"].host.socket() as taken:
        taken.bind(("0.0.0.0", 7177))
        taken.listen()
        zone["n1"].write(zone.configuration(cluster={"zone_port": 7177}))
        assert ":7177" in refused(zone["n1"].afloat("reload"))
    zone.reload()


@pytest.mark.slow
def test_a_join_waits_for_the_core_and_can_start_drained(zone):
    invitation, server = zone.invite("app"), zone.server()
    server.host.run("ip", "route", "add", "unreachable", "192.0.2.8/29")
    with ThreadPoolExecutor() as threads:
        joining = threads.submit(server.join, [*invitation, "--wait", "30s", "--drained"])
        time.sleep(1)
        server.host.run("ip", "route", "del", "unreachable", "192.0.2.8/29")
        done = joining.result()
    assert done.returncode == 0 and "waiting: cannot join" in done.stderr, done.stderr
    server.start()
    zone.wait_for_state(server.name, "drained")
    wait_until(lambda: server.afloat("undrain").returncode == 0, 20, "the end of the drain")
    zone.wait_for_answers([server])


@pytest.mark.slow
def test_a_pool_takes_the_members_beside_a_label(zone):
    (server,) = zone.add(1)
    application = Application(zone["n2"].host)
    zone.wait_for_answers([server, zone["n2"]], port=81)
    succeeded(zone["n1"].afloat("drain", "n2"))
    zone.wait_for_answers([server], port=81)
    succeeded(zone["n1"].afloat("undrain", "n2"))
    zone.wait_for_answers([server, zone["n2"]], port=81)
    application.stop()


@pytest.mark.slow
def test_a_new_installation_replaces_an_unreachable_server_once(zone):
    (old,) = zone.add(1)
    invitation, new = zone.invite(options=["--replace", old.name]), zone.server()
    assert "still reachable" in refused(new.join(invitation, old.name))
    old.kill()
    succeeded(new.join([*invitation, "--wait", "20s"], old.name))
    row = zone.rows()[old.name]
    assert (row["address"], row["labels"]) == (new.host.address, ["app"])
    assert "another server is called" in refused(zone.server().join(invitation, old.name))
    old.start()
    wait_until(lambda: not old.key_file.exists(), 20, "the end of the old key")


@pytest.mark.slow
def test_a_server_queues_for_its_reboot_and_returns_when_it_is_healthy(zone):
    first, second, _ = zone.add(3)
    succeeded(first.afloat("drain"))
    assert second.afloat("drain", "--queue", "--queue-timeout", "0s").returncode == 3
    draining = second.host.start(f"{second.programs}/afloat", "drain", "--queue", "--until-healthy", "--socket", second.socket,
                                 log="drain.log")
    output = Path(second.directory, "drain.log")
    wait_until(lambda: "waiting: " in output.read_text(), 20, "the queued drain")
    succeeded(first.afloat("undrain"))
    assert draining.wait(60) == 0, output.read_text()
    second.stop()
    second.application.stop()
    boot = Path(second.directory, "boot_id")
    boot.write_text(f"{uuid.uuid4()}\n")
    second.start("unshare", "--mount", "sh", "-ec", f'mount --bind {boot} /proc/sys/kernel/random/boot_id; exec "$@"', "sh")
    wait_until(lambda: not ask(zone["n1"], "drains")[0]["until_reboot"], 20, "the reboot")
    time.sleep(2)
    assert ask(zone["n1"], "drains")[0]["until_healthy"]
    second.application.start()
    zone.wait_for_state(second.name, "alive")
    assert not any("operator" in one["cause"] for agent in zone.agents for one in ask(agent, "events")
                   if (one["kind"], one["subject"]) == ("undrained", second.name))


@pytest.mark.slow
def test_vanished_servers_are_forgotten_unless_half_are_gone(zone):
    servers = zone.add(4)
    zone.reload(cluster={"forget_after": "5s"})
    for server in servers[:2]:
        server.kill()
        server.application.stop()
    time.sleep(8)
    assert len(zone.rows()) == 4
    servers[1].start()
    zone.wait_for_state(servers[1].name, "alive")
    time.sleep(2)
    assert len(zone.rows()) == 4, "the time starts anew after an outage"
    zone.wait_for_state(servers[0].name, None)
    assert set(zone.rows()) == {server.name for server in servers[1:]}
    zone.reload()


@pytest.mark.slow
def test_one_of_two_servers_is_forgotten_unless_it_is_drained_or_still_serves(zone):
    first, second = zone.add(2)
    zone.reload(cluster={"forget_after": "5s"})
    succeeded(first.afloat("drain"))
    first.kill()
    time.sleep(10)
    assert len(zone.rows()) == 2
    succeeded(zone["n1"].afloat("undrain", first.name))
    time.sleep(5)
    assert len(zone.rows()) == 2, "its application passes the checks"
    first.application.stop()
    zone.wait_for_state(first.name, None)
    assert set(zone.rows()) == {second.name}
    zone.reload()


@pytest.mark.slow
def test_a_reboot_does_not_end_an_operators_drain(zone):
    server, _ = zone.add(2)
    reboot, repair = ["--until-healthy", "--reason", "updates"], ["--reason", "bad RAM"]
    for node in (server, zone["n3"]):
        for order in ([repair, reboot], [reboot, repair]):
            for options in order:
                succeeded(node.afloat("drain", "--detach", *options))
            (drain,) = ask(zone["n1"], "drains")
            assert drain["reason"] == "bad RAM" and not drain["until_reboot"] and not drain.get("until_healthy")
            succeeded(node.afloat("undrain"))


@pytest.mark.slow
def test_a_replacement_that_joins_drained_stays_drained(zone):
    old, _ = zone.add(2)
    succeeded(old.afloat("drain", "--until-healthy"))
    old.kill()
    succeeded(zone.server().join([*zone.invite(options=["--replace", old.name]), "--wait", "20s", "--drained"], old.name))
    wait_until(lambda: "--drained" in ask(zone["n1"], "drains")[0]["reason"], 10, "the new drain")
    assert not ask(zone["n1"], "drains")[0].get("until_healthy")
