"""Connections to servers that began with a PROXY header: one client reuses them, and no other."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from lab import invariant, wait_until
from support.http2.peer import Peer, dial
from support.proxy.lone_balancer import ask
from support.proxy.tls_peers import answer
from support.proxy.tls_site import Site

CONFIGURATION = """balancer: {threads: 2}
listeners:
  web:
    bind: ["*:80", "*:443"]
    tls: {certificates: [$dir/www.pem]}
    pool: told
  plain:
    bind: ["*:81"]
    pool: told
    routes:
      - {match: {path: /narrow}, pool: narrow}
      - {match: {path: /h2}, pool: h2}
      - {match: {path: /one-h2}, pool: one-h2}
pools:
  told: {servers: {s1: {address: $b1:8080, proxy_protocol: v1}}, check: none}
  narrow: {servers: {s1: {address: $b1:8081, proxy_protocol: v1, max_connections: 1}}, check: none}
  h2: {servers: {s1: {address: $b1:8082, proxy_protocol: v1}}, check: none, protocol: h2}
  one-h2: {servers: {s1: {address: $b1:8083, proxy_protocol: v1, max_connections: 1}}, check: none, protocol: h2}
"""


def tell(server, wire):
    """Responds with the client's port from the header, and the number of this connection. `/stale` ends a used connection."""
    port, number = wire.until(b"\r\n").split()[4], server.wires.index(wire)
    for count in range(1000):
        if wire.head().first.startswith("GET /stale") and count:
            return
        wire.send(answer(b"%s %d" % (port, number)))


@pytest.fixture(scope="module")
def site():
    with Site() as site:
        site.serve(8080, tell)
        site.serve(8081, tell)
        site.listen(8082, 8083)
        yield site.start(CONFIGURATION)


def connection_of(wire, body):
    """The number of the server's connection, which must have begun with this client's header."""
    port, number = map(int, body.split())
    with invariant():
        assert port == wire.connection.getsockname()[1]
    return number


def get(site, wire, target="/"):
    head, body = ask(site, target, wire=wire)
    assert head.status == 200
    return connection_of(wire, body)


def test_clients_reuse_their_own_connections_and_never_those_of_others(site):
    def visit(_):
        wire = site.connect(81)
        numbers = {get(site, wire) for _ in range(10)}
        wire.close()
        return len(numbers)

    with ThreadPoolExecutor(6) as threads:
        counts = threads.map(visit, range(30))
        site.reload(CONFIGURATION.replace("check: none}", "check: none, balance: least_connections}", 1))
        assert sum(counts) < 100


def test_streams_share_the_connections_of_their_client(site):
    clients, numbers = [dial(site), dial(site)], set()
    for client in clients * 10:
        for stream in [client.open("/") for _ in range(3)]:
            numbers.add(connection_of(client.wire, client.outcome(stream).body))
    assert len(numbers) < 30


def test_a_connection_of_http2_is_kept_for_its_client_too(site):
    own, other = site.connect(81), site.connect(81)
    servers = {}
    for client in (own, own, other):
        client.send("GET /h2 HTTP/1.1\r\nHost: h\r\n\r\n")
        if client not in servers:
            wire = site.accept(8082)
            assert int(wire.until(b"\r\n").split()[4]) == client.connection.getsockname()[1]
            servers[client] = Peer(wire, is_client=False)
        servers[client].answer(servers[client].next_request())
        assert client.response()[0].status == 200


def test_an_idle_connection_is_closed_while_its_client_stays(site):
    wire = site.connect(81)
    first = get(site, wire)
    wait_until(lambda: site.servers[0].wires[first].connection.fileno() < 0, 5, "the server's connection to end")
    assert get(site, wire) != first


def test_a_request_is_repeated_if_the_server_closes_the_kept_connection(site):
    wire = site.connect(81)
    assert get(site, wire) != get(site, wire, "/stale")


def test_a_kept_connection_gives_way_to_another_client(site):
    clients = [site.connect(81) for _ in range(4)]
    # Each request finds the only place taken by the last client, whose connection must therefore be gone when it returns.
    assert len({get(site, wire, "/narrow") for wire in clients * 3}) >= 10


def test_a_kept_connection_of_http2_gives_way_too(site):
    for client in [site.connect(81), site.connect(81)] * 3:
        client.send("GET /one-h2 HTTP/1.1\r\nHost: h\r\n\r\n")
        # No request finds its client's last connection, so each opens a new one.
        wire = site.accept(8083)
        assert int(wire.until(b"\r\n").split()[4]) == client.connection.getsockname()[1]
        server = Peer(wire, is_client=False)
        server.answer(server.next_request())
        assert client.response()[0].status == 200
