"""The course of one stream before a server of HTTP/1.1 that the test plays: framing, interim and early answers, ends, WebSockets."""

import base64
import hashlib

import pytest
from proxy.http2.application import NOISE, is_silent, length, serve_http1
from support.http2 import frames
from support.http2.frames import END_STREAM, MIB, Code, Kind
from support.http2.peer import dial
from support.proxy.tls_peers import NAME, answer
from support.proxy.tls_site import Site

CONFIGURATION = """balancer: {threads: 1}
listeners:
  web: {bind: ["*:443"], pool: played, routes: [{match: {path: /other}, pool: app}], tls: {certificates: [$dir/www.pem]}}
  hasty:
    bind: ["*:444"]
    pool: played
    routes: [{match: {path: /other}, pool: app}, {match: {path: /late}, pool: late}]
    timeouts: {client_body: 300ms, tunnel: 300ms}
    tls: {certificates: [$dir/www.pem], ports: [444]}
  few: {bind: ["*:445"], pool: played, limits: {streams: 2}, tls: {certificates: [$dir/www.pem], ports: [445]}}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
  played: {servers: {s1: $b1:8083}, check: none}
  late: {servers: {s1: $b1:8083}, check: none, timeouts: {response: 300ms}}
"""
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.serve(8080, serve_http1)
        site.listen(8083)
        yield site.start(CONFIGURATION)


@pytest.fixture
def client(site):
    """Whatever happens to a stream, its connection serves the next one."""
    peer = dial(site)
    yield peer
    assert peer.ask("/other").status == 200 and not peer.goaways


def begin(site, client, *arguments, **options):
    """The client's stream, the server's connection, and the head that has come on it."""
    stream, server = client.open(*arguments, **options), site.accept(8083)
    return stream, server, server.head()


# Requests

def test_a_body_without_a_length_goes_chunked_as_it_comes(site, client):
    stream = client.open("/", "POST", end=False)
    client.data(stream, b"first")
    server = site.accept(8083)
    assert server.head().get("transfer-encoding") == "chunked" and int(server.until(b"\r\n"), 16) == 5 and server.take(5) == b"first"
    client.data(stream, b"")
    client.finish(stream, b"second")
    assert server.until(b"second\r\n0\r\n\r\n").count(b"\r\n") == 5, "an empty frame is no last chunk"


def test_a_body_that_is_whole_already_gets_a_length(site, client):
    client.send(frames.headers(client.new_stream().id, frames.block(frames.request("/", "POST")), end=False),
                frames.frame(Kind.DATA, 1, b"whole", END_STREAM))
    server = site.accept(8083)
    head = server.head()
    assert (head.get("content-length"), head.get("transfer-encoding"), server.body(head)) == ("5", "", b"whole")


def test_a_get_has_no_framing(site, client):
    assert not {"content-length", "transfer-encoding"} & set(begin(site, client)[2].fields)


def test_the_last_byte_of_a_counted_body_waits_for_the_end_of_the_stream(site, client):
    stream = client.open("/", "POST", length(b"hello"), end=False)
    client.data(stream, b"hello")
    server = site.accept(8083)
    assert server.head() and server.take(4) == b"hell" and is_silent(server)
    client.finish(stream)
    assert server.take(1) == b"o"


def test_announced_trailers_pass_beside_a_length(site, client):
    got = client.ask("/other", "POST", [*length(b"text"), ("trailer", "x-sum")], b"text", [("x-sum", "abc")])
    assert (got.body, got.trailers) == (b"text", [("x-sum", "abc")])
    assert not site.servers[0].heads[-1].get("content-length")


def test_unannounced_trailers_beside_a_length_are_dropped(site, client):
    # Trailers that arrive together with the head can still pass, so these come after the head has left.
    stream, server, head = begin(site, client, "/", "POST", length(b"text"), end=False)
    client.finish(stream, b"text", [("x-sum", "abc")])
    assert (head.get("content-length"), server.body(head)) == ("4", b"text") and is_silent(server)
    server.send(answer(b"ok"))
    assert client.outcome(stream).body == b"ok"


def test_a_client_that_expects_100_gets_the_servers(site, client):
    stream, server, head = begin(site, client, "/", "PUT", [("expect", "100-continue"), *length(b"text")], end=False)
    assert head.get("expect") == "100-continue"
    server.send("HTTP/1.1 100 Continue\r\n\r\n")
    client.until(lambda: stream.interim)
    client.finish(stream, b"text")
    server.send(answer(server.body(head)))
    assert client.outcome(stream).body == b"text" and dict(stream.interim[0])[":status"] == "100"


