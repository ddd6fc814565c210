"""Messages pass whole between all four pairs of protocols, and a stream obeys the rules of any other exchange."""

import base64
import json
import struct

import pytest
from lab import pki, wait_until
from proxy.http2.application import NOISE, OldClient, is_silent, length, serve_http1, serve_http2
from support.http2 import frames
from support.http2.frames import KIB, MIB, Code
from support.http2.peer import Peer, accept, dial, greet
from support.proxy.tls_peers import CLIENTS, NAME, answer, client_context
from support.proxy.tls_site import Site

CONFIGURATION = """balancer: {threads: 1}
log: {access: {to: $dir/access.log, format: json}}
listeners:
  web:
    bind: ["*:443", {address: "*:444", proxy_protocol: yes}, {address: "*:80", proxy_protocol: yes}]
    http2: yes
    tls: {certificates: [$dir/www.pem], ports: [443, 444], redirect: no, hsts: 24h, client_ca: $dir/clients.crt, client_auth: optional}
    error_pages: {502: $dir/502.html}
    pool: http1
    routes:
      - {match: {path_prefix: /h2}, pool: h2}
      - {match: {path: /ping}, respond: {body: pong, headers: {X-Own: mine}}}
      - {match: {path: /moved}, redirect: {to: "{scheme}://{host}/new?{query}", status: 302}}
      - {match: {path_prefix: /static}, static: {root: $dir/public}}
      - match: {path_prefix: /old, header: {X-Key: open}}
        pool: http1
        rewrite: {prefix: {from: /old, to: /new}}
        headers: {request: {remove: [X-Key]}, response: {set: {X-Edited: done}}}
      - {match: {path: /limited}, pool: http1, rate_limit: {requests: 3, every: 1h}}
      - {match: {path: /dead}, pool: dead}
      - {match: {path: /half-dead}, pool: halfdead}
      - {match: {path: /cookie}, pool: cookie}
      - {match: {path: /source}, pool: source}
      - {match: {path_prefix: /narrow/http1}, pool: narrow1}
      - {match: {path_prefix: /narrow/h2}, pool: narrow2}
      - {match: {path: /proxied/http1}, pool: proxied1}
      - {match: {path: /proxied/h2}, pool: proxied2}
  small: {bind: ["*:445"], pool: http1, limits: {body_size: 10KiB, headers: 20}, tls: {certificates: [$dir/www.pem], ports: [445]}}
  wide:
    bind: ["*:446"]
    tls: {certificates: [$dir/www.pem], ports: [446]}
    limits: {head_size: 64KiB}
    routes:
      - {match: {path_prefix: /old}, pool: http1, rewrite: {prefix: {from: /old, to: /new}}}
      - {match: {path_prefix: /h2}, pool: h2}
      - {match: {path_prefix: /moved}, redirect: {to: "https://{host}{uri}", status: 302}}
      - {match: {path_prefix: /static}, static: {root: $dir/public}}
pools:
  http1: {servers: {s1: $b1:8080}, check: none}
  h2: {servers: {s1: $b1:8090}, check: none, protocol: h2}
  dead: {servers: {s1: $b1:8082}, check: none}
  halfdead: {servers: {s1: $b1:8082, s2: $b1:8080}, check: none, passive: none}
  cookie: {servers: {s1: $b1:8080, s2: $b1:8081}, check: none, affinity: cookie}
  source: {servers: {s1: $b1:8080, s2: $b1:8081}, check: none, affinity: source}
  narrow1: {servers: {s1: {address: $b1:8083, max_connections: 1}}, check: none, queue: {size: 1, timeout: 1m}}
  narrow2: {servers: {s1: {address: $b1:8093, max_connections: 1}}, check: none, queue: {size: 1, timeout: 1m}, protocol: h2}
  proxied1: {servers: {s1: {address: $b1:8083, proxy_protocol: v1}}, check: none}
  proxied2: {servers: {s1: {address: $b1:8093, proxy_protocol: v1}}, check: none, protocol: h2}
"""
PAGE = b"<h1>Back soon</h1>" * 10000
HOP_BY_HOP = {"connection", "keep-alive", "transfer-encoding", "upgrade", "proxy-connection"}


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.serve(8080, serve_http1)
        site.serve(8090, serve_http2)
        site.serve(8081, serve_http1)
        site.listen(8083, 8093)
        pki.replace(site.folder / "public/static/large", NOISE)
        pki.replace(site.folder / "public/static/empty", b"")
        pki.replace(site.folder / "502.html", PAGE)
        yield site.start(CONFIGURATION)


