"""The acceptance bars of offers and `serve: all`, bridged and with ECMP."""
# mypy: disable-error-code="untyped-decorator"

import contextlib
import random
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

from features.steering import scenes
from features.steering.scenes import Make, assert_kept
from lab import Agent, wait_until
from lab.agent import keygen
from lab.routed import frozen, processes
from lab.steered import SOURCES4, SOURCES6, TUNNEL_PORT, Flow, close, lost, members_of, ready_members

NETWORKS = ["bridged", "bird"]


@pytest.mark.parametrize("network,seeds", [("bridged", range(10)), ("bird", range(10, 20))])
def test_random_drains_and_rehashes(steered: Make, network: str, seeds: range) -> None:
    """The client does not wait for the members' views to agree. On a switch, a move takes the place of a rehash."""
    lab = steered(network)
    drained: Agent | None = None
    for seed in seeds:
        chance = random.Random(seed)
        flows: list[Flow] = []
        with lab.load():
            for step in range(15):
                flows += lab.flows(40)
                agent = chance.choice([one for one in lab.agents if one is not drained])
                if chance.random() < 0.6:
                    lab.afloat(*(("undrain", drained.name) if drained else ("drain", agent.name, "--detach")))
                    drained = None if drained else agent
                elif lab.is_routed:
                    lab.rehash(chance.randrange(64))
                else:
                    lab.move(agent)
                assert not lost(flows), (seed, step)
        assert_kept(flows, f"seed {seed}")
        close(flows)


@pytest.mark.parametrize("network,ipv6", [("bridged", False), ("bridged", True), ("bird", False), ("bird", True), ("frr", False)])
def test_uploads_a_drain_a_join_and_deaths(steered: Make, network: str, ipv6: bool) -> None:
    lab = steered(network, ipv6_heartbeats=ipv6)
    for vip in lab.vips if lab.is_routed else ():
        command = ("ip", "-6" if ":" in vip else "-4", "route", "show", vip)
        wait_until(lambda command=command: lab.router.run(*command).stdout.count("nexthop") == 4, 10, "four next hops")
    flows = lab.flows(300)
    scenes.uploads_make_no_fragments(lab, flows[:40])
    scenes.drain_and_join(lab, flows, lab.standbys()[0])
    flows = scenes.a_death_costs_only_its_own(lab, flows, lab.standbys()[-1])
    scenes.a_death_costs_only_its_own(lab, flows, lab.holder())


@pytest.mark.parametrize("network,serve", [("bridged", "all"), ("bird", "all"), ("bird", "holder")])
def test_three_moves_by_syn_cookie(steered: Make, network: str, serve: str) -> None:
    lab = steered(network, serve=serve)
    for node in lab.lan.nodes:
        node.run("sysctl", "net.ipv4.tcp_syncookies=2")
    flows = lab.flows(100)
    for agent in lab.standbys():
        lab.afloat("move", "web", agent.name)
        lab.settle()
        flows += lab.flows(100)
        assert_kept(flows, f"move to {agent.name}")
    assert members_of(flows) == lab.names
    assert lab.counter("TcpExtSyncookiesRecv") >= len(flows)


def test_shares(steered: Make) -> None:
    lab = steered()
    scenes.wait_for_spread(lab, lab.names)
    for sources, least, most in ((SOURCES6, 20, 30), (SOURCES4, 18, 32)):
        counts = Counter(lab.flow(source).member for source in sources)
        shares = [100 * counts[name] / len(sources) for name in sorted(lab.names)]
        print(f"shares of {len(sources)} sources: {shares} %")
        assert least <= min(shares) and max(shares) <= most
    assert len({lab.flow(f"{SOURCES6[0]}:{n}").member for n in range(20)}) == 1, "a /64 is one client"


