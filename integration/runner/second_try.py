"""A shared machine stands still now and then, which fails a test. So a few failed integration tests run once more, alone."""

from collections.abc import Callable, Sequence
from dataclasses import replace

from .jobs import Job, Outcome, Result
from .plan import repetition

# More failures than this are no accident.
MOST_REPEATED = 8


def repeat_failures(outcomes: Sequence[Outcome], run: Callable[[list[Job]], list[Outcome]]) -> list[str]:
    """Marks the tests that pass now as passed in `outcomes`, and returns their names. After a violation nothing is repeated."""
    failed = [(outcome, case) for outcome in outcomes for case in outcome.having(Result.FAILED)]
    if len(failed) > MOST_REPEATED or not all(case.is_repeatable and not case.is_violation for _, case in failed):
        return []
    flaky: list[str] = []
    for number, (outcome, case) in enumerate(failed, 1):
        (again,) = run([repetition(outcome.job, case.name, number)])
        if [one.result for one in again.cases] == [Result.PASSED]:
            outcome.cases[outcome.cases.index(case)] = replace(case, result=Result.PASSED)
            flaky.append(case.name)
    return flaky
