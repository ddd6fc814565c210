"""A previous holder beside containers and NAT, and with connections that a handover cannot keep."""

import socket
import time

import pytest

from election.gate.handover_lines import PORT, SERVICE, VIP, Line, echo_cluster, lets_go_in_the_end, move
from lab import wait_until

SLOW = {"heartbeat": "100ms"}
PRIVATE = {"second": True, "interface": "eth1", "member": lambda node: node.second_address}


def first_and_others(cluster):
    first = cluster.holder()
    return first, *(agent for agent in cluster.agents if agent is not first)


def served_by(agent):
    return len(agent.host.run("ss", "-Htn", "state", "established", "sport", f"= :{SERVICE}").stdout.splitlines())


def is_drained(agent):
    return agent.query("status")["drains"][0]["phase"] == "drained"


@pytest.mark.slow
def test_its_containers_reach_the_new_holder_and_keep_their_old_connections(stage):
    cluster, _ = echo_cluster(stage, timing={**SLOW, "clients": 2})
    first, second, _ = first_and_others(cluster)
    container = cluster.lan.clients[1]
    first.host.run("sh", "-ec", f"""ip link add dock0 type veth peer name inner netns {container.namespace}
        ip address add 203.0.113.1/24 dev dock0; ip link set dock0 up; sysctl -qw net.ipv4.ip_forward=1
        nft 'add table ip dock; add chain ip dock out {{ type nat hook postrouting priority srcnat; }}'
        nft 'add rule ip dock out ip saddr 203.0.113.0/24 masquerade'""")
    container.run("sh", "-ec", f"ip address add 203.0.113.2/24 dev inner; ip link set inner up; ip route add {VIP} via 203.0.113.1")
    old = Line(container, VIP, SERVICE)
    assert old.asks("before")
    move(cluster, second.name)
    time.sleep(1.2)
    new = Line(container, VIP, SERVICE)
    assert old.asks("after") and new.asks("after")
    assert (served_by(first), served_by(second)) == (1, 1)
    old.close()
    lets_go_in_the_end([VIP], first)
    assert new.asks("still") and "proto 175" not in first.host.run("ip", "rule").stdout


@pytest.mark.slow
def test_a_vip_on_an_interface_without_heartbeats_keeps_its_connections(stage):
    cluster, addresses = echo_cluster(stage, "both", {**SLOW, **PRIVATE}, interface="eth0")
    first, second, _ = first_and_others(cluster)
    lines = [Line(cluster.lan.client, address, port) for address in addresses for port in (PORT, SERVICE)]
    assert all(line.asks("before") for line in lines)
    move(cluster, second.name)
    time.sleep(1.2)
    first.host.run("ip", "neighbour", "flush", "dev", "eth0")
    assert all(line.asks("after") for line in lines)
    assert all(Line(first.host, address, SERVICE).asks("own") for address in addresses)
    for line in lines:
        line.close()
    lets_go_in_the_end(addresses, first)


@pytest.mark.slow
@pytest.mark.parametrize("layout", [{}, PRIVATE], ids=["one interface", "two interfaces"])
def test_the_successors_own_connections_hold_no_drain(stage, layout):
    cluster, _ = echo_cluster(stage, timing={**SLOW, **layout}, interface="eth0")
    for agent in cluster.agents:
        agent.host.run("nft", "add table ip6 none; add chain ip6 none in { type filter hook input priority 0; policy drop; }")
    first, second, _ = first_and_others(cluster)
    own, other = Line(second.host, VIP, SERVICE), Line(cluster.lan.client, VIP, SERVICE)
    assert own.asks("before") and other.asks("before")
    move(cluster, second.name)
    wait_until(lambda: served_by(first) == 1, 10, "the reset of the successor's connection")
    assert other.asks("after")
    other.close()
    assert first.afloat("drain", "--deadline", "15s").returncode == 0


@pytest.mark.slow
def test_a_drain_waits_for_a_connection_whose_source_is_translated_to_the_vip(stage):
    cluster, _ = echo_cluster(stage, timing=SLOW)
    first = cluster.holder()
    first.host.run("nft", "add table ip own; add chain ip own out { type nat hook postrouting priority srcnat; }; "
                          f"add rule ip own out tcp dport {PORT} snat to {VIP}")
    line = Line(first.host, cluster.lan.backends[0].address, PORT)
    assert line.asks("before")
    done = first.afloat("drain", "--deadline", "4s")
    assert done.returncode == 4 and f"{VIP} (source NAT)" in done.stdout, done
    assert line.asks("after")
    line.close()
    wait_until(lambda: is_drained(first), 15, "the end of the drain", every=0.2)


def test_a_stop_lets_a_request_to_another_program_finish(stage):
    cluster, _ = echo_cluster(stage, timing=SLOW)
    first, second, third = first_and_others(cluster)
    line = Line(cluster.lan.client, VIP, SERVICE)
    assert line.asks("before")
    first.process.terminate()
    wait_until(lambda: second.holder() in (second.name, third.name), 10, "a successor")
    time.sleep(1.5)
    assert line.asks("during the stop")
    line.connection.shutdown(socket.SHUT_RDWR)
    assert first.process.wait(20) == 0
