"""A snapshot of all disks of a machine, as a hypervisor takes one: data, tablespace, WAL and Afloat's state directory."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from lab import Machine

# The agent replaces files of its state directory while they are copied; cp then fails and starts over.
COPY_ATTEMPTS = 5


@contextlib.contextmanager
def _database_stopped(machine: Machine) -> Iterator[None]:
    """Only PostgreSQL stands still. A frozen agent would lose its lease, which a real snapshot does not cause."""
    stopped: set[int] = set()
    try:
        while fresh := set(machine.processes("postgres")) - stopped:
            stopped |= fresh
            _signal(fresh, signal.SIGSTOP)
        yield
    finally:
        _signal(stopped, signal.SIGCONT)


def _signal(pids: set[int], number: int) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


class Snapshot:
    """Taken of a running machine, in place of its previous snapshot."""

    def __init__(self, machine: Machine) -> None:
        self.machine = machine
        self._directory = Path(machine.host.directory) / "snapshot"
        shutil.rmtree(self._directory, ignore_errors=True)
        self._directory.mkdir()
        with _database_stopped(machine):
            for volume in machine.volumes:
                self._copy(machine.path(volume.inside), self._directory / volume.image.stem)
        self.taken_at = time.monotonic()

    @staticmethod
    def _copy(source: Path, target: Path) -> None:
        for _ in range(COPY_ATTEMPTS):
            done = subprocess.run(["cp", "--archive", str(source), str(target)], capture_output=True, text=True)
            if done.returncode == 0:
                return
            shutil.rmtree(target)
        raise RuntimeError(f"{source} cannot be copied: {done.stderr}")

    def restore(self) -> None:
        """The machine must be off."""
        assert not self.machine.running()
        script = f"root={self._directory}/mounted; "
        for volume in self.machine.volumes:
            disk = f"$root{volume.inside}"
            script += f"{volume.mounting()} find {disk} -mindepth 1 -delete; "
            script += f"cp --archive {self._directory / volume.image.stem}/. {disk}; umount {disk}; "
        subprocess.run(["unshare", "--mount", "sh", "-ec", script], check=True)
