"""VIPs beside the node's own addresses of the same network.

A VIP takes no other address and no route along, in any order of coming and going."""

import os
import signal
import time

import pytest

from lab import Probe, wait_until

VIP = "198.51.100.100"
VIP6 = "2001:db8:1::100"


def own6(host):
    return f"2001:db8:1::{host.second_address.rsplit('.', 1)[1]}"


def on_second_network(stage, vip=VIP, **options):
    """Two nodes, a VIP on eth1, and the heartbeats on eth0."""
    return stage.cluster(nodes=2, second=True, vip=vip, vip_options={"interface": "eth1"}, start=False, **options)


def addresses(host):
    """Those of eth1, with their prefix lengths, the primary one of each IPv4 network first."""
    lines = host.run("ip", "-o", "addr", "show", "dev", "eth1", "scope", "global").stdout.splitlines()
    return [line.split()[3] for line in lines]


def holder_of(cluster, vip):
    holders = [agent for agent in cluster.agents if any(one.startswith(vip + "/") for one in addresses(agent.host))]
    return holders[0] if len(holders) == 1 else None


def reaches(host, address):
    """The kernel sets a new IPv6 address up in the background, so the first echo may be lost."""
    return host.run("ping", "-c", "1", "-i", "0.1", "-w", "2", address, check=False).returncode == 0


def leave(agent, other, way):
    """The VIP leaves the node, by one of the ways that there are."""
    if way == "move":
        done = agent.afloat("move", "web", other.name)
        assert done.returncode == 0, done.stderr
    elif way == "the elector's end":
        os.kill(agent.elector, signal.SIGKILL)
    else:
        pids = (agent.pid, agent.elector)
        for number in (signal.SIGSTOP, signal.SIGKILL):
            for pid in pids:
                os.kill(pid, number)


@pytest.mark.slow
@pytest.mark.parametrize("way", ["move", "the elector's end", "the end of everything"])
def test_an_own_address_that_came_after_the_vip_stays_when_that_leaves(stage, way):
    cluster = on_second_network(stage)
    hosts = [agent.host for agent in cluster.agents]
    for host in hosts:
        # As Debian has it.
        host.run("sysctl", "-qw", "net.ipv4.conf.all.promote_secondaries=0", "net.ipv4.conf.eth1.promote_secondaries=0")
        host.run("ip", "addr", "del", f"{host.second_address}/24", "dev", "eth1")
    cluster.start()
    holder = wait_until(lambda: holder_of(cluster, VIP), 20, "a holder")
    (other,) = [agent for agent in cluster.agents if agent is not holder]
    cluster.give_time_to_settle()
    assert addresses(holder.host) == [f"{VIP}/24"]
    for host in hosts:
        host.run("ip", "addr", "add", f"{host.second_address}/24", "dev", "eth1")
    own = holder.host.second_address
    wait_until(lambda: addresses(holder.host) == [f"{own}/24", f"{VIP}/24"], 5, "the own address in the first place")
    route = holder.host.run("ip", "route", "show", "198.51.100.0/24").stdout
    assert f"src {own}" in route and len(route.splitlines()) == 1, route
    leave(holder, other, way)
    wait_until(lambda: addresses(holder.host) == [f"{own}/24"], 20, "the own address alone")
    assert reaches(other.host, own) and f"src {own}" in holder.host.run("ip", "route", "show", "198.51.100.0/24").stdout


@pytest.mark.slow
@pytest.mark.parametrize("vip", [VIP, VIP6])
def test_an_own_address_that_is_set_anew_harms_neither_itself_nor_the_vip(stage, vip):
    cluster = on_second_network(stage, vip=vip)
    for host in cluster.lan.nodes:
        host.run("ip", "addr", "add", f"{own6(host)}/64", "dev", "eth1", "nodad")
    cluster.start()
    holder = wait_until(lambda: holder_of(cluster, vip), 20, "a holder")
    (other,) = [agent for agent in cluster.agents if agent is not holder]
    cluster.give_time_to_settle()
    own, length = (own6(holder.host), 64) if ":" in vip else (holder.host.second_address, 24)
    with Probe(other.host, VIP) if vip == VIP else open(os.devnull) as probe:
        for _ in range(3):
            holder.host.run("ip", "addr", "del", f"{own}/{length}", "dev", "eth1")
            assert reaches(other.host, vip)
            holder.host.run("ip", "addr", "add", f"{own}/{length}", "dev", "eth1", *["nodad"] * (":" in vip))
            assert reaches(other.host, vip) and reaches(other.host, own)
        if vip == VIP:
            wait_until(lambda: addresses(holder.host)[0] == f"{own}/24", 5, "the own address in the first place")
            summary = probe.stop()
            assert summary["worst_outage_ms"] < 500, summary
    cluster.give_time_to_settle()
    leave(holder, other, "move")
    wait_until(lambda: holder_of(cluster, vip) is other, 20, "the VIP on the other node")
    assert reaches(holder.host, vip) and reaches(other.host, own)


@pytest.mark.slow
def test_an_own_ipv6_address_that_came_after_the_vip_keeps_its_route(stage):
    cluster = on_second_network(stage, vip=VIP6)
    cluster.start()
    holder = wait_until(lambda: holder_of(cluster, VIP6), 20, "a holder")
    (other,) = [agent for agent in cluster.agents if agent is not holder]
    cluster.give_time_to_settle()
    for host in cluster.lan.nodes:
        host.run("ip", "addr", "add", f"{own6(host)}/64", "dev", "eth1", "nodad")
    leave(holder, other, "move")
    wait_until(lambda: holder_of(cluster, VIP6) is other, 20, "the VIP on the other node")
    # Longer than the lifetime that the VIP had there, and with it the route that it brought.
    time.sleep(10)
    assert reaches(other.host, own6(holder.host)) and reaches(holder.host, VIP6)


@pytest.mark.slow
def test_a_node_that_lost_its_own_address_says_so(stage):
    cluster = stage.cluster(nodes=3)
    node = cluster["n3"]
    wait_until(lambda: node.query("status")["verdict"] == "OK", 20, "a cluster that is well")
    node.host.run("ip", "addr", "del", "192.0.2.13/24", "dev", "eth0")
    wait_until(lambda: "this machine does not have the address 192.0.2.13 of n3" in node.afloat("status").stdout, 10, "the reason")
    assert node.query("status")["verdict"] != "OK"
    node.host.run("ip", "addr", "add", "192.0.2.13/24", "dev", "eth0")
    wait_until(lambda: node.query("status")["verdict"] == "OK", 20, "the end of the complaint")
