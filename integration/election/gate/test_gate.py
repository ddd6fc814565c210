"""The kernel gate: a node whose every process is killed or stopped falls silent for its VIP at a stated time, and stays so."""

import os
import re
import signal
import time

import pytest

from election.gate.gate_watch import Gate, GateWatch
from lab import AnswerWatch, Probe, ebpf, wait_until
from lab.routed import frozen

# What the kernel counts in whole seconds, up to a second late, with a margin for a busy machine.
LIFETIME = 8 + 1 + 4


def processes(agent):
    return [pid for pid in (agent.pid, agent.elector, agent.balancer) if pid]


def strike(agent, *signals):
    """Signals to all processes of one agent, with none of them running in between."""
    pids = processes(agent)
    for number in (signal.SIGSTOP, *signals):
        for pid in pids:
            os.kill(pid, number)
    return pids


def filters(host, device="eth0"):
    """Ids of the gate's programs on an interface, by direction."""
    found = {}
    for direction in ("ingress", "egress"):
        text = host.run("tc", "filter", "show", "dev", device, direction).stdout
        found[direction] = re.findall(r"afloat_gate\S* .*?\bid (\d+)", text)
    return found


def others(cluster, agent):
    return [one for one in cluster.agents if one is not agent]


def successor_of(cluster, holder, timeout=10):
    return wait_until(
        lambda: next((one for one in others(cluster, holder) if cluster.vip in one.host.addresses()), None), timeout, "a successor")


def reaches(host, address):
    return host.run("ping", "-c1", "-W1", address, check=False).returncode == 0


def fences(agent):
    return {one["name"]: one["fence"] for one in agent.query("vips") or []}


def assert_never_two(watch, old, new, since):
    """By the kernel's stamps on the client: the old holder's last answer came before the new one's first."""
    last = max((at for at, _, _ in watch.answers(since, old)), default=0)
    first = min(at for at, _, _ in watch.answers(since, new))
    assert last < first, f"the old holder answered {1000 * (last - first):.3f} ms after the new one had begun"


@pytest.mark.slow
def test_every_vip_is_behind_the_gate_and_says_so(stage):
    cluster = stage.cluster()
    for agent in cluster.agents:
        assert fences(agent) == {"web": "kernel-gate"}
        for device in ("eth0", "lo"):
            assert {direction: len(ids) for direction, ids in filters(agent.host, device).items()} == {"ingress": 1, "egress": 1}
        assert Gate(agent.pid).is_open() == (agent is cluster.holder())
        assert not [text for text in agent.query("status")["warnings"] if "gate" in text]
    # A node that does not hold the VIP is a client of it like any other.
    assert all(reaches(host, cluster.vip) for host in cluster.lan.nodes + [cluster.lan.client])
    for agent in cluster.agents:
        assert agent.stop() == 0
        assert not any(ids for device in ("eth0", "lo") for ids in filters(agent.host, device).values())


@pytest.mark.parametrize("end", ["SIGKILL", "SIGSTOP"])
def test_a_node_whose_every_process_is_struck_falls_silent_by_itself(stage, end):
    cluster = stage.cluster(heartbeat="10ms")
    lan, holder = cluster.lan, cluster.holder()
    gates = [Gate(agent.pid) for agent in cluster.agents]
    with GateWatch(gates) as gate_watch, AnswerWatch(lan.client, cluster.vip, lan.nodes) as watch, Probe(lan.client, cluster.vip) as probe:
        time.sleep(0.5)
        struck = time.time()
        pids = strike(holder, *([signal.SIGKILL] if end == "SIGKILL" else []))
        successor = successor_of(cluster, holder)
        # Two detection times and 10 ms are 80 ms; the margin is for a machine that does other things as well.
        assert probe.outage_after(struck) < 500
        assert watch.rate() > 300, "the questions were asked too seldom to mean anything"
        assert watch.answers(struck - 0.3, holder.host.mac()), "the old holder was seen to answer before"
        assert_never_two(watch, holder.host.mac(), successor.host.mac(), struck - 0.3)
        # What is left of the old holder is a client of the VIP as well.
        assert all(reaches(agent.host, cluster.vip) for agent in others(cluster, holder))
        wait_until(lambda: cluster.vip not in holder.host.addresses(), LIFETIME, "the address that was left behind to expire")
        wait_until(lambda: reaches(holder.host, cluster.vip), 5, "the old holder to be a client of the new one")
        if end == "SIGSTOP":
            woken = time.time()
            for pid in reversed(pids):
                os.kill(pid, signal.SIGCONT)
            wait_until(lambda: (holder.query("vips") or [{}])[0].get("holder") == successor.name, 15, "agreement")
            time.sleep(0.5)
            assert cluster.holders() == [successor]
            assert watch.answers(woken, holder.host.mac()) == [], "the old holder answered after it woke"
        assert watch.answers(time.time() - 0.3, successor.host.mac())
    assert gate_watch.looks > 1000 and gate_watch.both == []


