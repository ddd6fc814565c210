"""Pools with `protocol: h2`: which streams share a connection, refusals, resets, trailers, TLS and checks."""

import socket
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest
from lab import wait_until
from proxy.http2.application import NOISE, OldClient, http2_server, is_silent, length, send_reply, serve_http1, serve_http2
from support.http2 import frames
from support.http2.frames import KIB, MIB, Code, Setting
from support.http2.peer import accept, dial
from support.proxy.peers import plain
from support.proxy.tls_peers import request, secured, server_context
from support.proxy.tls_site import WWW, Site

POOLS = {
    "played": "servers: {s1: $b1:8093}, check: none",
    "frail": "servers: {s1: $b1:8093, s2: {address: $b1:8090, backup: yes}}, check: none",
    "strict": "servers: {s1: $b1:8093, s2: {address: $b1:8090, backup: yes}}, check: none",
    "late": "servers: {s1: $b1:8093}, check: none, timeouts: {response: 300ms}",
    "brief": "servers: {s1: $b1:8093}, check: none, timeouts: {idle: 300ms}",
    "lone": "servers: {s1: $b1:8090}, check: none",
    "two": "servers: {s1: $b1:8090, s2: $b1:8091}, check: none",
    "old": "servers: {s1: $b1:8080}, check: none",
    "secure": "servers: {s1: $b1:8443}, check: none, tls: {name: www.example.org, ca: $dir/root.crt}",
    "secureold": "servers: {s1: $b1:8444}, check: none, tls: {name: www.example.org, ca: $dir/root.crt}",
}
TWO_STREAMS = {Setting.MAX_CONCURRENT_STREAMS: 2}
GRPC = [("content-type", "application/grpc"), ("te", "trailers")]


def configuration(pools):
    routes = ", ".join(f"{{match: {{path_prefix: /{name}}}, pool: {name}}}" for name in pools)
    return ("balancer: {threads: 1}\nlisteners:\n"
            f'  web: {{bind: ["*:443"], tls: {{certificates: [$dir/www.pem]}}, routes: [{routes}]}}\npools:\n'
            + "".join(f"  {name}: {{protocol: h2, {keys}}}\n" for name, keys in pools.items()))


def fickle(refused):
    """Turns each path away once, in the way that the path names. `refused` is shared by the servers of a pool."""

    def act(server, peer, stream):
        path = stream.get(":path")
        if "/reset" in path:
            peer.send(frames.reset(stream.id, Code.INTERNAL_ERROR))
        elif path in refused and "/always" not in path:
            send_reply(server, peer, stream)
        else:
            refused.add(path)
            peer.send(frames.goaway(max(stream.id - 2, 0)) if "/goaway" in path else frames.reset(stream.id, Code.REFUSED_STREAM))

    return http2_server(act)


def with_alpn(*protocols):
    context = server_context(WWW)
    context.set_alpn_protocols(protocols)
    return context


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        refused = set()
        site.serve(8090, fickle(refused))
        site.serve(8091, fickle(refused))
        site.serve(8080, plain(status="400 Bad Request"))
        site.serve(8443, secured(with_alpn("h2"), serve_http2))
        site.serve(8444, secured(with_alpn("http/1.1"), plain()))
        site.listen(8093)
        yield site.start(configuration(POOLS))


def begin(site, *arguments, path="/played", settings=None, **options):
    """A new client with a stream, and a new connection to the played server with the request."""
    client = dial(site)
    stream, server = client.open(path, *arguments, **options), accept(site, 8093, settings)
    return client, stream, server, server.next_request()


# Connections

def test_concurrent_streams_share_a_connection_only_with_their_own_client(site):
    clients, servers = [dial(site), dial(site)], []
    for number, client in enumerate(clients):
        for _ in range(5):
            client.open(f"/played/{number}")
        servers.append(accept(site, 8093))
        servers[-1].until(lambda: len(servers[-1].streams) == 5)
    for number, (client, server) in enumerate(zip(clients, servers, strict=True)):
        for stream in reversed(server.new_requests()):
            server.answer(stream, stream.get(":path").encode())
        assert [client.outcome(stream).body.decode() for stream in client.streams.values()] == [f"/played/{number}"] * 5


