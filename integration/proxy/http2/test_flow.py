"""Flow control in both directions, and the order in which streams get their data (RFC 9218)."""

import socket
import time

import pytest
from lab import pki
from proxy.http2.application import NOISE, length, serve_http1
from support.http2 import frames
from support.http2.frames import FIRST_WINDOW, KIB, LARGEST, MIB, Kind, Setting
from support.http2.peer import dial
from support.proxy.tls_site import Site

CONFIGURATION = """balancer: {threads: 1}
listeners:
  web:
    bind: ["*:443"]
    tls: {certificates: [$dir/www.pem]}
    pool: app
    routes:
      - {match: {path: /file}, static: {root: $dir/public}}
      - {match: {path: /deaf}, pool: deaf}
      - {match: {path: /queued}, pool: queued}
      - {match: {path: /sink}, pool: sink}
      - {match: {path: /refused}, respond: {status: 403}}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
  sink: {servers: {s1: $b1:8081}, check: none}
  deaf: {servers: {s1: $b1:8083}, check: none}
  queued: {servers: {s1: {address: $b1:8083, max_connections: 1}}, check: none, queue: {timeout: 1m}}
"""
FILE = NOISE[:2 * MIB]
# More than the kernels' buffers and any sensible window hold.
PLENTY = 64 * MIB


def swallow(_server, wire):
    while wire.more():
        wire.buffer = b""


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.serve(8080, serve_http1)
        site.serve(8081, swallow)
        site.listen(8083)
        site.listeners[8083].setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        pki.replace(site.folder / "public/file", FILE)
        yield site.start(CONFIGURATION)


def fill(client, stream):
    """Sends until the balancer gives no more credit."""
    sent = 0
    while (room := min(client.window, stream.window)) > 0:
        client.data(stream, bytes(room))
        sent += room
        assert sent < PLENTY, "credit comes although the server takes nothing"
        time.sleep(0.02)
        client.sync()


def test_the_window_of_a_fast_upload_grows(site):
    client = dial(site)
    stream, widest = client.open("/sink", "POST", end=False), 0
    for _ in range(64):
        client.data(stream, bytes(256 * KIB))
        client.sync()
        widest = max(widest, stream.window)
    assert widest > 256 * KIB


def test_stalled_uploads_do_not_block_another(site):
    client = dial(site)
    for _ in range(8):
        fill(client, client.open("/deaf", "POST", end=False))
    assert client.ask("/", "POST", length(FILE), FILE).body == FILE


