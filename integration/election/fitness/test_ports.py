"""Members probe the ports at which the user's own programs serve a VIP, and notice a VIP that gets no ARP."""

import contextlib
import time

import pytest

from lab import wait_until


def codes(agent):
    return {one["code"] for one in agent.query("status")["conditions"]}


@pytest.mark.slow
def test_a_plain_vip_stays_behind_a_firewall_that_admits_only_clients(stage):
    cluster = stage.cluster(nodes=2, heartbeat="200ms", start=False)
    client, port = cluster.lan.client, 3306
    with contextlib.ExitStack() as stack:
        for host in cluster.lan.nodes:
            server = stack.enter_context(host.socket())
            server.bind(("", port))
            server.listen(1000)
        holder = cluster.start().wait_for_holder()

        def is_probed():
            stack.enter_context(client.connect(cluster.vip, port))
            return [one["node"] for one in holder.query("vips")[0].get("checks", []) if "ports" in one["good"]] == ["n1", "n2"]

        wait_until(is_probed, 30, "probes of the port", every=0.5)
        rule = f"ip saddr != {client.address} tcp dport {port} drop"
        holder.host.run("nft", f"add table inet wall {{ chain in {{ type filter hook input priority 0; {rule}; }}; }}")
        for _ in range(40):
            is_probed()
            time.sleep(0.5)
            assert cluster.holders() == [holder] and "node_cannot_serve" not in codes(holder)


@pytest.mark.slow
def test_a_retired_port_may_be_closed_in_the_firewalls(stage):
    cluster, port = stage.cluster(nodes=2, heartbeat="200ms", start=False), 8080
    with contextlib.ExitStack() as stack:
        for host in cluster.lan.nodes:
            server = stack.enter_context(host.socket())
            server.bind(("", port))
            server.listen(1000)
        holder = cluster.start().wait_for_holder()

        def is_probed():
            cluster.lan.client.connect(cluster.vip, port).close()
            return sum("ports" in one["good"] for one in holder.query("vips")[0].get("checks", [])) == 2

        wait_until(is_probed, 90, "probes of the port", every=0.5)
        time.sleep(4)
    for host in cluster.lan.nodes:
        host.run("nft", f"add table inet wall {{ chain in {{ type filter hook input priority 0; tcp dport {port} drop; }}; }}")
    for _ in range(25):
        time.sleep(1)
        assert cluster.holders() == [holder] and "node_cannot_serve" not in codes(holder)


def test_a_vip_that_the_network_does_not_resolve_is_critical(stage):
    cluster = stage.cluster(nodes=2, backends=1, heartbeat="200ms", start=False)
    cluster.lan._nft(f"add rule bridge lab pass arp daddr ip {cluster.vip} drop")
    holder = cluster.start().wait_for_holder()
    wait_until(lambda: all("no ARP response" in str(agent.query("status")) for agent in cluster.agents), 40, "the condition", every=0.5)
    assert holder.afloat("status").returncode == 2 and cluster.holders() == [holder]
