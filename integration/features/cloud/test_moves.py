"""Moves, drains, stops and failovers of a VIP that only the cloud can move."""

import os
import signal
import subprocess

import pytest
from features.cloud.scenes import PREFER, REQUEST, condition, fetch, new_connections, roles, wait_for_ok
from lab import invariant, wait_until
from lab.routed import frozen
from lab.zone import succeeded


@pytest.mark.slow
def test_a_move_a_drain_and_a_stop_refuse_no_connection(in_cloud):
    cluster = in_cloud("hetzner", vip_options=PREFER, heartbeat="300ms")
    cloud, (first, second, third) = cluster.cloud, roles(cluster)
    cloud.move_time = 2
    with new_connections(cluster) as counts:
        assert f"points VIP web at {second.name}" in succeeded(third.afloat("move", "web", second.name))
        assert cloud.target() == second.name
        assert f"the cloud still points at {second.name}" in succeeded(second.afloat("drain", timeout=120))
        assert cloud.target() != second.name
        holder = cluster.wait_for_cloud()
        holder.stop(timeout=60)
        assert cloud.target() in {first.name, third.name} - {holder.name}
        assert not holder.host.has(cluster.vip)
    # Each switch of the cloud may break the one connection that is open.
    assert counts["refused"] == 0 and counts["broken"] <= 3 and counts["ok"] > 50, counts


@pytest.mark.slow
def test_a_standby_serves_after_a_late_call_and_keeps_its_connections_short(in_cloud):
    cluster = in_cloud(None, "program", vip_options=PREFER, heartbeat="300ms")
    cloud, (holder, standby, other) = cluster.cloud, roles(cluster)

    def closes():
        with cluster.lan.client.connect(cluster.vip, 80) as connection:
            connection.sendall(REQUEST)
            return b"connection: close" in connection.recv(4096).lower()

    assert not closes()
    cloud.locked = True
    cloud.point(standby.name)
    assert fetch(cluster) == "ok"
    condition(other, "cloud_moving", f"at {standby.name}, not at the holder {holder.name}")
    condition(other, "cloud_failing", "take` ended with")
    wait_until(closes, 20, "the end of keep-alive", every=0.2)
    cloud.locked = False
    assert cluster.wait_for_cloud() is holder
    wait_for_ok(other)
    assert all(kind in holder.afloat("events").stdout for kind in ("cloud_lost", "cloud_failing", "cloud_confirmed"))
    wait_until(lambda: f"points VIP web at {holder.name}" in other.afloat("explain", "vip", "web").stdout, 30, "the explanation", 0.3)
    assert not cloud.writes(standby.name)


@pytest.mark.slow
def test_a_move_is_not_confirmed_while_an_earlier_write_may_take_effect(in_cloud):
    cluster = in_cloud("hetzner", nodes=2, heartbeat="300ms")
    first, second = roles(cluster)
    cluster.cloud.late.add(second.name)
    succeeded(first.afloat("move", "web", second.name))
    assert cluster.cloud.late_calls
    with pytest.raises(subprocess.TimeoutExpired):
        first.afloat("move", "web", first.name, timeout=4)
    words = f"at {first.name}, but an earlier call of {second.name} may still move it"
    wait_until(lambda: words in first.query("vips")[0]["reach"]["summary"], 30, "the caveat", every=0.2)
    assert not first.query("vips")[0]["reach"]["confirmed"]


@pytest.mark.slow
def test_a_holder_whose_agent_hangs_gives_way(in_cloud):
    cluster = in_cloud("hetzner", nodes=2, heartbeat="300ms")
    holder, standby = roles(cluster)
    os.kill(holder.pid, signal.SIGSTOP)
    try:
        wait_until(lambda: cluster.cloud.target() == standby.name, 30, "the move", every=0.3)
    finally:
        os.kill(holder.pid, signal.SIGCONT)
    wait_for_ok(standby)


