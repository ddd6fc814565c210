"""ruff and mypy for `make lint`, in a virtual environment below .build: the system's Python packages stay as they are.

pip fetches the versions that integration/lint-requirements.txt pins, at the first run and whenever that file changes.
"""

import os
import subprocess
from collections.abc import Sequence
from pathlib import Path

from support import ROOT
from support.python_tools import environment

REQUIREMENTS = ROOT / "integration" / "lint-requirements.txt"
ENVIRONMENT = ROOT / ".build" / "lint"


def _is_test(name: str) -> bool:
    base = Path(name).name
    return base.startswith("test_") or base == "conftest.py"


def faults(files: Sequence[str]) -> list[str]:
    """Runs ruff on these Python files, and mypy on those that are not tests. They print what they find; returns who did."""
    if not files:
        return []
    try:
        python = str(environment(ENVIRONMENT.name, REQUIREMENTS))
    except (OSError, subprocess.CalledProcessError) as error:
        return [f"ruff and mypy cannot be installed into {ENVIRONMENT}: {error}"]
    commands = [("ruff", ["check", "--quiet", "--no-cache", *files])]
    typed = [name for name in files if not _is_test(name)]
    if typed:
        commands.append(("mypy", ["--no-error-summary", "--cache-dir", os.devnull, *typed]))
    found = []
    for tool, arguments in commands:
        if subprocess.run([python, "-m", tool, *arguments], cwd=ROOT).returncode != 0:
            found.append(f"{tool} found faults (above); its rules are in pyproject.toml")
    return found
