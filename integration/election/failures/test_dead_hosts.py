"""Members whose hosts are switched off: nobody answers for their addresses, and the kernel keeps what is sent to them for seconds.

That must disturb neither the survivor's VIP nor what other members hear. No host that is off was ever on here, so that no neighbour
entry is left from before; `make bench-calm ARGS="--nodes 2 --off 1 --heartbeat 10ms"` does the same after a real takeover, for
minutes."""

import time

import pytest

from lab import Probe, wait_until

# The kernel gives an address up after three seconds, and begins again.
LONG_ENOUGH = 8
# A machine that is busy with other tests may stand still for longer than the default detection time of 35 ms.
PATIENT = {"dead_after": 20, "alone_after": "1s"}
NETWORKS = {
    "IPv4": {},
    "IPv6": {"ipv6": True, "member": lambda node: node.address6},
    "two interfaces": {
        "second": True, "interface": "[eth0, eth1]", "member": lambda node: f"{{address: [{node.address}, {node.second_address}]}}"},
}


def only(cluster, count):
    """Starts the first `count` agents; the other hosts are off."""
    for agent in cluster.agents[count:]:
        cluster.lan.pull_cable(agent.host)
        if agent.host.has_second_interface():
            cluster.lan.pull_cable(agent.host, second=True)
    for agent in cluster.agents[:count]:
        agent.start()
    return cluster.agents[:count]


@pytest.mark.parametrize("transport", ["multicast", "unicast"])
@pytest.mark.parametrize("network", [name if name == "IPv4" else pytest.param(name, marks=pytest.mark.slow) for name in NETWORKS])
@pytest.mark.quiet
def test_the_survivor_serves_while_all_others_are_off(stage, network, transport):
    cluster = stage.cluster(start=False, cluster={**PATIENT, "transport": transport}, **NETWORKS[network])
    (survivor,) = only(cluster, 1)
    cluster.wait_for_holder()
    with Probe(cluster.lan.client, cluster.vip) as probe:
        time.sleep(LONG_ENOUGH)
        probe.assert_unharmed()
    status = survivor.query("status")
    assert not [text for text in status["warnings"] if "refused" in text or "cannot send VIP" in text], status["warnings"]


@pytest.mark.slow
def test_two_that_live_hear_each_other_beside_two_that_are_off(stage):
    cluster = stage.cluster(nodes=4, start=False, cluster={**PATIENT, "dead_after": 100, "transport": "unicast"}, heartbeat="2ms")
    one, two = only(cluster, 2)
    holder = wait_until(lambda: cluster.agreed([one, two]), 20, "agreement")
    time.sleep(LONG_ENOUGH)
    assert cluster.agreed([one, two]) is holder
    for agent in (one, two):
        events = agent.query("events")
        assert not [event for event in events if event["kind"] == "member_dead"], events
