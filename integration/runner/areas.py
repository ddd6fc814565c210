"""The areas of integration/areas.toml, and the areas that a file belongs to."""

import ast
import shlex
import tomllib
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from functools import cache

from . import ROOT

TABLE = "integration/areas.toml"


class UsageError(Exception):
    """The caller asked for something that does not exist. The message says what would be right."""


@dataclass(frozen=True)
class Area:
    """One table of the file, which explains the keys."""

    name: str
    about: str
    modules: Sequence[str] = ()
    paths: Sequence[str] = ()
    unit: Sequence[str] = ()
    tests: Sequence[str] = ()
    promises: Sequence[str] = ()
    long_tests: Sequence[str] = ()
    simulations: dict[str, str] = field(default_factory=dict)
    fuzzers: Sequence[str] = ()
    proofs: dict[str, str] = field(default_factory=dict)
    machines: bool = False

    def unit_targets(self) -> list[str]:
        own = [f"{module}Tests" for module in self.modules if f"{module}Tests" in targets("Tests")]
        return [*own, *self.unit, *(["FuzzTests"] if self.fuzzers else [])]

    def test_files(self) -> list[str]:
        """Its files of integration tests, as paths from the root, without the long ones."""
        patterns = [entry if entry.endswith(".py") else f"{entry}/test_*.py" for entry in self.tests]
        files = [str(path.relative_to(ROOT)) for pattern in patterns for path in sorted((ROOT / "integration").glob(pattern))]
        return [file for file in files if file.removeprefix("integration/") not in self.long_tests]

    def proof_files(self) -> list[str]:
        """The files that its proofs name, as paths from the root."""
        return [word for command in self.proofs.values() for word in shlex.split(command) if word.endswith(".py")]

    def claims(self, path: str) -> bool:
        """Whether the area names this path itself. A helper file of tests belongs to every area with tests in its directory."""
        is_test = fnmatchcase(path, "*/test_*.py")
        for entry in self.tests:
            directory = entry.rpartition("/")[0] if entry.endswith(".py") and not is_test else entry
            if f"{path}/".startswith(f"integration/{directory}/"):
                return True
        return any(fnmatchcase(path, pattern) for pattern in self.paths)

    def has_module_of(self, path: str) -> bool:
        return any(target_of(path) in (module, f"{module}Tests") for module in self.modules)


def target_of(path: str) -> str | None:
    """The Swift target of a file, as in Sources/LAYER/TARGET/… or Tests/Features/FEATURE/TARGET/…."""
    top, *directories = path.split("/")[:-1] or [""]
    depth = 2 if directories[:1] == ["Features"] else 1
    return directories[depth] if top in ("Sources", "Tests") and len(directories) > depth else None


@cache
def targets(top: str) -> set[str]:
    """The Swift targets in the layers of Sources or Tests."""
    return {target for path in (ROOT / top).rglob("*") if (target := target_of(str(path.relative_to(ROOT))))}


def load() -> list[Area]:
    with open(ROOT / TABLE, "rb") as file:
        return [Area(name, **keys) for name, keys in tomllib.load(file).items()]


def left_to_proofs(areas: Sequence[Area]) -> dict[str, int]:
    """The number of test functions in each file that only the proofs of these areas run."""
    files = {file for area in areas for file in area.proof_files()} - {file for area in areas for file in area.test_files()}
    counts = {file: sum(isinstance(node, ast.FunctionDef) and node.name.startswith("test_")
                        for node in ast.parse((ROOT / file).read_text()).body) for file in sorted(files)}
    return {file: count for file, count in counts.items() if count}


def slow_tests(areas: Sequence[Area]) -> dict[str, int]:
    """The number of `slow` marks in each file that has some. A mark may belong to a test, a parameter or the whole file."""
    counts = {file: (ROOT / file).read_text().count("pytest.mark.slow") for area in areas for file in area.test_files()}
    return {file: count for file, count in counts.items() if count}


def listing(areas: Iterable[Area]) -> str:
    return "\n".join(f"  {area.name:<13}{area.about}{' (lab machines)' if area.machines else ''}" for area in areas)


def named(areas: Sequence[Area], words: str) -> list[Area]:
    """The areas in a list that commas or spaces separate."""
    names = words.replace(",", " ").split()
    known = {area.name: area for area in areas}
    if not names or not set(names) <= set(known):
        wrong = next((name for name in names if name not in known), words)
        raise UsageError(f"There is no area '{wrong}'. The areas are:\n{listing(areas)}")
    return [known[name] for name in dict.fromkeys(names)]


def unit_tests_of(paths: Iterable[str]) -> Area:
    """The unit tests of the modules that hold these files, whichever areas the files belong to."""
    modules = sorted({module for path in paths if path.startswith("Sources/") and (module := target_of(path))})
    return Area("modules", "the unit tests of changed modules", modules=modules)


def owners(areas: Sequence[Area], path: str) -> list[Area]:
    """The areas that name the path, or else those of its module."""
    return [area for area in areas if area.claims(path)] or [area for area in areas if area.has_module_of(path)]