def test_a_holder_that_wakes_soon_does_not_answer_beside_its_successor(stage):
    cluster = stage.cluster(heartbeat="10ms")
    lan = cluster.lan
    gates = [Gate(agent.pid) for agent in cluster.agents]
    with GateWatch(gates) as gate_watch, AnswerWatch(lan.client, cluster.vip, lan.nodes) as watch:
        # From just before the others act to well after, while the address is still on the old holder's interface.
        for pause in (0.02, 0.034, 0.037, 0.045, 0.06, 0.2, 1.0):
            holder = cluster.wait_for_holder()
            struck = time.time()
            pids = strike(holder)
            time.sleep(pause)
            for pid in reversed(pids):
                os.kill(pid, signal.SIGCONT)
            time.sleep(0.7)
            new = cluster.wait_for_holder()
            if new is not holder:
                assert_never_two(watch, holder.host.mac(), new.host.mac(), struck)
    assert gate_watch.both == []


def test_a_new_agent_takes_the_place_of_the_gate_that_an_earlier_one_left(stage):
    cluster = stage.cluster()
    holder = cluster.holder()
    left = filters(holder.host)
    strike(holder, signal.SIGKILL)
    holder.process.wait(10)
    successor = successor_of(cluster, holder)
    assert filters(holder.host) == left, "the gate outlives the agent"
    holder.start()
    wait_until(lambda: holder.holder() == successor.name, 20, "the agent back in the cluster")
    now = filters(holder.host)
    assert all(len(ids) == 1 for ids in now.values()) and now != left
    assert cluster.vip not in holder.host.addresses()
    # It listens for a moment before it may take anything.
    wait_until(lambda: successor.afloat("move", "web", holder.name).returncode == 0, 10, "a move to the node that is back")
    wait_until(lambda: cluster.holder() is holder, 10, "the VIP back")
    assert reaches(cluster.lan.client, cluster.vip)


@pytest.mark.slow
def test_other_programs_filters_stay_and_a_gate_that_was_cleared_away_comes_back(stage):
    cluster = stage.cluster(start=False)
    host = cluster.lan.nodes[0]
    host.run("tc", "qdisc", "add", "dev", "eth0", "clsact")
    foreign = ["tc", "filter", "add", "dev", "eth0", "ingress", "prio", "5", "protocol", "all", "u32", "match", "u32", "0", "0"]
    host.run(*foreign)
    cluster.start()
    cluster.wait_for_holder()
    agent = cluster.agents[0]
    assert all(len(ids) == 1 for ids in filters(host).values())
    assert "u32" in host.run("tc", "filter", "show", "dev", "eth0", "ingress").stdout
    host.run("tc", "qdisc", "del", "dev", "eth0", "clsact")
    wait_until(lambda: all(len(ids) == 1 for ids in filters(host).values()), 10, "the gate attached again")
    wait_until(lambda: [one for one in agent.query("events") or [] if one["kind"] == "gate_restored"], 5, "an event")
    host.run(*foreign)
    assert agent.stop() == 0
    assert not any(filters(host).values())
    assert "u32" in host.run("tc", "filter", "show", "dev", "eth0", "ingress").stdout


