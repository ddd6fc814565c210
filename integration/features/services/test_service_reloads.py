"""Reloads and stops that arrive while a hook runs never leave a service running on two nodes."""

import os
import signal
import time

import pytest

from lab import invariant, wait_until

# The file NODE.HOOK.slow makes the next such hook wait for the file `go`, for 20 s at most.
PROGRAM = """#!/bin/sh
mark={folder}/$AFLOAT_NODE
if test -e $mark.$1.slow; then
  mv $mark.$1.slow {folder}/began
  for _ in $(seq 200); do test -e {folder}/go || sleep 0.1; done
  touch {folder}/ended
fi
case $1 in
  promote) touch $mark ;;
  demote) rm -f $mark ;;
  check) ! test -e $mark.broken && ( [ "$AFLOAT_ROLE" = follower ] || test -e $mark ) ;;
esac
"""


@pytest.fixture
def cluster(stage, tmp_path):
    program = tmp_path / "job"
    program.write_text(PROGRAM.format(folder=tmp_path))
    program.chmod(0o755)
    run = ", ".join(f"{hook}: {program}" for hook in ("check", "promote", "demote"))
    service = f"  job: {{run: {{{run}, every: 200ms, timeout: 30s, demote_timeout: 10s}}, ports: [5672]}}"
    made = stage.cluster(cluster={"profile": "vm"},
                         extra=["services:", service])
    wait_until(lambda: leader(made) and len(successors(leader(made))) == 2, 20, "a leader with two standbys")
    yield made
    (tmp_path / "go").touch()
    # The lab removes the gate of ports only if the file has services.
    for agent in made.agents:
        agent.write(made.configuration())


def service(agent):
    return next(iter(agent.query("services") or []), {})


def leader(cluster):
    names = {service(agent).get("leader") for agent in cluster.agents}
    return cluster[names.pop()] if len(names) == 1 and None not in names else None


def successors(agent):
    return [one["name"] for one in service(agent).get("members", []) if one["role"] == "standby" and one.get("fit")]


def running(cluster, folder):
    return [agent for agent in cluster.agents if (folder / agent.name).exists()]


def test_a_service_that_is_removed_and_added_during_its_promotion_runs_once(cluster, tmp_path):
    first = leader(cluster)
    second = cluster[successors(first)[0]]
    (tmp_path / f"{second.name}.promote.slow").touch()
    first.host.start(
        os.path.join(first.programs, "afloat"), "move", "job", second.name, log="move.log",
        env=dict(os.environ, AFLOAT_SOCKET=first.socket))
    wait_until((tmp_path / "began").exists, 10, "the promotion")
    for text in (cluster.configuration(extra=[]), cluster.configuration()):
        for agent in cluster.agents:
            agent.write(text)
        done = second.afloat("reload", "--all")
        assert done.returncode == 0, done.stdout + done.stderr
    wait_until(lambda: leader(cluster), 20, "a leader")
    (tmp_path / "go").touch()
    # A hook that still ran would end within 0.1 s.
    time.sleep(1)
    assert not (tmp_path / "ended").exists()
    with invariant():
        assert len(running(cluster, tmp_path)) <= 1
    assert running(cluster, tmp_path) == [leader(cluster)]


def test_a_service_keeps_its_lease_until_a_majority_has_removed_it(cluster, tmp_path):
    first = leader(cluster)
    others = [agent for agent in cluster.agents if agent is not first]

    def reload(agent, text):
        agent.write(text)
        return agent.afloat("reload")

    def is_ending(agent):
        return "service_ending" in [one["code"] for one in (agent.query("status") or {}).get("conditions", [])]

    refused = reload(first, cluster.configuration().replace("  job:", "  task:"))
    assert refused.returncode != 0 and "first remove service job" in refused.stderr, refused
    assert reload(first, cluster.configuration(extra=[])).returncode == 0
    wait_until(lambda: is_ending(first), 10, "the condition")
    # A successor would stand well within this time.
    time.sleep(2)
    with invariant():
        assert running(cluster, tmp_path) == [first]
    assert service(others[0])["leader"] == first.name

    # The next agent has only the new file, and must still stop the service for its successor.
    first.kill()
    # Another member wins the lease within this time, and then waits 13 s for the service to stop.
    time.sleep(3)
    first.start()
    wait_until(lambda: is_ending(first), 20, "the condition after the restart")
    second = wait_until(lambda: next((one for one in others if one.name == service(one).get("leader")), None), 30, "a successor")
    with invariant():
        assert running(cluster, tmp_path) == [second]

    assert reload(second, cluster.configuration(extra=[])).returncode == 0
    wait_until(lambda: not is_ending(first) and not is_ending(second), 10, "the end of the service")
    time.sleep(2)
    with invariant():
        assert running(cluster, tmp_path) == [second]


def test_services_with_different_leaders_are_removed_together(cluster, tmp_path):
    first, folder = leader(cluster), tmp_path / "other"
    second = cluster[successors(first)[0]]
    folder.mkdir()
    (folder / "job").write_text(PROGRAM.format(folder=folder))
    (folder / "job").chmod(0o755)
    run = ", ".join(f"{hook}: {folder}/job" for hook in ("check", "promote", "demote"))
    other = f"  other: {{run: {{{run}, every: 200ms}}, ports: [5673], prefer: [{second.name}], failback: at_once}}\n"

    def reload_all(text):
        for agent in cluster.agents:
            agent.write(text)
        done = first.afloat("reload", "--all")
        assert done.returncode == 0, done.stdout + done.stderr

    reload_all(cluster.configuration().replace("services:\n", "services:\n" + other))
    wait_until(lambda: running(cluster, folder) == [second], 30, "the second service on its preferred member")
    reload_all(cluster.configuration(extra=[]))
    wait_until(lambda: not any("service_ending" in str(agent.query("status")) for agent in cluster.agents), 10, "the end of both")
    with invariant():
        assert running(cluster, tmp_path) == [first] and running(cluster, folder) == [second]


@pytest.mark.slow
@pytest.mark.parametrize("has_successor", [True, False])
def test_a_stop_refuses_reloads_and_waits_for_the_demotion(cluster, tmp_path, has_successor):
    first = leader(cluster)
    if not has_successor:
        for name in successors(first):
            (tmp_path / f"{name}.broken").touch()
        wait_until(lambda: not successors(first), 10, "unhealthy standbys")
    (tmp_path / f"{first.name}.demote.slow").touch()
    first.process.send_signal(signal.SIGTERM)
    wait_until((tmp_path / "began").exists, 10, "the demotion")
    first.write(cluster.configuration(extra=[]))
    done = first.afloat("reload")
    assert done.returncode != 0 and "the agent is stopping" in done.stderr, done
    # An agent that does not wait ends well within this time.
    time.sleep(2)
    assert first.running()
    (tmp_path / "go").touch()
    assert first.process.wait(20) == 0
    assert first not in running(cluster, tmp_path)
