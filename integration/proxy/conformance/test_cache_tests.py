"""The last good copies against http-tests/cache-tests. CACHE_TESTS names a checkout, and Node.js must be installed."""

import json
import os
from pathlib import Path

import pytest

from lab import wait_until
from support.proxy.tls_site import Site

CHECKOUT = os.environ.get("CACHE_TESTS")
CONFIGURATION = """
listeners:
  web:
    bind: ["*:80"]
    routes: [{pool: app, cache: {only: ["/*"], ignore_headers: [Test-*, Req-Num, Foo, Bar, Baz, Other]}}]
pools:
  app: {servers: {s1: $b1:8000}, check: none, passive: no, retry: {attempts: 0}}
"""


@pytest.mark.skipif(not CHECKOUT, reason="CACHE_TESTS is not set to a checked-out http-tests/cache-tests")
def test_the_applicable_tests_pass():
    checkout = Path(CHECKOUT).resolve()
    with Site() as site:
        settings = {"npm_config_protocol": "http", "npm_config_port": "8000", "npm_config_pidfile": str(site.folder / "pid")}
        site.backend.start("node", str(checkout / "test-engine/server/server.mjs"), log="node.log", env=os.environ | settings)
        wait_until(lambda: "Listening" in Path(site.backend.directory, "node.log").read_text(), 30, "the suite's server")
        site.start(CONFIGURATION)
        driver = Path(__file__).with_name("cache_tests.mjs")
        done = site.lan.client.run("node", "--no-warnings", str(driver), str(checkout), f"http://{site.address}", timeout=120)
    results = json.loads(done.stdout.splitlines()[-1])
    print(f"{len(results)} tests")
    assert len(results) > 40
    assert {name: result for name, result in results.items() if result is not True} == {}
