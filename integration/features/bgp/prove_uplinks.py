"""Routing on the host: loopback addresses, preferred sources, bridges as uplinks, and a router that rejects a route."""

import contextlib
import os
import signal
import time
from collections.abc import Iterator
from typing import Any

import pytest

from features.bgp.scenes import condition, conditions, is_served, wait_for_ok, wait_for_service
from lab.lan import _ip
from lab.routed import FAMILIES, VIP, VIP6
from lab.steered import FIREWALL, Steered, close, lost, members_of
from lab.zone import succeeded


def on_loopbacks(family: int) -> dict[str, Any]:
    return {"interface": "lo", "member": lambda node: f'"{node.loopbacks[family]}"'}


@contextlib.contextmanager
def sharing(daemon: str, **parts: Any) -> Iterator[Steered]:
    """The body changes the network. Connections must then survive a new hash of the router."""
    lab = Steered(daemon, members=3, heartbeat="200ms")
    lab.cluster.parts.update(parts)
    try:
        lab.up()
        lab.lan.route_loopbacks()
        yield lab
        lab.start()
        flows = lab.flows(60)
        lab.rehash(48)
        assert members_of(flows) == lab.names and not lost(flows, 5000)
        close(flows)
        wait_for_ok(lab.agents[0])
    finally:
        lab.down()


@pytest.mark.parametrize("daemon, family", [("bird", 6), ("frr", 4)])  # type: ignore[untyped-decorator]
def test_loopback_members_share_a_vip_over_small_uplinks(daemon: str, family: int) -> None:
    with sharing(daemon, **on_loopbacks(family)) as lab:
        for node in lab.lan.nodes:
            _ip(["link set eth0 mtu 1400"], node.namespace)
            _ip([f"link set {node.name} mtu 1400"], lab.router.namespace)


def test_loopback_members_share_a_vip_over_a_bridge(monkeypatch: Any) -> None:
    monkeypatch.setattr("lab.steered.FIREWALL", FIREWALL.replace("eth0", "fabric"))
    with sharing("bird", **on_loopbacks(4)) as lab:
        for node in lab.lan.nodes:
            steps = ["addr flush eth0", "link add fabric up type bridge", "link set eth0 master fabric"]
            for one in node.sessions:
                steps += [one.assignment(one.host, "fabric"), f"route add default via {one.router} dev fabric metric 1"]
            steps += [f"route replace {other.loopbacks[4]} via {node.sessions[0].router} src {node.loopbacks[4]}"
                      for other in lab.lan.nodes if other is not node]
            _ip(steps, node.namespace)


def test_the_tunnel_works_with_a_preferred_source() -> None:
    with sharing("bird") as lab:
        for node in lab.lan.nodes:
            _ip([f"route add {other.address} via {node.sessions[0].router} src {node.loopbacks[4]}"
                 for other in lab.lan.nodes if other is not node], node.namespace)


@pytest.mark.parametrize("family", FAMILIES)  # type: ignore[untyped-decorator]
def test_loopback_members_outlast_an_uplink_and_their_peers_routes(routed: Any, family: int) -> None:
    cluster = routed("bird", uplinks=2, start=False, **on_loopbacks(family))
    network = cluster.lan
    network.route_loopbacks()
    first = cluster.start().roles()[0]
    wait_for_ok(first)
    os.kill(first.elector, signal.SIGKILL)
    cluster.announcer(other_than=first)
    holder, *others = cluster.roles()
    network.set_sessions(holder.host.sessions[:2], enabled=False)
    _ip([f"link set {holder.name} down"], network.router.namespace)
    _ip(["link set eth0 down"], holder.host.namespace)
    time.sleep(3)
    wait_for_service(network)
    assert {agent.holder() for agent in cluster.agents} == {holder.name}
    assert "steering_failing" not in {one["code"] for one in conditions(holder)}
    _ip([f"route add unreachable {agent.host.loopbacks[family]} table local" for agent in others], holder.host.namespace)
    for agent in others:
        agent.kill()
    time.sleep(3)
    assert is_served(network, VIP, 10) and is_served(network, VIP6, 10)


def test_standbys_report_a_rejected_route_but_not_a_hidden_address(routed: Any) -> None:
    cluster = routed("bird", start=False)
    network, bird = cluster.lan, cluster.lan.bird
    _ip([f"rule add iif {node.name} to {VIP} blackhole" for node in network.nodes], network.router.namespace)
    first, second, _ = cluster.start().roles()
    assert condition(first, "bgp_unverified", f"reached {VIP} ")["severity"] == "warning"
    before, name, after = bird.file.read_text().partition(f"{second.name}_v6")
    bird.file.write_text(before + name + after.replace("import all", "import none", 1))
    bird.ask("configure")
    wait_for_ok(first)
    succeeded(first.afloat("move", "web", second.name))
    condition(second, "bgp_failing", f"no longer reach {VIP6}")
    bird.file.write_text(before + name + after)
    bird.ask("configure")
    wait_for_ok(second)
    assert second.holder() == second.name
