"""Builds unit tests against the modules of the release or quick build: python3 -m runner.unit_build DIRECTORY TARGET…

SwiftPM would compile every module and dependency a second time for them. Its build description still supplies the sources and flags.
"""

import json
import os
import re
import subprocess
import sys
from collections.abc import Collection, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

# The flags that a module gets from Package.swift and from its C dependencies, each with one value.
KEPT_FLAGS = ("-Xcc", "-I", "-swift-version", "-enable-upcoming-feature", "-package-name", "-module-cache-path")
# Their property tests would run many times longer without the optimiser.
OPTIMIZED = ("Balancing", "HTTP1", "HealthTests")
COMPILER = ("packaging/tuned", "swiftc", "-Xfrontend", "-disable-llvm-verify")
MAIN = "import Testing\nawait Testing.__swiftPMEntryPoint() as Never\n"


def program(build: Path) -> Path:
    """`build` is the directory of a build's programs, which SwiftPM links into its scratch directory."""
    return build.parent / "unit" / "tests"


class Module:
    """A test target, or a second copy of a module that some test imports with `@testable`."""

    def __init__(self, command: dict[str, Any], build: Path) -> None:
        self.name: str = command["moduleName"]
        self._output, self._modules = program(build).parent, build / "Modules"
        self.object = self._output / self.name / "module.o"
        self._sources: list[str] = command["sources"]
        self._arguments: list[str] = command["otherArguments"]

    @property
    def is_testable(self) -> bool:
        return "-enable-testing" in self._arguments

    def testable_imports(self) -> list[str]:
        texts = (Path(file).read_text(encoding="utf-8") for file in self._sources)
        return sorted({name for text in texts for name in re.findall(r"^ *@testable import (\w+)", text, re.MULTILINE)})

    def compile(self, copied: Collection[str], *options: str) -> None:
        """`copied` names the modules that have a second copy."""
        copies = [self._output / name for name in self.testable_imports() if name in copied]
        flags = [word for place, flag in enumerate(self._arguments) if flag in KEPT_FLAGS for word in self._arguments[place:place + 2]]
        flags += [flag for flag in self._arguments if flag.startswith("-I/")]
        command = [*COMPILER, "-c", "-wmo", "-O" if self.name in OPTIMIZED else "-Onone", "-gnone",
                   "-warnings-as-errors", "-parse-as-library", "-module-name", self.name, *options,
                   *(f"-I{one}" for one in [*copies, self._modules]), *flags, *self._sources, "-o", str(self.object)]
        inputs = [*map(Path, self._sources), *sorted(self._modules.glob("*.swiftmodule")), *(one / "module.o" for one in copies)]
        stamp, state = self.object.with_name("stamp"), repr((command, [file.stat().st_mtime_ns for file in inputs]))
        if stamp.exists() and stamp.read_text() == state:
            return
        print(f"compiling {self.name}", flush=True)
        stamp.parent.mkdir(parents=True, exist_ok=True)
        stamp.unlink(missing_ok=True)
        subprocess.run(command, check=True)
        stamp.write_text(state)

    def compile_testable(self) -> None:
        self.compile((), "-enable-testing", "-emit-module", "-emit-module-path", str(self.object.with_name(f"{self.name}.swiftmodule")))


def link(modules: Sequence[Module], build: Path) -> None:
    output = program(build).parent
    # CEmptyICU replaces a part of the static runtime, but Swift Testing exists only for the shared one.
    left_out = re.compile(rf"{re.escape(str(build.resolve()))}/(afloat\w*|CEmptyICU|{'|'.join(module.name for module in modules)})\.build/")
    lists = (build / f"{name}.product/Objects.LinkFileList" for name in ("afloat", "afloat-elector", "afloat-balancer", "afloat-sim"))
    objects = sorted({line for file in lists for line in file.read_text().splitlines() if not left_out.search(line)})
    (output / "objects").write_text("\n".join(objects))
    (output / "main.swift").write_text(MAIN)
    plan = (build.parent / "release.yaml").read_text()
    libraries = sorted(set(re.findall(r'"(-l[^"]+)"', plan)))
    if any(module.name == "FuzzTests" for module in modules):
        libraries += [word for flag in sorted(set(re.findall(r'"(--wrap=\w+)"', plan))) for word in ("-Xlinker", flag)]
    static = json.loads(subprocess.check_output(["swiftc", "-print-target-info", "-static-stdlib"]))["paths"]["runtimeLibraryPaths"]
    subprocess.run(["swiftc", output / "main.swift", f"@{output / 'objects'}", *(module.object for module in modules),
                    *(f"-L{path}" for path in static), *libraries, "-o", program(build)], check=True)


def main(build: Path, targets: Sequence[str]) -> int:
    commands = json.loads((build / "description.json").read_text())["swiftCommands"].values()
    modules = {command["moduleName"]: Module(command, build) for command in commands}
    tests = [modules[name] for name in targets]
    copied = sorted({name for test in tests for name in test.testable_imports() if not modules[name].is_testable})
    copies = [modules[name] for name in copied]
    try:
        with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
            list(pool.map(Module.compile_testable, copies))
            list(pool.map(lambda test: test.compile(copied), tests))
        link(copies + tests, build)
    except subprocess.CalledProcessError:
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).absolute(), sys.argv[2:]))
