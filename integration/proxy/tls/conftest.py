"""Fixtures of the TLS tests: a module's shared balancer, a balancer for one test, and both versions of the protocol."""

import pytest

from support.proxy.tls_fixtures import fresh, site
from support.proxy.tls_peers import VERSIONS

__all__ = ["fresh", "site"]


@pytest.fixture(params=list(VERSIONS))
def version(request):
    return request.param
