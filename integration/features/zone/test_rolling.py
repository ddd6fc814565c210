"""`afloat rolling` with commands. Reboots need machines of their own, and are in release/package/test_rolling_reboot.py."""

import json
import os
import signal
import subprocess
from pathlib import Path

import pytest

from lab import wait_until
from lab.zone import ask, succeeded

ZONE = {"cluster": {"max_draining": "{app: 2, core: 1}"}}


@pytest.fixture(scope="module")
def servers(core):
    return core.add(4)


@pytest.fixture
def n1(servers, zone):
    """The member that has the runs. No run and no drain outlasts a test."""
    agent = zone["n1"]
    yield agent
    agent.afloat("rolling", "--cancel", "--detach")
    agent.afloat("rolling", "--cancel")
    for node in drained(agent):
        agent.afloat("undrain", node)


def drained(agent):
    return [drain["node"] for drain in ask(agent, "drains")]


def rolling(agent, status, *arguments):
    done = agent.afloat("rolling", *arguments)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


@pytest.mark.slow
def test_a_run_that_cannot_work_is_refused(n1, servers):
    assert "no server has the label db" in rolling(n1, 2, "--label", "db", "--", "true")
    assert "no server s9" in rolling(n1, 2, "--node", "s1", "s9", "--", "true")
    assert "no executable program" in rolling(n1, 2, "--label", "app", "--", "echo a; echo b")
    assert "1 to 100" in rolling(n1, 2, "--label", "app", "--parallel", "0", "--", "true")
    assert "a command after --" in rolling(n1, 2, "--label", "app")
    assert "on a core member" in rolling(servers[0], 3, "--label", "app", "--", "true")
    plan = json.loads(rolling(n1, 0, "--label", "core", "--check", "--json", "--", "true"))
    assert (plan["state"], [node["name"] for node in plan["nodes"]]) == ("planned", ["n2", "n3", "n1"])
    assert "rolling" not in ask(n1, "status")


def test_no_request_fails_and_the_run_stops_at_a_server_that_stays_away(zone, n1, servers):
    broken = servers[1].application
    broken.break_at_restart()
    with zone.traffic() as traffic:
        said = rolling(n1, 4, "--label", "app", "--parallel", "3", "--timeout", "7s", "--", *zone.restart_command())
        assert "s2: failed: it did not come back" in said
        assert "s2 stays drained" in said
        assert drained(n1) == ["s2"]
        assert "stopped at s2" in n1.afloat("status").stdout.splitlines()[0]
        assert "already has a rolling run" in rolling(n1, 3, "--node", "s1", "--", "true")
        broken.stop()
        broken.start()
        assert "4 of 4 done" in rolling(n1, 0, "--resume")
        seen = traffic.stop()
    assert seen["requests"] > 0
    assert seen["failed"] == 0, seen
    assert [len(server.application.restarts()) for server in servers] == [1, 1, 1, 1]
    assert drained(n1) == []
    assert {"rolling_started", "rolling_failed", "rolling_finished"} <= {event["kind"] for event in ask(n1, "events")}


def test_drains_of_others_stay_and_only_root_runs_commands(n1):
    def as_group_member(path, *options):
        folder = Path(n1.socket).parent
        command = ["curl", "-sS", "--noproxy", "*", "--unix-socket", "afloat.sock", *options, f"http://localhost/v1/{path}"]
        group = os.stat(n1.socket).st_gid
        return succeeded(subprocess.run(command, cwd=folder, user="nobody", group=group, capture_output=True, text=True, check=False))

    succeeded(n1.afloat("drain", "s1", "--detach"))
    said = rolling(n1, 4, "--node", "s1", "s2", "--", "sh", "-c", "echo private >&2; exit 9")
    assert "s1: skipped: it is already drained by root" in said
    assert "s2 | private\ns2: failed: the command ended with exit status 9" in said
    assert "only root" in as_group_member("rolling", "-d", '{"label": "app", "command": ["true"]}')
    assert "only root" in as_group_member("rolling/resume", "-d", "{}")
    shown = as_group_member("rolling?after=0")
    assert "exit status 9" in shown
    assert "private" not in shown
    assert "afloat undrain s2" in rolling(n1, 7, "--resume", "--skip")
    assert drained(n1) == ["s1", "s2"]


@pytest.mark.slow
def test_an_operators_drain_outlasts_the_run(zone, n1):
    rolling(n1, 0, "--node", "s1", "--detach", "--", "true")
    wait_until(lambda: drained(zone["n2"]), 10, "the run's drain")
    succeeded(zone["n2"].afloat("drain", "s1", "--detach"))
    assert "drained by root@n2" in n1.afloat("rolling").stdout
    assert drained(n1) == ["s1"]