def test_an_idle_connection_serves_anybody(site):
    client, stream, server, first = begin(site)
    server.answer(first)
    assert client.outcome(stream).status == 200
    old = site.secure()
    old.send(request("/played"))
    server.answer(server.next_request())
    assert old.response()[1] == b"ok"
    other = dial(site)
    stream = other.open("/played")
    taken = server.next_request()
    client.open("/played/again")
    assert accept(site, 8093).next_request().get(":path") == "/played/again", "the connection has a new owner"
    server.answer(taken)
    assert other.outcome(stream).status == 200


def test_a_refused_sign_in_leaves_the_connection_usable(site):
    old = site.secure()
    old.send(request("/played", "Authorization: NTLM TlRMTVNTUAAB\r\n"))
    server = accept(site, 8093)
    server.head(server.next_request(), [(":status", "401")], end=True)
    assert old.response()[0].status == 401
    old.send(request("/played"))
    server.answer(server.next_request())
    assert old.response()[1] == b"ok"


def test_an_idle_connection_answers_pings_and_ends_at_its_time_out(site):
    client, stream, server, first = begin(site, path="/brief")
    server.answer(first)
    server.sync()
    assert server.pongs and client.outcome(stream).is_whole and server.theirs[Setting.ENABLE_PUSH] == 0
    server.wait_for_close()


def test_the_servers_limit_of_streams_leads_to_further_connections(site):
    client, _, first, _ = begin(site, settings=TWO_STREAMS)
    first.sync()
    servers = [first]
    for number in range(1, 6):
        client.open("/played")
        if number % 2 == 0:
            servers.append(accept(site, 8093, TWO_STREAMS))
        servers[-1].next_request()
        servers[-1].sync()
    for server in servers:
        assert len(server.streams) == 2
        for stream in server.streams.values():
            server.answer(stream)
    assert [client.outcome(stream).status for stream in client.streams.values()] == [200] * 6


def test_a_graceful_goaway_lets_streams_finish_and_sends_new_ones_elsewhere(site):
    client, stream, server, running = begin(site, "POST")
    server.send(frames.goaway(running.id))
    server.sync()
    later, second = client.open("/played", "POST"), accept(site, 8093)
    second.answer(second.next_request())
    server.answer(running)
    assert [client.outcome(one).status for one in (stream, later)] == [200, 200]
    server.wait_for_close()


def test_a_lost_connection_ends_all_its_streams(site):
    client, begun, server, first = begin(site, "POST")
    waiting = client.open("/played", "POST")
    server.next_request()
    server.head(first, [(":status", "200")])
    client.until(lambda: begun.status)
    server.wire.close()
    assert client.outcome(waiting).status == 502
    assert client.reset_of(begun) not in (Code.NO_ERROR, Code.REFUSED_STREAM) and not begun.is_whole


def test_a_call_that_loses_its_server_ends_as_unavailable(site):
    client, stream, server, first = begin(site, "POST", GRPC)
    server.head(first, [(":status", "200"), GRPC[0]])
    server.data(first, bytes(5))
    client.until(lambda: stream.body)
    server.wire.close()
    assert client.outcome(stream).is_whole and stream.body == bytes(5) and ("grpc-status", "14") in stream.trailers


def test_an_early_answer_tells_a_client_of_http1_that_its_connection_ends(site):
    wire = site.secure()
    wire.send("POST /played HTTP/1.1\r\nHost: www.example.org\r\nContent-Length: 10\r\n\r\n12345")
    server = accept(site, 8093)
    server.head(server.next_request(), [(":status", "413")], end=True)
    head = wire.head()
    assert (head.status, head.get("connection")) == (413, "close")


def test_one_lost_connection_ejects_no_server_however_many_streams_it_had(site):
    client = dial(site)
    streams = [client.open("/frail", "POST") for _ in range(10)]
    server = accept(site, 8093)
    for _ in streams:
        server.next_request()
    server.wire.close()
    assert {client.outcome(stream).status for stream in streams} == {502}
    wait_until(lambda: any(one["failures"] == 10 for pool in site.agent.query("pools") if pool["name"] == "frail"
                           for one in pool["servers"]), 10, "the counted failures")
    assert site.agent.server_states("frail")["s1"] == "up"