class Pair:
    """A client of one protocol, and the route to a server of one protocol."""

    def __init__(self, site, client, server):
        self.client = dial(site) if client == "h2" else OldClient(site.secure())
        self.prefix, self.server = f"/{server}", site.servers[server == "h2"]

    def ask(self, path="/", *arguments, **options):
        got = self.client.ask(self.prefix + path, *arguments, **options)
        assert got.is_whole, got
        return got

    @property
    def seen(self):
        return self.server.heads[-1]


@pytest.fixture(params=["h2 to http1", "h2 to h2", "http1 to h2", "http1 to http1"])
def pair(request, site):
    return Pair(site, *request.param.split(" to "))


# All pairs of protocols

def test_the_server_gets_the_request_and_learns_of_the_client(site, pair):
    forged = [("x-forwarded-for", "203.0.113.1"), ("x-forwarded-proto", "http"), ("client-cert", ":Zm9yZ2Vk:"), ("x_under", "score")]
    got = pair.ask("/a%20b?c=d", "DELETE", [("x-twice", "1"), ("x-twice", "2"), ("x-empty", ""), ("x-latin", "\xe4 \t\xf6"), *forged])
    assert (got.status, got.get("strict-transport-security")) == (200, "max-age=86400")
    expected = {":method": "DELETE", ":path": f"{pair.prefix}/a%20b?c=d", ":authority": NAME, "x-twice": "1, 2", "x-latin": "\xe4 \t\xf6",
                "x-forwarded-for": site.lan.client.address, "x-forwarded-proto": "https", "x-forwarded-host": NAME,
                "x-forwarded-port": "443", "client-cert": "", "x_under": ""}
    assert {name: pair.seen.get(name) for name in expected} == expected
    assert pair.seen.all("x-empty") == [""] and pair.seen.get("via") and pair.seen.get("x-request-id")


@pytest.mark.parametrize("has_length", [True, False])
def test_bodies_of_many_sizes_pass_both_ways(pair, has_length):
    for size in (0, 1, 16 * KIB - 1, 16 * KIB, 16 * KIB + 1, 65535, 65536, 256 * KIB + 1, 2 * MIB + 7):
        body = NOISE[:size]
        got = pair.ask("/" if has_length else "/unsized", "POST", length(body) if has_length else [], body)
        assert got.status == 200 and got.body == body, size
        assert not has_length or got.get("content-length") == pair.seen.get("content-length") == str(size)


@pytest.mark.parametrize("body", [b"", b"text", NOISE[:MIB]], ids=["empty", "small", "large"])
def test_trailers_pass_both_ways(pair, body):
    trailers = [("x-sum", "abc"), ("x-more", "d e")]
    got = pair.ask("/", "POST", [("te", "trailers")], body, trailers)
    assert got.body == body and pair.seen.trailers == trailers and got.trailers == trailers


def test_trailers_that_route_or_authenticate_are_dropped(pair):
    pair.ask("/", "POST", [], b"text", [("authorization", "Basic eDp5"), ("x-forwarded-for", "203.0.113.1"), ("x-sum", "abc")])
    assert pair.seen.trailers == [("x-sum", "abc")]


