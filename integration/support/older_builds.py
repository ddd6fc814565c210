"""The programs and the package of an older commit, for rolling upgrades."""

import os
import subprocess
from pathlib import Path

from support import ROOT

OLDER_COMMIT = "4031d2b"
PREVIOUS_RELEASE = "073402de"


def built(commit: str) -> str:
    """The folder with the programs of a commit; built there once, which takes some ten minutes."""
    folder = ROOT / ".build" / "older" / commit
    programs = folder / ".build" / "release"
    if not (programs / "afloat-balancer").exists():
        print(f"building {commit} in {folder}", flush=True)
        folder.mkdir(parents=True, exist_ok=True)
        archive = subprocess.run(["git", "archive", commit], cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
        subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
        subprocess.run(["swift", "build", "-c", "release", "--static-swift-stdlib"], cwd=folder, check=True)
    return str(programs)


def previous_programs() -> str:
    return os.environ.get("AFLOAT_OLDER_BIN") or built(PREVIOUS_RELEASE)


def older_package(commit: str, programs: Path, directory: Path) -> Path:
    """Packs the programs with the commit's own unit and scripts. Its version sorts before the current one."""
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
    subprocess.run(["tar", "-x", "-C", directory], input=archive, check=True)
    version = subprocess.run([programs / "afloat", "version"], stdout=subprocess.PIPE, text=True, check=True).stdout.split()[-1]
    environment = {**os.environ, "AFLOAT_BIN": str(programs), "COMPRESSION": "-Zgzip -z1", "DEB_BUILD_OPTIONS": "noautodbgsym"}
    environment.pop("AFLOAT_PACKAGE_OUTPUT", None)
    subprocess.run([directory / "packaging/build", f"{version}~~older"], env=environment, check=True)
    (package,) = directory.glob(".build/package/afloat_*.deb")
    return package
