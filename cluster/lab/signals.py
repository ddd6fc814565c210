"""Signals whose effect a test depends on."""

import contextlib
import os
import signal
from pathlib import Path

from .agent import wait_until


def pause(pid: int) -> None:
    """Stops a process. SIGSTOP alone returns while its other threads still run, for as long as the first waits for a processor."""
    def has_stopped() -> bool:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            return all(path.read_text().rpartition(") ")[2][0] in "TZ" for path in Path(f"/proc/{pid}/task").glob("*/stat"))
        return False

    os.kill(pid, signal.SIGSTOP)
    wait_until(has_stopped, 10, f"the stop of process {pid}", every=0.001)
