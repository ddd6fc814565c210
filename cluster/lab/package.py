"""The Debian package of the programs that the lab runs, and what it needs on a machine."""

import fcntl
import hashlib
import os
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path

from .agent import executables

ROOT = Path(__file__).resolve().parent.parent.parent
BUILT = ROOT / ".build" / "lab" / "packages"
# An outdated package stays this long after its last use, because a running test or proof may still read it.
KEPT_SECONDS = 3 * 3600


def _fingerprint() -> str:
    """Changes whenever a file that goes into the package is written, added or removed."""
    programs = [Path(executables(), name) for name in ("afloat", "afloat-elector", "afloat-balancer")]
    trees = [path for top in ("packaging", "docs") for path in (ROOT / top).rglob("*") if path.suffix != ".pyc"]
    samples = [path for path in (ROOT / "cluster").rglob("*") if not path.is_relative_to(ROOT / "cluster/lab")]
    files = sorted([*programs, *trees, *samples, ROOT / "README.md", ROOT / "CHANGELOG.md"])
    states = [(file, file.stat().st_mtime_ns, file.stat().st_size) for file in files if file.is_file()]
    return hashlib.sha256(repr(states).encode()).hexdigest()[:12]


def build_package(version: str = "") -> Path:
    """The package, as another version if one is named. Tests in several processes share one build of it."""
    name = version or "current"
    output = BUILT / f"{name}-{_fingerprint()}"
    BUILT.mkdir(parents=True, exist_ok=True)
    with open(BUILT / f"{name}.lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (output / "used").exists():
            for earlier in BUILT.glob(f"{name}-*/used"):
                if time.time() - earlier.stat().st_mtime > KEPT_SECONDS:
                    shutil.rmtree(earlier.parent)
            environment = {**os.environ, "AFLOAT_BIN": executables(), "AFLOAT_PACKAGE_OUTPUT": str(output),
                           "COMPRESSION": "-Zgzip -z1", "DEB_BUILD_OPTIONS": "noautodbgsym"}
            subprocess.run([ROOT / "packaging/build", version], env=environment, stdout=sys.__stderr__, check=True)
        (output / "used").touch()
    (found,) = output.glob("afloat_*.deb")
    return found


def dependencies(package: Path) -> list[str]:
    """Names of the Debian packages that it depends on."""
    field = subprocess.run(["dpkg-deb", "--field", str(package), "Depends"], capture_output=True, text=True, check=True).stdout
    return re.findall(r"(?:^|, *)([\w.+-]+)", field)
