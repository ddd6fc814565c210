"""Jobs share the machine by their loads and costs, and no failure goes uncounted."""

import os
from functools import partial
from pathlib import Path

import pytest

from lab import wait_until
from runner import costs, process, progress, report, scheduler, second_try
from runner.jobs import Case, Cost, Job, Load, Outcome, Result, cases_of
from runner.speed import Speed

PASSED = '<testcase classname="integration.a.test_b" name="test_c" time="1"/>'
FAILED = '<testcase classname="integration.a.test_b" name="test_d"><failure/></testcase>'


def job(name, script="true", load=Load.SHARED, limit=60, **options):
    return Job(name, "stage", ["sh", "-c", script], load, limit, **options)


@pytest.fixture
def run(tmp_path):
    return partial(scheduler.run, directory=tmp_path, on_end=lambda _: None)


@pytest.mark.parametrize("running,load,expected", [
    ([Load.SHARED] * 3, Load.SHARED, True),
    ([Load.SHARED] * 4, Load.SHARED, False),
    ([Load.SHARED] * 4, Load.BACKGROUND, True),
    ([Load.BACKGROUND] * 2, Load.SHARED, True),
    ([Load.BACKGROUND] * 2, Load.BACKGROUND, False),
    ([Load.QUIET] * 2, Load.QUIET, True),
    ([Load.QUIET] * 3, Load.QUIET, False),
    *(([one], other, False) for special in (Load.QUIET, Load.ALONE) for load in Load if load is not special
      for one, other in ((special, load), (load, special))),
    ([Load.ALONE], Load.ALONE, False),
    ([], Load.ALONE, True),
])
def test_two_cores_have_room_by_load(running, load, expected):
    assert scheduler.may_start(job("new", load=load), [job("old", load=one) for one in running], lanes=4, cores=2) == expected


def started(jobs, cores=2):
    ready, running = [one for one in scheduler.longest_first(jobs) if not one.needs], []
    while one := scheduler.next_job([one for one in ready if one not in running], running, cores=cores):
        running.append(one)
    return "".join(one.name for one in running)


def test_the_longest_jobs_start_until_their_costs_fill_the_processors():
    jobs = [job(name, cost=Cost(seconds, seconds / 2)) for name, seconds in zip("edcba", range(1, 6), strict=True)]
    assert started(jobs) == "abc" and started(jobs, cores=4) == "abcde"


@pytest.mark.parametrize("factor,count", [(0.5, 5), (1, 3), (3, 2)])
def test_a_faster_machine_runs_more_jobs_at_once_and_a_slower_one_fewer(factor, count):
    speed, half = Speed(), job("a", cost=Cost(100, 49))
    for _ in range(100):
        speed.note(Outcome(half, [Case("test", Result.PASSED)], cpu_seconds=49 * factor))
        # These end early, so they say nothing about the machine.
        speed.note(Outcome(half, [Case("test", Result.FAILED)]))
        speed.note(Outcome(job("build", is_test=False, cost=Cost(600, 1100)), []))
    assert len(started([speed.applied(job(name, cost=half.cost)) for name in "abcdefgh"])) == count


@pytest.mark.parametrize("factor,count", [(0.5, 3), (1, 3), (3, 2)])
def test_a_run_starts_with_fewer_jobs_after_a_slow_one(tmp_path, factor, count):
    assert costs.slowdown(tmp_path / "costs") == 1
    (tmp_path / "costs").write_text(f"1 {costs.of('unit').cpu_seconds * factor}  unit\n")
    speed = Speed(costs.slowdown(tmp_path / "costs"))
    assert len(started([speed.applied(job(name, cost=Cost(100, 49))) for name in "abcdefgh"])) == count


@pytest.mark.parametrize("factor,count", [(0.01, 3), (1, 3), (3, 2)])
def test_the_first_tests_are_fewer_after_a_slow_build(factor, count):
    speed = Speed()
    speed.note(Outcome(job("build", is_test=False, cost=Cost(600, 1100)), [], cpu_seconds=1100 * factor))
    assert len(started([speed.applied(job(name, cost=Cost(100, 49))) for name in "abcdefgh"])) == count


def test_a_cheap_job_does_not_overtake_an_expensive_one():
    assert started([job("a", cost=Cost(9, 12)), job("b", cost=Cost(8, 12)), job("c", cost=Cost(7, 1))]) == "a"


def test_a_short_job_goes_first_if_a_long_one_waits_for_it():
    assert started([job("a", cost=Cost(5, 9)), job("b", cost=Cost(1, 9)), job("c", needs=["b"], cost=Cost(5, 9))]) == "b"