def test_answers_without_a_body_end_with_their_head(pair):
    for method, path, status, size in [("HEAD", "/bytes/500", 200, "500"), ("HEAD", "/unsized", 200, ""), ("GET", "/status/204", 204, ""),
                                       ("GET", "/status/304/bytes/500", 304, None), ("GET", "/status/404", 404, "0")]:
        got = pair.ask(path, method)
        assert (got.status, got.body) == (status, b"") and size in (None, got.get("content-length")), got
    assert pair.ask("/bytes/3").body == NOISE[:3]


def test_a_head_near_its_limit_passes(pair):
    assert pair.ask("/?" + "q" * 7000, fields=[("x-large", "x" * 8000)]).status == 200
    assert pair.seen.get("x-large") == "x" * 8000


def test_a_target_may_fill_the_head(pair):
    assert pair.ask("/?" + "q" * 16_000).status == 200 and pair.seen.get(":path").count("q") == 16_000


@pytest.mark.parametrize("protocol", ["h2", "http1"])
def test_every_kind_of_route_takes_a_target_that_fills_the_largest_head(site, protocol):
    client = dial(site, 446) if protocol == "h2" else OldClient(site.secure(446))
    got = [client.ask(f"/{route}/" + "x" * 65_000).status for route in ("old", "h2", "moved", "static")]
    assert got == [200, 200, 302, 404] and site.servers[0].heads[-1].get(":path") == "/new/" + "x" * 65_000


def test_outer_spaces_of_values_are_dropped(pair):
    padded = [("user-agent", "shop/1.0 "), ("cookie", "a=1; b=2; "), ("authorization", "Bearer "),
              ("x-both", " \t1 2\t "), ("x-blank", " ")]
    assert pair.ask("/", "POST", padded, b"text", [("x-sum", " abc ")]).trailers == [("x-sum", "abc")]
    assert [pair.seen.all(name) for name, _ in padded] == [[value.strip()] for _, value in padded]


def test_a_host_field_may_have_outer_spaces(site):
    assert dial(site).ask(fields=[("host", f" {NAME} ")]).status == 200 and site.servers[0].heads[-1].all("host") == [NAME]


def test_fields_of_one_hop_do_not_enter_http2(site):
    hop = [("connection", "keep-alive, x-hop"), ("keep-alive", "timeout=5"), ("x-hop", "1"), ("te", "gzip")]
    pair = Pair(site, "http1", "h2")
    pair.ask("/", "POST", hop, b"text")
    names = [name for name, _ in pair.seen.fields]
    assert not {*HOP_BY_HOP, "x-hop", "te"} & set(names) and names == [name.lower() for name in names]
    assert sorted(names[:4]) == [":authority", ":method", ":path", ":scheme"]
    assert not HOP_BY_HOP & set(dict(dial(site).ask("/unsized", "POST", body=b"text").fields))


def test_a_client_of_http_1_0_gets_an_unsized_answer_until_the_close(site):
    wire = site.secure()
    wire.send("GET /h2/unsized/bytes/100000 HTTP/1.0\r\n\r\n")
    head, body = wire.response()
    assert head.status == 200 and "transfer-encoding" not in head.fields and body == NOISE[:100000]


# A stream is an ordinary exchange

@pytest.mark.parametrize("prefix", ["/http1", "/h2"])
def test_a_hundred_streams_at_a_time_get_their_own_answers(site, prefix):
    client = dial(site)
    streams = {size: client.open(f"{prefix}/bytes/{size}") for size in range(1, 100_000, 1000)}
    assert [size for size, stream in streams.items() if client.outcome(stream).body != NOISE[:size]] == []


def test_cookie_crumbs_are_merged(site):
    dial(site).ask(fields=[("cookie", "a=1"), ("x-between", "1"), ("cookie", "b=2"), ("cookie", "c=3")])
    assert site.servers[0].heads[-1].all("cookie") == ["a=1; b=2; c=3"]


