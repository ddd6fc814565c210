"""The programs and the package of an earlier commit, for rolling upgrades and samples."""

import os
import subprocess
from pathlib import Path

from lab import Machine
from support import ROOT

# Release 0.3.0, the oldest that may run beside this one.
PREVIOUS_RELEASE = "b983acc1"


def _extract(commit: str, directory: Path) -> None:
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
    subprocess.run(["tar", "-x", "-C", directory], input=archive, check=True)


def older_programs(commit: str = PREVIOUS_RELEASE) -> str:
    """The directory with the commit's programs. Unless $AFLOAT_OLDER_BIN names it, they are built once, which takes some ten minutes."""
    if given := os.environ.get("AFLOAT_OLDER_BIN"):
        return os.path.realpath(given)
    folder = ROOT / ".build" / "older" / commit
    programs = folder / ".build" / "release"
    if not (programs / "afloat-balancer").exists():
        print(f"building {commit} in {folder}", flush=True)
        folder.mkdir(parents=True, exist_ok=True)
        _extract(commit, folder)
        subprocess.run(["swift", "build", "-c", "release", "--static-swift-stdlib"], cwd=folder, check=True)
    return str(programs)


def older_package(commit: str, directory: Path) -> Path:
    """Packs the commit's programs with its own unit, scripts and version."""
    _extract(commit, directory)
    # The package lists the licences of the Swift packages.
    (directory / ".build").mkdir()
    (directory / ".build/checkouts").symlink_to(ROOT / ".build/checkouts")
    environment = {**os.environ, "AFLOAT_BIN": older_programs(commit), "COMPRESSION": "-Zgzip -z1", "DEB_BUILD_OPTIONS": "noautodbgsym"}
    environment.pop("AFLOAT_PACKAGE_OUTPUT", None)
    subprocess.run([directory / "packaging/build"], env=environment, check=True)
    (package,) = directory.glob(".build/package/afloat_*.deb")
    return package


def relabel(machine: Machine, version: str) -> None:
    """Makes dpkg take the installed package for this version."""
    machine.run("sed", "-i", f"/^Package: afloat$/,/^$/s/^Version: .*/Version: {version}/", "/var/lib/dpkg/status")
