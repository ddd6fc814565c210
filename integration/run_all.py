#!/usr/bin/python3
"""Builds what is needed, runs tests side by side, and ends with one plain line: `N passed, N failed`.

The Makefile has a target for each command. Every job leaves its log in .build/results.
The exit status is 1 if something failed, and 2 if the request was wrong.
"""

import argparse
import math
import os
import signal
import sys
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from runner import RESULTS, ROOT, areas, changes, costs, plan, report, scheduler, second_try
from runner.areas import Area, UsageError
from runner.jobs import Job, Load
from runner.progress import Progress

# Seconds for each fuzzer.
FUZZING = 120
# The commands whose jobs have rows in the table of costs.
MEASURED = ("test", "test-all")
SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"'{text}' is no whole number above 0")
    return int(text)


def parse(words: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("command", choices=["areas", "check", "test", "test-all", "unit", "integration", "simulation", "fuzz", "prove"])
    parser.add_argument("--area", default="", help="names of areas, with commas between them")
    parser.add_argument("--base", default="", help="check: the commit from which changes count")
    parser.add_argument("--without", choices=["test"], help="test-all: leave out the tests that `test --build release` runs")
    parser.add_argument("--minutes", type=positive, default=math.inf, help="test-all: later, start only files with a safety oracle")
    parser.add_argument("--build", choices=["quick", "release"], default="quick", help="test: the build to test")
    parser.add_argument("--seeds", type=positive, help="simulation: histories of each kind")
    parser.add_argument("--seconds", type=positive, default=FUZZING, help="fuzz: seconds for each fuzzer")
    # Everything after `--` is for pytest.
    split = words.index("--") if "--" in words else len(words)
    return parser.parse_args(words[:split], argparse.Namespace(pytest=words[split + 1:]))


def changed_areas(known: Sequence[Area], base: str) -> list[Area]:
    base = base or changes.default_base(ROOT)
    files = changes.changed_files(ROOT, base)
    if not files:
        raise UsageError(f"No file differs from {base}, so there is nothing to check. Try BASE=HEAD~1, or AREA=NAME:\n"
                         + areas.listing(known))
    reasons: dict[str, list[str]] = {}
    for file in files:
        owners = areas.owners(known, file)
        # A removed file may have left the table with its last sibling.
        if not owners and (ROOT / file).exists():
            print(f"{file} belongs to no area of {areas.TABLE}, so nothing checks it")
        for area in owners:
            reasons.setdefault(area.name, []).append(file)
    if not reasons:
        raise UsageError(f"No changed file belongs to an area. Name one with AREA=NAME:\n{areas.listing(known)}")
    for name, (first, *more) in reasons.items():
        print(f"area {name}: {first}" + (f" and {len(more)} more" if more else ""), flush=True)
    return [*(area for area in known if area.name in reasons), areas.unit_tests_of(files)]


def skips_slow_tests(options: argparse.Namespace) -> bool:
    """The run of all areas has to fit the time of continuous integration."""
    return options.command == "test-all" and not options.area


def integration_jobs(options: argparse.Namespace, chosen: Sequence[Area], build: plan.Build) -> list[Job]:
    """With arguments for pytest, one run of it takes all files and shows its output."""
    if not options.pytest:
        return plan.integration_jobs(chosen, build, "not slow" if skips_slow_tests(options) else "", has_promises=not options.without)
    is_narrowed = options.area or options.command == "check"
    files = sorted({file for area in chosen for file in area.test_files()}) if is_narrowed else []
    return [replace(plan.pytest_job("integration", [*options.pytest, *files], Load.ALONE, build), is_shown=True, limit=180 * plan.MINUTE)]


def promise_jobs(options: argparse.Namespace, chosen: Sequence[Area], build: plan.Build) -> list[Job]:
    """Arguments for pytest may leave an area without a test."""
    return [replace(job, command=[*job.command, *options.pytest], may_be_empty=bool(options.pytest))
            for job in plan.promise_jobs(chosen, build)]


def jobs_of(options: argparse.Namespace, chosen: Sequence[Area]) -> list[Job]:
    match options.command:
        case "check":
            # Machines install a package, and the debug build's programs need the toolchain's libraries.
            build = plan.QUICK if any(area.machines for area in chosen) else plan.DEBUG
            return plan.unit_jobs(chosen, build) + integration_jobs(options, chosen, build)
        case "test":
            build = plan.RELEASE if options.build == plan.RELEASE.name else plan.QUICK
            return plan.unit_jobs(chosen, build) + plan.simulation_jobs(chosen, build) + promise_jobs(options, chosen, build)
        case "test-all":
            first = plan.unit_jobs(chosen, plan.RELEASE) + plan.simulation_jobs(chosen, plan.RELEASE)
            # The labs leave enough time to compile the unit tests for a later `test --build release`.
            return [job for job in first if not (options.without and job.is_test)] + integration_jobs(options, chosen, plan.RELEASE)
        case "unit":
            return plan.unit_jobs(chosen, plan.DEBUG)
        case "integration":
            return integration_jobs(options, chosen, plan.RELEASE)
        case "simulation":
            return [replace(job, is_shown=True) for job in plan.simulation_jobs(chosen, plan.RELEASE, options.seeds)]
        case "fuzz":
            return plan.fuzz_jobs(chosen, options.seconds)
        case _:
            slow = Area("slow", "the files with slow tests", tests=[file.removeprefix("integration/") for file in areas.slow_tests(chosen)])
            return plan.fuzz_jobs(chosen, FUZZING) + plan.proof_jobs(chosen) + plan.integration_jobs([slow], plan.RELEASE, "slow")


def choose(options: argparse.Namespace, known: Sequence[Area]) -> list[Area]:
    if options.area:
        return areas.named(known, options.area)
    if options.command == "check":
        return changed_areas(known, options.base)
    print("all areas; AREA=NAME after the target takes one")
    return list(known)


def plan_run(options: argparse.Namespace, chosen: Sequence[Area], known: Sequence[Area]) -> list[Job]:
    if jobs := jobs_of(options, chosen):
        return plan.with_builds(jobs)
    others = areas.listing(area for area in known if jobs_of(options, [area]))
    raise UsageError(f"The command {options.command} has nothing to run for {options.area}. It has for these areas:\n{others}")


def stop(received: int, _: object) -> None:
    """Jobs have sessions of their own, so only the scheduler's clean-up ends them. A second signal must not break that off."""
    for number in SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    sys.exit(128 + received)


def main(words: Sequence[str]) -> int:
    options, known = parse(words), areas.load()
    if options.command == "areas":
        print(areas.listing(known))
        return 0
    try:
        chosen = choose(options, known)
        jobs = plan_run(options, chosen, known)
    except UsageError as error:
        print(error, file=sys.stderr)
        return 2
    for number in SIGNALS:
        if signal.getsignal(number) is not signal.SIG_IGN:
            signal.signal(number, stop)
    if "AFLOAT_BIN" in os.environ:
        print(f"AFLOAT_BIN is set, so tests of the release build run the programs in {os.environ['AFLOAT_BIN']}")
    RESULTS.mkdir(parents=True, exist_ok=True)
    print(f"running {len(jobs)} jobs; their logs are in {RESULTS.relative_to(ROOT)}", flush=True)
    run = partial(scheduler.run, directory=RESULTS, on_end=partial(report.print_end, directory=RESULTS),
                  slowdown=costs.slowdown(RESULTS / costs.TABLE.name))
    runs_whole_areas = options.command in ("check", "test", "test-all", "integration") and not options.pytest
    outcomes = run(jobs, observe=Progress(jobs) if runs_whole_areas else None, seconds=options.minutes * plan.MINUTE)
    if options.command in MEASURED and not options.area and not options.pytest:
        commands = (*MEASURED, "test --build release")
        names = {job.name for command in commands for job in plan.with_builds(jobs_of(parse(command.split()), known))}
        costs.write(RESULTS / costs.TABLE.name, outcomes, names)
    # Arguments such as -x may have kept other tests from running, which a second try would hide.
    flaky = [] if options.pytest else second_try.repeat_failures(outcomes, run)
    report.print_times(outcomes)
    if options.command == "test":
        print("These were the main promises. `make test-all` runs all integration tests, on the release build.")
    elif runs_whole_areas:
        report.print_left_out(areas.left_to_proofs(chosen) | (areas.slow_tests(chosen) if skips_slow_tests(options) else {}))
    report.print_dropped(outcomes)
    return report.print_verdict(outcomes, flaky)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
