"""Clients and servers that reset, refuse and vanish at random: answers that look whole are right, and nothing is left behind."""

import random
from concurrent.futures import ThreadPoolExecutor

from lab import pki, wait_until
from proxy.http2.application import NOISE, http2_server, length, send_reply, serve_http1
from support.http2 import frames
from support.http2.frames import Code
from support.http2.peer import dial

CONFIGURATION = """balancer: {threads: 2}
log: {access: {to: $dir/access.log}}
listeners:
  web:
    bind: ["*:443"]
    tls: {certificates: [$dir/www.pem]}
    served_by_header: X-Served-By
    pool: http1
    routes: [{match: {path_prefix: /h2}, pool: h2}, {match: {path: /file}, static: {root: $dir/public}}]
pools:
  http1: {servers: {s1: {address: $b1:8080, max_connections: 6}}, check: none, queue: {timeout: 1m}}
  h2: {servers: {s1: {address: $b1:8090, max_connections: 12}, s2: $b1:8091}, check: none, passive: none, protocol: h2}
"""
FILE = NOISE[:300_000]
CLIENTS, CONNECTIONS, STREAMS = 3, 25, 16


def moody(dice):
    def act(server, peer, stream):
        match dice.randrange(25):
            case 0:
                peer.send(frames.reset(stream.id, dice.choice([Code.REFUSED_STREAM, Code.CANCEL, Code.NO_ERROR])))
            case 1:
                peer.head(stream, [(":status", "200")])
                peer.send(frames.reset(stream.id, dice.choice([Code.INTERNAL_ERROR, Code.NO_ERROR])))
            case 2:
                peer.send(frames.goaway(frames.LARGEST))
                send_reply(server, peer, stream)
            case 3:
                raise ConnectionError("the server vanishes")
            case _:
                send_reply(server, peer, stream)

    return http2_server(act)


def visit(site, dice):
    """One connection. Returns how many whole answers it has checked."""
    client, expected = dial(site), {}
    for _ in range(STREAMS):
        start, path = dice.randrange(1000), dice.choice(["/http1", "/http1/unsized", "/h2", "/h2/unsized", "/h2", "/file"])
        body = NOISE[start:start + dice.choice([1, 100, 20_000, 100_000])]
        stream = client.open(path) if path == "/file" else client.open(path, "POST", dice.choice([[], length(body)]), end=False)
        is_abandoned = dice.random() < 0.25
        if path != "/file":
            client.data(stream, body, end=not is_abandoned or dice.random() < 0.5)
        if is_abandoned:
            client.send(frames.reset(stream.id))
        else:
            expected[stream.id] = FILE if path == "/file" else body
    awaited = [client.outcome(client.streams[number]) for number in list(expected)[:dice.choice([0, 3, STREAMS])]]
    client.wire.close()
    whole = [stream for stream in awaited if stream.is_whole and stream.status == 200]
    assert [stream for stream in whole if stream.body != expected[stream.id]] == []
    return len(whole)


def test_random_ends_on_both_sides_corrupt_no_answer_and_leave_nothing_behind(fresh):
    pki.replace(fresh.folder / "public/file", FILE)
    fresh.serve(8080, serve_http1)
    for port in (8090, 8091):
        fresh.serve(port, moody(random.Random(port)))
    balancer = fresh.start(CONFIGURATION).agent.balancer

    def keep_visiting(dice):
        return sum(visit(fresh, dice) for _ in range(CONNECTIONS))

    with ThreadPoolExecutor(CLIENTS) as threads:
        counts = threads.map(keep_visiting, map(random.Random, range(CLIENTS)))
        for name in ("X-One", "X-Two", "X-Three"):
            fresh.reload(CONFIGURATION.replace("X-Served-By", name))
        assert sum(counts) > 100

    def connections():
        servers = [server for pool in fresh.agent.query("pools") for server in pool["servers"]]
        return sum(one["connections"] for one in [*fresh.agent.query("listeners"), *servers])

    wait_until(lambda: connections() == 0, 10, "the end of every connection and request")
    assert fresh.agent.balancer == balancer and not [fault for server in fresh.servers for fault in server.faults]
