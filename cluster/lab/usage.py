"""CPU and memory of agents and their children. CPU comes from the scheduler's nanoseconds, since ticks miss short wake-ups."""

import contextlib
import ctypes
import os
import time
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

from .agent import Agent


@dataclass
class Usage:
    """CPU in per cent of a core, memory in MiB. `threads` has the CPU by the threads' names."""

    cpu: float
    rss: float
    pss: float
    anonymous: float
    threads: dict[str, float] = field(default_factory=dict)

    @classmethod
    def total(cls, parts: Collection[Self]) -> Self:
        return cls(*(sum(getattr(one, name) for one in parts) for name in ("cpu", "rss", "pss", "anonymous")))

    def __str__(self) -> str:
        threads = ", ".join(f"{name} {cpu:.2f}" for name, cpu in sorted(self.threads.items()) if cpu >= 0.005)
        return f"{self.cpu:5.2f} %  RSS {self.rss:5.1f}  PSS {self.pss:5.1f}  anonymous {self.anonymous:5.1f} MiB  ({threads})"


def _nanoseconds(pid: int) -> tuple[int, dict[tuple[str, str], int]]:
    """Of the process, including its ended threads, and of each thread by id and name."""
    clock = ctypes.c_int()
    assert ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) == 0, f"process {pid} has ended"
    threads = {}
    for task in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            threads[task.name, (task / "comm").read_text().strip()] = int((task / "schedstat").read_text().split()[0])
    return time.clock_gettime_ns(clock.value), threads


def measure(agents: Iterable[Agent], seconds: float) -> dict[str, dict[str, Usage]]:
    """The usage during the next `seconds`, by node and process."""
    pids = {agent.name: {"agent": agent.pid, "elector": agent.elector, "balancer": agent.balancer} for agent in agents}
    before = {pid: (time.monotonic_ns(), *_nanoseconds(pid)) for own in pids.values() for pid in own.values() if pid}
    time.sleep(seconds)

    def usage(pid: int) -> Usage:
        (began, old, old_threads), (new, new_threads) = before[pid], _nanoseconds(pid)
        scale = 100 / (time.monotonic_ns() - began)
        lines = map(str.split, Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()[1:])
        memory = {words[0]: int(words[1]) / 1024 for words in lines}
        found = Usage((new - old) * scale, memory["Rss:"], memory["Pss:"], memory["Anonymous:"])
        for (number, name), spent in new_threads.items():
            found.threads[name] = found.threads.get(name, 0) + (spent - old_threads.get((number, name), 0)) * scale
        return found

    return {node: {name: usage(pid) for name, pid in own.items() if pid} for node, own in pids.items()}


def stolen_seconds() -> float:
    """The time since boot in which the host of this virtual machine ran something else on our processors."""
    return int(Path("/proc/stat").read_text().split()[8]) / os.sysconf("SC_CLK_TCK")
