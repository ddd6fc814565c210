"""What a run prints: a line for each job, the slowest stages and tests, and the closing count."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from .jobs import Outcome, Result
from .process import log_of

SLOWEST = 10
# Lines from the end of a failed job's log.
TAIL = 120


def counts(outcomes: Sequence[Outcome]) -> str:
    passed, failed, skipped = (sum(len(outcome.having(result)) for outcome in outcomes) for result in Result)
    return f"{passed} passed, {failed} failed" + (f", {skipped} skipped" if skipped else "")


def print_end(outcome: Outcome, directory: Path) -> None:
    job, failed = outcome.job, outcome.having(Result.FAILED)
    if job.may_be_empty and not outcome.cases:
        return
    if failed and not job.is_shown:
        lines = log_of(job, directory).read_text(errors="replace").splitlines()
        # Swift's compiler and its tests go on after an error, so their errors may be far from the end.
        marked = [line for line in lines[:-TAIL] if "✘" in line or ": error: " in line]
        print(f"---- {log_of(job, directory)}", *marked[:TAIL], *lines[-TAIL:], sep="\n")
    counted = f": {counts([outcome])}" if job.report else ""
    print(f"{'FAIL' if failed else 'ok  '} {job.name}{counted} ({outcome.ended - outcome.began:.0f} s)", flush=True)


def print_times(outcomes: Sequence[Outcome]) -> None:
    """Stages overlap, so their times add up to more than the run took."""
    ran = [outcome for outcome in outcomes if outcome.ended]
    if not ran:
        return
    start = min(outcome.began for outcome in ran)
    print(f"\n{'stage':<16}{'from':>8}{'to':>8}{'CPU':>8}")
    for stage in dict.fromkeys(outcome.job.stage for outcome in sorted(ran, key=lambda outcome: outcome.began)):
        own = [outcome for outcome in ran if outcome.job.stage == stage]
        times = min(one.began for one in own) - start, max(one.ended for one in own) - start, sum(one.cpu_seconds for one in own)
        print(f"{stage:<16}" + "".join(f"{seconds:6.0f} s" for seconds in times))
    print("\nslowest jobs")
    for outcome in sorted(ran, key=lambda outcome: outcome.began - outcome.ended)[:SLOWEST]:
        print(f"{outcome.ended - outcome.began:6.0f} s  {outcome.job.name} (CPU {outcome.cpu_seconds:.0f} s)")
    # Unit tests run all at once, so their own times say little.
    timed = [case for outcome in ran for case in outcome.cases if case.is_repeatable]
    if timed:
        print("\nslowest tests")
    for case in sorted(timed, key=lambda case: -case.seconds)[:SLOWEST]:
        print(f"{case.seconds:6.0f} s  {case.name}")
    print()


def print_left_out(tests: Mapping[str, int]) -> None:
    """`tests` has the number of test functions for each file."""
    if tests:
        print(f"left to `make prove`: {sum(tests.values())} tests in {len(tests)} {'file' if len(tests) == 1 else 'files'}")


def print_dropped(outcomes: Sequence[Outcome]) -> None:
    if names := sorted(outcome.job.name for outcome in outcomes if not outcome.ended and outcome.having(Result.SKIPPED)):
        print(f"NOT RUN for lack of time, {len(names)} jobs; `make test-all` runs them:", *names, sep="\n    ")


def print_verdict(outcomes: Sequence[Outcome], flaky: Sequence[str]) -> int:
    """Returns the exit status, which is 0 only if something passed and nothing failed."""
    for name in flaky:
        print(f"FLAKY {name} failed at first, and passed when it ran alone")
    failed = [case for outcome in outcomes for case in outcome.having(Result.FAILED)]
    for case in failed:
        print(f"FAILED {case.name}" + (" (a violation, which gets no second try)" if case.is_violation else "")
              + (f"\n    {case.cause}" if case.cause else ""))
    print(counts(outcomes), flush=True)
    return 0 if not failed and any(outcome.having(Result.PASSED) for outcome in outcomes) else 1
