"""The status names the successors, and planned changes foresee a VIP without a holder."""

import re
import time
import uuid
from pathlib import Path

import pytest

from lab import wait_until

FILE = "{file: @/ready}"


def placement(agent):
    return (agent.query("vips") or [{}])[0].get("placement", {})


def refusal(agent, status, *words):
    done = agent.afloat(*words)
    assert done.returncode == status, done.stdout + done.stderr
    return " ".join(done.stderr.split())


def with_files(stage, nodes, **options):
    """Each node has the file that its VIP requires."""
    cluster = stage.cluster(nodes=nodes, start=False)
    for agent in cluster.agents:
        agent.write(cluster.configuration(vip_options={"requires": f"[{FILE.replace('@', agent.directory)}]", **options}))
        Path(agent.directory, "ready").touch()
    cluster.start()
    wait_until(lambda: len(placement(cluster["n1"]).get("successors", [])) == nodes - 1, 20, "the successors")
    cluster.give_time_to_settle()
    return cluster


def test_the_named_successor_takes_over_and_an_unfit_standby_refuses_the_drain(stage):
    cluster = with_files(stage, 3, prefer="[n1, n3, n2]", failback="1s")
    n1, n2, n3 = cluster.agents
    wait_until(lambda: placement(n2) == {"successors": ["n3", "n2"], "excluded": []}, 10, "the order of `prefer`")
    Path(n3.directory, "ready").unlink()
    wait_until(lambda: placement(n1)["successors"] == ["n2", "n3"], 10, "n3 as the last resort")
    assert [(one["node"], one["reason"]) for one in placement(n1)["excluded"]] == [("n3", "requirements")]
    assert "if n1 fails, n2 takes VIP web" in n1.afloat("explain", "vip", "web").stdout
    n1.kill()
    assert cluster.wait_for_holder(other_than=n1) is n2
    wait_until(lambda: n2.holder() == "n2", 10, "the status of n2")
    assert "VIP web" in refusal(n2, 3, "drain", "n2")
    assert n2.query("status")["drains"] == []


@pytest.mark.slow
def test_a_run_and_a_reboot_keep_a_member_drained_that_has_lost_a_requirement(stage):
    cluster = with_files(stage, 2, prefer="[n1, n2]")
    n1, n2 = cluster.agents
    done = n1.afloat("rolling", "--label", "core", "--timeout", "5s", "--", "rm", f"{n2.directory}/ready")
    assert done.returncode == 4, done.stdout + done.stderr
    assert "fails the requirement" in " ".join((done.stdout + done.stderr).split())
    assert cluster.holders() == [n1]

    ready, boot = Path(n2.directory, "ready"), Path(n2.directory, "boot_id")
    ready.touch()
    assert n1.afloat("rolling", "--cancel").returncode == 0 and n1.afloat("undrain", "n2").returncode == 0
    wait_until(lambda: placement(n1)["excluded"] == [], 10, "an eligible n2")
    assert n1.afloat("drain", "n2", "--until-healthy").returncode == 0
    n2.stop()
    ready.unlink()
    boot.write_text(f"{uuid.uuid4()}\n")
    n2.start("unshare", "--mount", "sh", "-ec", f'mount --bind {boot} /proc/sys/kernel/random/boot_id; exec "$@"', "sh")
    wait_until(lambda: not n1.query("status")["drains"][0]["until_reboot"], 20, "the reboot")
    time.sleep(5)
    assert n1.query("status")["drains"]
    ready.touch()
    wait_until(lambda: not n1.query("status")["drains"], 20, "the end of the drain")


@pytest.mark.slow
def test_rolling_stops_at_a_member_that_loses_its_default_route(stage):
    cluster = with_files(stage, 2, prefer="[n1, n2]")
    n1, n2 = cluster.agents
    for host in cluster.lan.nodes:
        host.run("ip", "route", "add", "default", "via", cluster.lan.client.address)
    wait_until(lambda: all("route" in one["good"] for one in n1.query("vips")[0]["checks"]), 30, "the routes", every=0.3)
    done = n1.afloat("rolling", "--label", "core", "--timeout", "15s", "--", "ip", "-n", n2.host.namespace, "route", "del", "default")
    assert done.returncode == 4 and "has no IPv4 default route" in " ".join((done.stdout + done.stderr).split()), done
    assert cluster.holders() == [n1]


