"""A standby that could not serve is found before the failover, and a stall is called a stall."""

import json
import os
import signal
import time
from pathlib import Path

import pytest

from lab import wait_until
from lab.zone import ask

CLOSED = """table inet filter { chain input { type filter hook input priority 0; policy drop;
  iif lo accept; ct state established,related accept; meta l4proto igmp accept; udp dport 7076 accept; tcp dport 7076 accept; }; }
"""
PRIVATE = {"second": True, "interface": "eth1", "member": lambda node: node.second_address, "vip_options": {"interface": "eth0"}}


def reasons(agent):
    return "; ".join(agent.query("status")["reasons"])


def unmet(agent):
    return [one["requirement"] for one in agent.query("vips")[0]["requires"] if not one["met"]]


@pytest.mark.slow
def test_a_closed_listener_is_named_by_the_doctor_and_on_every_node(stage):
    cluster = stage.cluster(nodes=2, backends=1, heartbeat="100ms")
    standby = next(one for one in cluster.agents if one is not cluster.holder())
    standby.host.run("nft", "-f", "-", input=CLOSED)
    findings = standby.query("doctor", "--config", standby.configuration, "--for", "1s")["findings"]
    assert any(one["level"] == "failure" and "client connections to listener web" in one["message"]
               and "port 80" in one["remedy"] for one in findings)
    words = f"{standby.name} cannot serve clients: its firewall drops TCP port 80"
    wait_until(lambda: all(words in reasons(one) for one in cluster.agents), 30, words, every=0.3)
    refused = cluster.holder().afloat("drain")
    assert refused.returncode == 3 and words in refused.stderr
    standby.host.run("nft", "flush", "ruleset")
    wait_until(lambda: not any(map(reasons, cluster.agents)), 15, "status OK", every=0.3)
    assert standby.query("listeners")[0]["accepted"] == 0, "a probe is no connection"


@pytest.mark.slow
def test_a_failover_passes_over_a_preferred_standby_with_a_closed_listener(stage):
    cluster = stage.cluster(backends=1, heartbeat="100ms", vip_options={"prefer": "[n1, n2, n3]", "failback": "at_once"})
    cluster["n2"].host.run("nft", "-f", "-", input=CLOSED)
    wait_until(lambda: "ports" in unmet(cluster["n2"]) and cluster.agreed() is cluster["n1"], 30, "n2 to know")
    assert cluster["n1"].afloat("move", "web", "n2").returncode != 0
    cluster.lan.silence(cluster["n1"].host)
    wait_until(lambda: cluster["n3"].holder() == "n3", 10, "the VIP on n3")
    time.sleep(4)
    assert cluster["n2"].holder() == "n3"


@pytest.mark.slow
def test_a_standby_with_a_closed_listener_is_eligible_when_no_other_node_is(stage):
    cluster = stage.cluster(nodes=2, backends=1, heartbeat="100ms")
    holder = cluster.holder()
    standby = next(one for one in cluster.agents if one is not holder)
    standby.host.run("nft", "-f", "-", input=CLOSED)

    def is_served():
        return not cluster.lan.client.run("curl", "-sf", "-m", "2", "--noproxy", "*", f"http://{cluster.vip}/", check=False).returncode

    wait_until(lambda: is_served() and "ports" in unmet(standby), 30, "the standby to know", every=0.3)
    assert holder.afloat("drain", "--force", "--yes", "--deadline", "10s").returncode == 0
    assert cluster.wait_for_holder() is standby
    assert holder.afloat("undrain").returncode == 0
    wait_until(lambda: is_served() and cluster.agreed() is holder, 30, "the VIP to leave the node whose client fails")


@pytest.mark.slow
def test_a_standbys_rules_are_read_for_the_interface_of_the_vip(stage):
    cluster = stage.cluster(nodes=2, backends=1, heartbeat="100ms", **PRIVATE)
    holder = cluster.holder()
    standby = next(one for one in cluster.agents if one is not holder)
    standby.host.run("nft", "-f", "-", input=CLOSED.replace("iif lo accept", "iif { lo, eth1 } accept"))
    words = f"{standby.name} cannot serve clients: its firewall drops TCP port 80"
    wait_until(lambda: words in reasons(holder), 30, words, every=0.3)
    assert words in holder.afloat("drain").stderr