def test_requests_beyond_a_servers_limits_do_not_eject_it(site):
    client = dial(site)
    for _ in range(12):
        stream = client.open("/strict", "POST")
        server = accept(site, 8093)
        server.send(frames.goaway(server.next_request().id, Code.ENHANCE_YOUR_CALM))
        server.wire.close()
        assert client.outcome(stream).status == 502
    assert site.agent.server_states("strict")["s1"] == "up"


def test_a_stalled_stream_blocks_no_other_of_the_servers_connection(site):
    client, stalled, server, first = begin(site)
    client.gives_credit = False
    client.grant(8 * MIB)
    server.head(first, [(":status", "200")])
    for _ in range(1000):
        server.sync()
        server.sync()
        if (room := min(first.window, server.window)) <= 0:
            break
        server.data(first, bytes(room))
    assert len(stalled.body) <= frames.FIRST_WINDOW and room <= 0, "credit comes although the client takes nothing"
    other = client.open("/played")
    client.grant(MIB, other)
    server.answer(server.next_request(), NOISE[:200 * KIB])
    assert client.outcome(other).body == NOISE[:200 * KIB]


# Refusals and resets

@pytest.mark.parametrize("pool", ["lone", "two"])
@pytest.mark.parametrize("how", ["refuse", "goaway"])
@pytest.mark.parametrize("protocol", ["h2", "http1"])
def test_a_refused_post_is_sent_again_while_it_is_held(site, pool, how, protocol):
    client = dial(site) if protocol == "h2" else OldClient(site.secure())
    for size, has_length in [(0, True), (10, True), (100 * KIB, False), (120 * KIB, True)]:
        body = NOISE[:size]
        got = client.ask(f"/{pool}/{how}/{protocol}/{size}", "POST", length(body) if has_length else [], body)
        assert got.status == 200 and got.body == body, size
    got = client.ask(f"/{pool}/{how}/{protocol}/large", "POST", body=NOISE[:MIB])
    assert (got.status, got.reset) == (None, Code.REFUSED_STREAM) if protocol == "h2" else got.status == 502, got


@pytest.mark.parametrize("protocol", ["h2", "http1"])
def test_an_upload_of_any_size_is_sent_again_if_its_server_has_granted_no_credit(site, protocol):
    client, body = dial(site) if protocol == "h2" else OldClient(site.secure()), NOISE[:2 * MIB]
    with ThreadPoolExecutor(1) as thread:
        asking = thread.submit(client.ask, "/played", "POST", length(body), body)
        leaving = accept(site, 8093)
        leaving.gives_credit = False
        ignored = leaving.next_request()
        leaving.until(lambda: len(ignored.body) == frames.FIRST_WINDOW)
        assert is_silent(leaving.wire), "the balancer has time to read all that it would"
        leaving.send(frames.goaway(0))
        server = accept(site, 8093)
        again = server.outcome(server.next_request())
        server.answer(again)
        assert asking.result().status == 200 and again.body == body


@pytest.mark.parametrize("how", ["refuse", "goaway"])
def test_a_server_that_always_refuses_is_not_asked_for_ever(site, how):
    before, got = len(site.servers[0].heads), dial(site).ask(f"/lone/always/{how}")
    assert got.status in (502, 503) or got.reset == Code.REFUSED_STREAM, got
    assert len(site.servers[0].heads) - before < 20


def test_resets_of_streams_repeat_no_post_and_eject_no_server(site):
    client = dial(site)
    got = [client.ask(f"/two/reset/{number}", "POST", body=b"once") for number in range(30)]
    assert all(one.status == 502 or one.reset == Code.INTERNAL_ERROR for one in got), got
    assert sum(head.get(":path").startswith("/two/reset") for server in site.servers[:2] for head in server.heads) == 30
    assert site.agent.server_states("two") == {"s1": "up", "s2": "up"}


def test_a_clients_reset_reaches_the_server_and_spares_the_other_streams(site):
    client, stream, server, first = begin(site)
    other = client.open("/played")
    client.send(frames.reset(stream.id))
    assert server.reset_of(first) == Code.CANCEL
    server.answer(server.next_request())
    assert client.outcome(other).status == 200


