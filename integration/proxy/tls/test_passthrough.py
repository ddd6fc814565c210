"""Mode tcp chooses a pool by the name in the ClientHello and passes the bytes on. The handshake with the server proves them unchanged."""

import socket

import pytest

from support.proxy.peers import plain
from support.proxy.tls_peers import NAME, VERSIONS, client_context, get, is_served, secured, server_context
from support.proxy.tls_records import HANDSHAKE, fragmented, record
from support.proxy.tls_site import WWW, Site

CONFIGURATION = """listeners:
  through:
    bind: ["*:443", {address: "*:444", proxy_protocol: yes}]
    mode: tcp
    pool: default
    routes: [{match: {sni: www.example.org}, pool: exact}, {match: {sni: ["*.example.org", example.net]}, pool: wildcard}]
  mixed: {bind: ["*:445"], mode: tcp, pool: played, routes: [{match: {sni: www.example.org}, pool: exact}]}
  strict: {bind: ["*:446"], mode: tcp, routes: [{match: {sni: www.example.org}, pool: exact}]}
pools:
  exact: {servers: {s1: $b1:8001}, check: none}
  wildcard: {servers: {s1: $b1:8002}, check: none}
  default: {servers: {s1: $b1:8003}, check: none}
  played: {servers: {s1: $b1:8004}, check: none}
"""


@pytest.fixture(scope="module")
def standing():
    context = server_context(WWW)
    context.minimum_version = VERSIONS["1.2"]
    with Site() as site:
        for port, name in enumerate((b"exact", b"wildcard", b"default"), 8001):
            site.serve(port, secured(context, plain(name)))
        site.listen(8004)
        yield site.start(CONFIGURATION)


def pool_of(wire):
    return get(wire.handshake())[1].decode()


def test_curl_verifies_the_servers_own_certificate(site):
    assert site.curl(f"https://{NAME}/") == "exact"


@pytest.mark.parametrize("name, pool", [
    (NAME, "exact"), ("WWW.EXAMPLE.org", "exact"), ("shop.example.org", "wildcard"), ("example.net", "wildcard"),
    ("example.org", "default"), (NAME + ".example", "default"), (None, "default"),
])
def test_the_name_chooses_the_pool(site, version, name, pool):
    assert pool_of(site.prepare(443, client_context(version), name)) == pool


@pytest.mark.parametrize("record_size, segment_size", [(16384, 1), (16384, 100), (7, 9999), (7, 5), (100, 105)])
def test_a_client_hello_may_come_in_several_records_and_segments(site, record_size, segment_size):
    wire = site.prepare()
    records = fragmented(wire.hello(), record_size)
    wire.send_apart(records, *range(segment_size, len(records), segment_size), pause=0.001)
    assert pool_of(wire) == "exact"


def test_a_large_client_hello_finds_its_pool(site):
    wire = site.prepare(context=client_context(alpn=["x" * 249] * 60))
    wire.send_apart(wire.hello(), 50, 1400, 9000)
    assert pool_of(wire) == "exact"


@pytest.mark.parametrize("cut", [10, 46, 80, 9999])
def test_a_proxy_header_may_come_first(site, cut):
    wire = site.prepare(444)
    wire.send_apart(b"PROXY TCP4 198.51.100.7 192.0.2.11 50000 443\r\n" + wire.hello(), cut)
    assert pool_of(wire) == "exact"


@pytest.mark.parametrize("data", [
    b"SSH-2.0-OpenSSH_9.2\r\n", b"GET / HTTP/1.0\r\n\r\n", b"x", bytes(50000),
], ids=["ssh", "http", "one byte", "zeros"])
@pytest.mark.parametrize("half_closes", [False, True])
def test_other_bytes_go_to_the_default_pool(site, data, half_closes):
    client = site.connect(445)
    client.send(data)
    if half_closes:
        client.connection.shutdown(socket.SHUT_WR)
    server = site.accept(8004)
    assert (server.rest() if half_closes else server.take(len(data))) == data
    server.send("heard")
    assert client.take(5) == b"heard"


def test_a_malformed_client_hello_ends_the_connection(site):
    client = site.connect(445)
    client.send(record(HANDSHAKE, b"\1\0\0\2\3\3"))
    assert client.rest() == b""


def test_without_a_default_pool_an_unknown_name_is_turned_away(site):
    assert is_served(site.prepare(446)) and not is_served(site.prepare(446, name="unknown.example"))
