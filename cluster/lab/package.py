"""The Debian package of the programs that the lab runs, and what it needs on a machine."""

import fcntl
import os
import re
import subprocess
from pathlib import Path

from .agent import executables

ROOT = Path(__file__).resolve().parent.parent.parent
BUILT = ROOT / ".build" / "lab" / "packages"


def _fingerprint() -> str:
    """Changes whenever a file that goes into the package is written, added or removed."""
    programs = [Path(executables(), name) for name in ("afloat", "afloat-elector", "afloat-balancer")]
    trees = [path for top in ("packaging", "docs") for path in (ROOT / top).rglob("*")]
    samples = [path for path in (ROOT / "cluster").rglob("*") if not path.is_relative_to(ROOT / "cluster/lab")]
    files = sorted([*programs, *trees, *samples, ROOT / "README.md", ROOT / "CHANGELOG.md"])
    return "".join(f"{file} {file.stat().st_mtime_ns} {file.stat().st_size}\n" for file in files if file.is_file())


def build_package(version: str = "") -> Path:
    """The package, as another version if one is named. Tests in several processes share one build of it."""
    output = BUILT / (version or "current")
    BUILT.mkdir(parents=True, exist_ok=True)
    with open(f"{output}.lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        inputs, wanted = output / "inputs.txt", _fingerprint()
        if not inputs.exists() or inputs.read_text() != wanted:
            environment = {**os.environ, "AFLOAT_BIN": executables(), "AFLOAT_PACKAGE_OUTPUT": str(output),
                           "COMPRESSION": "-Zgzip -z1", "DEB_BUILD_OPTIONS": "noautodbgsym"}
            subprocess.run([ROOT / "packaging/build", version], env=environment, check=True)
            inputs.write_text(wanted)
    (found,) = output.glob("afloat_*.deb")
    return found


def dependencies(package: Path) -> list[str]:
    """Names of the Debian packages that it depends on."""
    field = subprocess.run(["dpkg-deb", "--field", str(package), "Depends"], capture_output=True, text=True, check=True).stdout
    return re.findall(r"(?:^|, *)([\w.+-]+)", field)
