"""Builds unit tests against the modules of the release build: python3 -m runner.unit_build TARGET…

SwiftPM would compile every module and dependency a second time for them. Its build description still supplies the sources and flags.
"""

import json
import os
import re
import subprocess
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from . import ROOT

RELEASE = (ROOT / ".build/release").resolve()
OUTPUT = ROOT / ".build/unit"
PROGRAM = OUTPUT / "tests"
# The flags that a module gets from Package.swift and from its C dependencies, each with one value.
KEPT_FLAGS = ("-Xcc", "-I", "-swift-version", "-enable-upcoming-feature", "-package-name", "-module-cache-path")
# Their property tests would run many times longer without the optimiser.
OPTIMIZED = ("Balancing", "HTTP1")
MAIN = "import Testing\nawait Testing.__swiftPMEntryPoint() as Never\n"


class Module:
    """A test target, or a second copy of a module that some test imports with `@testable`."""

    def __init__(self, command: dict[str, Any]) -> None:
        self.name: str = command["moduleName"]
        self.object = OUTPUT / self.name / "module.o"
        self._sources: list[str] = command["sources"]
        self._arguments: list[str] = command["otherArguments"]

    def testable_imports(self) -> list[str]:
        texts = (Path(file).read_text(encoding="utf-8") for file in self._sources)
        return sorted({name for text in texts for name in re.findall(r"^@testable import (\w+)", text, re.MULTILINE)})

    def compile(self, *options: str) -> None:
        copies = [OUTPUT / name for name in self.testable_imports()]
        flags = [word for place, flag in enumerate(self._arguments) if flag in KEPT_FLAGS for word in self._arguments[place:place + 2]]
        flags += [flag for flag in self._arguments if flag.startswith("-I/")]
        command = ["swiftc", "-c", "-wmo", "-O" if self.name in OPTIMIZED else "-Onone", "-gline-tables-only", "-warnings-as-errors",
                   "-parse-as-library", "-module-name", self.name, *options, *(f"-I{one}" for one in [*copies, RELEASE / "Modules"]),
                   *flags, *self._sources, "-o", str(self.object)]
        inputs = [*map(Path, self._sources), *sorted(RELEASE.glob("Modules/*.swiftmodule")), *(one / "module.o" for one in copies)]
        stamp, state = self.object.with_name("stamp"), repr((command, [file.stat().st_mtime_ns for file in inputs]))
        if stamp.exists() and stamp.read_text() == state:
            return
        print(f"compiling {self.name}", flush=True)
        stamp.parent.mkdir(parents=True, exist_ok=True)
        stamp.unlink(missing_ok=True)
        subprocess.run(command, check=True)
        stamp.write_text(state)

    def compile_testable(self) -> None:
        self.compile("-enable-testing", "-emit-module", "-emit-module-path", str(self.object.with_name(f"{self.name}.swiftmodule")))


def link(modules: Sequence[Module]) -> None:
    # CEmptyICU replaces a part of the static runtime, but Swift Testing exists only for the shared one.
    left_out = re.compile(rf"{re.escape(str(RELEASE))}/(afloat\w*|CEmptyICU|{'|'.join(module.name for module in modules)})\.build/")
    lists = (RELEASE / f"{name}.product/Objects.LinkFileList" for name in ("afloat", "afloat-elector", "afloat-balancer", "afloat-sim"))
    objects = sorted({line for file in lists for line in file.read_text().splitlines() if not left_out.search(line)})
    (OUTPUT / "objects").write_text("\n".join(objects))
    (OUTPUT / "main.swift").write_text(MAIN)
    libraries = sorted(set(re.findall(r'"(-l[^"]+)"', (ROOT / ".build/release.yaml").read_text())))
    static = json.loads(subprocess.check_output(["swiftc", "-print-target-info", "-static-stdlib"]))["paths"]["runtimeLibraryPaths"]
    subprocess.run(["swiftc", OUTPUT / "main.swift", f"@{OUTPUT / 'objects'}", *(module.object for module in modules),
                    *(f"-L{path}" for path in static), *libraries, "-o", PROGRAM], check=True)


def main(targets: Sequence[str]) -> int:
    commands = json.loads((RELEASE / "description.json").read_text())["swiftCommands"].values()
    modules = {module.name: module for module in map(Module, commands)}
    tests = [modules[name] for name in targets]
    copies = [modules[name] for name in sorted({name for test in tests for name in test.testable_imports()})]
    try:
        with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
            list(pool.map(Module.compile_testable, copies))
            list(pool.map(Module.compile, tests))
        link(copies + tests)
    except subprocess.CalledProcessError:
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
