"""The portable packages, each built once."""

import functools
import os
import subprocess

import pytest

from lab.package import build_package
from support import ROOT


@pytest.fixture(scope="session")
def built(tmp_path_factory):
    """Runs packaging/KIND/build, and returns the directory with its results."""

    @functools.cache
    def build(kind, version=""):
        output = tmp_path_factory.mktemp(kind)
        command = [ROOT / "packaging" / kind / "build", build_package(version), output]
        subprocess.run(command, env={**os.environ, "COMPRESSION_LEVEL": "0"}, check=True)
        return output

    return build
