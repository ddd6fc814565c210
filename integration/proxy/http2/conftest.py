"""The fixtures of the TLS tests serve here too: `site` is a module's shared balancer, and `fresh` one for a single test."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from support.http2.peer import dial
from support.proxy.proxy_stage import cpu_nanoseconds, resident_mb
from support.proxy.tls_fixtures import fresh, site

__all__ = ["fresh", "site"]

# A calm balancer needs a small part of each: growth in MiB, CPU in seconds, and seconds for the bystander's slowest answer.
MOST_GROWTH, MOST_CPU, LONGEST_ANSWER = 48, 3, 2


@pytest.fixture
def bystander(site):
    """Another client asks for /bystander during the test, and watches the balancer's memory and CPU."""
    pid, client, ended = site.agent.balancer, dial(site), threading.Event()
    memory, cpu = resident_mb(pid), cpu_nanoseconds(pid)

    def sample():
        began = time.monotonic()
        assert client.ask("/bystander").status == 200
        return time.monotonic() - began, resident_mb(pid) - memory

    with ThreadPoolExecutor(1) as thread:
        watch = thread.submit(lambda: [sample() for _ in iter(lambda: ended.wait(0.02), True)])
        yield
        ended.set()
    seconds, growth = map(max, zip(*watch.result(), sample(), strict=True))
    assert seconds < LONGEST_ANSWER and growth < MOST_GROWTH and (cpu_nanoseconds(pid) - cpu) / 1e9 < MOST_CPU
