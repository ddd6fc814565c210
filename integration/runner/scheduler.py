"""Runs jobs side by side, so that waiting tests overlap with each other and with computing."""

import os
import time
from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import Path

from .jobs import Case, Job, Load, Outcome, Result
from .process import JobProcess

CORES = len(os.sched_getaffinity(0))
# A waiting job uses about a third of a core, and a busy one takes two lanes. Background jobs use the rest.
# A single busy job takes the lane of one waiting job.
# Labs share the kernel's tables of neighbours and its lock on network devices, so their number has a limit.
LANES = 3 * min(CORES, 4)
POLL_INTERVAL = 0.05


def may_start(job: Job, running: Sequence[Job], lanes: int = LANES, cores: int = CORES) -> bool:
    """Whether the machine has room for this job beside the running ones."""
    count = Counter(one.load for one in [job, *running])
    if job.load is Load.BACKGROUND:
        # A build leaves a core idle while it waits for one module, and no stall fails it.
        return count[Load.BACKGROUND] <= cores and not any(one.load is Load.ALONE and one.is_test for one in running)
    if count[Load.ALONE]:
        return all(one.load is Load.BACKGROUND and not job.is_test for one in running)
    busy_lanes = 1 if count[Load.BUSY] == 1 else 2 * count[Load.BUSY]
    return count[Load.WAITING] + busy_lanes <= lanes


def next_job(ready: Sequence[Job], running: Sequence[Job], lanes: int = LANES, cores: int = CORES) -> Job | None:
    """The job to start now, if the machine has room for one."""
    has_busy = any(one.load is Load.BUSY for one in running)

    def rank(job: Job) -> int:
        # A build that needs the whole machine would otherwise wait for every job that does without it.
        if job.load is Load.ALONE and not job.is_test:
            return -1
        # Busy jobs use about half of their cores. After all waiting jobs, no background job would be left to use the rest.
        return 0 if job.load is Load.BUSY and not has_busy else job.load.value

    return min((job for job in ready if may_start(job, running, lanes, cores)), key=rank, default=None)


def run(jobs: Sequence[Job], directory: Path, on_end: Callable[[Outcome], None]) -> list[Outcome]:
    """Runs every job whose needs succeed, with its log in `directory`. An exception ends the running jobs before it goes on."""
    pending = list(jobs)
    running: list[JobProcess] = []
    outcomes: list[Outcome] = []
    succeeded: set[str] = set()
    try:
        while True:
            while job := next_job([one for one in pending if succeeded.issuperset(one.needs)], [one.job for one in running]):
                pending.remove(job)
                running.append(JobProcess(job, directory))
            if not running:
                break
            outcome = _take_ended(running)
            outcomes.append(outcome)
            if not outcome.having(Result.FAILED):
                succeeded.add(outcome.job.name)
            on_end(outcome)
    finally:
        _end(running)
    # A failed build has been counted, and explains the jobs that it kept from running. Any other job must not vanish.
    failed = {outcome.job.name for outcome in outcomes} - succeeded
    while explained := [job for job in pending if failed & set(job.needs)]:
        failed |= {job.name for job in explained}
        pending = [job for job in pending if job not in explained]
    return outcomes + [Outcome(job, [Case(f"{job.name} (never started)", Result.FAILED)]) for job in pending]


def _take_ended(running: list[JobProcess]) -> Outcome:
    """Waits until one of the processes has ended, and removes it from the list."""
    while True:
        for process in running:
            if outcome := process.poll():
                running.remove(process)
                return outcome
        time.sleep(POLL_INTERVAL)


def _end(running: list[JobProcess]) -> None:
    for process in running:
        process.terminate()
    while running := [process for process in running if not process.has_ended()]:
        time.sleep(POLL_INTERVAL)
