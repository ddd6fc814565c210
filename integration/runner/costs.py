"""The measured time and CPU of each job, by which the scheduler orders and admits jobs. `make costs` updates the table."""

from collections.abc import Collection, Iterable
from functools import cache
from pathlib import Path
from statistics import median

from . import ROOT
from .jobs import TYPICAL_COST, Cost, Outcome

TABLE = ROOT / "integration" / "costs.txt"
HEADER = "# Seconds, CPU seconds and name of each job of `make test` and `make test-all`. `make costs` copies them from the last runs.\n"


def read(file: Path) -> dict[str, Cost]:
    rows = (line.split(maxsplit=2) for line in file.read_text().splitlines() if not line.startswith("#"))
    return {name: Cost(float(seconds), float(cpu_seconds)) for seconds, cpu_seconds, name in rows}


@cache
def _table() -> dict[str, Cost]:
    return read(TABLE)


def of(name: str, otherwise: Cost = TYPICAL_COST) -> Cost:
    return _table().get(name, otherwise)


def slowdown(file: Path) -> float:
    """How many times the table's CPU time the last runs took, and at least 1. The longest jobs start before any other has ended."""
    measured = read(file) if file.exists() else {}
    ratios = [measured[name].cpu_seconds / cost.cpu_seconds for name, cost in _table().items()
              if cost.cpu_seconds >= 1 and measured.get(name, cost) != cost]
    return max(1, median(ratios or [1]))


def write(file: Path, outcomes: Iterable[Outcome], names: Collection[str] = ()) -> None:
    """A job of `names` that did not run keeps its cost. So does a build that had little to do: the table describes a clean clone."""
    costs = {name: cost for name, cost in read(file if file.exists() else TABLE).items() if name in names}
    for outcome in (outcome for outcome in outcomes if outcome.ended):
        job, measured = outcome.job, Cost(max(outcome.ended - outcome.began, 1), outcome.cpu_seconds)
        is_incremental = not job.is_test and measured.cpu_seconds < job.cost.cpu_seconds / 4
        costs[job.name] = job.cost if is_incremental else measured
    file.write_text(HEADER + "".join(f"{cost.seconds:5.0f} {cost.cpu_seconds:6.1f}  {name}\n" for name, cost in sorted(costs.items())))
