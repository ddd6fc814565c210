"""What operators type about a service that runs on one node: `services`, `move`, `pause`, `resume`, `drain`, and what programs ask."""

import json
import time

import pytest

from lab import wait_until

PROGRAM = """#!/bin/sh
mark={folder}/$AFLOAT_NODE
case $1 in
  promote) if test -e $mark.broken; then echo no licence >&2; exit 1; fi; touch $mark ;;
  demote) rm -f $mark ;;
  check) test ! -e $mark.slow || sleep 0.5; [ "$AFLOAT_ROLE" = follower ] || test -e $mark ;;
esac
"""


@pytest.fixture
def queue(stage, tmp_path, request):
    """A cluster with the service; the parameter has further keys of it."""
    program = tmp_path / "queue"
    program.write_text(PROGRAM.format(folder=tmp_path))
    program.chmod(0o755)
    run = ", ".join(f"{hook}: {program}" for hook in ("check", "promote", "demote"))
    service = f"  queue: {{run: {{{run}, every: 200ms, demote_timeout: 1s}}, vip: web, ports: [5672]{getattr(request, 'param', '')}}}"
    cluster = stage.cluster(heartbeat="20ms", extra=["services:", service])
    wait_until(lambda: leader(cluster), 20, "a leader")
    return cluster


def service(agent):
    return next(iter(agent.query("services") or []), {})


def leader(cluster):
    """The node that all of them name."""
    names = {service(agent).get("leader") for agent in cluster.agents}
    return cluster[names.pop()] if len(names) == 1 and None not in names else None


def ask(agent, path):
    """The status of GET `path`."""
    done = agent.host.run(
        "curl", "--silent", "--output", "/dev/null", "--write-out", "%{http_code}", "--unix-socket", agent.socket,
        f"http://localhost{path}")
    return int(done.stdout if hasattr(done, "stdout") else done)


def test_a_service_has_one_leader_which_every_node_names_and_only_it_confirms(queue):
    first = leader(queue)
    text = first.afloat("services", "queue").stdout
    assert f"queue: led by {first.name}" in text and "could take over" in text
    for name in ("queue", "web"):
        wait_until(
            lambda name=name: [ask(one, f"/v1/leader/{name}") for one in queue.agents]
            == [200 if one is first else 503 for one in queue.agents], 5, f"one answer for {name}")
    assert ask(first, "/v1/leader/other") == 404
    status = first.query("status")
    assert status["services"][0]["state"] == "leading" and status["vips"][0]["follows"] == "queue"
    assert status["verdict"] == "OK", status["reasons"]


def test_a_stopping_leader_stays_until_its_successor_knows_that_the_service_has_ended(queue, tmp_path):
    first = leader(queue)
    other = next(one for one in queue.agents if one is not first)
    # Its response to the successor then takes longer than the rest of the stop.
    (tmp_path / f"{first.name}.slow").touch()
    first.stop()
    # Without that response the successor would wait for 4 s.
    wait_until(lambda: service(other).get("leader") not in (None, first.name), 2, "the next leader")
    assert not (tmp_path / first.name).exists()


@pytest.mark.slow
def test_a_move_takes_service_and_vip_along(queue):
    first = leader(queue)
    second, asked = (one for one in queue.agents if one is not first)
    done = asked.afloat("move", "web", second.name)
    assert done.returncode == 0, done.stderr
    assert f"queue moved from {first.name} to {second.name}" in done.stdout
    wait_until(lambda: leader(queue) is second and queue.holder() is second, 10, "service and VIP at one node")
    again = asked.afloat("move", "queue", second.name)
    assert again.returncode == 1 and "leads queue already" in again.stderr


@pytest.mark.slow
def test_a_paused_service_stays_until_it_is_resumed(queue):
    first = leader(queue)
    other = next(one for one in queue.agents if one is not first)
    assert "queue is paused" in other.afloat("pause", "queue").stdout
    wait_until(lambda: all(service(one).get("paused") for one in queue.agents), 5, "the pause everywhere")
    assert any("queue is paused" in reason for reason in first.query("status")["reasons"])
    assert "is paused, so it stays" in other.afloat("move", "queue", other.name).stderr
    first.kill()
    wait_until(lambda: service(other).get("leader") is None, 10, "the end of the leader to be noticed")
    text = " ".join(other.query("status")["reasons"])
    assert "service queue has no leader" in text and "paused until you run afloat resume queue" in text
    answer = json.loads(other.afloat("resume", "queue", "--json").stdout)
    assert answer["paused"] is False and answer["changed"] is True
    # The paused leader was never told to stop, so only the operator knows that its machine is off.
    wait_until(lambda: f"it may already run on {first.name}" in " ".join(other.query("status")["reasons"]), 30, "the question")
    assert service(other).get("leader") is None
    done = other.afloat("resume", "queue", "--from", other.name, timeout=90)
    assert done.returncode == 0, done.stdout + done.stderr
    wait_until(lambda: service(other).get("leader") == other.name, 30, "another leader")


@pytest.mark.slow
def test_a_drain_takes_the_service_away(queue):
    first = leader(queue)
    done = first.afloat("drain", first.name)
    assert done.returncode == 0, done.stdout + done.stderr
    assert f"{first.name} hands service queue over" in done.stdout
    # The others name the new leader as soon as they have heard of it.
    wait_until(lambda: leader(queue) not in (None, first), 5, "another leader")
    assert f"{first.name} is drained" in first.afloat("move", "queue", first.name).stderr


@pytest.mark.slow
def test_a_move_to_a_node_where_the_service_does_not_start_fails_and_says_why(queue, tmp_path):
    first = leader(queue)
    other = next(one for one in queue.agents if one is not first)
    (tmp_path / f"{other.name}.broken").touch()
    done = first.afloat("move", "queue", other.name)
    assert done.returncode == 1 and "no licence" in done.stderr, done
    wait_until(lambda: leader(queue) not in (None, other), 20, "a leader elsewhere")


@pytest.mark.slow
def test_a_pause_outlasts_a_restart_of_every_agent(queue):
    leader(queue).afloat("pause", "queue")
    queue.stop()
    queue.start()
    wait_until(lambda: all(service(one).get("paused") for one in queue.agents), 20, "the pause everywhere")


@pytest.mark.slow
@pytest.mark.parametrize("queue", [", failover: manual"], indirect=True)
def test_with_manual_failover_a_dead_leader_is_replaced_by_a_move_only(queue):
    first = leader(queue)
    other = next(one for one in queue.agents if one is not first)
    first.kill()
    # An automatic failover takes demote_timeout and three seconds.
    time.sleep(6)
    assert service(other).get("leader") is None
    done = other.afloat("move", "queue", other.name)
    assert done.returncode == 0, done.stderr
    assert service(other)["leader"] == other.name


@pytest.mark.slow
@pytest.mark.parametrize("queue", [", prefer: [n2], failback: at_once"], indirect=True)
def test_a_service_goes_back_to_its_preferred_node_unless_an_operator_moved_it(queue):
    wait_until(lambda: leader(queue) is queue["n2"], 20, "the preferred leader")
    assert queue["n2"].afloat("drain", "n2").returncode == 0
    queue["n2"].afloat("undrain", "n2")
    wait_until(lambda: leader(queue) is queue["n2"], 30, "the failback")
    assert queue["n2"].afloat("move", "queue", "n3").returncode == 0
    time.sleep(2)
    assert leader(queue) is queue["n3"]
