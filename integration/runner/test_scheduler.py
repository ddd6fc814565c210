"""Jobs share the machine by their loads, and no failure goes uncounted."""

import os
from functools import partial
from pathlib import Path

import pytest

from runner import process, report, scheduler, second_try
from runner.jobs import Case, Job, Load, Outcome, Result, cases_of

PASSED = '<testcase classname="integration.a.test_b" name="test_c" time="1"/>'
FAILED = '<testcase classname="integration.a.test_b" name="test_d"><failure/></testcase>'


def job(name, script="true", load=Load.WAITING, limit=60, **options):
    return Job(name, "stage", ["sh", "-c", script], load, limit, **options)


@pytest.fixture
def run(tmp_path):
    return partial(scheduler.run, directory=tmp_path, on_end=lambda _: None)


@pytest.mark.parametrize("running,load,expected", [
    ([Load.WAITING] * 3, Load.WAITING, True),
    ([Load.WAITING] * 4, Load.WAITING, False),
    ([Load.WAITING] * 4, Load.BACKGROUND, True),
    ([Load.BACKGROUND] * 2, Load.BACKGROUND, False),
    ([Load.BUSY], Load.BUSY, True),
    ([Load.BUSY, Load.WAITING], Load.BUSY, False),
    ([Load.WAITING] * 3, Load.BUSY, True),
    ([Load.BUSY, *[Load.WAITING] * 3], Load.WAITING, False),
    ([Load.BUSY] * 2, Load.WAITING, False),
    ([Load.WAITING], Load.ALONE, False),
    ([Load.ALONE], Load.WAITING, False),
    ([Load.BACKGROUND], Load.ALONE, False),
    ([Load.ALONE], Load.BACKGROUND, False),
    ([], Load.ALONE, True),
])
def test_two_cores_have_room_by_load(running, load, expected):
    assert scheduler.may_start(job("new", load=load), [job("old", load=one) for one in running], lanes=4, cores=2) == expected


def started(ready):
    running = []
    while one := scheduler.next_job([one for one in ready if one not in running], running, lanes=4, cores=2):
        running.append(one)
    return [one.name for one in running]


def test_one_busy_job_runs_among_the_waiting_ones():
    busy = [job(name, load=Load.BUSY) for name in "xyz"]
    assert started([job("alone", load=Load.ALONE), *map(job, "abcd"), *busy]) == ["x", "a", "b", "c"]
    assert started(busy) == ["x", "y"]


def test_a_build_starts_first_and_admits_only_background_jobs():
    others = [job(load.name, load=load) for load in Load]
    assert started([*others, job("build", load=Load.ALONE, is_test=False)]) == ["build", "BACKGROUND"]
    assert scheduler.may_start(job("second build", load=Load.ALONE, is_test=False), [job("a", load=Load.BACKGROUND)])


def test_waiting_jobs_run_side_by_side(run, tmp_path):
    os.mkfifo(tmp_path / "pipe")
    assert report.counts(run([job("reader", f"cat {tmp_path}/pipe"), job("writer", f"echo > {tmp_path}/pipe")])) == "2 passed, 0 failed"


def test_a_failed_build_counts_once_and_keeps_only_its_own_tests_from_running(run):
    builds = [job("good", is_test=False), job("bad", "exit 3", is_test=False)]
    outcomes = run([*builds, job("a", needs=["good"]), job("c", needs=["b"]), job("b", needs=["bad"])])
    assert sorted(outcome.job.name for outcome in outcomes) == ["a", "bad", "good"]
    assert report.counts(outcomes) == "1 passed, 1 failed"


def test_a_job_that_cannot_start_fails(run):
    outcomes = run([job("orphan", needs=["absent"]), Job("missing", "stage", ["/absent"], Load.WAITING, 60)])
    assert report.counts(outcomes) == "0 passed, 2 failed"


