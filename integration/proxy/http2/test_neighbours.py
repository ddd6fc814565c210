"""A limit or a failure that one request meets spares the others, and every stream that is reset leaves a line in the access log."""

import json

import pytest
from lab import wait_until
from proxy.http2.application import serve_http1
from support.http2 import frames
from support.http2.frames import ACK, END_STREAM, INDEXING, LARGEST, NEWEST, Code, Kind, Setting, block, frame
from support.http2.peer import Peer, dial
from support.proxy.tls_peers import client_context
from support.proxy.tls_site import Site

CONFIGURATION = """balancer: {threads: 1}
log: {access: {to: $dir/access.log, format: json}}
listeners:
  web: {bind: ["*:443"], pool: app, routes: [{match: {path: /tile}, respond: {body: tile}}], tls: {certificates: [$dir/www.pem]}}
  few: {bind: ["*:444"], pool: app, limits: {streams: 1}, tls: {certificates: [$dir/www.pem], ports: [444]}}
  hasty: {bind: ["*:445"], pool: app, timeouts: {idle: 500ms}, tls: {certificates: [$dir/www.pem], ports: [445]}}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
"""
WARNING = (LARGEST, Code.NO_ERROR)


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.serve(8080, serve_http1)
        yield site.start(CONFIGURATION)


def serves_a_post_that_crosses_the_goaway(client):
    assert client.goaways == [WARNING]
    client.configure({Setting.INITIAL_WINDOW_SIZE: frames.FIRST_WINDOW})
    crossing = client.ask("/", "POST", body=b"order")
    client.until(lambda: client.pings)
    client.send(frame(Kind.PING, 0, client.pings[0], ACK))
    client.wait_for_close()
    assert crossing.body == b"order" and client.goaways == [WARNING, (crossing.id, Code.NO_ERROR)]


def test_a_browser_that_cancels_too_many_tiles_loses_no_other_request(site):
    client = dial(site, settings={Setting.INITIAL_WINDOW_SIZE: 0})
    client.answers_pings = False
    while not client.goaways:
        view = [client.open("/tile") for _ in range(50)]
        client.until(lambda: all(tile.status for tile in view))
        client.send(*(frames.reset(tile.id) for tile in view))
        assert len(client.streams) < 2000
    assert len(client.streams) > 1000
    serves_a_post_that_crosses_the_goaway(client)


def test_a_paused_download_costs_no_other_request(site):
    client = dial(site, 445, settings={Setting.INITIAL_WINDOW_SIZE: 0})
    client.answers_pings = False
    paused = client.open("/bytes/1000")
    client.until(lambda: client.goaways and paused.reset)
    serves_a_post_that_crosses_the_goaway(client)


@pytest.mark.parametrize("fields, status", [
    (block(frames.request()) + frames.literal("x-bomb", "x" * 4000, INDEXING) + frames.indexed(NEWEST) * 10, 431),
    (block(frames.request(fields=[("x-large", "x" * 20_000)])), 431),
    (block(frames.request(fields=[("cookie", "a=" + "x" * 4000)] * 25)), 431),
    (block(frames.request("/" + "x" * 20_000)), 414),
    (block(reversed(frames.request("/" + "x" * 20_000))), 414),
], ids=["few references", "one field", "cookies", "target", "target first"])
def test_an_oversized_head_fails_alone(site, fields, status):
    client = dial(site)
    running = client.open("/", "POST", end=False)
    large, behind = client.new_stream(), client.new_stream()
    client.send(frames.headers(large.id, fields), frames.headers(behind.id, block(frames.request())))
    client.finish(running, b"order")
    assert [client.outcome(stream).status for stream in (running, large, behind)] == [200, status, 200]
    assert client.ask().status == 200 and not client.goaways


# The access log

def lines_of(site, client):
    """Waits for the line of one more request, behind which no earlier one can be missing."""
    port = client.wire.connection.getsockname()[1]
    assert client.ask("/last").status == 200

    def lines():
        found = map(json.loads, (site.folder / "access.log").read_text().split("\n")[:-1])
        own = [line for line in found if line["port"] == port]
        return own if own and own[-1].get("target") == "/last" else None

    return [(line["mode"], line.get("target"), line.get("version"), line["end"]) for line in wait_until(lines, 10, "the last line")[:-1]]


def start(*fields, end=True, size=frames.FRAME_SIZE):
    return frames.headers(1, block(frames.request("/reset", "POST", fields)), end, size)


MALFORMED = "malformed request"
# The parts are sent one by one.
RESETS = {
    "a forbidden field": ([start(("connection", "close"))], MALFORMED),
    "a control character": ([start(("x-a", "1\0"))], MALFORMED),
    "a capital in a name": ([start(("X-A", "1"))], MALFORMED),
    "no scheme": ([frames.headers(1, block(pair for pair in frames.request("/reset") if pair[0] != ":scheme"))], MALFORMED),
    "a cancellation with the head": ([start() + frames.reset(1)], "client closed while response was awaited"),
    "a cancellation later": ([start(end=False), frames.reset(1)], "client closed while request body was read"),
    "a body that is too long": ([start(("content-length", "1"), end=False), frame(Kind.DATA, 1, b"xx", END_STREAM)],
                                "client broke a rule of HTTP/2"),
    "oversized trailers": ([start(end=False), frames.headers(1, block([("x-a", "x" * 20_000)]))], "client passed a limit of HTTP/2"),
}


@pytest.mark.parametrize("case", RESETS)
def test_a_reset_stream_has_one_line(site, case):
    (parts, end), client = RESETS[case], dial(site)
    client.new_stream()
    for part in parts:
        client.send(part)
        client.sync()
    assert lines_of(site, client) == [("http", "/reset", "HTTP/2.0", end)]


def test_a_head_that_turns_malformed_in_a_later_segment_has_one_line(site):
    client, whole = dial(site), start(("connection", "close"))
    stream = client.new_stream()
    client.send(whole[:-5])
    assert dial(site).ask().status == 200
    client.send(whole[-5:])
    assert client.reset_of(stream) == Code.PROTOCOL_ERROR
    assert lines_of(site, client) == [("http", "/reset", "HTTP/2.0", MALFORMED)]


def test_a_stream_beyond_the_limit_has_a_line(site):
    client = Peer(site.secure(444, client_context(alpn=["h2"])))
    first, excess = client.open("/first", "POST", end=False), client.open()
    assert client.reset_of(excess) == Code.REFUSED_STREAM
    client.finish(first)
    assert client.outcome(first).status == 200
    assert [end for *_, end in lines_of(site, client)] == ["stream refused before its request was read", "complete"]
