"""The Debian package, built once, and machines on which it is installed."""

import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from lab import Machine
from lab.package import build_package, dependencies


@pytest.fixture(scope="session")
def package():
    """The package's file."""
    return build_package()


@pytest.fixture(scope="session")
def next_package():
    """The same programs as a later version; $AFLOAT_NEXT_PACKAGE names another file."""
    given = os.environ.get("AFLOAT_NEXT_PACKAGE")
    return Path(given) if given else build_package("99.0")


@pytest.fixture
def machines(stage, package):
    """Boots machines that have what the package depends on and `packages`, all at once, with the package's file in /root."""
    needed = dependencies(package)

    def start(count=1, install=True, packages=(), **options):
        lan = stage.lan(nodes=count, **options)

        def boot(host):
            machine = Machine(host, [*needed, *packages]).boot()
            (machine.path("/root") / "afloat.deb").write_bytes(package.read_bytes())
            if install:
                machine.run("apt-get", "install", "-y", "/root/afloat.deb")
            return machine

        with ThreadPoolExecutor() as pool:
            return list(pool.map(boot, lan.nodes))

    return start
