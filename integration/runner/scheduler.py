"""Runs jobs side by side, so that waiting tests overlap with each other and with computing."""

import os
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from .jobs import Case, Job, Load, Outcome, Result
from .process import JobProcess

CORES = len(os.sched_getaffinity(0))
# Each core takes two waiting jobs or one busy job. Three would saturate it, and background jobs use the rest anyway.
# Labs share the kernel's tables of neighbours and its lock on network devices, so their number has a limit.
LANES = 2 * min(CORES, 6)
POLL_INTERVAL = 0.05


def may_start(job: Job, running: Sequence[Job], lanes: int = LANES, cores: int = CORES) -> bool:
    """Whether the machine has room for this job beside the running ones."""
    if running and Load.ALONE in {one.load for one in [job, *running]}:
        return False
    if job.load is Load.BACKGROUND:
        return sum(other.load is Load.BACKGROUND for other in running) < cores
    width = {Load.BACKGROUND: 0, Load.WAITING: 1, Load.BUSY: 2, Load.ALONE: lanes}
    return sum(width[one.load] for one in [job, *running]) <= lanes


def run(jobs: Sequence[Job], directory: Path, on_end: Callable[[Outcome], None]) -> list[Outcome]:
    """Runs every job whose needs succeed, with its log in `directory`. An exception ends the running jobs before it goes on."""
    # A build that needs the whole machine would otherwise wait for every job that does without it.
    pending = sorted(jobs, key=lambda job: (job.is_test or job.load is not Load.ALONE, job.load.value))
    running: list[JobProcess] = []
    outcomes: list[Outcome] = []
    succeeded: set[str] = set()
    try:
        while True:
            for job in list(pending):
                if succeeded.issuperset(job.needs) and may_start(job, [one.job for one in running]):
                    pending.remove(job)
                    running.append(JobProcess(job, directory))
            if not running:
                break
            time.sleep(POLL_INTERVAL)
            for process in list(running):
                if outcome := process.poll():
                    running.remove(process)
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


def _end(running: list[JobProcess]) -> None:
    for process in running:
        process.terminate()
    while running := [process for process in running if not process.has_ended()]:
        time.sleep(POLL_INTERVAL)
