"""The process of one job: its log, its priority, its time limit and its end."""

import contextlib
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

from . import ROOT
from .jobs import Case, Job, Load, Outcome, Result, cases_of

# Seconds between SIGINT and SIGKILL, in which a test removes its lab.
GRACE = 20


def log_of(job: Job, directory: Path) -> Path:
    return directory / f"{job.name.replace('/', '-')}.log"


class JobProcess:
    def __init__(self, job: Job, directory: Path) -> None:
        self.job = job
        self._log = log_of(job, directory)
        self._shown = 0
        self._began = time.monotonic()
        self._terminated: float | None = None
        if job.report:
            job.report.unlink(missing_ok=True)
        # chrt also turns a missing program into an exit status. A shell's background job would inherit an ignored SIGINT.
        policy = "--idle" if job.load is Load.BACKGROUND else "--other"
        with open(self._log, "wb") as log:
            self._process = subprocess.Popen(
                ["env", "--default-signal", "chrt", policy, "0", *job.command], cwd=ROOT, env={**os.environ, **job.environment},
                stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT, start_new_session=True)
        if job.load is Load.BACKGROUND:
            # Where the kernel groups processes by session, only the priority of the whole session counts.
            with contextlib.suppress(OSError):
                Path(f"/proc/{self._process.pid}/autogroup").write_text("19")

    def poll(self) -> Outcome | None:
        """The outcome, once the process has ended. Ends a process that is over its limit."""
        pid, status, usage = os.wait4(self._process.pid, os.WNOHANG)
        now = time.monotonic()
        if self.job.is_shown:
            self._show()
        if pid == 0:
            if now - self._began > self.job.limit:
                self.terminate()
            if self._terminated is not None and now - self._terminated > GRACE:
                os.killpg(self._process.pid, signal.SIGKILL)
            return None
        self._process.returncode = os.waitstatus_to_exitcode(status)
        if self._terminated is None:
            cases = cases_of(self.job, self._process.returncode, self._log)
        else:
            cases = [Case(f"{self.job.name} (ended after {now - self._began:.0f} s; its limit is {self.job.limit:.0f} s)", Result.FAILED)]
        return Outcome(self.job, cases, self._began, now, usage.ru_utime + usage.ru_stime)

    def terminate(self) -> None:
        """pytest stops at SIGINT. SIGTERM would only fail its current test."""
        if self._terminated is None:
            self._terminated = time.monotonic()
            os.killpg(self._process.pid, signal.SIGINT)

    def _show(self) -> None:
        with open(self._log, "rb") as log:
            log.seek(self._shown)
            fresh = log.read()
        self._shown += len(fresh)
        sys.stdout.buffer.write(fresh)
        sys.stdout.flush()
