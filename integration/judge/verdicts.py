"""Turns the runs of a cell into its mark, and compares marks with the list of failing cells."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from judge import cells
from judge.oracles import ORACLES
from runner.areas import UsageError

LIST = Path(__file__).with_name("failing.txt")
HOLDS, BY_CHANCE, UNDECIDED = ".", "~", "?"


@dataclass(frozen=True)
class Run:
    # The letters of the oracles that failed.
    failed: str
    seen: str = ""
    # False if the lab did not start, the row had no effect, or a command was refused.
    is_complete: bool = True


def read_list(path: Path = LIST) -> dict[str, str]:
    """The letters of each listed cell. A small letter stands for an oracle that fails only by chance."""
    listed: dict[str, str] = {}
    for number, line in enumerate(path.read_text(encoding="utf-8-sig").splitlines(), 1):
        match line.partition("#")[0].split():
            case []:
                pass
            case [cell, letters] if cell in cells.CELLS and cell not in listed and set(letters.upper()) <= set(ORACLES):
                listed[cell] = letters
            case _:
                raise UsageError(f"{path}:{number}: each line needs another cell and its oracles' letters, as in 'two/mtu/holder ST'")
    return listed


def mark(runs: Sequence[Run], listed: str = "") -> str:
    """An oracle must fail twice, unless it is an invariant or the failure is listed. UNDECIDED asks for another run."""
    for run in runs:
        if any(ORACLES[letter].is_invariant for letter in run.failed):
            return run.failed
    failed = [run.failed for run in runs if run.is_complete]
    if failed and set(failed[0]) <= set(listed.upper()):
        return failed[0] or HOLDS
    return "".join(letter for letter in failed[0] if letter in failed[1]) or BY_CHANCE if failed[1:] else UNDECIDED


def failures(cell_mark: str) -> set[str]:
    return set(cell_mark) - {HOLDS, BY_CHANCE}


def regressions(marks: Mapping[str, str], listed: Mapping[str, str]) -> list[str]:
    """The names that fail a run."""
    return [name for name, found in marks.items() if failures(found) - set(listed.get(name, "").upper())]


def improvements(marks: Mapping[str, str], listed: Mapping[str, str]) -> dict[str, str]:
    """The listed oracles that hold now."""
    gone = {name: "".join(letter for letter in listed.get(name, "") if letter.isupper() and letter not in found)
            for name, found in marks.items() if found != UNDECIDED}
    return {name: letters for name, letters in gone.items() if letters}
