"""Clients that misuse HTTP/2 lose their own connection. The balancer stays small and calm, and another client notices nothing."""

import contextlib
import socket
import time

import pytest
from lab import pki, wait_until
from proxy.http2.application import NOISE, serve_http1
from support.http2 import frames
from support.http2.frames import (
    END_HEADERS,
    END_STREAM,
    FIRST_WINDOW,
    INDEXING,
    KIB,
    LARGEST,
    MIB,
    NEWEST,
    Code,
    Kind,
    Setting,
    block,
    frame,
)
from support.http2.peer import dial
from support.proxy.tls_peers import client_context
from support.proxy.tls_site import Site

CONFIGURATION = """balancer: {threads: 1}
listeners:
  web:
    bind: ["*:443"]
    tls: {certificates: [$dir/www.pem]}
    pool: http1
    routes:
      - {match: {path: /bystander}, pool: other}
      - {match: {path: /mute}, pool: mute}
      - {match: {path: /queued}, pool: queued}
      - {match: {path: /file}, static: {root: $dir/public}}
  hasty:
    bind: ["*:444"]
    tls: {certificates: [$dir/www.pem], ports: [444]}
    timeouts: {request_head: 1s, idle: 1s}
    pool: http1
    routes: [{match: {path: /file}, static: {root: $dir/public}}]
pools:
  http1: {servers: {s1: $b1:8080}, check: none}
  other: {servers: {s1: $b1:8081}, check: none}
  mute: {servers: {s1: $b1:8082}, check: none}
  queued: {servers: {s1: {address: $b1:8082, max_connections: 1}}, check: none, queue: {timeout: 1m}}
"""
pytestmark = pytest.mark.usefixtures("bystander")
GET = block(frames.request())


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.serve(8080, serve_http1)
        site.serve(8081, serve_http1)
        site.serve(8082, lambda _, wire: wire.rest()).listener.listen(2048)
        pki.replace(site.folder / "public/file", NOISE)
        yield site.start(CONFIGURATION)


def pour(client, data):
    """Sends without reading, for as long as the balancer lets it."""
    with contextlib.suppress(ConnectionError):
        for start in range(0, len(data), 64 * KIB):
            client.send(data[start:start + 64 * KIB])


# Resets

def doomed_stream(client, how):
    number = client.new_stream().id
    start = frames.headers(number, block(frames.request("/mute", "POST", [("content-length", "1")])), end=False)
    return start + {"reset": frames.reset(number), "overflow": frames.credit(number, LARGEST),
                    "excess": frame(Kind.DATA, number, b"xx", END_STREAM)}[how]


@pytest.mark.parametrize("how", ["reset", "overflow", "excess"])
def test_a_thousand_early_resets_pass_and_more_end_the_connection(site, how):
    client, began = dial(site), time.monotonic()
    for _ in range(100):
        pour(client, b"".join(doomed_stream(client, how) for _ in range(50)))
        client.sync()
        if client.is_closed or client.goaways:
            break
    assert 1000 <= len(client.streams) <= 1200 + 33 * (time.monotonic() - began), client.goaways
    client.wait_for_close()
    assert client.goaways[-1][1] == (Code.NO_ERROR if how == "reset" else Code.ENHANCE_YOUR_CALM)


def test_a_client_that_ignores_the_goaway_and_cancels_on_is_dismissed(site):
    client, began = dial(site), time.monotonic()
    client.answers_pings = False
    while not client.is_closed and len(client.goaways) < 2:
        pour(client, b"".join(doomed_stream(client, "reset") for _ in range(50 if len(client.streams) < 1000 else 250)))
        client.sync()
    assert len(client.streams) <= 1750 + 33 * (time.monotonic() - began) and client.goaways[-1][1] == Code.ENHANCE_YOUR_CALM


