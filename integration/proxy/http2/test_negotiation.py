"""Where HTTP/2 is spoken (the key `http2`, ALPN, prior knowledge), and which names a connection serves."""

import pytest
from proxy.http2.application import OldClient, serve_http1
from support.http2.frames import KIB, PREFACE, Setting, settings
from support.http2.peer import Peer, dial, greet
from support.proxy.tls_peers import CLIENTS, NAME, ROOT, VERSIONS, client_context
from support.proxy.tls_site import Site

CONFIGURATION = """listeners:
  usual: {bind: ["*:80", "*:443"], pool: app, tls: {certificates: [$dir/www.pem, $dir/other.pem], redirect: no}}
  always:
    bind: ["*:81", "*:444"]
    pool: app
    http2: yes
    limits: {streams: 7}
    tls: {certificates: [$dir/www.pem], ports: [444], redirect: no}
  never: {bind: ["*:82", "*:445"], pool: app, http2: no, tls: {certificates: [$dir/www.pem], ports: [445], redirect: no}}
  routed: {bind: ["*:446"], routes: [{match: {host: www.example.org}, pool: app}], tls: {certificates: [$dir/www.pem], ports: [446]}}
  required: {bind: ["*:447"], pool: app, tls: {certificates: [$dir/www.pem], ports: [447], client_ca: $dir/clients.crt}}
  optional:
    bind: ["*:448"]
    pool: app
    tls: {certificates: [$dir/www.pem], ports: [448], client_ca: $dir/clients.crt, client_auth: optional}
  bytes: {bind: ["*:449"], mode: tcp, pool: app, tls: {certificates: [$dir/www.pem], ports: [449]}}
  secure: {bind: ["*:83", "*:450"], pool: app, http2: yes, tls: {certificates: [$dir/www.pem], ports: [450]}}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
"""
SHOP, OTHER = "shop.example.org", "other.example.org"


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.serve(8080, serve_http1)
        ROOT.issue(OTHER, "*.other.example.org").write(site.folder / "other.pem")
        yield site.start(CONFIGURATION)


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("port, offered, chosen", [
    (443, ["h2", "http/1.1"], "h2"), (443, ["h2"], "h2"), (443, ["http/1.1"], "http/1.1"), (443, None, None),
    (444, ["h2", "http/1.1"], "h2"), (445, ["h2", "http/1.1"], "http/1.1"),
])
def test_alpn_chooses_the_protocol(site, version, port, offered, chosen):
    wire = site.secure(port, client_context(version, alpn=offered))
    assert wire.tls.selected_alpn_protocol() == chosen
    assert (greet(wire) if chosen == "h2" else OldClient(wire)).ask().status == 200


def test_a_listener_in_mode_tcp_does_not_offer_http2(site):
    assert site.secure(449, client_context(alpn=["h2", "http/1.1"])).tls.selected_alpn_protocol() != "h2"


def test_a_resumed_session_speaks_http2(site):
    context = client_context(alpn=["h2"])
    first = site.secure(context=context)
    assert greet(first).ask().status == 200
    second = site.secure(context=context, session=first.tls.session)
    assert second.tls.session_reused and greet(second).ask().status == 200


def test_the_first_request_may_come_with_the_end_of_the_handshake(site):
    wire = site.prepare(context=client_context(alpn=["h2"])).handshake(holds_last_flight=True)
    assert Peer(wire).ask().status == 200


def test_a_plain_port_with_prior_knowledge_serves_both_protocols(site):
    assert greet(site.connect(81)).ask().status == 200
    assert site.servers[0].heads[-1].get("x-forwarded-proto") == "http"
    assert OldClient(site.connect(81)).ask(method="PROPFIND").status == 200


@pytest.mark.parametrize("cut", [1, 3, 16, 18, 23])
def test_a_preface_may_come_in_parts(site, cut):
    wire = site.connect(81)
    wire.send(PREFACE[:cut])
    assert OldClient(site.connect(81)).ask().status == 200
    wire.send(PREFACE[cut:] + settings({}))
    assert wire.take(9)[3] == 4, "SETTINGS come first"


@pytest.mark.parametrize("port", [80, 82, 445])
def test_a_preface_gets_505_where_it_is_not_allowed(site, port):
    wire = site.secure(port) if port > 400 else site.connect(port)
    wire.send(PREFACE + settings({}))
    assert wire.response()[0].status == 505


def test_a_plain_port_redirects_streams_to_https(site):
    answer = greet(site.connect(83)).ask("/a?b")
    assert (answer.status, answer.get("location")) == (301, f"https://{NAME}:450/a?b")


def test_a_client_that_chose_http2_is_not_served_in_http1(site):
    wire, before = site.secure(context=client_context(alpn=["h2"])), len(site.servers[0].heads)
    wire.send(f"GET / HTTP/1.1\r\nHost: {NAME}\r\n\r\n")
    assert b"HTTP/1.1 200" not in wire.rest() and len(site.servers[0].heads) == before


@pytest.mark.parametrize("port, streams", [(443, 100), (444, 7)])
def test_the_settings_tell_the_limits(site, port, streams):
    told = dial(site, port).theirs
    assert told[Setting.MAX_CONCURRENT_STREAMS] == streams
    assert told[Setting.INITIAL_WINDOW_SIZE] == 256 * KIB and told[Setting.ENABLE_CONNECT_PROTOCOL] == 1
    assert told[Setting.MAX_HEADER_LIST_SIZE] == 64 * KIB


@pytest.mark.parametrize("port, name, host, status", [
    (443, NAME, NAME, 200), (443, NAME, f"{NAME.upper()}:443", 200), (443, NAME, SHOP, 200),
    (443, NAME, OTHER, 200), (443, NAME, "unknown.example.org", 200), (443, NAME, "192.0.2.11", 200),
    (443, OTHER, "a.other.example.org", 200), (443, OTHER, "a.b.other.example.org", 200), (443, OTHER, NAME, 200),
    (443, None, OTHER, 200), (443, "unknown.example.org", "unknown.example.org", 200),
    (446, NAME, SHOP, 421), (446, SHOP, SHOP, 404), (446, SHOP, NAME, 200), (446, None, SHOP, 404), (446, NAME, OTHER, 404),
    (447, NAME, NAME, 200), (447, NAME, SHOP, 421), (447, None, SHOP, 200), (448, NAME, SHOP, 200), (448, NAME, OTHER, 421),
])
def test_another_name_than_the_handshakes_needs_a_route_and_with_client_ca_the_certificate(site, port, name, host, status):
    client = greet(site.secure(port, client_context(identity=CLIENTS.client("alice"), alpn=["h2"]), name))
    before = len(site.servers[0].heads)
    assert client.ask(host=host).status == status
    assert len(site.servers[0].heads) - before == (status == 200)
    assert client.ask(host=name or NAME).status in (200, 404) and not client.goaways
