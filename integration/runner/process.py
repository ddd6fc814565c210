"""The process of one job: its log, its priority, its time limit and its end."""

import contextlib
import os
import signal
import subprocess
import sys
import time
from dataclasses import replace
from pathlib import Path

from . import ROOT
from .jobs import Case, Cost, Job, Load, Outcome, Result, cases_of
from .meter import Meter
from .speed import Speed

# Seconds between SIGINT and SIGKILL, in which a test removes its lab.
GRACE = 20
# A job's first seconds say little about its need for CPU time.
SET_UP = 15


def log_of(job: Job, directory: Path) -> Path:
    return directory / f"{job.name.replace('/', '-')}.log"


class JobProcess:
    def __init__(self, job: Job, directory: Path) -> None:
        self.job = job
        self._log = log_of(job, directory)
        self._shown = 0
        self._cpu_seconds = 0.0
        self._meter = Meter()
        self._began = time.monotonic()
        self._terminated: float | None = None
        if job.report:
            job.report.unlink(missing_ok=True)
        # chrt also turns a missing program into an exit status. A shell's background job would inherit an ignored SIGINT.
        policy = "--idle" if job.load is Load.BACKGROUND else "--other"
        with open(self._log, "wb") as log:
            self._process = subprocess.Popen(
                [*self._meter.launcher(), "env", "--default-signal", "chrt", policy, "0", *job.command], cwd=ROOT,
                env={**os.environ, **job.environment}, stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT,
                start_new_session=True)
        if job.load is Load.BACKGROUND:
            # Where the kernel groups processes by session, only the priority of the whole session counts.
            with contextlib.suppress(OSError):
                Path(f"/proc/{self._process.pid}/autogroup").write_text("19")

    def seconds(self) -> float:
        return time.monotonic() - self._began

    def observed(self, speed: Speed) -> Job:
        """The job with its cost so far, if that is higher than expected. Idle clusters compute too, so an overload feeds itself."""
        expected = speed.applied(self.job)
        cost = Cost(self.seconds(), self._meter.cpu_seconds()) if self.seconds() > SET_UP else expected.cost
        return replace(expected, cost=cost) if cost.cores > expected.cost.cores else expected

    def has_ended(self) -> bool:
        """Also ends a process that is over its limit."""
        if self._process.returncode is not None:
            return True
        now = time.monotonic()
        # Until the process is reaped, the id of its group cannot go to another one.
        if os.waitid(os.P_PID, self._process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is None:
            if now - self._began > self.job.limit:
                self.terminate()
            if self._terminated is not None and now - self._terminated > GRACE:
                self._signal(signal.SIGKILL)
            return False
        if self._terminated is not None:
            self._signal(signal.SIGKILL)
        _, status, usage = os.wait4(self._process.pid, 0)
        self._process.returncode = os.waitstatus_to_exitcode(status)
        self._cpu_seconds = max(self._meter.cpu_seconds(), usage.ru_utime + usage.ru_stime)
        self._meter.remove()
        return True

    def poll(self) -> Outcome | None:
        """The outcome, once the process has ended."""
        has_ended, now = self.has_ended(), time.monotonic()
        if self.job.is_shown:
            self._show()
        if not has_ended:
            return None
        if self._terminated is None:
            cases = cases_of(self.job, self._process.returncode, self._log)
        else:
            cases = [Case(f"{self.job.name} (ended after {now - self._began:.0f} s; its limit is {self.job.limit:.0f} s)", Result.FAILED)]
        return Outcome(self.job, cases, self._began, now, self._cpu_seconds)

    def terminate(self) -> None:
        """pytest stops at SIGINT. SIGTERM would only fail its current test."""
        if self._terminated is None:
            self._terminated = time.monotonic()
            self._signal(signal.SIGINT)

    def _signal(self, number: int) -> None:
        if self._process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self._process.pid, number)

    def _show(self) -> None:
        with open(self._log, "rb") as log:
            log.seek(self._shown)
            fresh = log.read()
        self._shown += len(fresh)
        sys.stdout.buffer.write(fresh)
        sys.stdout.flush()
