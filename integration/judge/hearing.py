"""Runs cells side by side, each in a process of its own, until each has a mark. Every result is stored at once."""

import hashlib
import json
import os
import subprocess
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from judge import cells
from judge.traits import Trait
from judge.verdicts import HOLDS, UNDECIDED, Run, mark
from lab import guest
from runner.plan import SCRIPT_ENVIRONMENT

MOST_RUNS = 3
SECONDS_PER_STEP = 400
# A lab needs most of its CPU time at its start, which would stall the others if many began together.
START_INTERVAL = 1.5
# Set-ups differ in their cost, and overloaded labs fail their cells. Beyond a few labs, a further one needs this much idle time.
IDLE_SHARE, FEWEST_LABS = 0.15, 4


def _idle_and_all_ticks() -> tuple[int, int]:
    ticks = [int(word) for word in Path("/proc/stat").read_text().partition("\n")[0].split()[1:9]]
    return ticks[3] + ticks[4], sum(ticks)


class Hearing:
    def __init__(self, directory: Path, listed: Mapping[str, str], resumes: bool = False, avoids_load: bool = False) -> None:
        self._directory, self._listed, self._resumes, self._avoids_load = directory, listed, resumes, avoids_load
        self._turn, self._stopped = threading.Lock(), threading.Event()
        self._processes: list[subprocess.Popen[str]] = []
        directory.mkdir(parents=True, exist_ok=True)

    def run(self, names: Sequence[str], jobs: int) -> dict[str, list[Run]]:
        for name in () if self._resumes else names:
            for file in self._directory.glob(f"{self._stem(name)}.*"):
                file.unlink()
        with ThreadPoolExecutor(jobs) as pool:
            try:
                return dict(zip(names, pool.map(self._decide, names), strict=True))
            finally:
                self._stopped.set()
                with self._turn:
                    for process in self._processes:
                        process.terminate()

    @staticmethod
    def _stem(name: str) -> str:
        return f"history_{hashlib.sha256(name.encode()).hexdigest()[:8]}" if "+" in name else name.replace("/", "_")

    def _decide(self, name: str) -> list[Run]:
        runs: list[Run] = []
        while len(runs) < MOST_RUNS and mark(runs, self._listed.get(name, "")) == UNDECIDED:
            result = self._directory / f"{self._stem(name)}.{len(runs) + 1}.json"
            runs.append(Run(**json.loads(result.read_text())) if result.exists() else self._play(name, result))
        return runs

    def _wait_for_turn(self) -> None:
        """Every running cell has a time limit, so this wait ends."""
        while True:
            idle_before, all_before = _idle_and_all_ticks()
            if self._stopped.wait(START_INTERVAL):
                raise InterruptedError
            idle, total = _idle_and_all_ticks()
            running = sum(process.returncode is None for process in self._processes)
            if not self._avoids_load or running < FEWEST_LABS or idle - idle_before >= IDLE_SHARE * (total - all_before):
                return

    def _play(self, name: str, result: Path) -> Run:
        limit = (guest.TIME_LIMIT if Trait.GUEST in cells.traits_of(name) else SECONDS_PER_STEP) * len(cells.steps_of(name))
        command = ["timeout", "--kill-after=20", str(limit), sys.executable, "-m", "judge.play", name]
        # Agents would send their alerts to the host's proxy.
        environment = {key: value for key, value in os.environ.items() if not key.lower().endswith("_proxy")} | SCRIPT_ENVIRONMENT
        with self._turn, result.with_suffix(".log").open("w") as log:
            self._wait_for_turn()
            process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True, env=environment, start_new_session=True)
            self._processes.append(process)
        began, output = time.monotonic(), process.communicate()[0]
        if process.returncode:
            return Run("", f"the exit status was {process.returncode}; see {log.name}", is_complete=False)
        result.with_suffix(".new").write_text(output)
        result.with_suffix(".new").rename(result)
        run = Run(**json.loads(output))
        print(f"{run.failed or (HOLDS if run.is_complete else UNDECIDED):5} {name} ({time.monotonic() - began:.0f} s)", flush=True)
        return run