def test_crumbs_count_as_one_field(site):
    client = dial(site, 445)
    assert client.ask(fields=[("cookie", f"c{number}=1") for number in range(60)]).status == 200
    assert client.ask(fields=[(f"x-{number}", "1") for number in range(60)]).status == 431


@pytest.mark.parametrize("left_out", [[], [":authority"]])
def test_a_host_field_may_repeat_or_replace_the_authority(site, left_out):
    client = dial(site)
    stream = client.new_stream()
    client.head(stream, [pair for pair in frames.request(fields=[("host", NAME)]) if pair[0] not in left_out], end=True)
    assert client.outcome(stream).status == 200 and site.servers[0].heads[-1].all("host") == [NAME]


def test_the_balancers_own_answers_share_a_connection(site):
    client = dial(site)
    got = [client.outcome(stream) for stream in [client.open(path) for path in ("/ping", "/moved?a", "/static/missing", "/dead", "/%zz")]]
    assert [one.status for one in got] == [200, 302, 404, 502, 400]
    assert all(one.is_whole and one.get("strict-transport-security") and not HOP_BY_HOP & set(dict(one.fields)) for one in got), got
    assert (got[0].body, got[0].get("x-own"), got[1].get("location")) == (b"pong", "mine", f"https://{NAME}/new?a")
    assert got[3].body == PAGE
    assert [client.ask(path, "HEAD").body for path in ("/ping", "/dead", "/static/large")] == [b""] * 3
    assert client.ask("*", "OPTIONS").status == 200 and not client.goaways


def test_static_files_arrive_whole_in_ranges_and_on_condition(site):
    client = dial(site)
    streams = [client.open("/static/large"), client.open("/static/empty"),
               client.open("/static/large", fields=[("range", "bytes=7-99999")])]
    assert [client.outcome(one).body == body for one, body in zip(streams, (NOISE, b"", NOISE[7:100000]), strict=True)] == [True] * 3
    assert client.ask("/static/large", fields=[("if-modified-since", streams[0].get("last-modified"))]).status == 304


def test_a_route_matches_fields_rewrites_and_edits(site):
    assert dial(site).ask("/old/a?b", fields=[("x-key", "open")]).get("x-edited") == "done"
    assert (site.servers[0].heads[-1].get(":path"), site.servers[0].heads[-1].get("x-key")) == ("/new/a?b", "")


def test_a_rate_limit_counts_streams(site):
    client = dial(site)
    assert [client.ask("/limited").status for _ in range(5)] == [200, 200, 200, 429, 429]


def test_streams_are_balanced_one_by_one_unless_a_cookie_or_the_source_binds_them(site):
    client = dial(site)
    assert len({client.ask("/cookie").get("x-server") for _ in range(6)}) == 2
    first = client.ask("/cookie")
    crumbs = [("cookie", "a=1"), ("cookie", first.get("set-cookie").split(";")[0])]
    assert {client.ask("/cookie", fields=crumbs).get("x-server") for _ in range(6)} == {first.get("x-server")}
    assert len({one.ask("/source").get("x-server") for one in (client, dial(site), OldClient(site.secure())) for _ in range(3)}) == 1


def test_a_refused_connection_is_retried_with_its_body(site):
    client = dial(site)
    assert all(client.ask("/half-dead", "POST", body=NOISE[:100_000]).body == NOISE[:100_000] for _ in range(4))


def test_streams_queue_for_an_http1_server_and_a_reset_leaves_the_queue(site):
    client = dial(site)
    first, cancelled, refused = (client.open(f"/narrow/http1/{number}") for number in range(3))
    assert client.outcome(refused).status == 503
    client.send(frames.reset(cancelled.id))
    client.sync()
    last, server = client.open("/narrow/http1/last"), site.accept(8083)
    for stream, path in ((first, "/0"), (last, "/last")):
        assert server.head().first == f"GET /narrow/http1{path} HTTP/1.1"
        server.send(answer())
        assert client.outcome(stream).status == 200