@pytest.mark.parametrize("how", ["reset", "close"])
@pytest.mark.parametrize("fields", [[], length(bytes(10))], ids=["chunked", "counted"])
def test_an_abandoned_upload_never_looks_whole(site, fields, how):
    client = dial(site)
    stream = client.open("/", "POST", fields, end=False)
    client.data(stream, b"half!")
    server = site.accept(8083)
    server.until(b"half")
    client.send(frames.reset(stream.id)) if how == "reset" else client.wire.close()
    assert server.rest() in (b"", b"!", b"!\r\n")


def test_a_stream_beyond_the_limit_reaches_no_server(site):
    client = dial(site, 445)
    servers = [begin(site, client)[1] for _ in range(2)]
    servers[0].send(answer())
    assert client.outcome(client.streams[1]).status == 200
    client.open("/allowed")
    assert servers[0].head().first == "GET /allowed HTTP/1.1"
    excess = client.open()
    client.until(lambda: excess.is_over or client.goaways)
    assert excess.reset in (Code.REFUSED_STREAM, Code.PROTOCOL_ERROR) or client.goaways[0][1] == Code.PROTOCOL_ERROR
    site.listeners[8083].settimeout(0.1)
    with pytest.raises(TimeoutError):
        site.listeners[8083].accept()


# Answers

def test_early_hints_come_before_the_answer(site, client):
    stream, server, _ = begin(site, client)
    server.send("HTTP/1.1 103 Early Hints\r\nLink: </a.css>; rel=preload\r\n\r\n")
    client.until(lambda: stream.interim)
    server.send(b"HTTP/1.1 103 Early Hints\r\nLink: </b.css>; rel=preload\r\n\r\n" + answer())
    assert client.outcome(stream).body == b"ok"
    assert [dict(one)["link"] for one in stream.interim] == ["</a.css>; rel=preload", "</b.css>; rel=preload"]


def test_an_answer_passes_as_it_comes_with_its_fields_apart(site, client):
    stream, server, _ = begin(site, client)
    server.send(CHUNKED[:-2] + b"Set-Cookie: a=1\r\nSet-Cookie: b=2\r\nConnection: keep-alive, X-Hop\r\nX-Hop: 1\r\nKeep-Alive: 5\r\n\r\n")
    client.until(lambda: stream.status)
    assert stream.all("set-cookie") == ["a=1", "b=2"] and not {"connection", "x-hop", "keep-alive"} & set(dict(stream.fields))
    for count in (1, 2, 3):
        server.send(b"1;note\r\nx\r\n")
        client.until(lambda: len(stream.body) == count)
    server.send(b"0\r\n\r\n")
    assert client.outcome(stream).is_whole


def test_an_answer_that_ends_by_a_close_is_whole(site, client):
    stream, server, _ = begin(site, client)
    server.send(b"HTTP/1.0 200 OK\r\n\r\n" + NOISE[:50000])
    server.close()
    assert client.outcome(stream).is_whole and stream.body == NOISE[:50000]


@pytest.mark.parametrize("start, rest", [(answer(bytes(10))[:-5], b""), (CHUNKED + b"5\r\nhello\r\n", b""),
                                         (CHUNKED + b"5\r\nhello\r\n", b"no size\r\n")], ids=["counted", "chunked", "malformed"])
def test_an_answer_that_breaks_off_resets_its_stream(site, client, start, rest):
    stream, server, _ = begin(site, client)
    server.send(start)
    client.until(lambda: stream.body)
    server.send(rest) if rest else server.close()
    assert client.reset_of(stream) not in (Code.NO_ERROR, Code.REFUSED_STREAM) and not stream.is_whole


def test_a_reset_ends_the_servers_request(site, client):
    stream, server, _ = begin(site, client)
    client.send(frames.reset(stream.id))
    assert server.rest() == b""


def test_an_early_answer_is_followed_by_a_reset_without_error(site, client):
    stream = client.open("/", "POST", length(bytes(MIB)), end=False)
    client.data(stream, bytes(1000))
    server = site.accept(8083)
    server.head()
    server.send(b"HTTP/1.1 403 Forbidden\r\nConnection: close\r\nContent-Length: 2\r\n\r\nno")
    assert client.reset_of(stream) == Code.NO_ERROR and (stream.status, stream.body, stream.is_whole) == (403, b"no", True)


