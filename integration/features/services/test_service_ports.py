"""Members notice a firewall that closes a port of a service on its leader."""

import os
import re
import sys
import time

import pytest

from lab import groups, invariant, wait_until

LISTEN = "import signal, socket; server = socket.create_server(('', 5672)); signal.pause()"
# Port 5672 accepts. 5673 never responds, like a UDP port behind a firewall. 5674 refuses, like that of a service that is starting.
FIREWALL = """table inet wall {
  chain in { type filter hook input priority 0; tcp dport 5673 drop; }
  chain out { type filter hook output priority 0; tcp sport 5672 tcp flags & syn == syn counter; }
}
"""


def leader(cluster):
    names = {next(iter(agent.query("services") or []), {}).get("leader") for agent in cluster.agents}
    return cluster[names.pop()] if len(names) == 1 and None not in names else None


def closed(agent):
    conditions = agent.query("status")["conditions"]
    return [(one["severity"], one["message"]) for one in conditions if one["code"] == "service_port_closed"]


@pytest.mark.slow
@pytest.mark.parametrize("vip", [", vip: web", ""], ids=["at the VIP", "at the member"])
def test_a_port_that_the_leaders_firewall_closes_is_named_on_every_node(stage, vip):
    run = "check: /bin/true, promote: /bin/true, demote: /bin/true, every: 200ms, demote_timeout: 1s"
    cluster = stage.cluster(cluster={"profile": "vm"},
                            extra=["services:", f"  job: {{run: {{{run}}}, ports: [5672, 5673, 5674]{vip}}}"])
    first = wait_until(lambda: leader(cluster), 20, "a leader")
    first.host.run("nft", "-f", "-", input=FIREWALL)
    first.host.start(sys.executable, "-c", LISTEN)
    wait_until(
        lambda: re.search(r"packets [1-9]", first.host.run("nft", "list chain inet wall out").stdout), 15, "an accepted probe")
    assert not any(closed(one) for one in cluster.agents)

    # Only the probes show a rule against some addresses.
    first.host.run("nft", "add rule inet wall in ip saddr 192.0.2.0/24 tcp dport 5672 drop")
    expected = [("degraded", f"service job: no member can reach TCP port 5672 of the leader {first.name}")]
    wait_until(lambda: all(closed(one) == expected for one in cluster.agents), 25, "the condition on every node", every=0.2)
    first.host.run("nft", "delete table inet wall")
    wait_until(lambda: not any(closed(one) for one in cluster.agents), 15, "the end of the condition", every=0.2)


@pytest.mark.slow
def test_a_leader_hands_over_if_it_rejects_its_programs_protocol_or_loses_its_route(stage):
    run = "run: {check: /bin/true, promote: /bin/true, demote: /bin/true, demote_timeout: 1s}"
    cluster = stage.cluster(start=False, heartbeat="100ms", cluster={"profile": "vm"},
                            extra=["services:", f"  job: {{{run}, ports: [5672], vip: web}}", f"  bare: {{{run}}}"])
    for host in cluster.lan.nodes:
        host.run("ip", "route", "add", "default", "via", cluster.lan.client.address)
    cluster.start()

    def connects():
        with cluster.lan.client.socket() as connection:
            connection.settimeout(1)
            return not connection.connect_ex((cluster.vip, 5672))

    def wait_for_leader(service, besides=None):
        def found():
            connects()
            names = [one.get("leader") for one in cluster["n1"].query("services") or [] if one["name"] == service]
            return next((agent for agent in cluster.agents if agent.name in names and agent is not besides), None)
        return wait_until(found, 40, f"a new leader of {service}", every=0.5)

    first = wait_for_leader("job")
    first.host.start(sys.executable, "-c", LISTEN)
    wait_until(connects, 10, "the program")
    for _ in range(8):
        assert connects()
        time.sleep(0.5)
    first.host.run("nft", "table inet wall { chain in { type filter hook input priority 0; tcp dport 5672 reject with tcp reset; }; }")
    assert "its firewall drops TCP port 5672" in str(wait_for_leader("job", besides=first).query("status"))

    first = wait_for_leader("bare")
    first.host.run("ip", "route", "del", "default")
    second = wait_for_leader("bare", besides=first)
    assert [one["subject"] for one in second.query("status")["conditions"] if one["code"] == "path_failing"] == [f"node/{first.name}"]
    assert "has no IPv4 default route" in " ".join(second.afloat("move", "bare", first.name).stderr.split())


def test_an_agent_in_a_private_cgroup_namespace_leads_only_programs_that_its_gate_reaches(stage, request):
    run = "check: /bin/true, promote: /bin/true, demote: /bin/true, every: 200ms, demote_timeout: 1s"
    cluster = stage.cluster(cluster={"profile": "vm"}, extra=["services:", f"  job: {{run: {{{run}}}, ports: [5672]}}"])
    agent, name = cluster["n3"], f"afloat-test-{os.getpid()}"
    # `ip netns exec` hides the control groups, but this process still sees them.
    files = " ".join(f"/proc/{os.getpid()}/root{file}" for file in groups.make(name))
    enter = ["sh", "-ec", 'for file in $0; do echo $$ > $file; done; exec unshare --cgroup "$@"', files]
    request.addfinalizer(lambda: (agent.stop(), groups.remove(name)))
    agent.stop()
    agent.start(*enter)
    inside = agent.host.start(*enter, sys.executable, "-c", LISTEN)
    wait_until(lambda: agent.afloat("move", "job", "n3").returncode == 0, 30, "the move", every=1)
    time.sleep(2.5)
    assert leader(cluster) is agent and "cgroup" not in agent.afloat("status").stdout
    inside.kill()
    inside.wait()

    agent.host.start(sys.executable, "-c", LISTEN)
    wait_until(lambda: "outside the agent's cgroup namespace" in agent.afloat("status").stdout, 15, "the warning", every=0.5)
    wait_until(lambda: leader(cluster) not in (None, agent), 20, "another leader", every=0.5)
    with invariant():
        assert agent.afloat("move", "job", "n3").returncode != 0


@pytest.mark.slow
def test_a_member_whose_pool_does_not_lead_to_the_leader_is_named(stage):
    cluster = stage.cluster(cluster={"profile": "vm"}, extra=[
        "services: {job: {run: {check: /bin/true, promote: /bin/true, demote: /bin/true}, ports: [5672], vip: web}}",
        'listeners: {job: {bind: ["127.0.0.1:5000"], mode: tcp, pool: job}}', "pools: {job: {servers: {service: job, role: leader}}}"])
    first = wait_until(lambda: leader(cluster), 20, "a leader")
    first.host.start(sys.executable, "-c", LISTEN)
    standby = next(one for one in cluster.agents if one is not first)
    # Google's guest agent adds such a route.
    standby.host.run("ip", "route", "add", "local", cluster.vip, "dev", "eth0")
    expected = [("degraded", f"service job: on {standby.name}, the pool with `role: leader` does not reach {first.name} at the VIP")]
    wait_until(lambda: closed(first) == expected, 30, "the condition", every=0.2)
    standby.host.run("ip", "route", "del", "local", cluster.vip, "dev", "eth0")
    wait_until(lambda: not closed(first), 15, "the end of the condition", every=0.2)
