"""Counts a job's CPU time in a control group. The usage of its process would miss daemons and whatever runs on lab machines."""

import contextlib
import os
import re
import tempfile
from pathlib import Path


def _own_group() -> Path | None:
    mount = re.search(r"^\S+ (\S+) cgroup2 ", Path("/proc/self/mounts").read_text(), re.MULTILINE)
    path = re.search(r"^0::/(.*)", Path("/proc/self/cgroup").read_text(), re.MULTILINE)
    return Path(mount[1], path[1]) if mount and path else None


class Meter:
    """It counts nothing where the caller may not make control groups."""

    def __init__(self) -> None:
        self._group: Path | None = None
        with contextlib.suppress(OSError):
            if parent := _own_group():
                self._group = Path(tempfile.mkdtemp(prefix="afloat-job-", dir=parent))
                # Programs of other users read their group's files.
                self._group.chmod(0o755)

    def launcher(self) -> list[str]:
        """The first words of a command that runs in the group."""
        return ["sh", "-c", 'echo $$ > "$0"; exec "$@"', str(self._group / "cgroup.procs")] if self._group else []

    def cpu_seconds(self) -> float:
        used = self._group and re.search(r"^usage_usec (\d+)", (self._group / "cpu.stat").read_text(), re.MULTILINE)
        return int(used[1]) / 1e6 if used else 0

    def remove(self) -> None:
        for directory, _, _ in os.walk(self._group, topdown=False) if self._group else ():
            with contextlib.suppress(OSError):
                os.rmdir(directory)
