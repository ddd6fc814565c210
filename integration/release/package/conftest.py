"""The Debian package, built once, and machines on which it is installed."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import Machine
from lab.package import build_package, dependencies


@pytest.fixture(scope="session")
def package():
    """The package's file."""
    return build_package()


@pytest.fixture
def machines(stage, package):
    """Boots machines with Afloat and `packages`, all at once. Without `install` they have only its dependencies, and its file in /root."""

    def start(count=1, install=True, packages=(), **options):
        lan = stage.lan(nodes=count, **options)

        def boot(host):
            if install:
                return Machine(host, packages, afloat=package).boot()
            machine = Machine(host, [*dependencies(package), *packages]).boot()
            (machine.path("/root") / "afloat.deb").write_bytes(package.read_bytes())
            return machine

        with ThreadPoolExecutor() as pool:
            return list(pool.map(boot, lan.nodes))

    return start
