"""HTTP on a listener with `tls`: redirects, HSTS, the fields that servers get, and everything that plain HTTP can do."""

import os
import socket
import struct

import pytest

from lab import pki
from support.proxy.peers import request_loop
from support.proxy.tls_peers import NAME, answer, client_context, get, request
from support.proxy.tls_site import Site

CONFIGURATION = """listeners:
  web:
    bind: ["*:80", "*:443", {address: "*:444", proxy_protocol: yes}]
    tls: {certificates: [$dir/www.pem], ports: [443, 444], hsts: 24h}
    pool: app
    routes:
      - {match: {path: /ping}, respond: {body: pong}}
      - {match: {path: /moved}, redirect: {to: "{scheme}://{host}/new", status: 302}}
      - {match: {path_prefix: /static}, static: {root: $dir/public}}
      - {match: {path: /dead}, pool: dead}
      - {match: {path: /limited}, pool: app, rate_limit: {per: source, requests: 1, every: 1h}}
      - {match: {path: /kept}, pool: kept}
      - {match: {path: /played}, pool: played}
  high: {bind: ["*:8000", "*:8443"], pool: app, tls: {certificates: [$dir/www.pem], ports: [8443]}}
  both: {bind: ["*:9000", "*:9443"], pool: kept, tls: {certificates: [$dir/www.pem], ports: [9443], redirect: no, hsts: 24h}}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
  kept: {servers: {s1: $b1:8080, s2: $b1:8081}, check: none, affinity: {cookie: {}}}
  dead: {servers: {s1: $b1:8082}, check: none}
  played: {servers: {s1: $b1:8083}, check: none}
"""
HSTS = "strict-transport-security"
FILE = os.urandom(3_000_001)


@request_loop
def tell(server, wire, head, body):
    """Answers with the request's body, or else its target."""
    target = head.first.split()[1]
    own = "Strict-Transport-Security: max-age=1\r\n" if target == "/own-hsts" else ""
    wire.send(answer(body or target.encode(), f"X-Server: {server.address}\r\n{own}"))


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.serve(8080, tell)
        site.serve(8081, tell)
        site.listen(8083)
        pki.replace(site.folder / "public/static/large", FILE)
        pki.replace(site.folder / "public/static/empty", b"")
        yield site.start(CONFIGURATION)


def test_curl_follows_the_redirect_and_verifies_the_chain(site):
    assert site.curl("-L", "-w", " %{url_effective}", f"http://{NAME}/a?b=c") == f"/a?b=c https://{NAME}/a?b=c"


@pytest.mark.parametrize("method, status", [("GET", 301), ("HEAD", 301), ("POST", 308), ("DELETE", 308)])
def test_a_plain_port_redirects_before_any_route(site, method, status):
    head, _ = get(site.connect(80), "/ping", method=method)
    assert (head.status, head.get("location")) == (status, f"https://{NAME}/ping") and HSTS not in head.fields


@pytest.mark.parametrize("port, host, target, location", [
    (80, NAME, "/a%20b/c?x=%2F&y", f"https://{NAME}/a%20b/c?x=%2F&y"),
    (80, f"{NAME}:80", "/", f"https://{NAME}/"),
    (80, NAME, f"http://{NAME}/a?b", f"https://{NAME}/a?b"),
    (8000, f"{NAME}:8000", "/a?b", f"https://{NAME}:8443/a?b"),
    (8000, "[2001:db8::1]:8000", "/", "https://[2001:db8::1]:8443/"),
])
def test_a_redirect_keeps_path_and_query_and_names_an_unusual_port(site, port, host, target, location):
    assert get(site.connect(port), target, host=host)[0].get("location") == location


def test_without_redirect_the_plain_port_serves_and_says_no_hsts(site):
    head, _ = get(site.connect(9000))
    assert head.status == 200 and HSTS not in head.fields


@pytest.mark.parametrize("target, fields, status", [
    ("/", "", 200), ("/own-hsts", "", 200), ("/ping", "", 200), ("/moved", "", 302), ("/static/large", "", 200),
    ("/static/missing", "", 404), ("/static/large", "Range: bytes=9999999-\r\n", 416), ("/dead", "", 502), ("/", "no field\r\n", 400),
])
def test_every_https_answer_has_the_listeners_hsts(site, target, fields, status):
    head, _ = get(site.secure(), target, fields)
    assert (head.status, head.get(HSTS)) == (status, "max-age=86400")


def test_a_refusal_by_a_rate_limit_has_hsts(site):
    get(site.secure(), "/limited")
    head, _ = get(site.secure(), "/limited")
    assert (head.status, head.get(HSTS)) == (429, "max-age=86400")


