"""Fixtures of the zone's tests. The tests of a file share one core, and the file's ZONE holds the options for it."""

from collections.abc import Iterator

import pytest

from lab.zone import Zone, succeeded


@pytest.fixture(scope="module")
def core(request: pytest.FixtureRequest) -> Iterator[Zone]:
    """Three running members."""
    with Zone(**getattr(request.module, "ZONE", {})) as made:
        yield made.start()


@pytest.fixture
def zone(core: Zone, request: pytest.FixtureRequest) -> Iterator[Zone]:
    """The file's core. The servers that a test adds are ended and forgotten after it."""
    request.node.clusters = [core]
    count, known = len(core.servers), set(core.rows())
    yield core
    for server in core.servers[count:]:
        if server.running():
            server.kill()
        server.application.stop()
    del core.servers[count:]
    if added := set(core.rows()) - known:
        succeeded(core.running()[0].afloat("forget", *added))
