"""Pinned tools from PyPI, each in a virtual environment below .build."""

import fcntl
import subprocess
import sys
from pathlib import Path

from support import ROOT


def environment(name: str, requirements: Path, *pip_options: str) -> Path:
    """The environment's interpreter, made or brought up to date first where necessary."""
    folder = ROOT / ".build" / name
    python = folder / "bin" / "python"
    # Written last, so an installation that broke off is repeated.
    installed = folder / "installed.txt"
    wanted = requirements.read_text()
    folder.parent.mkdir(exist_ok=True)
    # Tests in several processes may want the same tool.
    with open(f"{folder}.lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not python.exists() or not installed.exists() or installed.read_text() != wanted:
            print(f"installing {requirements.name} into .build/{name}", flush=True)
            subprocess.run([sys.executable, "-m", "venv", "--clear", str(folder)], check=True)
            pip = [str(python), "-m", "pip", "install", "--quiet", "--disable-pip-version-check", *pip_options]
            subprocess.run([*pip, "--requirement", str(requirements)], check=True)
            installed.write_text(wanted)
    return python
