"""VIPs with `quorum: majority` under the faults of machines and networks: never two answers at one time, a minority lets go and
says so, a connected majority has a holder again soon."""

import os
import signal
import time

import pytest

from lab import Probe, wait_until
from support.quorum_watch import assert_never_two, make, others, reasons, turns, wait_for_successor, watch

# 5/4 of the lease and two heartbeats are 190 ms; the margin is for a machine that does other things as well.
SOON_MS = 1500


def processes(agent):
    return [pid for pid in (agent.pid, agent.elector, agent.balancer) if pid]


def strike(agent, *signals):
    """Signals to all processes of one agent, with none of them running in between."""
    pids = processes(agent)
    for number in (signal.SIGSTOP, *signals):
        for pid in pids:
            os.kill(pid, number)
    return pids


def test_a_holder_in_the_minority_lets_go_before_the_majority_has_another(stage):
    cluster = make(stage, clients=2)
    lan, holder = cluster.lan, cluster.holder()
    near, far = lan.clients
    with watch(near, cluster) as here, watch(far, cluster) as there:
        time.sleep(0.3)
        struck = time.time()
        lan.partition([holder.host, near], [one.host for one in others(cluster, holder)] + [far])
        successor = wait_for_successor(cluster, holder)
        wait_until(lambda: cluster.vip not in holder.host.addresses(), 5, "the minority to let go")
        time.sleep(0.5)
        found = assert_never_two(here, there, since=struck - 0.3)
        assert turns(found) == [holder.host.mac(), successor.host.mac()]
        assert 1000 * (found[1][0] - found[0][1]) < SOON_MS
        wait_until(lambda: "no majority of the voters" in reasons(holder), 5, "the minority to say why")
        assert "cannot reach a majority" in holder.query("vips")[0]["ineligible"]
        lan.heal()
        wait_until(lambda: cluster.agreed() is successor, 10, "agreement")
        time.sleep(0.5)
        assert_never_two(here, there, since=struck - 0.3)
        assert cluster.holders() == [successor]


@pytest.mark.parametrize("direction", ["from", "to"])
def test_a_holder_that_is_cut_off_in_one_direction_is_replaced(stage, direction):
    cluster = make(stage)
    lan, holder = cluster.lan, cluster.holder()
    rest = [one.host for one in others(cluster, holder)]
    with watch(lan.client, cluster) as answers:
        time.sleep(0.3)
        struck = time.time()
        lan.cut(*(([holder.host], rest) if direction == "from" else (rest, [holder.host])))
        successor = wait_for_successor(cluster, holder)
        time.sleep(0.5)
        found = assert_never_two(answers, since=struck - 0.3)
        assert turns(found) == [holder.host.mac(), successor.host.mac()]


@pytest.mark.parametrize("end", ["SIGKILL", "SIGSTOP"])
def test_a_node_whose_every_process_is_struck_has_a_successor_and_no_rival(stage, end):
    cluster = make(stage)
    lan, holder = cluster.lan, cluster.holder()
    with watch(lan.client, cluster) as answers, Probe(lan.client, cluster.vip) as probe:
        time.sleep(0.3)
        struck = time.time()
        pids = strike(holder, *([signal.SIGKILL] if end == "SIGKILL" else []))
        successor = wait_for_successor(cluster, holder)
        assert probe.outage_after(struck) < SOON_MS
        if end == "SIGSTOP":
            for pid in reversed(pids):
                os.kill(pid, signal.SIGCONT)
            wait_until(lambda: cluster.agreed() is successor, 15, "agreement")
        time.sleep(0.3)
        found = assert_never_two(answers, since=struck - 0.3)
        assert turns(found) == [holder.host.mac(), successor.host.mac()]
        assert answers.rate() > 300, "the questions were asked too seldom to mean anything"


def test_a_move_and_a_rolling_restart_take_no_lease_time(stage):
    cluster = make(stage)
    lan = cluster.lan
    with watch(lan.client, cluster) as answers, Probe(lan.client, cluster.vip) as probe:
        holder = cluster.holder()
        target = others(cluster, holder)[0]
        wait_until(lambda: holder.afloat("move", "web", target.name).returncode == 0, 10, "a move")
        wait_until(lambda: cluster.agreed() is target, 10, "the VIP there")
        for agent in cluster.agents:
            assert agent.stop() == 0
            agent.start()
            wait_until(cluster.agreed, 20, f"agreement after the restart of {agent.name}")
            cluster.give_time_to_settle()
        time.sleep(0.3)
        assert_never_two(answers)
        planned = [line["outage_ms"] for line in probe.outages()]
        assert max(planned, default=0) < SOON_MS


def test_a_node_that_is_left_alone_holds_nothing_until_a_majority_is_back(stage):
    cluster = make(stage)
    last, *gone = cluster.agents
    for agent in gone:
        strike(agent, signal.SIGKILL)
        agent.process.wait(10)
    wait_until(lambda: not last.host.has(cluster.vip), 10, "the last node to let go")
    time.sleep(1)
    assert not last.host.has(cluster.vip)
    wait_until(lambda: "one more vote is needed" in reasons(last), 5, "the reason")
    gone[0].start()
    wait_until(lambda: cluster.holder() in (last, gone[0]), 20, "a holder by a majority of two")


@pytest.mark.quiet
def test_voters_change_with_the_members_while_the_vip_stays(stage):
    cluster = make(stage)
    holder = cluster.wait_for_holder()
    leaving = others(cluster, holder)[-1]
    staying = others(cluster, leaving)
    with Probe(cluster.lan.client, cluster.vip) as probe:
        assert leaving.stop() == 0
        text = "".join(line for line in cluster.configuration().splitlines(True) if not line.strip().startswith(f"{leaving.name}:"))
        text = text.replace("  members:\n", "  members:\n    n9: {address: 192.0.2.19, role: observer}\n")
        # Two voters are refused, with the remedy.
        staying[0].write(text)
        refused = staying[0].afloat("reload")
        assert refused.returncode != 0 and "role: witness" in refused.stdout + refused.stderr
        for agent in staying:
            agent.write(text.replace("role: observer", "role: witness"))
            assert agent.afloat("reload").returncode == 0
        # The witness never comes: the two that stay go on as two of three, by the old list.
        time.sleep(2)
        assert cluster.holders() == [holder]
        assert f"removed, but still counted for quorum: {leaving.name} (" in holder.afloat("status").stdout
        probe.assert_unharmed()


def test_a_survivor_goes_on_alone_after_afloat_recover(stage):
    cluster = make(stage)
    last, *gone = cluster.agents
    state = os.path.join(last.directory, "state")
    refused = last.afloat("recover", gone[0].name, gone[1].name, "--state-dir", state, "--yes-they-never-start-again")
    assert refused.returncode != 0 and "the agent is running (stop it first)" in refused.stderr
    for agent in gone:
        strike(agent, signal.SIGKILL)
        agent.process.wait(10)
    assert last.stop() == 0
    unconfirmed = last.afloat("recover", gone[0].name, gone[1].name, "--state-dir", state)
    assert unconfirmed.returncode != 0 and "can have two holders" in " ".join(unconfirmed.stdout.split())
    done = last.afloat("recover", gone[0].name, gone[1].name, "--state-dir", state, "--yes-they-never-start-again")
    assert done.returncode == 0, done.stdout + done.stderr
    last.start()
    wait_until(lambda: cluster.holder() is last, 20, "the VIP by one vote")
    # A disk that starts again in spite of it follows as soon as it hears the survivor.
    gone[0].start()
    time.sleep(3)
    assert cluster.holders() == [last]
