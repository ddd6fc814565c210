"""The measured time and CPU of each job, by which the scheduler orders and admits jobs. `make costs` updates the table."""

from collections.abc import Iterable
from functools import cache
from pathlib import Path

from . import ROOT
from .jobs import TYPICAL_COST, Cost, Outcome

TABLE = ROOT / "integration" / "costs.txt"
HEADER = "# Seconds, CPU seconds and name of each job of `make test`. `make costs` copies them from the last run of all areas.\n"


@cache
def read(file: Path) -> dict[str, Cost]:
    rows = (line.split(maxsplit=2) for line in file.read_text().splitlines() if not line.startswith("#"))
    return {name: Cost(float(seconds), float(cpu_seconds)) for seconds, cpu_seconds, name in rows}


def of(name: str, otherwise: Cost = TYPICAL_COST) -> Cost:
    return read(TABLE).get(name, otherwise)


def write(file: Path, outcomes: Iterable[Outcome]) -> None:
    """A build that had little to do keeps its former cost, because the table describes a clean clone."""
    costs = {}
    for outcome in outcomes:
        job, measured = outcome.job, Cost(max(outcome.ended - outcome.began, 1), outcome.cpu_seconds)
        is_incremental = not job.is_test and measured.cpu_seconds < job.cost.cpu_seconds / 4
        costs[job.name] = job.cost if is_incremental else measured
    file.write_text(HEADER + "".join(f"{cost.seconds:5.0f} {cost.cpu_seconds:6.1f}  {name}\n" for name, cost in sorted(costs.items())))
