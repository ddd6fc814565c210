"""When a VIP goes back to a node that ranks higher: never, at once, or after it has been there for a while."""

import time

import pytest
from lab import Probe, wait_until


def start_with_holder(stage, failback, preferred="n1"):
    """Three nodes, and the VIP on the preferred one."""
    order = [preferred] + [name for name in ("n1", "n2", "n3") if name != preferred]
    cluster = stage.cluster(start=False, heartbeat="50ms", vip_options={"prefer": f"[{', '.join(order)}]", "failback": failback})
    for agent in cluster.agents:
        agent.start()
    cluster.give_time_to_settle()
    # Nodes that start a moment before it take the VIP; only an operator brings it back where nothing else does.
    holder = wait_until(lambda: cluster.agreed(), 20, "one holder in everybody's eyes")
    if holder.name != preferred:
        moved = cluster.agents[0].afloat("move", "web", preferred)
        assert moved.returncode == 0, moved.stdout + moved.stderr
    wait_until(lambda: cluster.agreed() is cluster[preferred], 15, f"{preferred} to hold the VIP")
    return cluster


def eligible(cluster, name, of):
    """Whether `of` has heard that the node may hold the VIP."""
    vips = of.query("vips") or [{}]
    return name in vips[0].get("eligible", [])


def causes(agent, kind):
    return [event["cause"] for event in agent.query("events") or [] if event["kind"] == kind]


@pytest.mark.quiet
def test_never_leaves_the_vip_where_it_is(stage):
    cluster = start_with_holder(stage, "never")
    cluster["n1"].stop()
    second = cluster.wait_for_holder(other_than=cluster["n1"])
    cluster["n1"].start()
    wait_until(lambda: eligible(cluster, "n1", second), 20, "n1 to be eligible")
    with Probe(cluster.lan.client, cluster.vip) as probe:
        time.sleep(3)
        assert cluster.holders() == [second]
        probe.assert_unharmed()


def test_at_once_brings_it_back_without_a_gap_and_says_why(stage):
    cluster = start_with_holder(stage, "at_once")
    cluster["n1"].stop()
    second = cluster.wait_for_holder(other_than=cluster["n1"])
    cluster["n1"].start()
    wait_until(lambda: cluster.agreed() is cluster["n1"], 20, "the VIP back on n1")
    lost = wait_until(lambda: causes(second, "vip_lost"), 5, "the event of the loss")
    assert "n1" in lost[-1] and "prefer" in lost[-1] + "".join(causes(cluster["n1"], "vip_gained")) or \
        "failback" in lost[-1] + "".join(causes(cluster["n1"], "vip_gained")), lost


@pytest.mark.slow
def test_a_duration_counts_from_when_the_node_may_hold_it_again(stage):
    wait = 4
    cluster = start_with_holder(stage, f"{wait}s")
    cluster["n1"].stop()
    second = cluster.wait_for_holder(other_than=cluster["n1"])
    # It comes and goes again before its time is over: nothing moves, and the next time counts anew.
    cluster["n1"].start()
    wait_until(lambda: eligible(cluster, "n1", second), 20, "n1 to be eligible")
    cluster["n1"].stop()
    assert cluster.holders() == [second]
    began = time.monotonic()
    cluster["n1"].start()
    wait_until(lambda: eligible(cluster, "n1", second), 20, "n1 to be eligible again")
    heard = time.monotonic()
    wait_until(lambda: cluster["n1"] in cluster.holders(), wait + 20, "the VIP back on n1")
    back = time.monotonic()
    assert back - began >= wait, f"it came back after {back - began:.2f} s: the node had been there for less than {wait} s"
    # Ten seconds are for a busy machine; that it is this wait and no other is said above.
    assert back - heard < wait + 10, f"it came back {back - heard:.2f} s after the node was eligible"
    wait_until(lambda: cluster.agreed() is cluster["n1"], 10, "agreement")


@pytest.mark.slow
def test_equal_priorities_keep_the_holder(stage):
    """Two files, as in the middle of a change: each of two nodes prefers itself, so both announce the same priority. The name
    decides who takes what nobody holds, and takes nothing from a holder."""
    cluster = stage.cluster(start=False, nodes=2, heartbeat="50ms", vip_options={"failback": "at_once"})
    one, two = cluster.agents
    one.write(cluster.configuration(vip_options={"prefer": "[n1, n2]", "failback": "at_once"}))
    two.write(cluster.configuration(vip_options={"prefer": "[n2, n1]", "failback": "at_once"}))
    two.start()
    wait_until(lambda: cluster.holders() == [two], 20, "n2 to hold the VIP alone")
    one.start()
    wait_until(lambda: eligible(cluster, "n1", two), 20, "n1 to be eligible")
    time.sleep(3)
    assert cluster.holders() == [two] and one.holder() == "n2"
    # The same node as before, preferred by both: the wait above was not in vain.
    text = cluster.configuration(vip_options={"prefer": "[n1, n2]", "failback": "at_once"})
    two.write(text)
    done = two.afloat("reload")
    assert done.returncode == 0, done.stdout + done.stderr
    wait_until(lambda: cluster.holders() == [one], 15, "the VIP on n1, which both prefer now")
