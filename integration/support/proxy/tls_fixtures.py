"""Fixtures of the tests of TLS and of HTTP/2, whose conftest.py files import them."""

from collections.abc import Iterator

import pytest

from support.proxy.tls_site import Site


@pytest.fixture  # type: ignore[untyped-decorator]  # mypy runs without pytest
def site(request: pytest.FixtureRequest, standing: Site) -> Iterator[Site]:
    """The module's `standing` site. Its balancer must survive the test, because a restart would look like a refusal."""
    request.node.clusters = [standing]
    balancer = standing.agent.balancer
    yield standing
    standing.hang_up()
    assert standing.agent.balancer == balancer, standing.logs()
    assert not [fault for server in standing.servers for fault in server.faults]


@pytest.fixture  # type: ignore[untyped-decorator]  # mypy runs without pytest
def fresh(request: pytest.FixtureRequest) -> Iterator[Site]:
    """A site that the test configures and starts."""
    with Site() as made:
        request.node.clusters = [made]
        yield made
