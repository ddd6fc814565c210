"""A violation travels from an oracle through pytest's report to the runner, which then repeats nothing."""

import json
import os
import resource
import shutil
import signal
from dataclasses import replace
from pathlib import Path

import pytest

from lab import Agent, Lan, Violation, wait_until
from runner import ROOT, plan, report, scheduler, second_try
from runner.jobs import Load, Result
from support.postgresql.database_judge import Write, judge
from support.proxy.balancer_harness import Balancer, listener, pool
from support.quorum_watch import assert_never_two

# Each test fails only at its first try.
ONCE = """
from pathlib import Path

import pytest

from lab import Violation, invariant, wait_until

MARK = Path(__file__).with_name("tried")
IS_FIRST = not MARK.exists()
MARK.touch()


@pytest.fixture
def crashing():
    yield
    if IS_FIRST:
        raise Violation("a crash")


def test_assertion():
    assert not IS_FIRST, "Violation: a lost write"


def test_timeout_inside_an_invariant():
    with invariant():
        assert wait_until(lambda: not IS_FIRST, 0)


def test_invariant():
    with invariant():
        assert not IS_FIRST


def test_violation_behind_a_failed_clean_up():
    try:
        if IS_FIRST:
            raise Violation("two holders")
    finally:
        assert not IS_FIRST


def test_crash_behind_a_timeout(crashing):
    wait_until(lambda: not IS_FIRST, 0)
"""


@pytest.fixture
def run_tests(tmp_path):
    """Runs tests of ONCE with the project's conftest.py, as the runner does. Returns the outcomes and the flaky tests."""
    (tmp_path / "integration").mkdir()
    (tmp_path / "integration/test_once.py").write_text(ONCE)
    for file in ("pytest.ini", "integration/conftest.py"):
        shutil.copy(ROOT / file, tmp_path / file)

    def run(jobs):
        file = tmp_path / "report.xml"
        moved = [replace(job, command=["env", "-C", str(tmp_path), *job.command, f"--junitxml={file}"], report=file, needs=(),
                         environment=plan.SCRIPT_ENVIRONMENT) for job in jobs]
        return scheduler.run(moved, tmp_path, lambda _: None)

    def run_tests(choice):
        outcomes = run([plan.pytest_job("once", ["-k", choice], Load.SHARED, plan.RELEASE)])
        return outcomes, second_try.repeat_failures(outcomes, run)

    return run_tests


def test_only_a_violation_keeps_failures_from_their_second_try(run_tests, capsys):
    outcomes, flaky = run_tests("once")
    failed = outcomes[0].having(Result.FAILED)
    assert len({case.name for case in failed}) == 5
    assert {case.name.partition("::")[2] for case in failed if case.is_violation} == {
        "test_invariant", "test_violation_behind_a_failed_clean_up", "test_crash_behind_a_timeout"}
    assert flaky == [] and report.print_verdict(outcomes, flaky) == 1
    assert capsys.readouterr().out.count("no second try") == 3


def test_a_timeout_is_forgiven_once(run_tests):
    outcomes, flaky = run_tests("test_timeout")
    assert len(flaky) == 1 and report.print_verdict(outcomes, flaky) == 0


def test_a_lost_write_is_a_violation():
    with pytest.raises(Violation):
        judge([Write(1, 0, 1, "acknowledged")], [], []).assert_sound()


def test_two_holders_are_a_violation():
    class Watch:
        def answers(self, _since):
            return [(1.00, "a", 0), (1.01, "b", 0), (1.02, "a", 0)]

    with pytest.raises(Violation):
        assert_never_two(Watch())


@pytest.fixture
def crash():
    """Ends a program by a signal of a crash. Programs that start from now on leave no core file."""
    limits = resource.getrlimit(resource.RLIMIT_CORE)
    resource.setrlimit(resource.RLIMIT_CORE, (0, limits[1]))
    yield lambda pid: os.kill(pid, signal.SIGSYS)
    resource.setrlimit(resource.RLIMIT_CORE, limits)


@pytest.mark.parametrize("victim", ["pid", "balancer"])
def test_a_lab_reports_a_crash_of_an_agent_or_its_child(crash, victim):
    with pytest.raises(Violation), Lan(nodes=1, clients=0) as lan:
        agent = Agent(lan.nodes[0], json.dumps({"listeners": {"web": {"bind": ["*:80"], "routes": [{"respond": {}}]}}})).start()
        wait_until(lambda: agent.balancer and agent.query("status"), 20, "the balancer")
        crash(getattr(agent, victim))
        wait_until(lambda: not agent.running() or "process_ended" in str(agent.query("events")), 20, "the end of the process")


def test_the_harness_reports_a_crash_of_its_balancer(crash):
    with pytest.raises(Violation), Balancer([listener("web", ["127.0.0.1:0"], "app")], [pool("app", [])]) as balancer:
        crash(balancer.process.pid)
        balancer.process.wait(10)


def test_a_lab_reports_an_internal_error_of_a_balancer():
    with pytest.raises(Violation, match="illegal event"), Lan(nodes=1, clients=0) as lan:
        log = Path(lan.nodes[0].directory, "state", "events.jsonl")
        log.parent.mkdir(exist_ok=True)
        log.write_text('{"cause":"illegal event pooled in phase idle","kind":"internal_error","subject":"balancer"}\n')


def test_the_harness_reports_an_internal_error_of_its_balancer():
    with pytest.raises(Violation), Balancer([listener("web", ["127.0.0.1:0"], "app")], [pool("app", [])]) as balancer:
        balancer.reports.append({"illegalEvent": {"_0": "illegal event pooled in phase idle"}})
