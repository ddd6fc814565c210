"""The pgBackRest repository that all machines share: its commands, and which files of a leader's history it lacks."""

from __future__ import annotations

import re
from pathlib import Path

from lab import Machine
from lab.database import DATA, VERSION

REPOSITORY = "/var/lib/pgbackrest"
# Small segments fill within seconds, so faults hit the archiver at work, and a forced switch is cheap.
SEGMENT_MEGABYTES = 1
SEGMENT_BYTES = SEGMENT_MEGABYTES << 20
SEGMENTS_PER_LOG = (1 << 32) // SEGMENT_BYTES
ARCHIVED_SEGMENT = re.compile(r"([0-9A-F]{24})-[0-9a-f]{40}\.lz4")
CONFIGURATION = f"""
[global]
repo1-path={REPOSITORY}
repo1-bundle=y
repo1-retention-full=9999
compress-type=lz4
start-fast=y
link-all=y
[db]
pg1-path={DATA}/{VERSION}/main
"""


def pgbackrest(machine: Machine, *arguments: str) -> None:
    machine.run("runuser", "-u", "postgres", "--", "pgbackrest", "--stanza=db", *arguments, timeout=180)


def _number(segment: str) -> int:
    return int(segment[8:16], 16) * SEGMENTS_PER_LOG + int(segment[16:], 16)


def segments_along(history: str, first: str, last: str) -> list[str]:
    """Names of the segments that a recovery reads from `first` to `last`. `history` is the history file of the last one's timeline.

    The segment in which a timeline ends is read from the next timeline, which begins with a copy of it.
    """
    ends = [(int(timeline), (int(high, 16) << 32 | int(low, 16)) // SEGMENT_BYTES)
            for timeline, high, low in re.findall(r"(?m)^(\d+)\t(\w+)/(\w+)", history)]
    names = []
    for number in range(_number(first), _number(last) + 1):
        timeline = next((timeline for timeline, end in ends if number < end), int(last[:8], 16))
        names.append(f"{timeline:08X}{number // SEGMENTS_PER_LOG:08X}{number % SEGMENTS_PER_LOG:08X}")
    return names


class Archive:
    """The repository as the lab sees it, in `directory`."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self._wal = directory / f"archive/db/{VERSION}-1"
        directory.mkdir()

    def attach(self, machine: Machine) -> None:
        """Before the machine boots."""
        machine.shared[REPOSITORY] = self.directory

    def missing(self, history: str, last: str) -> list[str]:
        """Files that a recovery from the first backup up to the segment `last` would miss."""
        present = {found[1] for file in self._wal.glob("*/*") if (found := ARCHIVED_SEGMENT.fullmatch(file.name))}
        first = min(file.name[:24] for file in self._wal.glob("*/*.backup"))
        missing = [name for name in segments_along(history, first, last) if name not in present]
        # Two promotions can get the same number, so the name alone does not prove that the file describes this timeline.
        file = self._wal / f"{last[:8]}.history"
        if history and not (file.exists() and file.read_text() == history):
            missing.append(f"{file.name} (the archive has another one)" if file.exists() else file.name)
        return missing