@pytest.mark.parametrize("scheme, status, reset", [("NTLM", None, Code.HTTP_1_1_REQUIRED), ("Negotiate", None, Code.HTTP_1_1_REQUIRED),
                                                   ("Basic", 401, None)])
def test_a_sign_in_of_the_connection_is_sent_back_to_http1(site, client, scheme, status, reset):
    stream, server, _ = begin(site, client, fields=[("authorization", f"{scheme} TlRMTVNTUAAB")])
    server.send(f"HTTP/1.1 401 Unauthorized\r\nWWW-Authenticate: {scheme} TlRMTVNTUAAC\r\nContent-Length: 0\r\n\r\n")
    assert (client.outcome(stream).status, stream.reset) == (status, reset)


def test_a_connection_that_negotiate_has_signed_in_serves_no_other_client(site, client):
    stream, server, _ = begin(site, client, fields=[("authorization", "Negotiate YIIB")])
    server.send(answer())
    assert client.outcome(stream).status == 200
    assert begin(site, dial(site), "/stranger")[2].first == "GET /stranger HTTP/1.1" and is_silent(server, 0.01)


def test_time_outs_end_one_stream(site):
    client = dial(site, 444)
    stalled, late = client.open("/", "POST", end=False), client.open("/late")
    assert [client.outcome(stream).status for stream in (stalled, late)] == [408, 504]
    assert client.ask("/other").status == 200 and not client.goaways


# WebSockets (RFC 8441)

def open_websocket(site, client, early=b""):
    stream = client.open("/chat?a", "CONNECT", [(":protocol", "websocket"), ("sec-websocket-version", "13"),
                                                ("sec-websocket-protocol", "chat")], end=False)
    if early:
        client.data(stream, early)
    server = site.accept(8083)
    return stream, server, server.head()


def switch(server, head, more=b""):
    proof = hashlib.sha1(head.get("sec-websocket-key").encode() + b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11").digest()
    server.send(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Protocol: chat\r\n"
                b"Sec-WebSocket-Accept: " + base64.b64encode(proof) + b"\r\n\r\n" + more)


def test_a_websocket_becomes_an_upgrade_and_carries_bytes_both_ways(site, client):
    stream, server, head = open_websocket(site, client)
    assert head.first == "GET /chat?a HTTP/1.1" and len(base64.b64decode(head.get("sec-websocket-key"))) == 16
    assert [head.get(name).lower() for name in ("host", "upgrade", "connection", "sec-websocket-version", "transfer-encoding")] == [
        NAME, "websocket", "upgrade", "13", ""]
    switch(server, head, b"hi")
    client.until(lambda: stream.body == b"hi")
    assert (stream.status, stream.get("sec-websocket-protocol")) == (200, "chat")
    assert not {"upgrade", "connection", "content-length"} & set(dict(stream.fields))
    for _ in range(20):
        stream.body.clear()
        client.data(stream, NOISE[:50000])
        server.send(server.take(50000))
        client.until(lambda: len(stream.body) == 50000)
        assert stream.body == NOISE[:50000]
    client.finish(stream, b"bye")
    assert server.rest() == b"bye"
    server.send(b"!")
    server.close()
    assert client.outcome(stream).is_whole and stream.body.endswith(b"!")


def test_a_clients_data_waits_for_the_101(site, client):
    _, server, head = open_websocket(site, client, b"early")
    assert is_silent(server)
    switch(server, head)
    assert server.take(5) == b"early"


@pytest.mark.parametrize("theirs, ours", [(200, 502), (204, 502), (403, 403)])
def test_a_server_that_does_not_switch_opens_no_tunnel(site, client, theirs, ours):
    stream, server, _ = open_websocket(site, client, b"GET /smuggled HTTP/1.1\r\nHost: a\r\n\r\n")
    server.send(f"HTTP/1.1 {theirs} No\r\nContent-Length: 0\r\n\r\n")
    assert client.outcome(stream).status == ours and is_silent(server)


@pytest.mark.parametrize("cause", ["reset", "time-out"])
def test_the_end_of_a_websockets_stream_closes_its_connection(site, cause):
    client = dial(site, 443 if cause == "reset" else 444)
    stream, server, head = open_websocket(site, client)
    switch(server, head)
    client.until(lambda: stream.status)
    client.send(frames.reset(stream.id)) if cause == "reset" else client.reset_of(stream)
    assert server.rest() == b""


def test_a_plain_connect_is_refused(site, client):
    stream = client.new_stream()
    client.head(stream, [(":method", "CONNECT"), (":authority", f"{NAME}:443")])
    assert client.outcome(stream).reset or stream.status >= 400
