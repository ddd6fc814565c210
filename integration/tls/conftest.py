"""Fixtures of the TLS tests: a module's shared balancer, a balancer for one test, and both versions of the protocol."""

import pytest
from tls_peers import VERSIONS
from tls_site import Site


@pytest.fixture(params=list(VERSIONS))
def version(request):
    return request.param


@pytest.fixture
def site(request, standing):
    """The module's `standing` site. Its balancer must survive the test, because a restart would look like a refusal."""
    request.node.clusters = [standing]
    balancer = standing.agent.balancer
    yield standing
    standing.hang_up()
    assert standing.agent.balancer == balancer, standing.logs()
    assert not [fault for server in standing.servers for fault in server.faults]


@pytest.fixture
def fresh(request):
    """A site that the test configures and starts."""
    with Site() as made:
        request.node.clusters = [made]
        yield made