@pytest.mark.slow
def test_a_standby_foresees_the_loss_of_a_server_that_only_the_holder_reaches(stage):
    cluster = stage.cluster(nodes=2, backends=1, vip_options={"requires": "[{pool: app, strict: yes}]"})
    holder = cluster.holder()
    (standby,) = (agent for agent in cluster.agents if agent is not holder)
    cluster.lan.cut([standby.host], cluster.lan.backends)
    wait_until(lambda: standby.server_states() == {"b1": "down"}, 10, "the failed checks")
    assert "VIP web would have no holder" in refusal(standby, 1, "server", "app/b1", "maint")


@pytest.mark.slow
def test_no_command_leaves_a_strict_vip_without_a_holder_unless_forced(stage):
    cluster = stage.cluster(nodes=2, backends=2, vip_options={"requires": "[{pool: app, at_least: 2, strict: yes}]"})
    n1 = cluster["n1"]
    for words in (["maint"], ["drain"], ["weight", "0"]):
        assert "VIP web would have no holder" in refusal(n1, 1, "server", "app/b1", *words)
    assert n1.afloat("server", "app/b1", "weight", "5").returncode == 0

    whole = cluster.configuration()
    for file, cause in ((whole.replace("at_least: 2", "at_least: 3"), "would have no holder"), (whole.split("vips:")[0], "has no VIPs"),
                        (re.sub("servers: .*", "servers: {members: {label: wbe}, port: 80}", whole), "would have no holder")):
        n1.write(file)
        assert cause in refusal(n1, 2, "reload")
    n1.write(whole)

    assert n1.afloat("server", "app/b1", "maint", "--force").returncode == 0
    wait_until(lambda: cluster.holders() == [], 10, "the release")
    wait_until(lambda: n1.holder() is None, 10, "a status without a holder")
    assert n1.afloat("server", "app/b2", "maint").returncode == 0


@pytest.mark.slow
def test_a_backup_server_keeps_a_strict_vip(stage):
    cluster = stage.cluster(nodes=2, backends=2, start=False, vip_options={"requires": "[{pool: app, strict: yes}]"})
    backup = cluster.backends[1].address
    for agent in cluster.agents:
        agent.write(cluster.configuration().replace(f"b2: {backup}", f"b2: {{address: {backup}, backup: yes}}"))
    holder = cluster.start().wait_for_holder()
    wait_until(lambda: holder.server_states() == {"b1": "up", "b2": "backup"}, 10, "both servers")
    assert holder.afloat("server", "app/b1", "maint").returncode == 0
    assert "VIP web would have no holder" in refusal(holder, 1, "server", "app/b2", "maint")


@pytest.mark.slow
def test_an_outage_of_the_whole_pool_moves_nothing_although_the_holder_notices_it_first(stage):
    check = "{http: /healthz, every: 1s, timeout: 300ms, fast: 100ms, down: 500ms}"
    cluster = stage.cluster(nodes=2, backends=1, vip_options={"requires": "[{pool: app}]"}, pool_options={"check": check})
    holder = cluster.wait_for_holder()
    gains = sum(event["kind"] == "vip_gained" for agent in cluster.agents for event in agent.query("events"))
    for _ in range(3):
        cluster.backends[0].stop()
        wait_until(lambda: all(agent.server_states() == {"b1": "down"} for agent in cluster.agents), 10, "the outage")
        time.sleep(2)
        cluster.backends[0].start()
        wait_until(lambda: len(holder.query("vips")[0]["eligible"]) == 2, 10, "the recovery")
    assert sum(event["kind"] == "vip_gained" for agent in cluster.agents for event in agent.query("events")) == gains
