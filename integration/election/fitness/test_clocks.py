"""Members with a wrong time of day, and steps of a clock."""

import time
from pathlib import Path

import pytest

from lab import Agent, invariant, wait_until
from lab.clocks import DAY, HOUR, has_clock, set_clock


def wait_for_wrong_clocks(agent, names):
    def is_graded():
        members = [one for vip in agent.query("vips") or [] for one in vip.get("checks", []) if "clock" in one["good"] + one["bad"]]
        return len(members) == 3 and [one["node"] for one in members if "clock" in one["bad"]] == names

    wait_until(is_graded, 30, f"wrong clocks on {names}", every=0.2)


def join(guest, member, invitation):
    return guest.afloat("join", member.host.address, invitation, "--node", "guest", "--state-dir", f"{guest.directory}/state",
                        "--socket", guest.socket)


def test_a_wrong_clock_ranks_last_but_moves_no_holder_and_changes_no_invitation(stage):
    cluster = stage.cluster(heartbeat="200ms", start=False, vip_options={"prefer": "[n1, n2, n3]", "failback": "at_once"})
    late, second, third = cluster.agents
    second.start()
    cluster.wait_for_holder()
    third.start()
    expired = second.afloat("invite", "--label", "app", "--for", "1s").stdout.split()[-1]
    set_clock(late, -DAY)
    late.start()
    wait_for_wrong_clocks(second, ["n1"])
    assert "behind the majority's" in late.afloat("status").stdout
    assert ("degraded", "clock_skew", "node/n1") in [(one["severity"], one["code"], one["subject"])
                                                     for one in second.query("status")["conditions"]]
    wait_until(lambda: "if n2 fails, n3 takes" in second.afloat("explain", "vip", "web").stdout, 20, "n3 as the successor", every=0.3)
    guest = Agent(cluster.lan.client, "")
    Path(guest.configuration).unlink()
    time.sleep(2)
    refused = join(guest, late, expired)
    with invariant():
        assert refused.returncode
    assert "expired" in refused.stderr
    assert join(guest, second, late.afloat("invite", "--label", "app").stdout.split()[-1]).returncode == 0

    assert second.afloat("drain", "n2").returncode == 0
    assert cluster.wait_for_holder(other_than=second) is third
    assert "vip gained" not in Path(late.log).read_text()
    set_clock(late, 0)
    assert cluster.wait_for_holder(other_than=third) is late
    set_clock(late, 2 * HOUR)
    wait_for_wrong_clocks(third, ["n1"])
    time.sleep(1)
    assert cluster.holders() == [late]


@pytest.mark.slow
@pytest.mark.parametrize("options", [(), pytest.param(("--since", "1m"), marks=pytest.mark.slow)])
def test_a_follower_prints_each_event_once_after_the_clock_is_set_back(stage, options):
    cluster = stage.cluster(nodes=1, heartbeat="200ms", start=False)
    (agent,) = cluster.agents
    set_clock(agent, 0)
    cluster.start()
    wait_until(agent.holder, 20, "the holder")
    agent.host.start("env", f"AFLOAT_SOCKET={agent.socket}", f"{agent.programs}/afloat", "events", "--follow", *options, log="follower.log")
    printed = Path(agent.directory, "follower.log")
    wait_until(lambda: "vip_gained" in printed.read_text(), 20, "the first events")
    set_clock(agent, -2 * HOUR)
    assert has_clock(agent, -2 * HOUR)
    before = agent.afloat("events").stdout
    agent.write(cluster.configuration(vip_options={"announce": "29s"}))
    assert agent.afloat("reload").returncode == 0
    wait_until(lambda: printed.read_text() == agent.afloat("events").stdout != before, 20, "the later events", every=0.3)
    set_clock(agent, 0)
    assert agent.afloat("events", "--since", "10m").stdout == agent.afloat("events").stdout


def test_a_late_member_that_starts_alone_refuses_an_expired_invitation_but_admits_servers(stage):
    cluster = stage.cluster(nodes=2, heartbeat="200ms", start=False)
    late, other = cluster.agents
    late.start()
    cluster.wait_for_holder()
    expired = late.afloat("invite", "--label", "app", "--for", "1s").stdout.split()[-1]
    wait_until(lambda: "clock_unconfirmed" in str(late.query("status")), 20, "the warning", every=0.3)
    other.start()
    wait_until(Path(late.directory, "state", "clock.json").exists, 20, "the stored time")
    for agent in cluster.agents:
        agent.stop()
    set_clock(late, -DAY)
    late.start()
    wait_until(lambda: "behind the last majority's" in late.afloat("status").stdout, 20, "the condition", every=0.3)
    guest = Agent(cluster.lan.client, "")
    Path(guest.configuration).unlink()

    def final_response():
        done = join(guest, late, expired)
        with invariant():
            assert done.returncode
        return "expired" in done.stderr

    wait_until(final_response, 30, "the refusal", every=1)
    assert join(guest, late, late.afloat("invite", "--label", "app").stdout.split()[-1]).returncode == 0


def test_a_pair_that_disagrees_makes_no_invitation_that_a_correction_would_prolong(stage):
    cluster = stage.cluster(nodes=2, heartbeat="200ms", start=False)
    set_clock(cluster["n2"], 2 * HOUR)
    cluster.start()
    for agent in cluster.agents:
        wait_until(lambda agent=agent: "clock_skew" in str(agent.query("status")), 30, "the difference", every=0.3)
        assert "would have expired" in agent.afloat("invite", "--label", "app", "--for", "1h").stderr
        assert agent.afloat("invite", "--label", "app", "--for", "3h").returncode == 0