@pytest.mark.parametrize("protocol", ["h2", "http1"])
def test_a_client_that_is_gone_cancels_its_stream(site, protocol):
    wire = site.secure() if protocol == "http1" else (client := dial(site)).wire
    wire.send(request("/played")) if protocol == "http1" else client.open("/played")
    server = accept(site, 8093)
    stream = server.next_request()
    wire.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    wire.close()
    server.until(lambda: stream.reset == Code.CANCEL or server.is_closed)


def test_a_servers_cancellation_reaches_the_client(site):
    client, stream, server, first = begin(site, "POST", GRPC, end=False)
    server.head(first, [(":status", "200")])
    client.until(lambda: stream.status)
    server.send(frames.reset(first.id))
    assert client.reset_of(stream) == Code.CANCEL and not stream.is_whole


def test_an_early_answer_survives_the_servers_reset_without_error(site):
    client, stream, server, first = begin(site, "POST", end=False)
    server.send(frames.headers(first.id, frames.block([(":status", "403")]), end=False),
                frames.frame(frames.Kind.DATA, first.id, b"no", frames.END_STREAM), frames.reset(first.id, Code.NO_ERROR))
    assert client.reset_of(stream) == Code.NO_ERROR and (stream.status, stream.body, stream.is_whole) == (403, b"no", True)


def test_a_late_answer_gets_504_and_its_stream_is_cancelled(site):
    client, stream, server, first = begin(site, path="/late")
    assert client.outcome(stream).status == 504
    server.until(lambda: first.reset == Code.CANCEL or server.is_closed)


# Messages

def test_interim_answers_pass(site):
    client, stream, server, first = begin(site, "PUT", [("expect", "100-continue")], end=False)
    server.head(first, [(":status", "100")])
    server.head(first, [(":status", "103"), ("link", "</a.css>")])
    client.until(lambda: len(stream.interim) == 2)
    client.finish(stream, b"text")
    server.answer(first, bytes(server.outcome(first).body))
    assert client.outcome(stream).body == b"text" and dict(stream.interim[1])["link"] == "</a.css>"


@pytest.mark.parametrize("theirs, ours", [([], [("trailer", "x-sum")]), (GRPC, GRPC[:1])], ids=["announced", "grpc"])
def test_trailers_pass_beside_a_length_if_announced_or_of_grpc(site, theirs, ours):
    client, stream, server, first = begin(site, "POST", theirs)
    server.head(first, [(":status", "200"), *length(b"text"), *ours])
    client.until(lambda: stream.status)
    server.finish(first, b"text", [("x-sum", "abc")])
    assert client.outcome(stream).is_whole and stream.body == b"text" and stream.trailers == [("x-sum", "abc")]


def test_unannounced_trailers_behind_a_length_are_dropped_once_the_head_has_passed(site):
    client, stream, server, first = begin(site, "POST")
    server.head(first, [(":status", "200"), *length(b"text")])
    client.until(lambda: stream.status)
    server.finish(first, b"text", [("x-sum", "abc")])
    assert client.outcome(stream).is_whole and stream.body == b"text" and stream.trailers == []


@pytest.mark.parametrize("size, passes", [(15 * KIB, True), (20 * KIB, False)])
def test_trailers_may_have_16_kib(site, size, passes):
    client, stream, server, first = begin(site, "POST", GRPC)
    server.head(first, [(":status", "200"), GRPC[0]])
    server.finish(first, b"text", trailers := [("grpc-status", "3"), ("grpc-message", "x" * size)])
    client.outcome(stream)
    assert (stream.is_whole and stream.trailers == trailers) if passes else (stream.reset or stream.status == 502)


def test_an_answer_of_trailers_only_stays_one_frame(site):
    client, stream, server, first = begin(site, "POST", [*GRPC, ("trace_id", "7")])
    assert (first.get("te"), first.get("trace_id")) == ("trailers", "7")
    server.head(first, [(":status", "200"), GRPC[0], ("grpc-status", "5")], end=True)
    client.until(lambda: stream.status)
    assert stream.is_whole and stream.get("grpc-status") == "5" and not stream.all("content-length")


