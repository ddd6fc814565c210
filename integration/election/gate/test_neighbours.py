"""The gate comes before other products' eBPF programs, or counts as missing."""

import json
import os
import signal
import time

import pytest

from election.gate.test_gate import assert_never_two, fences, filters, reaches, strike, successor_of
from lab import AnswerWatch, ebpf, invariant, wait_until

needs_tcx = pytest.mark.skipif(not ebpf.has_tcx(), reason="tcx needs Linux 6.6")
QUORUM = {"quorum": "majority"}


def order(host, device="eth0"):
    """One letter for each program of tcx: g for a gate, and n for a neighbour. Both directions must agree."""
    found = {"".join("g" if name.startswith("afloat_") else "n" for name in names) for names in ebpf.tcx_names(host, device).values()}
    return found.pop() if len(found) == 1 else None


def restorations(agent):
    return [one["cause"] for one in agent.query("events") or [] if one["kind"] == "gate_restored"]


def gate_warnings(agent):
    return " ".join(text for text in agent.query("status")["warnings"] if "kernel gate" in text)


def assert_is_fenced(cluster, holder, *signals):
    """Stops every process of the holder, and returns them."""
    with AnswerWatch(cluster.lan.client, cluster.vip, cluster.lan.nodes) as watch:
        wait_until(lambda: watch.answers(0, holder.host.mac()), 10, "a response of the holder")
        pids = strike(holder, *signals)
        successor = successor_of(cluster, holder)
        wait_until(lambda: len(watch.answers(0, successor.host.mac())) > 20, 10, "responses of the successor")
        with invariant():
            assert_never_two(watch, holder.host.mac(), successor.host.mac(), 0)
    return pids


@needs_tcx
def test_the_gate_is_first_in_tcx_and_outlives_its_agent(stage):
    cluster = stage.cluster(start=False, vip_options=QUORUM)
    for host in cluster.lan.nodes:
        host.run("ip", "-batch", "-", input="link add near up type veth peer name far\nlink set far up\n")
        ebpf.attach_in_front(host)
    cluster.start()
    holder = cluster.wait_for_holder()
    host, devices = holder.host, ("eth0", "lo", "near")
    wait_until(lambda: all(order(host, device) == "gn" for device in devices), 10, "the gate in front")
    assert not any(filters(host).values()), "a packet passes the gate only once"
    assert fences(holder) == {"web": "kernel-gate"} and not restorations(holder) and reaches(cluster.lan.client, cluster.vip)

    ebpf.attach_by_tcx(host, is_first=False)
    ebpf.attach_in_front(host)
    wait_until(lambda: [order(host, device) for device in devices] == ["gnnn", "gnn", "gnn"], 10, "the gate in front again")
    wait_until(lambda: any(f"behind the tcx program {ebpf.NAME} (id " in one for one in restorations(holder)), 5, "an event")
    assert fences(holder) == {"web": "kernel-gate"} and cluster.holder() is holder

    assert_is_fenced(cluster, holder, signal.SIGKILL)
    successor = successor_of(cluster, holder)
    holder.process.wait(10)
    holder.start()
    wait_until(lambda: successor.afloat("move", "web", holder.name).returncode == 0, 20, "a move to the new agent")
    assert order(host) == "gnnn" and reaches(cluster.lan.client, cluster.vip)

    # A gate that stayed behind would block the VIPs for their next owner.
    assert holder.stop() == 0
    assert [order(host, device) for device in devices] == ["nnn", "nn", "nn"]
    holder.start()
    wait_until(lambda: order(host) == "gnnn", 10, "the gate")
    strike(holder, signal.SIGKILL)
    holder.process.wait(10)
    wait_until(lambda: not holder.afloat("agent", "--remove-leftovers", "--run-dir", os.path.dirname(holder.socket)).returncode, 5)
    assert order(host) == "nnn"


@pytest.mark.parametrize("attach", [pytest.param(ebpf.attach_by_tcx, marks=needs_tcx), ebpf.attach_by_clsact])
def test_a_program_that_comes_later_does_not_stay_in_front(stage, attach):
    cluster = stage.cluster(vip_options=QUORUM)
    holder = cluster.holder()
    assert order(holder.host) == "", "without neighbours the gate is on clsact, where every release finds it"
    attach(holder.host)
    wait_until(lambda: any("was behind" in one for one in restorations(holder)), 10, "the gate in front again")
    time.sleep(ebpf.SECONDS_TO_REGAIN)
    for pid in assert_is_fenced(cluster, holder):
        os.kill(pid, signal.SIGCONT)


@pytest.mark.slow
@needs_tcx
def test_a_gate_that_cannot_stay_first_counts_as_missing_and_names_the_program(stage):
    cluster = stage.cluster(start=False, nodes=1)
    (agent,), (host,) = cluster.agents, cluster.lan.nodes
    ebpf.fill_tcx(host)
    cluster.start()
    cluster.wait_for_holder()
    assert fences(agent) == {"web": "address-lifetime"} and f"in front of the tcx program {ebpf.NAME} (id " in gate_warnings(agent)
    ebpf.detach_from_tcx(host)
    wait_until(lambda: fences(agent) == {"web": "kernel-gate"} and not gate_warnings(agent), 10, "the fence")

    def loses_the_fence():
        if order(host) in ("", "gn"):
            ebpf.detach_from_tcx(host)
            ebpf.attach_by_tcx(host)
        return fences(agent) == {"web": "address-lifetime"}

    wait_until(loses_the_fence, 20, "the end of the fence")
    assert f"the tcx program {ebpf.NAME} (id " in gate_warnings(agent) and "keeps attaching" in gate_warnings(agent)
    assert reaches(cluster.lan.client, cluster.vip)
    wait_until(lambda: fences(agent) == {"web": "kernel-gate"}, 30, "the fence after the program has given up")


@needs_tcx
def test_tcx_serves_where_clsact_is_taken_but_only_an_agent_that_can_leave_it(stage):
    cluster = stage.cluster(start=False, nodes=2)
    for host in cluster.lan.nodes:
        host.run("tc", "qdisc", "add", "dev", "eth0", "ingress")
    privileged, other = cluster.agents
    privileged.start()
    other.start("setpriv", "--bounding-set", "-sys_admin")
    cluster.wait_for_holder()
    assert (fences(privileged), order(privileged.host)) == ({"web": "kernel-gate"}, "g")
    assert (fences(other), order(other.host)) == ({"web": "address-lifetime"}, "")


@pytest.mark.slow
def test_the_doctor_names_an_xdp_program(stage):
    cluster = stage.cluster(start=False, nodes=1)
    (agent,) = cluster.agents

    def lines():
        done = agent.afloat("doctor", "--json", "--for", "1s", "--config", agent.configuration, "--node", agent.name)
        return [one["message"] for one in json.loads(done.stdout)["findings"] if "XDP" in one["message"]]

    assert not lines()
    with ebpf.xdp(agent.host):
        (line,) = lines()
    assert f"the XDP program {ebpf.NAME} (id " in line and "on eth0" in line