def test_a_blind_flood_of_resets_reaches_few_servers(site):
    client, mute = dial(site), site.servers[2]
    before = len(mute.wires)
    pour(client, b"".join(doomed_stream(client, "reset") for _ in range(6000)))
    client.wait_for_close()
    assert len(mute.wires) - before < 1500
    wait_until(lambda: all(wire.connection.fileno() < 0 for wire in mute.wires), 10, "the end of all their connections")


def test_resets_after_whole_answers_do_not_count(site):
    client = dial(site)
    for _ in range(30):
        streams = [client.open("/file", "HEAD") for _ in range(50)]
        client.send(*(frames.reset(client.outcome(stream).id) for stream in streams))
    assert client.ask().status == 200 and not client.goaways


# Header blocks

def unfinished(stream, continuations):
    return frame(Kind.HEADERS, stream.id, GET, END_STREAM) + frame(Kind.CONTINUATION, stream.id) * continuations


@pytest.mark.parametrize("count, passes", [(8, True), (9, False), (100_000, False)])
def test_a_header_block_may_have_eight_continuation_frames(site, count, passes):
    client = dial(site)
    stream = client.new_stream()
    pour(client, unfinished(stream, count - 1) + frame(Kind.CONTINUATION, stream.id, flags=END_HEADERS))
    client.outcome(stream) if passes else client.wait_for_close()
    assert (stream.status == 200) == passes


@pytest.mark.parametrize("part", ["frame header", "frame", "block", "trailers"])
def test_an_unfinished_header_block_meets_the_time_out_beside_a_running_stream(site, part):
    client = dial(site, 444)
    running = client.open("/", "POST", end=False)
    begun = unfinished(client.new_stream(), 1)
    trailers = frame(Kind.HEADERS, running.id, block([("x-sum", "1")]), END_STREAM)
    client.send({"frame header": begun[:9], "frame": begun[:20], "block": begun, "trailers": trailers}[part])
    client.wait_for_close()


def test_silence_before_the_preface_meets_the_time_out(site):
    wire = site.secure(444, client_context(alpn=["h2"]))
    wire.send(frames.PREFACE[:10])
    wire.rest()


@pytest.mark.parametrize("fields", [
    frames.literal("x-bomb", "x" * 4000, INDEXING) + frames.indexed(NEWEST) * 100_000,
    frames.literal("cookie", "a=" + "x" * 4000, INDEXING) + frames.indexed(NEWEST) * 100_000,
    frames.literal("cookie", "", INDEXING) + frames.indexed(NEWEST) * 100_000,
    frames.literal("a", "", INDEXING) + frames.indexed(NEWEST) * 100_000,
], ids=["references", "crumbs", "empty crumbs", "empty fields"])
def test_fields_far_above_the_head_size_get_431_and_end_the_connection(site, fields):
    client, before = dial(site), len(site.servers[0].heads)
    stream = client.new_stream()
    client.send(frames.headers(stream.id, GET + fields))
    client.wait_for_close()
    assert stream.status == 431 and client.goaways, (stream, client.goaways)
    assert len(site.servers[0].heads) == before


def test_a_series_of_heads_that_are_cheap_to_send_and_dear_to_decode_ends_the_connection(site):
    client, began = dial(site), time.monotonic()
    fields = GET + frames.literal("x-bomb", "x" * 4000, INDEXING) + frames.indexed(NEWEST) * 60
    while not client.goaways:
        stream = client.new_stream()
        client.send(frames.headers(stream.id, fields))
        assert client.outcome(stream).status == 431 and len(client.streams) <= 75 + 3 * (time.monotonic() - began)
    client.wait_for_close()


def test_a_bomb_in_the_trailers_completes_no_request(site):
    client = dial(site)
    stream = client.open("/bomb", "POST", end=False)
    client.data(stream, b"text")
    client.send(frames.headers(stream.id, frames.literal("x-bomb", "x" * 4000, INDEXING) + frames.indexed(NEWEST) * 100_000))
    client.until(lambda: stream.is_over or client.is_closed)
    assert stream.status != 200


# Clients that take nothing

