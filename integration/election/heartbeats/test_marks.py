"""How heartbeats are marked for this host's queues and for switches."""

import pytest

from lab import Cluster

RULES = """table inet lab {
  chain out {
    type filter hook output priority 0;
    udp dport 7076 meta priority != 0:6 counter comment "priority"
    udp dport 7076 ip dscp != cs6 counter comment "dscp"
    udp dport 7076 ip6 dscp != cs6 counter comment "dscp6"
    udp dport 7076 udp sport != 7076 counter comment "port"
  }
}
"""


@pytest.mark.parametrize("transport", ["multicast", "unicast"])
@pytest.mark.parametrize("family", ["IPv4", "IPv6"])
def test_heartbeats_leave_as_network_control_and_from_their_port(stage, family, transport):
    six = family == "IPv6"
    lan = stage.lan(nodes=2, ipv6=six)
    node = lan.nodes[0]
    node.run("nft", "-f", "-", input=RULES)
    cluster = Cluster(lan, cluster={"transport": transport}, member=lambda host: host.address6 if six else host.address)
    stage.item.clusters.append(cluster)
    cluster.start().wait_for_holder()
    counted = node.run("nft", "list", "table", "inet", "lab").stdout
    assert counted.count("packets 0 bytes 0") == 4, counted


@pytest.mark.slow
@pytest.mark.parametrize("transport", ["multicast", "unicast"])
@pytest.mark.parametrize("family", ["IPv4", "IPv6"])
def test_what_arrives_reaches_the_socket_that_reads_also_beside_a_doctor(stage, family, transport):
    six = family == "IPv6"
    cluster = stage.cluster(ipv6=six, cluster={"transport": transport, "dead_after": 20},
                            member=lambda host: host.address6 if six else host.address)
    node = cluster["n2"]
    before = received(node.host, six)
    node.afloat("doctor", "--config", node.configuration, "--for", "2s")
    after = received(node.host, six)
    assert after["InDatagrams"] - before["InDatagrams"] > 200, "heartbeats of two members"
    # Of a socket that sends from the same port the kernel would count what its filter drops.
    assert after["InErrors"] == before["InErrors"] == 0


def received(host, six):
    """The kernel's counters of UDP."""
    prefix = "Udp6" if six else "Udp"
    lines = host.run("nstat", "-asz", f"{prefix}In*").stdout.splitlines()[1:]
    return {line.split()[0].removeprefix(prefix): int(line.split()[1]) for line in lines}
