"""Members with partial faults give up their shares, and moves, drains and applies respect a failing tunnel."""
# mypy: disable-error-code="untyped-decorator"

import contextlib
import random
import time

import pytest

from features.steering.scenes import Make, assert_kept
from lab import Agent, wait_until
from lab.agent import keygen
from lab.steered import PROXIED, SOURCES4, SOURCES6, TUNNEL_PORT, Steered, close, members_of, ready_members

TUNNEL = f"udp dport {TUNNEL_PORT}"


def drop(agent: Agent, match: str, hook: str = "input") -> None:
    agent.host.run("nft", f"table inet fault {{ chain one {{ type filter hook {hook} priority -1; {match} drop; }}; }}")


def repair(agent: Agent) -> None:
    agent.host.run("nft", "delete table inet fault")


def wait_for_reason(agent: Agent, text: str) -> None:
    wait_until(lambda: text in str(agent.query("status")["reasons"]), 60, text, every=0.3)


def restart(lab: Steered, configuration: str) -> None:
    for agent in lab.agents:
        agent.stop()
        agent.write(configuration)
    lab.cluster.start()


def test_sustained_loss_costs_the_share_but_an_outage_does_not(steered: Make) -> None:
    lab = steered(members=3, heartbeat="60ms")
    holder, agent = lab.holder(), lab.standbys()[0]
    drop(agent, "udp dport 7076", "output")
    time.sleep(2)
    repair(agent)
    time.sleep(8)
    assert ready_members(holder) == lab.names
    drop(agent, "meta l4proto udp numgen random mod 100 < 15")
    wait_for_reason(holder, f"{agent.name} serves no share of VIP web: it keeps losing packets")
    assert members_of(lab.flows(60)) == lab.names - {agent.name}
    repair(agent)
    lab.settle()


def test_loss_between_two_members_is_reported(steered: Make) -> None:
    lab = steered(members=2)
    holder = lab.holder()
    drop(holder, "meta l4proto udp numgen random mod 100 < 15")
    wait_for_reason(holder, "the link between n1 and n2 keeps losing packets")


@pytest.mark.parametrize("hook,match", [("input", "ip daddr {}"), ("output", "ip saddr {}"), ("input", f"tcp dport {PROXIED}")])
def test_failing_handshakes_cost_the_share_for_a_while(steered: Make, hook: str, match: str) -> None:
    lab = steered(members=3)
    holder, agent = lab.holder(), lab.standbys()[0]
    drop(agent, match.format(lab.vips[0]), hook)
    began, chance = time.monotonic(), random.Random(1)

    def is_avoided() -> bool:
        for source in chance.sample(SOURCES4, 45) + chance.sample(SOURCES6, 15):
            with contextlib.suppress(ConnectionError):
                close([lab.flow(source, timeout=0.05)])
        return agent.name not in ready_members(holder)

    wait_until(is_avoided, 40, "the loss of the share")
    print(f"avoided after {time.monotonic() - began:.1f} s")
    wait_for_reason(holder, "many connection attempts fail")
    assert members_of(lab.flows(60)) == lab.names - {agent.name}
    repair(agent)
    lab.settle()


def test_a_banned_client_costs_no_share(steered: Make) -> None:
    lab = steered(members=3)
    holder, agent = lab.holder(), lab.standbys()[0]
    banned = next(flow.source for flow in lab.flows(60) if flow.member == agent.name and ":" not in flow.source)
    drop(agent, f"ip saddr {banned}")
    for source in SOURCES6[:60]:
        close([lab.flow(source)])
        for _ in range(4):
            with pytest.raises(ConnectionError):
                lab.flow(banned, timeout=0.03)
        assert ready_members(holder) == lab.names


def test_a_promoted_vip_gives_way_to_the_members_address(steered: Make) -> None:
    lab = steered(members=3)
    host, foreign = lab.standbys()[0].host, "192.0.2.99/24"
    own, vip = f"{host.address}/24", f"{lab.vips[0]}/24"
    for verb, address in [("add", foreign), ("del", vip), ("del", own), ("add", own), ("del", foreign)]:
        host.run("ip", "address", verb, address, "dev", "eth0")
        wait_until(lambda: vip in host.run("ip", "address").stdout, 10, "the VIP")
    wait_until(lambda: own in host.run("ip", "-4", "address", "show", "primary").stdout, 10, "the member's address in front")
    lab.settle()


@pytest.mark.parametrize("network", ["bridged", "bird"])
def test_a_failover_avoids_both_ends_of_a_broken_link(steered: Make, network: str) -> None:
    lab = steered(network)
    holder, (one, other, third), flows = lab.holder(), lab.standbys(), lab.flows(100)
    drop(one, f"ip saddr {other.host.address} {TUNNEL}")
    wait_until(lambda: ready_members(holder) == {holder.name, third.name}, 20, "both ends without a share")
    time.sleep(4)  # until the ends no longer wait for each other
    assert_kept(flows, "a broken link")
    lab.cut_power(holder)
    assert lab.holder() is third
    if not lab.is_routed:
        assert_kept([flow for flow in flows if flow.member != holder.name], "the failover")


def test_a_drain_to_an_end_of_a_broken_link_is_refused(steered: Make) -> None:
    lab = steered(members=3)
    holder, (one, other) = lab.holder(), lab.standbys()
    drop(one, f"ip saddr {other.host.address} {TUNNEL}")
    wait_for_reason(holder, "serves no share")
    assert "would be reset" in holder.afloat("drain", holder.name, "--detach").stderr