@pytest.mark.parametrize("body", [b"", b"text"])
@pytest.mark.parametrize("is_declared", [False, True])
def test_a_call_that_is_whole_at_once_has_a_length_only_from_its_sender(site, body, is_declared):
    def whole(number, fields):
        return frames.headers(number, frames.block(fields), end=False) + frames.frame(frames.Kind.DATA, number, body, frames.END_STREAM)

    client, declared = dial(site), length(body) if is_declared else []
    stream = client.new_stream()
    client.send(whole(stream.id, frames.request("/played", "POST", [*GRPC, *declared])))
    server = accept(site, 8093)
    first = server.outcome(server.next_request())
    server.send(whole(first.id, [(":status", "200"), GRPC[0], *declared]))
    for message in (first, client.outcome(stream)):
        assert (message.body, message.all("content-length")) == (body, [value for _, value in declared])


@pytest.mark.parametrize("fields, passes", [(GRPC, True), ([], False)], ids=["call", "other"])
def test_only_a_call_keeps_trailers_that_route_or_authenticate(site, fields, passes):
    names = ["x-request-id", "authorization", "set-cookie", "www-authenticate", "cache-control", "x-forwarded-for", "proxy-status", "via"]
    client, stream, server, first = begin(site, "POST", fields)
    server.head(first, [(":status", "200"), GRPC[0]])
    server.finish(first, b"text", trailers := [("grpc-status", "0"), *((name, "1") for name in names)])
    assert client.outcome(stream).trailers == (trailers if passes else trailers[:1])


@pytest.mark.parametrize("fields, body", [
    ([(":status", "200"), ("x-a", "1\r\nset-cookie: a=1")], b""), ([(":status", "200"), ("x a", "1")], b""), ([("x-a", "1")], b""),
    ([(":status", "200"), ("transfer-encoding", "chunked")], b"0\r\n\r\n"), ([(":status", "101")], b""), ([(":status", "20")], b""),
    ([(":status", "200"), ("content-length", "2")], b"okHTTP/1.1 200 OK\r\n\r\n"), ([(":status", "200"), ("content-length", "9")], b"ok"),
], ids=["line break", "space", "no status", "chunked", "101", "two digits", "too long", "too short"])
def test_a_malformed_answer_never_reaches_a_client_of_http1_whole(site, fields, body):
    wire = site.secure()
    wire.send(request("/played", method="POST", fields="Content-Length: 0\r\n"))
    server = accept(site, 8093)
    stream = server.next_request()
    server.send(frames.headers(stream.id, frames.block(fields), end=False),
                frames.frame(frames.Kind.DATA, stream.id, body, frames.END_STREAM))
    try:
        status = wire.response()[0].status
    except (EOFError, ConnectionError):
        return
    assert status == 502


# Other servers

@pytest.mark.parametrize("pool, status", [("secure", 200), ("secureold", 502), ("old", 502)])
def test_a_server_has_to_speak_http2(site, pool, status):
    for client in (dial(site), OldClient(site.secure())):
        assert client.ask(f"/{pool}").status == status


def test_bodies_pass_to_a_server_with_tls(site):
    assert dial(site).ask("/secure", "POST", body=NOISE).body == NOISE


def test_an_http_check_speaks_http2_on_the_servers_own_port(fresh):
    new, old = fresh.serve(8090, serve_http2), fresh.serve(8080, serve_http1)
    fresh.serve(8081, plain())
    fresh.serve(8443, secured(with_alpn("h2"), serve_http2))
    cases = {
        "well": ("8090}, check: {http: /healthz, host: checked.example.org}", "up"),
        "ill": ("8090}, check: {http: /status/500}", "down"),
        "silent": ("8090}, check: {http: /, expect: {body_contains: fine}}", "down"),
        "talkative": (f"8090}}, check: {{http: /bytes/{MIB}}}", "up"),
        "old": ("8081}, check: {http: /}", "down"),
        "aside": ("8090}, check: {http: /aside, port: 8080}", "up"),
        "secure": ("8443}, check: {http: /}, tls: {name: www.example.org, ca: $dir/root.crt}", "up"),
    }
    fresh.start(configuration({name: "servers: {s1: $b1:" + keys for name, (keys, _) in cases.items()}))

    def states():
        return {pool["name"]: pool["servers"][0]["state"] for pool in fresh.agent.query("pools")}

    wait_until(lambda: "starting" not in states().values(), 10, "a check of every server")
    assert states() == {name: state for name, (_, state) in cases.items()}
    assert ("/healthz", "checked.example.org") in {(head.get(":path"), head.get(":authority")) for head in new.heads}
    assert old.heads[0].get(":path") == "/aside"
