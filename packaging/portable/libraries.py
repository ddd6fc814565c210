#!/usr/bin/python3
"""Checks programs against the table `libraries.txt`, and prints one of two lists.

    libraries.py private PROGRAM…     the paths of the libraries that the portable packages bring
    libraries.py depends PROGRAM…     the Debian dependencies for the other libraries
"""

import os
import re
import subprocess
import sys
from dataclasses import dataclass
from fnmatch import fnmatch
from pathlib import Path

TABLE = Path(__file__).with_suffix(".txt")


@dataclass(frozen=True)
class Library:
    pattern: str
    latest_versions: str
    dependency: str

    def offers(self, version: str) -> bool:
        family, numbers = _split(version)
        return any(family == known and numbers <= latest for known, latest in map(_split, self.latest_versions.split(",")))


def _split(version: str) -> tuple[str, list[int]]:
    found = re.fullmatch(r"(.+)_([\d.]+)", version)
    return (found[1], [int(part) for part in found[2].split(".")]) if found else (version, [])


def _output(*command: str) -> str:
    return subprocess.check_output(command, text=True, env={**os.environ, "LC_ALL": "C"})


def _needs(file: str) -> dict[str, list[str]]:
    """The libraries that a file links, each with the symbol versions that the loader will ask for."""
    headers = _output("objdump", "--private-headers", file)
    versions = dict(re.findall(r"required from (\S+):\n((?: +0x.*\n)+)", headers))
    return {name: re.findall(r"(\S+)\n", versions.get(name, "")) for name in re.findall(r"NEEDED +(\S+)", headers)}


def main(wanted: str, files: list[str]) -> None:
    table = [Library(*line.split(maxsplit=2)) for line in TABLE.read_text().splitlines() if not line.startswith("#")]
    private: set[str] = set()
    depends: set[str] = set()
    errors: list[str] = []
    while files:
        file = files.pop()
        for name, versions in _needs(file).items():
            library = next((row for row in table if fnmatch(name, row.pattern)), None)
            if not library:
                errors.append(f"{file} links {name}: add that library to {TABLE}")
            elif library.dependency != "private":
                depends.add(library.dependency)
                errors += [f"{file} needs {version} of {name}: build on Debian 12, and avoid the symbols of that version (objdump -T)"
                           for version in versions if not library.offers(version)]
            elif not (found := re.search(rf"{re.escape(name)} => (/.*) \(", _output("ldd", file))):
                errors.append(f"{file} links {name}, which is not installed: run make build")
            elif found[1] not in private:
                private.add(found[1])
                files.append(found[1])
    if errors:
        sys.exit("\n".join(errors))
    print("\n".join(sorted(private)) if wanted == "private" else ", ".join(sorted(depends)))


if __name__ == "__main__":
    if len(sys.argv) < 3 or sys.argv[1] not in ("private", "depends"):
        sys.exit(__doc__)
    main(sys.argv[1], sys.argv[2:])
