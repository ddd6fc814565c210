"""A holder whose own system refuses its heartbeats and keeps those of the others away falls silent, since they take over."""

import time

import pytest

from lab import wait_until

FIREWALL = """table inet lab {
 chain out { type filter hook output priority 0; udp dport 7076 drop; }
 chain in { type filter hook input priority 0; udp dport 7076 drop; }
}"""

UNICAST = {"transport": "unicast", "dead_after": 20, "alone_after": "1s"}


def answers(cluster, agent):
    """Whether this node answers for the VIP, whoever else does."""
    client = cluster.lan.client
    client.run("ip", "neigh", "replace", cluster.vip, "lladdr", agent.host.mac(), "dev", "eth0", "nud", "permanent")
    return client.run("ping", "-c", "1", "-W", "1", cluster.vip, check=False).returncode == 0


def silence(host, fault):
    if fault == "firewall":
        host.run("nft", "-f", "-", input=FIREWALL)
    else:
        host.run("ip", "addr", "del", f"{host.address}/24", "dev", "eth0")


@pytest.mark.parametrize("fault", ["firewall", "no own address"])
def test_a_holder_that_can_neither_send_nor_hear_falls_silent(stage, fault):
    cluster = stage.cluster(nodes=2, cluster=UNICAST)
    holder = cluster.wait_for_holder()
    (other,) = [agent for agent in cluster.agents if agent is not holder]
    assert answers(cluster, holder) and not answers(cluster, other)
    silence(holder.host, fault)
    wait_until(lambda: answers(cluster, other), 20, "a successor")
    for _ in range(3):
        time.sleep(1)
        assert answers(cluster, other) and not answers(cluster, holder)


@pytest.mark.parametrize("fault", ["firewall", "no own address"])
def test_a_node_that_starts_so_takes_no_vip_beside_its_holder(stage, fault):
    """As one whose address comes late, by DHCP."""
    cluster = stage.cluster(nodes=2, start=False, cluster=UNICAST)
    late, holder = cluster.agents
    holder.start()
    cluster.wait_for_holder()
    silence(late.host, fault)
    late.start()
    for _ in range(5):
        time.sleep(1)
        assert answers(cluster, holder) and not answers(cluster, late)
