"""The CPU time and the wake-ups of threads, from the scheduler's own counts."""

import contextlib
import time
from collections import defaultdict
from collections.abc import Hashable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

Key = TypeVar("Key", bound=Hashable)


@dataclass
class Cost:
    """CPU in per cent of a core, and wake-ups per second. A wake-up is a voluntary context switch, so a busy machine adds none."""

    cpu: float = 0
    wake_ups: float = 0

    def __add__(self, other: "Cost") -> "Cost":
        return Cost(self.cpu + other.cpu, self.wake_ups + other.wake_ups)


def _counts(pid: int) -> dict[tuple[str, str], tuple[int, int]]:
    """Nanoseconds and wake-ups so far, by each thread's id and name."""
    found = {}
    for task in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            status = dict(line.split(":", 1) for line in (task / "status").read_text().splitlines())
            spent = int((task / "schedstat").read_text().split()[0])
            found[task.name, status["Name"].strip()] = (spent, int(status["voluntary_ctxt_switches"]))
    return found


def measure(pids: Mapping[Key, int], seconds: float) -> dict[Key, dict[str, Cost]]:
    """The cost during the next `seconds`, by process and by the name of its threads. Threads that end meanwhile are missing."""
    before = {key: (time.monotonic(), _counts(pid)) for key, pid in pids.items()}
    time.sleep(seconds)
    costs: dict[Key, dict[str, Cost]] = {}
    for key, (began, old) in before.items():
        took = time.monotonic() - began
        costs[key] = defaultdict(Cost)
        for thread, (spent, wake_ups) in _counts(pids[key]).items():
            old_spent, old_wake_ups = old.get(thread, (0, 0))
            costs[key][thread[1]] += Cost((spent - old_spent) / 1e7 / took, (wake_ups - old_wake_ups) / took)
    return costs
