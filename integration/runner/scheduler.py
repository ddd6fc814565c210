"""Runs jobs side by side by their measured costs, so that waiting tests overlap with each other and with computing."""

import math
import os
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from .jobs import Case, Job, Load, Outcome, Result
from .process import JobProcess
from .speed import Speed

CORES = len(os.sched_getaffinity(0))
# Shared jobs get this share of the processors, on average. Background jobs use the rest.
SHARE = 0.85
# Labs share the kernel's tables of neighbours and its lock on network devices, so their number has a limit.
LANES = 12
QUIET_LANES = 3
# Seconds between two starts, because a lab needs most of its CPU time at first.
STAGGER = 0.3
POLL_INTERVAL = 0.1

# It gets the pending jobs, and the running ones with their seconds so far.
Observer = Callable[[Sequence[Job], Sequence[tuple[Job, float]]], None]


def may_start(job: Job, running: Sequence[Job], lanes: int = LANES, cores: int = CORES) -> bool:
    """Whether the machine has room for this job beside the running ones."""
    loads = {one.load for one in [job, *running]}
    peers = [one for one in running if one.load is job.load]
    if Load.ALONE in loads:
        return not running
    if Load.QUIET in loads:
        return len(loads) == 1 and len(peers) < QUIET_LANES
    if job.load is Load.BACKGROUND:
        return len(peers) < cores
    # The job starts if that brings the sum nearer to the share.
    return not peers or (len(peers) < lanes and sum(one.cost.cores for one in peers) + job.cost.cores / 2 <= SHARE * cores)


def longest_first(jobs: Sequence[Job]) -> list[Job]:
    """A job counts with the longest chain of jobs that wait for it."""
    def chain(job: Job) -> float:
        return job.cost.seconds + max((chain(one) for one in jobs if job.name in one.needs), default=0)

    return sorted(jobs, key=chain, reverse=True)


def next_job(ready: Sequence[Job], running: Sequence[Job], lanes: int = LANES, cores: int = CORES) -> Job | None:
    """The job to start now, if the machine has room. No job overtakes one of the same load, or the expensive ones would end last."""
    firsts = (next((job for job in ready if job.load is load), None) for load in Load)
    return next((job for job in firsts if job and may_start(job, running, lanes, cores)), None)


def run(jobs: Sequence[Job], directory: Path, on_end: Callable[[Outcome], None], observe: Observer | None = None,
        slowdown: float = 1, seconds: float = math.inf) -> list[Outcome]:
    """Runs every job whose needs succeed, with its log in `directory`. An exception ends the running jobs before it goes on.

    With a limit of `seconds`, the jobs that may be dropped come last, the cheapest first. Those that have not started by then are skipped.
    """
    pending = longest_first(jobs)
    if seconds < math.inf:
        pending.sort(key=lambda job: (job.may_be_dropped, job.cost.cpu_seconds if job.may_be_dropped else 0))
    deadline = time.monotonic() + seconds
    running: list[JobProcess] = []
    outcomes: list[Outcome] = []
    succeeded: set[str] = set()
    speed = Speed(slowdown)
    try:
        while True:
            if time.monotonic() >= deadline:
                outcomes += [Outcome(job, [Case(job.name, Result.SKIPPED)]) for job in pending if job.may_be_dropped]
                pending = [job for job in pending if not job.may_be_dropped]
            if not running or running[-1].seconds() >= STAGGER:
                ready = {one.name: one for one in pending if succeeded.issuperset(one.needs)}
                if job := next_job([speed.applied(one) for one in ready.values()], [one.observed(speed) for one in running]):
                    pending.remove(ready[job.name])
                    running.append(JobProcess(ready[job.name], directory))
                elif not running:
                    break
            if observe:
                observe(pending, [(one.job, one.seconds()) for one in running])
            time.sleep(POLL_INTERVAL)
            for outcome in _take_ended(running):
                outcomes.append(outcome)
                speed.note(outcome)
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


def _take_ended(running: list[JobProcess]) -> Iterator[Outcome]:
    """Removes the processes that have ended from the list."""
    for process in list(running):
        if outcome := process.poll():
            running.remove(process)
            yield outcome


def _end(running: list[JobProcess]) -> None:
    for process in running:
        process.terminate()
    while running := [process for process in running if not process.has_ended()]:
        time.sleep(POLL_INTERVAL)