@pytest.mark.parametrize("network", NETWORKS)
def test_a_frozen_holder(steered: Make, network: str) -> None:
    lab = steered(network, heartbeat="40ms")
    flows = lab.flows(600)
    with ThreadPoolExecutor() as pool, frozen(processes(lab.holder())):
        early = pool.submit(assert_kept, flows[:300], "sent as the holder froze for 0.4 s")
        time.sleep(0.25)
        late = pool.submit(assert_kept, flows[300:], "sent after the failover")
        time.sleep(0.15)
    early.result()
    late.result()
    lab.settle()
    assert_kept(flows, "afterwards")


@pytest.mark.parametrize("role", ["holder", "standby"])
def test_a_stopped_balancer_is_avoided(steered: Make, role: str) -> None:
    lab = steered()
    agent, flows = lab.holder() if role == "holder" else lab.standbys()[0], lab.flows(100)
    source = next(flow.source for flow in flows if flow.member == agent.name)

    def is_avoided() -> bool:
        try:
            return lab.flow(source, timeout=0.05).member in lab.names - {agent.name}
        except ConnectionError:
            return False

    with frozen([agent.balancer]):
        began = time.monotonic()
        wait_until(is_avoided, 15, "another member", every=0.001)
        seconds = time.monotonic() - began
    print(f"the {role}'s stopped balancer was avoided after {seconds:.2f} s")
    assert seconds <= 1.5
    scenes.wait_for_spread(lab, lab.names)
    assert_kept(flows, "afterwards")


def test_a_member_with_a_blocked_port_is_avoided(steered: Make) -> None:
    lab = steered()
    agent = lab.standbys()[0]
    agent.host.run("nft", f"add element inet lab blocked {{ {TUNNEL_PORT} }}")
    wait_until(lambda: any(agent.name in reason for reason in lab.holder().query("status")["reasons"]), 30, "a warning")
    flows = lab.flows(200)
    assert members_of(flows) == lab.names - {agent.name}
    agent.host.run("nft", "flush set inet lab blocked")
    scenes.wait_for_spread(lab, lab.names)
    assert_kept(flows, "port blocked and opened")


def test_a_stall_keeps_the_connections_of_an_ordinary_vip(steered: Make) -> None:
    lab = steered(members=2, serve="holder")
    holder, standby, flows = lab.holder(), lab.standbys()[0], lab.flows(20)
    with frozen([holder.balancer]):
        wait_until(lambda: standby.holder() == standby.name, 8, "the handover")
        assert members_of(lab.flows(10)) == {standby.name}
    assert_kept(flows, "after the stall")


def test_a_drain_across_a_blocked_tunnel_is_refused(steered: Make) -> None:
    lab = steered(members=2)
    holder = lab.holder()
    lab.standbys()[0].host.run("nft", f"add element inet lab blocked {{ {TUNNEL_PORT} }}")
    for agent in lab.agents:
        wait_until(lambda agent=agent: "the tunnel" in agent.afloat("drain", holder.name, "--check").stderr, 20, "a refusal")


@pytest.mark.parametrize("role", ["holder", "standby"])
def test_a_member_without_a_default_route_is_avoided(steered: Make, role: str) -> None:
    lab = steered(members=3)
    agent = lab.holder() if role == "holder" else lab.standbys()[0]
    for gateway in (lab.router.address, lab.router.address6):
        agent.host.run("ip", "route", "del", "default", "via", gateway)
        wait_until(lambda: "default route" in str(lab.holder().query("status")["reasons"]), 20, "the cause")
        assert members_of(lab.flows(100)) == lab.names - {agent.name}
        agent.host.run("ip", "route", "add", "default", "via", gateway)
        lab.settle()


def test_a_member_that_may_not_send_from_the_vip_is_reported(steered: Make) -> None:
    lab = steered(members=3)
    agent = lab.standbys()[0]
    agent.host.run("nft", f"table ip spoofing {{ chain out {{ type filter hook output priority 0; ip saddr {lab.vips[0]} drop; }}; }}")

    def is_reported() -> bool:
        for source in SOURCES4[:60]:
            with contextlib.suppress(ConnectionError):
                close([lab.flow(source, timeout=0.05)])
        return f"{agent.name} serves no share of VIP web: many connection attempts fail" in str(lab.holder().query("status")["reasons"])

    wait_until(is_reported, 40, "the condition")