def test_a_stalled_upload_goes_on_when_its_server_reads(site):
    client = dial(site)
    stream = client.open("/deaf", "POST", end=False)
    fill(client, stream)
    server = site.accept(8083)
    for _ in range(PLENTY // KIB):
        assert server.more()
        server.buffer = b""
        client.sync()
        if stream.window > 0:
            break
    assert stream.window > 0


@pytest.mark.parametrize("path", ["/queued", "/refused"])
def test_credit_returns_for_data_that_no_server_takes(site, path):
    client = dial(site)
    client.open("/queued")
    client.sync()
    for _ in range(min(2 * client.window, PLENTY) // (200 * KIB) + 4):
        stream = client.open(path, "POST", end=False)
        client.data(stream, bytes(200 * KIB))
        client.send(frames.reset(stream.id))
    assert client.ask("/", "POST", length(FILE), FILE).body == FILE


def test_padding_is_credited(site):
    client = dial(site)
    stream, padded = client.open("/", "POST", end=False), frames.padded(b"x" * 100, 255)
    for _ in range(3000):
        client.until(lambda: min(client.window, stream.window) >= len(padded))
        client.send(frames.frame(Kind.DATA, stream.id, padded, frames.PADDED))
        client.window -= len(padded)
        stream.window -= len(padded)
    client.finish(stream)
    assert client.outcome(stream).body == b"x" * 300_000


@pytest.mark.parametrize("path", ["/file", f"/bytes/{len(FILE)}", f"/unsized/bytes/{len(FILE)}"])
def test_a_stalled_download_blocks_no_other_and_goes_on_with_credit(site, path):
    client = dial(site)
    client.gives_credit = False
    client.grant(LARGEST - FIRST_WINDOW)
    stalled, other = client.open(path), client.open(path)
    client.grant(len(FILE), other)
    assert client.outcome(other).body == FILE
    client.until(lambda: len(stalled.body) == FIRST_WINDOW)
    client.grant(len(FILE), stalled)
    assert client.outcome(stalled).body == FILE


def test_a_client_that_reads_late_gets_every_byte(site):
    client = dial(site, settings={Setting.INITIAL_WINDOW_SIZE: LARGEST})
    client.wire.connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
    client.grant(LARGEST - FIRST_WINDOW)
    streams = [client.open(path) for path in ("/file", f"/bytes/{len(FILE)}") * 4]
    time.sleep(0.3)
    assert [client.outcome(stream).body == FILE for stream in streams] == [True] * 8


def race(site, priorities, update=None, settings=None):
    """Lets files start at one moment. Returns the share of each that has come when the first is whole."""
    client = dial(site, settings={Setting.INITIAL_WINDOW_SIZE: 0, **(settings or {})})
    client.grant(LARGEST - FIRST_WINDOW)
    streams = [client.open("/file", fields=[("priority", one)] if one else []) for one in priorities]
    client.until(lambda: all(stream.status for stream in streams))
    if update:
        client.send(frames.frame(Kind.PRIORITY_UPDATE, 0, streams[-1].id.to_bytes(4) + update))
    client.configure({Setting.INITIAL_WINDOW_SIZE: LARGEST})
    client.until(lambda: any(stream.is_whole for stream in streams))
    shares = [len(stream.body) / len(FILE) for stream in streams]
    assert all(client.outcome(stream).body == FILE for stream in streams)
    return shares


# Browsers send priorities with and without this setting.
@pytest.mark.parametrize("settings", [{Setting.NO_RFC7540_PRIORITIES: 1}, {}], ids=["announced", "unannounced"])
@pytest.mark.parametrize("priorities, update, winner", [
    (["u=5", "u=1"], None, 1), (["u=1", "u=5"], None, 0), ([None, "u=0, i"], None, 1), (["u=3", "u=3"], None, 0),
    (["u=2", "u=6"], b"u=0", 1),
])
def test_the_more_urgent_stream_goes_first(site, priorities, update, winner, settings):
    shares = race(site, priorities, update, settings)
    assert shares[winner] == 1 and shares[1 - winner] < 0.5, shares


@pytest.mark.parametrize("priority", [None, "u=3, i"])
def test_incremental_streams_and_those_without_a_priority_take_turns(site, priority):
    assert min(race(site, [priority] * 3)) > 0.5


def test_an_update_may_come_before_its_stream(site):
    client = dial(site, settings={Setting.INITIAL_WINDOW_SIZE: 0})
    client.grant(LARGEST - FIRST_WINDOW)
    usual = client.open("/file")
    client.send(frames.frame(Kind.PRIORITY_UPDATE, 0, (usual.id + 2).to_bytes(4) + b"u=0"))
    urgent = client.open("/file")
    client.until(lambda: usual.status and urgent.status)
    client.configure({Setting.INITIAL_WINDOW_SIZE: LARGEST})
    assert client.outcome(urgent).body == FILE and len(usual.body) < len(FILE) / 2
    for number in range(urgent.id + 2, urgent.id + 400, 2):
        client.send(frames.frame(Kind.PRIORITY_UPDATE, 0, number.to_bytes(4) + b"u=1"))
        assert client.ask("/refused").status == 403


def test_a_slow_download_ends_whole_on_a_connection_that_was_dismissed(site):
    client = dial(site, settings={Setting.INITIAL_WINDOW_SIZE: LARGEST})
    client.gives_credit = False
    client.grant(LARGEST - FIRST_WINDOW)
    download, large = client.open("/file"), client.open(fields=[("x-large", "x" * 20 * KIB)])
    dear = frames.block(frames.request()) + frames.literal("x-large", "x" * 4000, frames.INDEXING) + frames.indexed(frames.NEWEST) * 60
    client.send(*(frames.headers(client.new_stream().id, dear) for _ in range(95)))
    for _ in range(1000):
        if not download.is_over:
            time.sleep(0.005)
            client.step()
    assert large.status == 431 and client.goaways and download.is_whole and download.body == FILE


def test_bodies_on_their_way_to_refused_uploads_are_no_abuse(site):
    client = dial(site)
    for _ in range(60):
        stream = client.open("/refused", "POST", end=False)
        client.send(frames.frame(Kind.DATA, stream.id, bytes(16 * KIB)) * 16)
        assert client.outcome(stream).status == 403
    assert client.ask().status == 200 and not client.goaways
