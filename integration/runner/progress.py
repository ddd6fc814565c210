"""Tells a waiting person the stage of a run, its progress and the expected remaining time."""

import math
import time
from collections.abc import Sequence

from .jobs import Job, Load
from .scheduler import CORES, LANES, QUIET_LANES

# Seconds before the first line, and between two lines.
FIRST_LINE, INTERVAL = 2, 30
# The share of the processors that a run uses, on average.
USE = 0.9


def seconds_left(pending: Sequence[Job], running: Sequence[tuple[Job, float]], cores: int = CORES, lanes: int = LANES) -> float:
    """`running` has each job with its seconds so far. The costs are those of one machine, so a faster one ends earlier."""
    shares = [(job, 1.0) for job in pending] + [(job, max(1 - seconds / job.cost.seconds, 0)) for job, seconds in running]

    def waits(load: Load) -> list[float]:
        return [job.cost.seconds * share for job, share in shares if job.load is load]

    cpu_seconds = sum(job.cost.cpu_seconds * share for job, share in shares if job.load in (Load.BACKGROUND, Load.SHARED))
    shared = max([cpu_seconds / (USE * cores), sum(waits(Load.SHARED)) / lanes, *waits(Load.SHARED)])
    return shared + max([sum(waits(Load.QUIET)) / QUIET_LANES, *waits(Load.QUIET)]) + sum(waits(Load.ALONE))


class Progress:
    def __init__(self, jobs: Sequence[Job]) -> None:
        self._count = len(jobs)
        self._due = time.monotonic() + FIRST_LINE

    def __call__(self, pending: Sequence[Job], running: Sequence[tuple[Job, float]]) -> None:
        if time.monotonic() < self._due:
            return
        self._due = time.monotonic() + INTERVAL
        stages = ", ".join(dict.fromkeys(job.stage for job, _ in running))
        done, minutes = self._count - len(pending) - len(running), math.ceil(seconds_left(pending, running) / 60)
        print(f"now  {stages}: {done} of {self._count} jobs done, about {max(minutes, 1)} min left", flush=True)
