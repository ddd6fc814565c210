"""A stream that HTTP/1.1 would read in another way gets 400 or a reset. No server sees it whole, or sees a second request."""

import time

import pytest
from lab import invariant
from proxy.http2.application import serve_http1, serve_http2
from support.http2 import frames
from support.http2.frames import Code
from support.http2.peer import dial
from support.proxy.tls_peers import NAME
from support.proxy.tls_site import Site

CONFIGURATION = """balancer: {threads: 1}
listeners:
  web:
    bind: ["*:443"]
    tls: {certificates: [$dir/www.pem]}
    pool: http1
    routes: [{match: {path: /bystander}, pool: other}, {match: {path_prefix: /h2}, pool: h2}]
pools:
  http1: {servers: {s1: $b1:8080}, check: none}
  h2: {servers: {s1: $b1:8090}, check: none, protocol: h2}
  other: {servers: {s1: $b1:8081}, check: none}
"""
SMUGGLED = f"GET /smuggled HTTP/1.1\r\nHost: {NAME}\r\n\r\n"
pytestmark = pytest.mark.usefixtures("bystander")


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.serve(8080, serve_http1)
        site.serve(8090, serve_http2)
        site.serve(8081, serve_http1)
        yield site.start(CONFIGURATION)


def changed(name, value):
    return lambda fields: [(key, value.replace("$", old) if key == name else old) for key, old in fields]


def added(*more):
    return lambda fields: [*fields, *more]


BREAKS = {"CRLF": "\r\n", "CR": "\r", "LF": "\n", "NUL": "\0", "space": " "}
HEADS = {
    **{f"{word} in a name": added((f"x-a{mark}x-b", "1")) for word, mark in BREAKS.items()},
    **{f"{word} in a value": added(("x-a", f"1{mark}x-b: 2")) for word, mark in BREAKS.items() if word != "space"},
    **{f"{word} in {name}": changed(name, f"${mark}x") for word, mark in BREAKS.items() for name in (":path", ":method", ":authority")},
    "a request in :path": changed(":path", f"$ HTTP/1.1\r\nHost: {NAME}\r\n\r\nGET /smuggled"),
    "a request in :method": changed(":method", f"{SMUGGLED}GET"),
    "a request in a value": added(("x-a", f"1\r\n\r\n{SMUGGLED}")),
    "a request in a crumb": added(("cookie", "a=1"), ("cookie", f"b=2\r\n\r\n{SMUGGLED}")),
    "a request in :scheme": changed(":scheme", "https://a/smuggled?"),
    "an absolute :path": changed(":path", f"https://{NAME}$"),
    "an empty :path": changed(":path", ""),
    "a user in :authority": changed(":authority", "user@$"),
    "a colon in a name": added(("transfer-encoding:chunked", "1")),
    "an empty name": added(("", "1")),
    "a capital in a name": added(("Transfer-Encoding", "chunked")),
    "a padded other host": added(("host", " shop.example.org ")),
    "a request in a padded host": added(("host", f" {NAME}\r\n\r\n{SMUGGLED}")),
    "another host": added(("host", "shop.example.org")),
    "two hosts": added(("host", NAME), ("host", "shop.example.org")),
    "a second :path": added((":path", "/smuggled")),
    "transfer-encoding": added(("transfer-encoding", "chunked")),
    "connection": added(("connection", "content-length")),
    "upgrade": added(("upgrade", "h2c")),
    "two lengths": added(("content-length", "0"), ("content-length", "5")),
    "a signed length": added(("content-length", "+0")),
    "a length without a body": added(("content-length", "5")),
}


def refuses(site, client, stream, before):
    client.outcome(stream)
    with invariant():
        assert stream.status == 400 or (stream.status is None and stream.reset != Code.NO_ERROR), stream
    # An honest request behind it gives stray bytes the time to arrive, and shows that no server's connection is out of step.
    for prefix in ("/http1", "/h2"):
        assert dial(site).ask(f"{prefix}/honest", "POST", body=b"honest").body == b"honest"
    for server, count in zip(site.servers, before, strict=False):
        seen = [(head.get(":path"), head.is_whole) for head in server.heads[count:]]
        with invariant():
            assert all(path.endswith("/honest") or (path.endswith("/in") and not is_whole) for path, is_whole in seen), seen


@pytest.mark.parametrize("case", HEADS)
def test_a_head_with_two_readings_reaches_no_server(site, case):
    for prefix in ("/http1", "/h2"):
        client, before = dial(site), [len(server.heads) for server in site.servers[:2]]
        stream = client.new_stream()
        client.head(stream, HEADS[case](frames.request(f"{prefix}/in")), end=True)
        refuses(site, client, stream, before)


@pytest.mark.parametrize("prefix", ["/http1", "/h2"])
@pytest.mark.parametrize("declared, parts, trailers", [
    ("5", [b"hello" + SMUGGLED.encode()], None), ("5", [b"hello", SMUGGLED.encode()], None), ("0", [b"", SMUGGLED.encode()], None),
    ("500", [b"hello", b""], None), ("500", [b"hello"], [("x-sum", "1")]),
    (None, [b"hello"], [("x-sum", f"1\r\n\r\n{SMUGGLED}")]), (None, [b"hello"], [(":path", "/smuggled")]),
], ids=["too long", "too long later", "zero", "too short", "too short with trailers", "break in trailers", "pseudo-field in trailers"])
def test_a_body_with_two_readings_completes_no_request(site, prefix, declared, parts, trailers):
    client, before = dial(site), [len(server.heads) for server in site.servers[:2]]
    stream = client.open(f"{prefix}/in", "POST", [("content-length", declared)] if declared else [], end=False)
    for part in parts[:-1]:
        client.data(stream, part)
        time.sleep(0.1)
    client.finish(stream, parts[-1], trailers)
    refuses(site, client, stream, before)


def test_the_body_of_a_get_is_framed(site):
    before = len(site.servers[0].heads)
    got = dial(site).ask("/in", body=SMUGGLED.encode())
    assert dial(site).ask("/honest").status == 200
    with invariant():
        assert got.status == 400 or got.body == SMUGGLED.encode()
        assert "/smuggled" not in [head.get(":path") for head in site.servers[0].heads[before:]]