def test_without_hsts_the_servers_own_field_passes(site):
    wire = site.secure(8443)
    assert [get(wire, target)[0].get(HSTS) for target in ("/", "/own-hsts")] == ["", "max-age=1"]


def test_servers_and_redirects_know_the_scheme(site):
    wire = site.secure()
    get(wire, fields="X-Forwarded-Proto: http\r\n")
    assert site.servers[0].heads[-1].get("x-forwarded-proto") == "https"
    assert get(wire, "/moved")[0].get("location") == f"https://{NAME}/new"


def test_a_cookie_keeps_its_server(site):
    first, _ = get(site.secure(), "/kept")
    cookie = f"Cookie: {first.get('set-cookie').split(';')[0]}\r\n"
    heads = [get(site.secure(), "/kept", cookie)[0] for _ in range(6)]
    assert {(head.get("x-server"), head.get("set-cookie")) for head in heads} == {(first.get("x-server"), "")}


@pytest.mark.parametrize("method", ["GET", "POST", "OPTIONS"])
def test_plain_http_to_the_tls_port_gets_a_400_in_words(site, method):
    wire = site.connect(443)
    head, body = get(wire, method=method)
    assert head.status == 400 and (b"https" in body.lower() or b"TLS" in body), body
    assert wire.rest() == b""


@pytest.mark.parametrize("header", [
    b"PROXY TCP4 198.51.100.7 192.0.2.11 50000 443\r\n",
    b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c" + bytes([198, 51, 100, 7, 192, 0, 2, 11]) + struct.pack(">HH", 50000, 443),
], ids=["v1", "v2"])
@pytest.mark.parametrize("beyond_header", [-9, 0, 3, 9999])
def test_a_proxy_header_comes_before_tls(site, header, beyond_header):
    wire = site.prepare(444)
    wire.send_apart(header + wire.hello(), len(header) + beyond_header)
    assert get(wire.handshake())[0].status == 200
    seen = site.servers[0].heads[-1]
    assert (seen.get("x-forwarded-for"), seen.get("x-forwarded-proto")) == ("198.51.100.7", "https")


@pytest.mark.parametrize("shares_records", [True, False])
def test_pipelined_requests_are_answered_in_order(site, version, shares_records):
    wire = site.secure(context=client_context(version))
    targets = ["/ping" if number % 7 == 0 else f"/{number}" for number in range(200)]
    requests = [request(target, f"X-Fill: {'x' * 400}\r\n") for target in targets]
    wire.connection.sendall(wire.seal(b"".join(requests)) if shares_records else b"".join(map(wire.seal, requests)))
    assert [wire.response()[1].decode() for _ in targets] == [target.replace("/ping", "pong") for target in targets]


@pytest.mark.parametrize("target", ["/", "/ping", "/static/large"])
def test_the_last_answer_ends_with_close_notify(site, version, target):
    wire = site.secure(context=client_context(version))
    assert get(wire, target, "Connection: close\r\n")[0].status == 200
    assert wire.rest() == b""


def test_a_request_with_close_notify_behind_it_is_answered(site):
    wire = site.secure()
    wire.notify(request("/last"))
    assert wire.response()[1] == b"/last" and wire.rest() == b""


def test_static_files_arrive_whole_and_in_ranges(site):
    wire = site.secure()
    wire.connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
    wire.send(request("/static/large") + request("/static/empty") + request("/static/large", "Range: bytes=70000-170000\r\n"))
    assert [wire.response()[1] == expected for expected in (FILE, b"", FILE[70000:170001])] == [True] * 3


def test_curl_uploads_in_chunks(site):
    echoed = site.folder / "echoed"
    site.curl("-H", "Transfer-Encoding: chunked", "-H", "Expect:", "--data-binary", f"@{site.folder}/public/static/large",
              "-o", str(echoed), f"https://{NAME}/")
    assert echoed.read_bytes() == FILE


def test_a_websocket_carries_frames_both_ways(site, version):
    client = site.secure(context=client_context(version))
    upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\n"
    client.send(request("/played", upgrade + "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"))
    server = site.accept(8083)
    assert server.head().get("upgrade") == "websocket"
    server.send(f"HTTP/1.1 101 Switching Protocols\r\n{upgrade}\r\n".encode() + b"\x81\x02hi")
    assert client.head().status == 101 and client.take(4) == b"\x81\x02hi"
    frame = b"\x82\x7e" + (50000).to_bytes(2) + FILE[:50000]
    for sender, receiver in [(client, server), (server, client)] * 20:
        sender.send(frame)
        assert receiver.take(len(frame)) == frame
    server.close()
    assert client.rest() == b""