@pytest.mark.parametrize("network,yields", [("bird", True), ("bird", False), ("bridged", True)])
def test_the_smaller_side_loses_when_the_holders_tunnel_fails(steered: Make, network: str, yields: bool) -> None:
    lab = steered(network, members=3)
    holder, flows = lab.holder(), lab.flows(120)
    kept = [flow for flow in flows if (flow.member != holder.name) == yields]
    close([flow for flow in flows if flow not in kept][10:])
    time.sleep(1.5)  # for the reports
    drop(holder, TUNNEL)
    end = time.monotonic() + 8
    while time.monotonic() < end:
        assert_kept(kept, "the holder's tunnel fails")
        time.sleep(1)
    assert (lab.holder() is not holder) == yields


def test_a_bgp_move_needs_the_tunnel_only_if_it_works_elsewhere(steered: Make) -> None:
    lab = steered("bird", members=3, serve="holder")
    holder, (closed, other) = lab.holder(), lab.standbys()
    drop(closed, TUNNEL)
    time.sleep(6)
    assert "would reset" in other.afloat("move", "web", closed.name).stderr
    if "would be reset" not in holder.afloat("drain", holder.name, "--check").stderr:
        repair(closed)
        closed, other = other, closed
        drop(closed, TUNNEL)
        wait_until(lambda: "would be reset" in holder.afloat("drain", holder.name, "--check").stderr, 20, "a refusal", every=0.3)
    lab.afloat("move", "web", closed.name, "--force")
    drop(other, TUNNEL)
    time.sleep(4)
    lab.afloat("move", "web", holder.name)
    lab.afloat("drain", holder.name)


def test_an_apply_needs_the_tunnel(steered: Make) -> None:
    lab = steered(members=3, serve="holder")
    lab.write_key("apply.key", keygen())
    lab.cluster.parts["cluster"] = {"apply": "true"}
    restart(lab, lab.configuration())
    lab.settle()
    author, closed = lab.holder(), lab.standbys()[0]
    drop(closed, TUNNEL)
    lab.serve = "all"
    author.write(lab.configuration())
    done = author.afloat("apply", "--watch", "1s")
    assert done.returncode and f"UDP port {TUNNEL_PORT}" in done.stdout + done.stderr, done
    repair(closed)
    author.write(lab.configuration())
    lab.afloat("apply", "--watch", "1s", on=author)
    lab.settle()


def test_the_holder_of_an_ordinary_vip_loses_its_share_without_servers(steered: Make) -> None:
    lab = steered(members=2)
    lab.cluster.parts["vips"] = ["  plain: {addresses: [192.0.2.101/24]}"]
    for agent in lab.agents:
        agent.write(lab.configuration().replace('"none"', '"tcp"'))
        lab.afloat("reload", on=agent)
    lab.settle()
    agent = lab.cluster[wait_until(lambda: lab.agents[0].holder("plain"), 20, "a holder")]
    agent.host.run("ip", "route", "add", "unreachable", lab.lan["b1"].address)
    wait_for_reason(agent, "serves no share of VIP web: it fails the check `pools`")
    assert members_of(lab.flows(40)) == lab.names - {agent.name}
    assert agent.holder("plain") == agent.name, "no listener of that VIP uses the pool"
    agent.host.run("ip", "route", "del", "unreachable", lab.lan["b1"].address)
    lab.settle()


@pytest.mark.parametrize("reaches_server", [False, True], ids=["server-down", "server-up"])
def test_a_starting_member_without_reports_needs_a_server_for_its_share(steered: Make, reaches_server: bool) -> None:
    lab = steered(members=2)
    restart(lab, lab.configuration().replace('"none"', '"tcp"'))
    lab.settle()
    holder, agent = lab.holder(), lab.standbys()[0]
    agent.stop()
    drop(agent, "tcp sport 7076")
    drop(holder, "tcp sport 7076")
    if not reaches_server:
        agent.host.run("ip", "route", "add", "unreachable", lab.lan["b1"].address)
    agent.start()
    state = "up" if reaches_server else "down"
    wait_until(lambda: any(one["kind"] == f"server_{state}" for one in agent.query("events") or []), 20, "the first check")
    # A starting member first waits up to 5 s for the changes that it has missed.
    time.sleep(10)
    assert members_of(lab.flows(40)) == (lab.names if reaches_server else {holder.name})
    assert holder.holder() == holder.name


def test_a_witness_drains(steered: Make) -> None:
    lab = steered(members=3)
    witness = lab.agents[2]
    address = witness.host.address
    restart(lab, lab.configuration().replace(f"n3: {address}", f"n3: {{address: {address}, role: witness}}"))
    lab.settle(without=[witness])
    flows = lab.flows(40)
    for agent in (witness, lab.holder()):
        lab.afloat("drain", witness.name, "--deadline", "15s", on=agent)
        lab.afloat("undrain", witness.name, on=agent)
    assert_kept(flows, "drains of the witness")


def test_a_reload_that_ends_the_sharing_warns(steered: Make) -> None:
    lab = steered(members=2)
    agent = lab.standbys()[0]
    agent.write(lab.configuration().replace("serve: all", "serve: holder"))
    done = agent.afloat("reload")
    assert done.returncode == 0 and "lose their connections" in done.stdout + done.stderr
