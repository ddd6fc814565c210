"""Pinned tools from PyPI, each in a virtual environment below .build."""

import subprocess
import sys
from pathlib import Path


def environment(name: str, requirements: Path) -> Path:
    """The environment's interpreter, made or brought up to date first where necessary."""
    folder = Path(__file__).resolve().parent.parent / ".build" / name
    python = folder / "bin" / "python"
    # Written last, so an installation that broke off is repeated.
    installed = folder / "installed.txt"
    wanted = requirements.read_text()
    if not python.exists() or not installed.exists() or installed.read_text() != wanted:
        print(f"installing {requirements.name} into .build/{name}", flush=True)
        subprocess.run([sys.executable, "-m", "venv", "--clear", str(folder)], check=True)
        pip = [str(python), "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
        subprocess.run([*pip, "--requirement", str(requirements)], check=True)
        installed.write_text(wanted)
    return python