def test_a_holder_that_reaches_no_server_is_avoided(steered: Make) -> None:
    lab = steered(members=2)
    holder, standby = lab.holder(), lab.standbys()[0]
    for agent in lab.agents:
        agent.write(lab.configuration().replace('"none"', '"tcp"'))
        lab.afloat("reload", on=agent)
    lab.settle()
    holder.host.run("ip", "route", "add", "unreachable", lab.lan["b1"].address)
    wait_until(lambda: standby.holder() == standby.name, 40, "the handover")
    assert members_of(lab.flows(40)) == {standby.name}


def test_no_move_goes_to_either_end_of_a_broken_link(steered: Make) -> None:
    lab = steered(members=3)
    holder, ends = lab.holder(), lab.standbys()
    ends[0].host.run("nft", f"insert rule inet lab input ip saddr {ends[1].host.address} udp dport {TUNNEL_PORT} drop")
    wait_until(lambda: holder.afloat("status").returncode == 1, 30, "a warning")
    time.sleep(2)  # for the other end's report
    # One end gives up its share, which makes it ineligible.
    ready = wait_until(lambda: len(found := ready_members(holder)) == 2 and found, 30, "one end without a share")
    for end in ends:
        assert ("would reset" if end.name in ready else "is not eligible") in holder.afloat("move", "web", end.name).stderr
    assert lab.holder() is holder


@pytest.mark.parametrize("network", NETWORKS)
def test_switching_on_and_a_key_rotation(steered: Make, network: str) -> None:
    lab = steered(network, serve="holder")
    flows = lab.flows(100)
    lab.serve = "all"
    lab.write_key("new.key", keygen())
    for keys in (lab.keys, "[file:cluster.key, file:new.key]", "[file:new.key, file:cluster.key]", "file:new.key"):
        lab.keys = keys
        with lab.load(), ThreadPoolExecutor() as pool:
            reload = pool.submit(lab.reload)
            while not reload.done():
                assert not lost(flows), keys
                time.sleep(0.02)
            reload.result()
            scenes.wait_for_spread(lab, lab.names)
        flows += lab.flows(100)
        assert_kept(flows, f"serve: all with {keys}")


@pytest.mark.parametrize("network", NETWORKS)
def test_restarts(steered: Make, network: str) -> None:
    """A stop ends the member's own long connections, so the client closes those first."""
    lab = steered(network)
    for agent in lab.agents:
        flows = lab.flows(200)
        close([flow for flow in flows if flow.member == agent.name])
        flows = [flow for flow in flows if flow.member != agent.name]
        with lab.load():
            assert agent.stop() == 0
            assert_kept(flows, f"stop of {agent.name}")
            lab.start_agent(agent)
            lab.settle()
            assert_kept(flows, f"start of {agent.name}")
        close(flows)


def test_a_stop_waits_for_a_starting_successor_and_the_routers(steered: Make) -> None:
    lab = steered("bird", members=2)
    holder, standby = lab.holder(), lab.standbys()[0]
    standby.stop()

    def states() -> set[str]:
        return {member["state"] for member in holder.query("members")}

    wait_until(lambda: "dead" in states(), 10, "the standby's end")
    lab.start_agent(standby)
    wait_until(lambda: "dead" not in states(), 20, "the standby's start")
    with lab.load(), ThreadPoolExecutor() as pool:
        stop = pool.submit(holder.stop)
        wait_until(lambda: standby.holder() == standby.name, 20, "the handover")
        time.sleep(0.7)
        assert holder.running(), "routers may still send it new connections"
        assert stop.result() == 0
