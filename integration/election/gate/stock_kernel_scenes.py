"""Tests that only prove_stock_kernel.py runs, because the host's kernel may lack IPVS."""

import time
from typing import Any

from election.gate.handover_lines import PORT, SERVICE, VIP, VIP6, Line, echo_cluster, lets_go_in_the_end
from lab import Cluster, wait_until
from lab.routed import frozen

VIRTUAL = 7002


def forward_by_ipvs(cluster: Cluster) -> None:
    """Each node forwards a port of the VIP to the echo server by NAT. It masquerades, so that the responses return through it."""
    server = cluster.lan.backends[0]
    rules = "".join(f"-A -t {vip}:{VIRTUAL} -s rr\n-a -t {vip}:{VIRTUAL} -r {real}:{PORT} -m\n"
                    for vip, real in ((VIP, server.address), (f"[{VIP6}]", f"[{server.address6}]")))
    for node in cluster.lan.nodes:
        node.run("ipvsadm", "--restore", input=rules)
        node.run("sysctl", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1", "net.ipv4.vs.conntrack=1")
        node.run("nft", f"table inet ipvs {{ chain out {{ type nat hook postrouting priority srcnat; tcp dport {PORT} masquerade; }}; }}")


def test_connections_by_the_balancer_a_program_and_ipvs_outlive_a_drain(stage: Any) -> None:
    cluster, addresses = echo_cluster(stage, "both", {"heartbeat": "200ms"})
    client, first = cluster.lan.client, cluster.holder()
    assert all(agent.query("vips")[0]["fence"] == "kernel-gate" for agent in cluster.agents)
    forward_by_ipvs(cluster)

    def connect(*ports: int) -> list[Line]:
        lines = [Line(client, address, port) for address in addresses for port in ports]
        assert all(line.asks("new") for line in lines)
        return lines

    def successor(*former: Any) -> Any:
        others = [agent for agent in cluster.agents if agent not in former]
        return wait_until(lambda: next((one for one in others if one.holder() == one.name), None), 20, "a successor", every=0.2)

    def phase() -> str:
        return str(first.query("status")["drains"][0]["phase"])

    local, forwarded = connect(PORT, SERVICE), connect(VIRTUAL)
    assert first.afloat("drain", "--detach").returncode == 0
    second = successor(first)
    time.sleep(1.5)  # The previous holder accepts new clients for a second.
    newer = connect(PORT, SERVICE, VIRTUAL)
    assert all(line.asks("after the move") for line in local + forwarded + newer)
    for line in local:
        line.close()
    time.sleep(3)  # A drain that overlooked IPVS would end in this time.
    assert phase() == "draining" and all(line.asks("alone") for line in forwarded)
    for line in forwarded:
        line.close()
    wait_until(lambda: phase() == "drained", 20, "the end of the drain", every=0.5)
    lets_go_in_the_end(addresses, first)

    with frozen([second.pid, second.elector]):
        third = successor(first, second)
        connect(PORT, SERVICE, VIRTUAL)
        assert {client.neighbour(address) for address in addresses} == {third.host.mac()}