@pytest.mark.slow
def test_with_two_interfaces_a_drain_covers_the_public_address_and_a_cut_is_blamed_on_both(stage):
    own = ["  own:", "    servers: {a: 192.0.2.11:81, b: 192.0.2.12:81}", "    check: none"]
    cluster = stage.cluster(nodes=2, backends=1, heartbeat="100ms", pools=own, listeners=['  own: {bind: ["*:82"], pool: own}'], **PRIVATE)
    holder = cluster.holder()
    standby = next(one for one in cluster.agents if one is not holder)
    assert "direct cable" in holder.afloat("check", str(holder.configuration)).stdout
    assert standby.afloat("drain").returncode == 0
    wait_until(lambda: [one["member"] for pool in holder.query("pools") for one in pool["servers"] if one["state"] == "drain"]
               == [standby.name], 5, "the drain of its server")
    assert standby.afloat("undrain").returncode == 0
    time.sleep(5)
    cluster.lan.partition([holder.host], [standby.host])
    wait_until(lambda: f"{standby.name} may be cut off" in reasons(holder), 50, "the cut", every=0.3)
    assert holder.afloat("drain").returncode == 3


@pytest.mark.slow
def test_a_holder_whose_firewall_closes_only_the_vip_is_degraded_until_clients_fail(stage):
    cluster = stage.cluster(nodes=2, backends=1, heartbeat="100ms", cluster={"paths": "report"})
    holder = cluster.holder()
    holder.host.run("nft", "add table inet own; add chain inet own in { type filter hook input priority 0; }; "
                           f"add rule inet own in ip daddr {cluster.vip} tcp dport 80 drop")
    wait_until(lambda: f"its firewall drops TCP port 80 at {cluster.vip}" in reasons(holder), 30, "the closed VIP", every=0.3)
    assert holder.query("status")["verdict"] == "DEGRADED"


@pytest.mark.slow
def test_a_standby_that_reaches_no_server_is_named_and_gets_no_drain(stage):
    cluster = stage.cluster(nodes=2, backends=1, heartbeat="100ms")
    holder = cluster.holder()
    standby = next(one for one in cluster.agents if one is not holder)
    standby.host.run("ip", "route", "add", "unreachable", cluster.lan.backends[0].address)
    words = f"{standby.name} cannot serve clients: it cannot reach any server of pool app"
    wait_until(lambda: words in reasons(holder), 40, words, every=0.3)
    assert words in holder.afloat("drain").stderr and holder.holder() == holder.name
    holder.stop()
    wait_until(lambda: standby.holder() == standby.name, 10, "the last resort")
    holder.start()
    wait_until(lambda: standby.holder() == holder.name, 30, "the VIP to leave the node without servers", every=0.3)


@pytest.mark.slow
def test_a_standby_without_the_holders_listener_is_named(stage):
    cluster = stage.cluster(nodes=2, backends=1, heartbeat="100ms")
    holder = cluster.holder()
    standby = next(one for one in cluster.agents if one is not holder)
    file = Path(standby.configuration)
    file.write_text(file.read_text().replace("*:80", "*:81"))
    assert standby.afloat("reload").returncode == 0
    wait_until(lambda: "has no listener on port 80" in reasons(holder), 30, "the lacking listener", every=0.3)


@pytest.mark.slow
def test_a_key_that_would_stop_the_next_start_is_named(stage):
    agent = stage.cluster(nodes=2, heartbeat="100ms").holder()
    for key in Path(agent.configuration).parent.glob("*.key"):
        key.chmod(0o640)
    status = agent.query("status")
    assert status["verdict"] == "DEGRADED"
    assert any("would fail at its next start" in one and "chmod 600" in one for one in status["reasons"])


@pytest.mark.slow
def test_a_node_that_stood_still_is_not_said_to_start(stage):
    cluster = stage.cluster(nodes=2, heartbeat="50ms", vip_options={"announce": "1s"})
    holder = cluster.holder()
    elector, seen = holder.elector, set()
    for number in (signal.SIGSTOP, signal.SIGCONT):
        for pid in (holder.pid, elector):
            os.kill(pid, number)
        time.sleep(0.4 if number == signal.SIGSTOP else 0)
    for _ in range(40):
        seen |= {json.dumps([status["reasons"], status["warnings"]]) for status in (ask(one, "status") for one in cluster.agents)}
        time.sleep(0.05)
    assert not [one for one in seen if "is starting" in one or "is restarting" in one or "buffer space" in one], seen
    assert any(event["kind"] == "vip_lost" for event in holder.query("events"))
