"""The table of marks, and the score."""

from collections.abc import Iterable, Iterator, Mapping

from judge import cells
from judge.setups import SETUPS
from judge.traits import Trait
from judge.verdicts import failures


def _score(marks: Iterable[str]) -> str:
    holds = [not failures(mark) for mark in marks]
    return f"{sum(holds)} of {len(holds)}"


def lines(marks: Mapping[str, str]) -> Iterator[str]:
    def below(prefix: str) -> list[str]:
        return [marks.get(cell, "-") for cell in cells.CELLS if cell.startswith(prefix)]

    shown = [cell for cell in cells.CELLS if cell in marks]
    setups = [setup for setup in SETUPS if setup in map(cells.setup_of, shown)]
    rows = [["holder/standby", *setups]]
    for row in dict.fromkeys(cell.split("/")[1] for cell in shown):
        rows += [[row, *("/".join(below(f"{setup}/{row}/")) for setup in setups)]]
    rows += [["hold", *(_score(mark for mark in below(f"{setup}/") if mark != "-") for setup in setups)]]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    if shown:
        yield from ("  ".join(map(str.ljust, row, widths)).rstrip() for row in rows)
    if counted := [marks[cell] for cell in shown if Trait.REFERENCE not in cells.traits_of(cell)]:
        yield f"\n{_score(counted)} cells hold"
    if histories := [mark for name, mark in marks.items() if "+" in name]:
        yield f"{_score(histories)} histories hold"