def test_with_quorum_only_the_holder_responds_wherever_the_cloud_points(in_cloud):
    cluster = in_cloud("aws", "route_tables", vip_options=PREFER | {"quorum": "majority", "lease": "1s"}, heartbeat="200ms")
    cloud, (holder, standby, other) = cluster.cloud, roles(cluster)
    cloud.die()
    for command in (["move", "web", standby.name], ["drain"]):
        assert "would lose its clients" in holder.afloat(*command).stderr and fetch(cluster) == "ok"
    cluster.lan.partition([holder.host], [standby.host, other.host])
    wait_until(lambda: other.holder() not in (None, holder.name), 30, "an election without the API", every=0.2)
    assert cloud.target() == holder.name
    with invariant():
        assert fetch(cluster, timeout=1) == "refused"
    assert condition(other, "cloud_outage", f"at {holder.name}, not at the holder")["severity"] == "critical"
    cloud.revive()
    cluster.wait_for_cloud(other_than=holder)
    assert fetch(cluster) == "ok"


def test_with_quorum_a_frozen_holder_is_silent_on_the_public_interface(in_cloud):
    cluster = in_cloud("hetzner", second=True, interface="eth1", member=lambda node: node.second_address,
                       vip_options={"quorum": "majority", "lease": "1s"}, heartbeat="200ms")
    cloud, (holder, standby, _) = cluster.cloud, roles(cluster)
    assert fetch(cluster) == "ok"
    cloud.locked = True
    # The balancer keeps running, like a program of the user.
    with frozen([holder.pid, holder.elector]):
        wait_until(lambda: standby.holder() not in (None, holder.name), 10, "a successor")
        assert cloud.target() == holder.name
        with invariant():
            assert fetch(cluster, timeout=1) == "refused"
        assert cluster.vip in holder.host.run("ip", "address").stdout, "the address expired too soon for this test"
    cloud.locked = False
    cluster.wait_for_cloud(other_than=holder)
    assert fetch(cluster) == "ok"


def test_the_probe_port_is_open_on_the_holder_alone_even_if_that_freezes(in_cloud):
    cluster = in_cloud(None, "probe", vip_options=PREFER, heartbeat="300ms")
    cloud, (holder, standby, _) = cluster.cloud, roles(cluster)
    assert cloud.answering(cluster.probe_port) == [holder.name]
    with cloud.router.connect(holder.host.address, cluster.probe_port) as connection:
        connection.sendall(REQUEST)
        assert connection.recv(4096).startswith(b"HTTP/1.1 200")
    succeeded(holder.afloat("move", "web", standby.name))
    assert cloud.answering(cluster.probe_port) == sorted([holder.name, standby.name])
    cluster.wait_for_cloud(other_than=holder)
    pids = [standby.pid, standby.elector]
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        successor = cluster.wait_for_cloud(other_than=standby)
        assert cloud.answering(cluster.probe_port) == [successor.name] and fetch(cluster) == "ok"
    finally:
        for pid in reversed(pids):
            os.kill(pid, signal.SIGCONT)


@pytest.mark.slow
def test_a_holder_that_the_probes_do_not_reach_gives_way(in_cloud):
    cluster = in_cloud(None, "probe", nodes=2, heartbeat="300ms")
    holder, standby = roles(cluster)
    rule = f"type filter hook input priority 0; tcp dport {cluster.probe_port} drop;"
    holder.host.run("nft", "-f", "-", input=f"table inet host {{\n chain input {{ {rule} }}\n}}")
    assert cluster.wait_for_cloud(other_than=holder) is standby
    condition(standby, "cloud_failing", f"{holder.name} cannot serve VIP web")
    holder.host.run("nft", "delete", "table", "inet", "host")
    wait_for_ok(standby)


@pytest.mark.slow
def test_a_standby_sends_from_its_own_address_after_that_returns(in_cloud):
    cluster = in_cloud("hetzner", nodes=2, backends=0)
    host, router = roles(cluster)[1].host, cluster.cloud.router.address
    steps = [f"addr del {host.address}/24", f"addr add {host.address}/32", "route add 192.0.2.0/24"]
    host.run("ip", "-batch", "-", input="".join(f"{step} dev eth0\n" for step in steps))
    wait_until(lambda: f"src {host.address} " in host.run("ip", "route", "get", router).stdout, 10, "the own source", every=0.5)
    wait_until(lambda: host.has(cluster.vip), 10, "the VIP's address", every=0.5)