@pytest.mark.slow
def test_a_second_cancellation_kills_the_command(n1):
    rolling(n1, 0, "--node", "n2", "s1", "--detach", "--", "sh", "-c", "echo $$; exec sleep 60")
    (line,) = wait_until(lambda: [line for line in ask(n1, "rolling?after=0")["lines"] if line["output"]], 20, "the command")
    assert "stopping" in rolling(n1, 0, "--cancel", "--detach")
    assert "n2 stays drained" in rolling(n1, 0, "--cancel")
    assert not Path("/proc", line["text"]).exists()
    assert "s1: waiting" in rolling(n1, 6, "--status")


@pytest.mark.slow
def test_run_and_watcher_outlast_restarts_of_the_agent(n1, servers, tmp_path):
    def watch(*arguments):
        command = [f"{n1.programs}/afloat", "rolling", "--socket", n1.socket, *arguments]
        process = subprocess.Popen(
            command, cwd=tmp_path, env={"TOKEN": "sesame"}, stdout=subprocess.PIPE, text=True, start_new_session=True)
        n1.host.processes.append(process)
        return process

    calls, stored = tmp_path / "calls", Path(n1.directory, "state/rolling.json")
    # The first call hangs until the agent is stopped, and the call for n1 stops the agent itself.
    script = """echo $AFLOAT_NODE $AFLOAT_ADDRESS $TOKEN >> calls
        if [ $AFLOAT_NODE = n1 ]; then kill $PPID; sleep 1; elif mkdir once; then sleep 60; fi"""
    first = watch("--node", "n1", "s1", "--", "sh", "-c", script)
    assert first.stdout.readline() == "s1: draining\n"
    first.send_signal(signal.SIGINT)
    first.communicate(timeout=10)
    second = watch()
    assert second.stdout.readline() == "s1: draining\n"
    wait_until((tmp_path / "once").exists, 20, "the first call")
    variables = Path(n1.directory, "run/rolling-environment.json")
    assert stored.stat().st_mode & 0o777 == variables.stat().st_mode & 0o777 == 0o600
    assert "sesame" not in stored.read_text()
    assert n1.stop() == 0
    assert n1.start().process.wait(60) == 0
    n1.start()
    said, _ = second.communicate(timeout=60)
    assert (second.returncode, said.splitlines()[-2]) == (0, "rolling sh finished: 2 of 2 done"), said
    assert said.endswith("the result is unknown\n")
    assert calls.read_text().splitlines() == [f"s1 {servers[0].host.address} sesame"] * 2 + [f"n1 {n1.host.address} sesame"]
    wait_until(lambda: not variables.exists(), 10, "the removal of the environment")


@pytest.mark.slow
@pytest.mark.parametrize("variables", [{"TOKEN": "sesame"}, {"HOME": "/root", "LC_TIME": "C"}], ids=["token", "login"])
def test_a_command_never_runs_without_the_variables_that_a_reboot_has_lost(n1, tmp_path, variables):
    command = [f"{n1.programs}/afloat", "rolling", "--socket", n1.socket, "--node", "s1", "--", "test", "-e", f"{tmp_path}/fixed"]
    assert subprocess.run(command, env=variables, capture_output=True, timeout=60).returncode == 4
    assert n1.stop() == 0
    Path(n1.directory, "run/rolling-environment.json").unlink(missing_ok=True)
    (tmp_path / "fixed").touch()
    n1.start()
    wait_until(lambda: "s1: failed" in n1.afloat("rolling", "--status").stdout, 30, "the stored run")
    if "TOKEN" in variables:
        assert "lost its variables TOKEN in a reboot" in rolling(n1, 4, "--resume")
    else:
        rolling(n1, 0, "--resume")


@pytest.mark.slow
def test_a_reload_sees_a_run_of_another_member_and_the_drains(n1, zone, servers):
    n2 = zone["n2"]
    assert "rolling run" not in succeeded(n2.afloat("reload", "--check"))
    succeeded(n2.afloat("label", servers[0].name, "--add", "green"))
    rolling(n1, 4, "--node", servers[0].name, "--", "false")
    wait_until(lambda: "n1 has an unfinished rolling run" in succeeded(n2.afloat("reload", "--check")), 10, "the warning", every=0.1)
    text = Path(n2.configuration).read_text()
    n2.write(text.replace("label: app", "label: green"))
    done = n2.afloat("reload", "--check")
    assert done.returncode == 2 and f"afloat undrain {servers[0].name}" in done.stderr, done
    n1.afloat("rolling", "--cancel")
    succeeded(n2.afloat("undrain", servers[0].name))
    wait_until(lambda: "rolling run" not in succeeded(n2.afloat("reload", "--check")), 10, "the end of the warning", every=0.1)
    n2.write(text)
    succeeded(n2.afloat("label", servers[0].name, "--remove", "green"))
