"""Crashes of Afloat's programs. An agent restarts a crashed child at once, so a test might otherwise pass, or fail by a timeout.

An illegal event in the balancer resets only one connection, and counts as a crash too.
"""

import os
import re
import signal
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from .violation import Violation

PROGRAMS = {"afloat", "afloat-elector", "afloat-balancer"}
# Tests end programs by other signals.
SIGNALS = {signal.SIGILL, signal.SIGTRAP, signal.SIGABRT, signal.SIGBUS, signal.SIGFPE, signal.SIGSEGV, signal.SIGSYS}
# Below a host's directory: the events of a bare agent, and of a machine's.
EVENT_LOGS = ("state/events.jsonl", "disk/changes/var/lib/afloat/events.jsonl")
# The event log is the only record of how an agent's child ended. A power cut may tear a line, so it is not parsed as JSON.
CHILD_SIGNAL = re.compile(r'"cause":"[^"]*\bsignal (\d+) .*"kind":"process_ended"')
INTERNAL_ERROR = '"kind":"internal_error"'

Process = subprocess.Popen[Any] | subprocess.CompletedProcess[Any]


def _of_processes(processes: Iterable[Process]) -> Iterator[str]:
    for process in processes:
        words = [str(word) for word in process.args] if isinstance(process.args, list | tuple) else []
        if -(process.returncode or 0) in SIGNALS and PROGRAMS & set(map(os.path.basename, words)):
            yield f"{' '.join(words)} ended by {signal.Signals(-process.returncode).name}"


def _of_children(directory: Path) -> Iterator[str]:
    for log in (directory / name for name in EVENT_LOGS):
        for line in log.read_text(errors="replace").splitlines() if log.is_file() else []:
            if INTERNAL_ERROR in line or ((found := CHILD_SIGNAL.search(line)) and int(found[1]) in SIGNALS):
                yield line


def assert_no_crash(*processes: Process, directories: Iterable[str] = ()) -> None:
    """Checks the processes that have ended, and the children of the agents in these directories of hosts."""
    crashes = [*_of_processes(processes), *(line for directory in directories for line in _of_children(Path(directory)))]
    if crashes:
        raise Violation("Afloat crashed: " + "\n".join(crashes))
