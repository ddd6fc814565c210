"""Adapts the table of costs to this machine. A faster one would otherwise stay partly idle, and a slower one would be overloaded."""

from dataclasses import replace

from .jobs import TYPICAL_COST, Cost, Job, Load, Outcome, Result

# The table counts as confirmed by this many CPU seconds, so the first short jobs change little.
PRIOR = 60.0


class Speed:
    """The CPU time of the tests that have passed, against the table's. An overload raises it, and so admits fewer jobs."""

    def __init__(self, factor: float = 1) -> None:
        self._used, self._expected = PRIOR * factor, PRIOR

    def note(self, outcome: Outcome) -> None:
        job = outcome.job
        if job.is_test and job.load is Load.SHARED and job.cost != TYPICAL_COST and not outcome.having(Result.FAILED):
            self._used += outcome.cpu_seconds
            self._expected += job.cost.cpu_seconds
        elif not job.is_test and job.load is Load.SHARED and self._expected == PRIOR < job.cost.cpu_seconds:
            # The longest tests start before any other has ended. A build may have had little to do, so it only shows a slow machine.
            self._used = max(self._used, PRIOR * outcome.cpu_seconds / job.cost.cpu_seconds)

    def applied(self, job: Job) -> Job:
        """The job with its cost on this machine. The time for which it only waits stays the same."""
        factor, cost = self._used / self._expected, job.cost
        computing = min(cost.cpu_seconds, cost.seconds)
        return replace(job, cost=Cost(cost.seconds + computing * (factor - 1), cost.cpu_seconds * factor))