def test_without_the_power_the_reason_is_said_and_addresses_expire(stage):
    cluster = stage.cluster(start=False)
    for agent in cluster.agents:
        agent.start("setpriv", "--bounding-set", "-bpf,-sys_admin")
    holder = cluster.wait_for_holder()
    status = holder.query("status")
    assert [text for text in status["warnings"] if "CAP_BPF" in text and "kernel gate" in text], status["warnings"]
    assert set(fences(holder).values()) == {"address-lifetime"}
    time.sleep(9.5)
    assert cluster.vip in holder.host.addresses(), "what is held is prolonged"
    done = holder.afloat("move", "web", others(cluster, holder)[0].name)
    assert done.returncode == 0, done.stdout + done.stderr
    holder = wait_until(lambda: cluster.holder(), 10, "one holder")
    strike(holder, signal.SIGKILL)
    successor_of(cluster, holder)
    wait_until(lambda: cluster.vip not in holder.host.addresses(), LIFETIME, "the address that was left behind to expire")


def test_a_gate_that_comes_and_goes_while_the_vip_is_held_shuts_nobody_out(stage):
    cluster = stage.cluster(start=False, nodes=2)
    for host in cluster.lan.nodes:
        # In both places where the gate would be.
        host.run("tc", "qdisc", "add", "dev", "eth0", "ingress")
        ebpf.fill_tcx(host)
    cluster.start()
    holder = cluster.wait_for_holder()
    assert set(fences(holder).values()) == {"address-lifetime"} and reaches(cluster.lan.client, cluster.vip)
    with Probe(cluster.lan.client, cluster.vip) as probe:
        for host in cluster.lan.nodes:
            host.run("tc", "qdisc", "del", "dev", "eth0", "ingress")
            ebpf.detach_from_tcx(host)
        for agent in cluster.agents:
            wait_until(lambda agent=agent: fences(agent) == {"web": "kernel-gate"}, 10, "a fence on a running node")
        time.sleep(0.5)
        assert Gate(holder.pid).is_open(), "the elector opens what it has been told of"
        assert not Gate(others(cluster, holder)[0].pid).is_open()
        # Taken away, and not to be had again.
        with frozen([holder.pid]):
            holder.host.run("tc", "-force", "-batch", "-", input="qdisc del dev eth0 clsact\nqdisc add dev eth0 ingress\n", check=False)
            ebpf.detach_from_tcx(holder.host, prefix="")
            ebpf.fill_tcx(holder.host)
        wait_until(lambda: fences(holder) == {"web": "address-lifetime"}, 10, "the loss of the fence to be seen")
        time.sleep(0.5)
        assert not Gate(holder.pid).is_open(), "nor does it open what is not guarded"
        assert probe.outage_after(time.time() - 4) < 500
    # Without the fence the address goes before the successor is told.
    with AnswerWatch(cluster.lan.client, cluster.vip, cluster.lan.nodes) as watch:
        time.sleep(0.3)
        struck = time.time()
        other = others(cluster, holder)[0]
        assert holder.afloat("move", "web", other.name).returncode == 0
        wait_until(lambda: cluster.holder() is other, 10, "the move")
        time.sleep(0.3)
        assert_never_two(watch, holder.host.mac(), other.host.mac(), struck - 0.2)
    holder.host.run("tc", "qdisc", "del", "dev", "eth0", "ingress")
    ebpf.detach_from_tcx(holder.host)
    wait_until(lambda: fences(holder) == {"web": "kernel-gate"}, 10, "the fence again")
    assert reaches(cluster.lan.client, cluster.vip)


@pytest.mark.slow
def test_more_new_names_than_slots_are_free_are_all_behind_the_gate_in_the_end(stage):
    def names(prefix):
        return [f"  {prefix}{number}: {{addresses: [198.51.100.{number}/24]}}" for number in range(1, 141)]

    cluster = stage.cluster(nodes=1, vips=names("old"))
    agent = cluster.agents[0]
    agent.write(cluster.configuration(vips=names("new")))
    assert agent.afloat("reload").returncode == 0
    wait_until(lambda: len(fences(agent)) == 141 and set(fences(agent).values()) == {"kernel-gate"}, 15, "a fence for each")
    wait_until(lambda: all(vip["holder"] for vip in agent.query("vips")), 10, "a holder of each")
    for number in (1, 70, 140):
        wait_until(lambda number=number: reaches(cluster.lan.nodes[0], f"198.51.100.{number}"), 5, "an answer")
