"""The route follows the holder through planned moves, faults of Afloat and of its host, and reloads."""

import os
import signal

import pytest

from features.bgp.scenes import conditions, daemons, is_served, wait_for_ok, wait_for_service
from lab import Traffic, invariant, wait_until
from lab.routed import DAEMONS, VIP, VIP6, frozen, processes
from lab.zone import succeeded


@pytest.mark.parametrize("daemon", daemons("bird"))
def test_a_move_a_drain_and_a_stop_fail_no_request(routed, daemon):
    cluster = routed(daemon)
    network, (_, second, third) = cluster.lan, cluster.roles()
    wait_for_service(network)
    with Traffic(network.client, VIP, clients=4, rate=100, timeout=10000) as traffic:
        succeeded(third.afloat("move", "web", second.name))
        network.wait_for_routes(second.host)
        wait_for_service(network)
        succeeded(second.afloat("drain"))
        holder = cluster.announcer(other_than=second)
        wait_for_service(network)
        assert holder.stop() == 0
        assert cluster.announcer(other_than=holder) is not second
        wait_for_service(network)
        seen = traffic.lap()
    assert seen["requests"] and not seen["failed"], seen
    assert not any(name in holder.host.run("ip", "address").stdout for name in ("afloat0", VIP, VIP6))


@pytest.mark.slow
@pytest.mark.parametrize("daemon", DAEMONS)
def test_the_route_leaves_a_dead_elector_a_frozen_afloat_and_a_silent_host(routed, daemon):
    cluster = routed(daemon, bfd=500)
    network, first = cluster.lan, cluster.roles()[0]
    assert "bgp_slow" not in {one["code"] for one in conditions(first)}
    with Traffic(network.client, VIP, clients=4, rate=100):
        os.kill(first.elector, signal.SIGKILL)
        cluster.announcer(other_than=first)
        wait_for_service(network)
        second = cluster.roles()[0]
        with frozen(processes(second)):
            third = cluster.announcer(other_than=second)
            wait_for_service(network)
        network.silence(third.host)
        cluster.announcer(other_than=third)
        wait_for_service(network)


@pytest.mark.slow
def test_a_pause_of_all_nodes_kills_no_elector_and_the_route_returns(routed):
    cluster = routed("bird")
    agents = cluster.roles()
    electors = [agent.elector for agent in agents]
    with frozen([pid for agent in agents for pid in processes(agent)]):
        cluster.lan.wait_for_routes(None)
    wait_for_service(cluster.lan)
    wait_for_ok(cluster.roles()[0])
    assert [agent.elector for agent in agents] == electors


def test_with_quorum_a_frozen_holder_responds_on_no_uplink(routed):
    cluster = routed("bird", uplinks=2, vip_options={"quorum": "majority", "lease": "1s"})
    network, holder = cluster.lan, cluster.roles()[0]

    def responds(session):
        with network.stale_route(session) as address:
            return network.client.run("ping", "-c", "1", "-W", "0.2", address, check=False).returncode == 0

    for session in holder.host.sessions:
        wait_until(lambda: responds(session), 30, f"a response through {session.name}")
    with frozen(processes(holder)):
        cluster.announcer(other_than=holder)
        wait_for_service(network)
        # The addresses would expire, and then the silence would prove nothing about the gate.
        for address in (VIP, VIP6):
            holder.host.run("ip", "address", "replace", address, "dev", "eth0", "nodad")
        with invariant():
            assert [session.name for session in holder.host.sessions if responds(session)] == []


@pytest.mark.slow
def test_reloads_add_and_remove_bgp(routed):
    cluster = routed("bird", start=False)
    plain = cluster.configuration(extra=[], vip_options={"addresses": f'[{VIP}/32, "{VIP6}/128"]'})

    def reload(text):
        for agent in cluster.agents:
            agent.write(text)
            succeeded(agent.afloat("reload"))

    for agent in cluster.agents:
        agent.write(plain)
    cluster.start()
    wait_until(cluster.agreed, 30, "a holder", every=0.2)
    assert not cluster.lan.routes() and not is_served(cluster.lan, VIP)
    reload(cluster.configuration())
    wait_for_ok(cluster.roles()[0])
    wait_for_service(cluster.lan)
    reload(plain)
    cluster.lan.wait_for_routes(None)
    for agent in cluster.agents:
        wait_until(lambda: "afloat0" not in agent.host.run("ip", "link").stdout, 30, "the removal of afloat0")
        wait_until(lambda: not any(one["code"].startswith("bgp") for one in conditions(agent)), 30, "no condition of BGP", every=0.2)