def test_a_build_admits_only_background_jobs():
    assert started([*(job(load.name[0], load=load) for load in Load), job("x", cost=Cost(600, 1100))]) == "Bx"


def test_the_remaining_time_follows_the_scarcest_resource():
    def left(pending, running=()):
        return round(progress.seconds_left(pending, running, cores=2, lanes=4))

    assert left([job("computes", cost=Cost(10, 9))] * 20) == 100
    assert left([job("waits", cost=Cost(10, 1))] * 20) == 50
    assert left([], [(job("long", cost=Cost(100, 1)), 30), (job("late", cost=Cost(10, 9)), 30)]) == 70
    assert left([job("quiet", load=Load.QUIET, cost=Cost(10, 1))] * 6 + [job("alone", load=Load.ALONE, cost=Cost(7, 1))]) == 27


def test_progress_names_the_stage_the_count_and_the_time(capsys, monkeypatch, run):
    monkeypatch.setattr(progress, "FIRST_LINE", 0)
    jobs = [job("a", cost=Cost(150, 1)), job("b", needs=["a"], cost=Cost(5, 1))]
    run(jobs, observe=progress.Progress(jobs))
    assert capsys.readouterr().out == "now  stage: 0 of 2 jobs done, about 3 min left\n"


def test_costs_include_a_daemon_and_survive_an_incremental_build(run, tmp_path):
    os.mkfifo(tmp_path / "pipe")
    daemon = f"(setsid sh -c 'ulimit -t 1; while :; do :; done' > {tmp_path}/pipe &); cat {tmp_path}/pipe"
    costs.write(tmp_path / "costs", run([job("a daemon", daemon), job("build", is_test=False, cost=Cost(600, 1100))]))
    table = costs.read(tmp_path / "costs")
    assert table["a daemon"].cpu_seconds > 0.5 and table["build"] == Cost(600, 1100)


def test_a_job_that_computes_more_than_expected_counts_with_its_real_cost(tmp_path, monkeypatch):
    monkeypatch.setattr(process, "SET_UP", 0)
    running = process.JobProcess(job("a", "ulimit -t 20; while :; do :; done", cost=Cost(1000, 0)), tmp_path)
    try:
        wait_until(lambda: running.observed(Speed()).cost.cores > 0, 10, "a higher cost")
    finally:
        running.terminate()
        wait_until(running.has_ended, 30, "the job's end")


def test_one_run_keeps_the_costs_of_the_other_and_drops_those_of_removed_jobs(run, tmp_path):
    (tmp_path / "costs").write_text("7 3.0  other\n8 4.0  removed\n9 5.0  own\n")
    costs.write(tmp_path / "costs", run([job("own")]), ["own", "other"])
    table = costs.read(tmp_path / "costs")
    assert set(table) == {"own", "other"} and table["other"] == Cost(7, 3) and table["own"] != Cost(9, 5)


def test_waiting_jobs_run_side_by_side(run, tmp_path):
    os.mkfifo(tmp_path / "pipe")
    assert report.counts(run([job("reader", f"cat {tmp_path}/pipe"), job("writer", f"echo > {tmp_path}/pipe")])) == "2 passed, 0 failed"


def test_a_failed_build_counts_once_and_keeps_only_its_own_tests_from_running(run):
    builds = [job("good", is_test=False), job("bad", "exit 3", is_test=False)]
    outcomes = run([*builds, job("a", needs=["good"]), job("c", needs=["b"]), job("b", needs=["bad"])])
    assert sorted(outcome.job.name for outcome in outcomes) == ["a", "bad", "good"]
    assert report.counts(outcomes) == "1 passed, 1 failed"


def test_a_job_that_cannot_start_fails(run):
    outcomes = run([job("orphan", needs=["absent"]), Job("missing", "stage", ["/absent"], Load.SHARED, 60)])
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


@pytest.mark.parametrize("seconds,ran,last", [(60, "bcad", "4 passed, 0 failed"), (0.1, "bc", "2 passed, 0 failed, 2 skipped")])
def test_a_run_that_is_out_of_time_names_the_jobs_that_it_drops(run, tmp_path, capsys, seconds, ran, last):
    jobs = [job(name, f"printf {name} >> {tmp_path}/order; sleep 0.2", Load.ALONE, cost=Cost(cost, cost), may_be_dropped=name in "ad")
            for name, cost in (("d", 9), ("a", 8), ("b", 2), ("c", 1))]
    outcomes = run(jobs, seconds=seconds)
    report.print_dropped(outcomes)
    assert report.print_verdict(outcomes, []) == 0 and (tmp_path / "order").read_text() == ran
    assert [line.strip() for line in capsys.readouterr().out.splitlines() if "NOT RUN" not in line] == [*sorted({*"abcd"} - {*ran}), last]
