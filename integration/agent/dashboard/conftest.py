"""The tests of a file share a cluster, which their fixture `site` makes, and a browser on its first node."""

import pytest

from support.browser import Browser


@pytest.fixture(scope="module")
def browser(site):
    return Browser(site.lan.nodes[0])


@pytest.fixture
def page(site, browser, request):
    request.node.clusters = [site]
    browser.open()
    yield browser
    assert browser.script_errors() == []