def test_max_connections_counts_the_streams_of_an_h2_server(site):
    client = dial(site)
    first, second, refused = (client.open(f"/narrow/h2/{number}") for number in range(3))
    assert client.outcome(refused).status == 503
    server = accept(site, 8093)
    request = server.next_request()
    server.sync()
    assert not server.new_requests()
    server.answer(request)
    server.answer(server.next_request())
    assert [client.outcome(stream).status for stream in (first, second)] == [200, 200]


@pytest.mark.parametrize("has_length", [True, False])
def test_a_body_above_its_limit_gets_413_and_the_connection_goes_on(site, has_length):
    client, body = dial(site, 445), bytes(10 * KIB + 1)
    assert client.ask("/", "POST", length(body) if has_length else [], body).status == 413
    assert client.ask("/", "POST", length(body[1:]) if has_length else [], body[1:]).body == body[1:]


def test_every_stream_carries_the_clients_certificate(site):
    alice = CLIENTS.client("alice")
    client = greet(site.secure(context=client_context(identity=alice, alpn=["h2"])))
    for path, server in zip(("/http1", "/h2"), site.servers, strict=False):
        client.ask(path, fields=[("client-cert", ":Zm9yZ2Vk:")])
        assert server.heads[-1].all("client-cert") == [f":{base64.b64encode(alice.der).decode()}:"]


@pytest.mark.parametrize("is_secure", [True, False])
@pytest.mark.parametrize("header", [
    b"PROXY TCP4 198.51.100.7 192.0.2.11 50000 443\r\n",
    b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c" + bytes([198, 51, 100, 7, 192, 0, 2, 11]) + struct.pack(">HH", 50000, 443),
], ids=["v1", "v2"])
def test_a_proxy_header_names_the_client_of_every_stream(site, header, is_secure):
    wire = site.prepare(444, client_context(alpn=["h2"])) if is_secure else site.connect(80)
    wire.connection.sendall(header)
    client = greet(wire.handshake() if is_secure else wire)
    for _ in range(2):
        assert client.ask().status == 200 and site.servers[0].heads[-1].get("x-forwarded-for") == "198.51.100.7"


@pytest.mark.parametrize("protocol, port", [("http1", 8083), ("h2", 8093)])
def test_a_connection_with_a_proxy_header_serves_no_other_client(site, protocol, port):
    for client in (dial(site), dial(site)):
        stream, wire = client.open(f"/proxied/{protocol}"), site.accept(port)
        address, own_port = client.wire.connection.getsockname()
        assert wire.until(b"\r\n").decode() == f"PROXY TCP4 {address} {site.address} {own_port} 443\r\n"
        if protocol == "h2":
            server = Peer(wire, is_client=False)
            server.answer(server.next_request())
        else:
            assert wire.head() and is_silent(wire, 0.01)
            wire.send(answer())
        assert client.outcome(stream).status == 200


def test_the_access_log_has_a_line_for_each_stream(site):
    def lines():
        found = map(json.loads, (site.folder / "access.log").read_text().split("\n")[:-1])
        return {line["target"]: line for line in found if line.get("user_agent") == "logged"}

    client, fields = dial(site), [("user-agent", "logged")]
    client.ask("/h2/a?b", "POST", fields, bytes(5000))
    client.ask("/ping", fields=fields)
    cancelled = client.open("/narrow/http1", fields=fields)
    site.accept(8083).head()
    client.send(frames.reset(cancelled.id, Code.CANCEL))
    wait_until(lambda: len(lines()) == 3, 10, "three lines")
    posted = lines()["/h2/a?b"]
    assert {line["version"] for line in lines().values()} == {"HTTP/2.0"}
    assert [posted[key] for key in ("method", "host", "status", "pool", "end")] == ["POST", NAME, 200, "h2", "complete"]
    assert posted["bytes_in"] >= 5000 and posted["bytes_out"] >= 5000
    assert lines()["/narrow/http1"]["end"].startswith("client ")
