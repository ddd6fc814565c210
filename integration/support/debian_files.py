"""Single files of Debian packages that are too large to install for one test."""

import subprocess
import tempfile
from pathlib import Path

from support import ROOT


def debian_file(package: str, pattern: str) -> Path:
    """The one file that fits the pattern. It is kept below .build."""
    path = ROOT / ".build" / "debian-files" / package / Path(pattern).name
    if path.exists():
        return path
    path.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=path.parent) as directory:
        script = ('apt-get download "$1" || { apt-get update -q && apt-get download "$1"; }; '
                  'dpkg-deb --fsys-tarfile ./*.deb | tar -xO --wildcards "$2" > file')
        subprocess.run(["sh", "-ec", script, "sh", package, pattern], cwd=directory, check=True, capture_output=True, timeout=300)
        Path(directory, "file").rename(path)
    return path