@pytest.mark.parametrize("path", ["/file", f"/bytes/{MIB}"])
@pytest.mark.parametrize("drop", [0, 1], ids=["zero window", "one-byte updates"])
def test_streams_below_the_least_rate_are_reset_and_their_connection_ends(site, path, drop):
    client = dial(site, 444, settings={Setting.INITIAL_WINDOW_SIZE: 0})
    client.gives_credit = False
    streams = [client.open(path) for _ in range(100 if path == "/file" else 30)]
    for _ in range(200):
        with contextlib.suppress(ConnectionError):
            for stream in streams:
                if drop and not stream.is_over:
                    client.grant(drop, stream)
        client.sync()
        if client.is_closed:
            break
        time.sleep(0.05)
    assert client.is_closed and client.goaways and any(stream.reset for stream in streams)
    assert not any(stream.is_whole or stream.reset == Code.NO_ERROR for stream in streams)


def test_a_slow_but_steady_reader_keeps_its_stream(site):
    client = dial(site, 444, settings={Setting.INITIAL_WINDOW_SIZE: 0})
    client.gives_credit = False
    stream = client.open(f"/bytes/{50 * KIB}")
    for _ in range(25):
        client.grant(2 * KIB, stream)
        time.sleep(0.1)
    assert client.outcome(stream).is_whole and stream.body == NOISE[:50 * KIB]


def test_wide_windows_on_a_socket_that_nobody_reads_cost_little_and_end(site):
    client = dial(site, 444, settings={Setting.INITIAL_WINDOW_SIZE: LARGEST})
    client.grant(LARGEST - FIRST_WINDOW)
    for number in range(100):
        client.open("/file" if number % 5 else f"/bytes/{len(NOISE)}")
    wait_until(lambda: sum(one["connections"] for one in site.agent.query("listeners")) == 1, 20, "the end of the connection", every=0.3)


def test_a_hundred_uploads_that_wait_for_their_server_cost_little(site):
    client = dial(site)
    for _ in range(100):
        stream = client.open("/queued", "POST", end=False)
        client.data(stream, bytes(max(0, min(client.window, stream.window))))
    client.sync()
    assert not client.goaways


# Frames without use

@pytest.mark.parametrize("one", [frame(Kind.PING, 0, bytes(8)), frames.settings({})], ids=["PING", "SETTINGS"])
def test_unread_acknowledgements_end_the_connection(site, one):
    client = dial(site)
    for _ in range(15):
        client.send(one * 100)
        client.sync()
    assert client.ask().status == 200, "a client that reads them may go on"
    client.wire.connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
    # This is more than the kernels hold, and less than the limit of frames without use.
    pour(client, one * (7 * MIB // len(one)))
    assert len(client.wire.rest()) < 6 * MIB


@pytest.mark.optimized
@pytest.mark.parametrize("one", [
    frame(Kind.UNKNOWN, 0, bytes(16000)), frame(Kind.UNKNOWN), frame(Kind.PRIORITY, 101, frames.dependency()), frames.credit(0, 1),
    frame(Kind.DATA, 1), frame(Kind.PRIORITY_UPDATE, 0, b"\0\0\0\1u=1"), frame(Kind.PING, 0, bytes(8), frames.ACK),
], ids=["large unknown", "empty unknown", "PRIORITY", "WINDOW_UPDATE", "empty DATA", "PRIORITY_UPDATE", "PING ACK"])
def test_frames_without_use_end_the_connection(site, one):
    client = dial(site)
    client.open("/mute", "POST", end=False)
    client.send(one * 100)
    assert client.ask().status == 200, "a few do no harm"
    pour(client, one * (10 * MIB // len(one)))
    client.wait_for_close()


def test_payload_earns_room_for_other_frames(site):
    client = dial(site)
    for _ in range(12):
        assert client.ask("/status/204", "POST", body=NOISE[:MIB]).status == 204
        pour(client, frame(Kind.UNKNOWN, 0, bytes(16000)) * 64)
    assert client.ask().status == 200 and not client.goaways
