"""A cell is SETUP/ROW/TARGET. A history continues on the same cluster, with further steps such as `+cable/holder`."""

from collections.abc import Container, Sequence
from fnmatch import fnmatchcase
from random import Random

from judge.autoscaling import AUTOSCALING
from judge.faults import FAULTS
from judge.harmless import HARMLESS
from judge.links import LINK_ROWS
from judge.neighbours import NEIGHBOUR_ROWS
from judge.operations import OPERATIONS
from judge.plants import EXPECTED, PLANTS
from judge.rows import Environment, Row
from judge.setups import SETUPS
from judge.traits import Trait
from runner.areas import UsageError

ROWS: dict[str, Row] = {**FAULTS, **OPERATIONS, **AUTOSCALING, **HARMLESS, **NEIGHBOUR_ROWS}
CELLS = [f"{setup}/{name}/{target}" for name, row in ROWS.items() for setup, scene in SETUPS.items()
         for target in row.targets_in(scene.traits) if Trait.GUEST not in scene.traits or name in LINK_ROWS]
MOST_STEPS = 100


def setup_of(name: str) -> str:
    return name.partition("/")[0]


def traits_of(name: str) -> Trait:
    return SETUPS[setup_of(name)].traits


def row_of(cell: str) -> Row:
    return (ROWS | PLANTS)[cell.split("/")[1]]


def steps_of(name: str) -> list[str]:
    """The cells of a history."""
    return [f"{setup_of(name)}/{step}" for step in name.partition("/")[2].split("+")]


def _is_step(cell: str) -> bool:
    return cell in CELLS and not isinstance(row_of(cell), Environment) and Trait.PEER not in traits_of(cell)


def _matches(cell: str, pattern: str) -> bool:
    return fnmatchcase(f"{cell}/", f"{pattern}/*") and (Trait.GUEST not in traits_of(cell) or setup_of(cell) == setup_of(pattern))


def _matching(pattern: str) -> list[str]:
    if "+" in pattern:
        if len(steps_of(pattern)) > MOST_STEPS:
            raise UsageError(f"A history has at most {MOST_STEPS} steps.")
        if wrong := [step for step in steps_of(pattern) if not _is_step(step)]:
            raise UsageError(f"A history cannot have the step {wrong[0]}. An example is three/power/holder+reload/holder.")
        return [pattern]
    if found := [pattern] if pattern in EXPECTED else [cell for cell in CELLS if _matches(cell, pattern)]:
        return found
    raise UsageError(f"No cell matches '{pattern}'. A cell is SETUP/ROW/TARGET, and patterns look like three or */mtu.\n"
                     f"  set-ups: {' '.join(SETUPS)}\n  rows: {' '.join(ROWS)}\n  targets: holder standby cluster")


def select(patterns: Sequence[str]) -> list[str]:
    return list(dict.fromkeys(name for pattern in patterns for name in _matching(pattern)))


def history(seed: int, length: int, cells: Sequence[str], failing: Container[str]) -> str:
    """Draws one set-up and its steps from `cells`. A step that fails alone would show nothing new."""
    usable = [cell for cell in cells if _is_step(cell) and cell not in failing and Trait.REFERENCE not in traits_of(cell)]
    if not usable:
        raise UsageError("None of these cells can be a step of a history. Select faults or operations that are not listed as failing.")
    random = Random(seed)
    setup = random.choice(sorted(set(map(setup_of, usable))))
    return f"{setup}/" + "+".join(random.choices([cell.partition("/")[2] for cell in usable if setup_of(cell) == setup], k=length))
