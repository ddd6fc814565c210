"""The memory of a burst of stalled downloads goes back to the system, also while other connections stay open."""

import pytest
from lab import pki, wait_until
from proxy.http2.application import NOISE
from support.http2.peer import dial
from support.proxy.proxy_stage import resident_mb
from support.proxy.tls_peers import get, request

CONFIGURATION = """balancer: {threads: 2}
listeners:
  web: {bind: ["*:443"], tls: {certificates: [$dir/www.pem]}, routes: [{static: {root: $dir/public}}]}
"""
# In MiB. The rest holds code that has been paged in, and places of connections.
LEAST_BURST, MOST_REST = 24, 10


def stall_streams(site):
    client = dial(site)
    client.gives_credit = False
    streams = [client.open("/large") for _ in range(25)]
    client.until(lambda: all(stream.status for stream in streams))
    return [client.wire]


def stall_connections(site):
    wires = [site.secure() for _ in range(25)]
    for wire in wires:
        wire.send(request("/large"))
        assert wire.head().status == 200
    return wires


@pytest.mark.parametrize("stall", [stall_streams, stall_connections], ids=["h2", "http1"])
@pytest.mark.slow
def test_the_memory_of_stalled_downloads_is_given_back(fresh, stall):
    pki.replace(fresh.folder / "public/large", NOISE)
    pki.replace(fresh.folder / "public/small", b"ok")
    fresh.lan.nodes[0].run("sysctl", "-w", "net.ipv4.tcp_wmem=4096 16384 65536")
    balancer = fresh.start(CONFIGURATION).agent.balancer
    assert dial(fresh).ask("/small").status == 200
    before, stalled, lasting = resident_mb(balancer), [], []
    for _ in range(20):
        stalled += stall(fresh)
        # Its small blocks lie between the large ones, so the allocator cannot just shorten its heap.
        lasting.append(fresh.secure())
        assert get(lasting[-1], "/small")[1] == b"ok"
    assert resident_mb(balancer) - before > LEAST_BURST
    for wire in stalled:
        wire.close()
    wait_until(lambda: resident_mb(balancer) - before < MOST_REST, 30, "the release of the memory", every=0.2)
    assert all(get(wire, "/small")[1] == b"ok" for wire in lasting)