@pytest.mark.parametrize("text,status,may_be_empty,expected", [
    (f"<all>{PASSED}</all>", 0, False, "1 passed, 0 failed"),
    (f"<all>{PASSED}{FAILED}</all>", 1, False, "1 passed, 1 failed"),
    (f"<all>{PASSED}</all>", 1, False, "1 passed, 1 failed"),
    (f"<all>{PASSED}{FAILED}</all>", 2, False, "1 passed, 2 failed"),
    (f"<all>{PASSED}", 0, False, "0 passed, 1 failed"),
    ("<all/>", 0, False, "0 passed, 1 failed"),
    ("<all/>", 5, True, "0 passed, 0 failed"),
    ("<all/>", 4, True, "0 passed, 1 failed"),
])
def test_a_report_counts_only_as_far_as_it_explains_the_exit_status(run, tmp_path, text, status, may_be_empty, expected):
    file = tmp_path / "report.xml"
    assert report.counts(run([job("a", f"echo '{text}' > {file}; exit {status}", report=file, may_be_empty=may_be_empty)])) == expected


def test_a_search_that_shows_no_work_fails(run):
    jobs = [job(f"n{count}", f"echo seeds {count}", evidence="^seeds [1-9]") for count in (0, 7)]
    assert report.counts(run(jobs)) == "1 passed, 1 failed"


def test_the_report_of_an_earlier_run_does_not_count(run, tmp_path):
    (file := tmp_path / "report.xml").write_text(f"<all>{PASSED}</all>")
    assert report.counts(run([job("a", report=file)])) == "0 passed, 1 failed"


@pytest.mark.parametrize("reaction", ["exit 0", ""], ids=["ends well", "ignores SIGINT"])
def test_a_job_over_its_limit_is_ended_and_fails(run, monkeypatch, reaction):
    monkeypatch.setattr(process, "GRACE", 0.2)
    assert report.counts(run([job("slow", f"trap '{reaction}' INT; sleep 60", limit=0.3)])) == "0 passed, 1 failed"


def test_an_interruption_ends_the_running_jobs(tmp_path):
    def interrupt(_):
        raise SystemExit

    os.mkfifo(tmp_path / "pipe")
    with pytest.raises(SystemExit):
        scheduler.run([job("long", f"echo $$ > {tmp_path}/pipe; exec sleep 60"), job("short", f"cat {tmp_path}/pipe")], tmp_path, interrupt)
    assert not Path("/proc", (tmp_path / "short.log").read_text().strip()).exists()


@pytest.mark.parametrize("failures,again,flaky,status", [
    (1, Result.PASSED, 1, 0), (8, Result.PASSED, 8, 0), (9, Result.PASSED, 0, 1), (1, Result.FAILED, 0, 1), (1, Result.SKIPPED, 0, 1)])
def test_a_few_failures_get_a_second_try_and_are_named(capsys, failures, again, flaky, status):
    outcomes = [Outcome(job("a"), [Case(f"test_{number}", Result.FAILED, is_repeatable=True) for number in range(failures)])]
    names = second_try.repeat_failures(outcomes, lambda jobs: [Outcome(jobs[0], [Case("test", again)])])
    assert report.print_verdict(outcomes, names) == status
    assert capsys.readouterr().out.count("FLAKY") == flaky


def test_the_verdict_repeats_the_cause_of_each_failure(capsys, tmp_path):
    (tmp_path / "log").write_text("")
    (tmp_path / "xml").write_text('<testcase classname="integration.a" name="b"><failure message="assert 1 == 2&#10;more">'
                                  'integration/a.py:7: in b</failure></testcase>')
    failed = job("a", report=tmp_path / "xml")
    assert report.print_verdict([Outcome(failed, cases_of(failed, 1, tmp_path / "log"))], []) == 1
    assert "a.py::b\n    line 7: assert 1 == 2\n0 passed" in capsys.readouterr().out


def test_a_run_without_a_test_fails():
    assert report.print_verdict([], []) == 1
