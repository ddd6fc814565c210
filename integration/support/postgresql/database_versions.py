"""Other versions of PostgreSQL for lab machines: newer major versions from conda-forge, and Debian's minor updates.

Both are downloaded once on the host, because machines have no outside network, and kept in the lab's cache.
"""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

from lab.machines import _layer, _run

NO_MICROMAMBA = ("PostgreSQL 17 and 18 come from conda-forge: install micromamba (https://mamba.readthedocs.io) "
                 "into a directory of PATH, such as /usr/local/bin")
# Debian releases these together, with one version.
MINOR_UPDATE = ("postgresql-15", "postgresql-client-15", "libpq5")


def has_micromamba() -> bool:
    return shutil.which("micromamba") is not None


def major_version_layer(version: int) -> Path:
    """A layer of a machine's root file system with this version in /usr/lib/postgresql, where Debian's tools find it."""
    prefix = f"/usr/lib/postgresql/{version}"

    def fill(layer: Path) -> None:
        micromamba = shutil.which("micromamba")
        if not micromamba:
            raise RuntimeError(NO_MICROMAMBA)
        # The programs have their prefix compiled in, so it has to be the path on the machine.
        _run(micromamba, "create", "--yes", "--quiet", "--override-channels", "-c", "conda-forge", "--always-copy",
             "--root-prefix", f"{layer}/downloads", "--prefix", f"{layer}/root{prefix}", "--relocate-prefix", prefix,
             f"postgresql={version}")
        shutil.rmtree(layer / "downloads", ignore_errors=True)

    return _layer(f"postgresql-{version}", ["conda-forge", prefix], fill) / "root"


def minor_versions() -> tuple[str, str]:
    """The oldest and the newest version of postgresql-15 that apt offers. They are equal if it offers only one."""
    listed = subprocess.run(["apt-cache", "madison", MINOR_UPDATE[0]], capture_output=True, text=True, check=True).stdout
    newest_first = [line.split("|")[1].strip() for line in listed.splitlines() if line.endswith("Packages")]
    if not newest_first:
        raise RuntimeError(f"apt offers no {MINOR_UPDATE[0]}: run apt-get update")
    return newest_first[-1], newest_first[0]


def pinned(version: str) -> list[str]:
    """The packages of a minor update as arguments of apt."""
    return [f"{name}={version}" for name in MINOR_UPDATE]


def minor_update_files(version: str) -> list[Path]:
    """The package files of this minor version."""
    def fill(directory: Path) -> None:
        _run("env", "--chdir", str(directory), "apt-get", "download", *pinned(version))

    return sorted(_layer("postgresql-update", pinned(version), fill).glob("*.deb"))
