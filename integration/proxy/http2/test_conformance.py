"""Frames that any HTTP/2 server must take, and header blocks that it must refuse: the ground of h2spec's generic and HPACK cases.

HPACK_CASES may name a checkout of http2jp/hpack-test-case, whose requests are then replayed as each of its encoders wrote them.
"""

import json
import os
from pathlib import Path

import hpack
import pytest
from proxy.http2.application import serve_http1
from support.http2 import frames
from support.http2.frames import (
    END_HEADERS,
    END_STREAM,
    HAS_PRIORITY,
    INDEXING,
    NEVER_INDEXED,
    NEWEST,
    NOT_INDEXING,
    PADDED,
    Code,
    Kind,
    Setting,
    block,
    dependency,
    frame,
    headers,
    indexed,
    literal,
    padded,
    table_size,
)
from support.http2.peer import dial, greet
from support.proxy.tls_site import Site

CONFIGURATION = """listeners:
  web: {bind: ["*:80", "*:443"], pool: app, http2: yes, tls: {certificates: [$dir/www.pem], redirect: no}}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
"""
GET, POST = block(frames.request("/bytes/10")), block(frames.request("/", "POST"))
WHOLE = END_HEADERS | END_STREAM
USER_AGENT = 58
STORIES = os.environ.get("HPACK_CASES")
ENCODERS = sorted({path.parent.name for path in Path(STORIES).glob("*/story_*.json")} - {"raw-data"}) if STORIES else []


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.serve(8080, serve_http1)
        yield site.start(CONFIGURATION)


@pytest.fixture(params=["tls", "plain"])
def client(request, site):
    return dial(site) if request.param == "tls" else greet(site.connect(80))


def priority(stream=1, **options):
    return frame(Kind.PRIORITY, stream, dependency(**options))


def posted(*rest):
    return headers(1, POST, end=False) + b"".join(rest)


ANSWERED = {
    "GET": headers(1, GET),
    "HEAD": headers(1, block(frames.request("/bytes/10", "HEAD"))),
    "one DATA frame": posted(frame(Kind.DATA, 1, b"text", END_STREAM)),
    "several DATA frames": posted(frame(Kind.DATA, 1, b"te"), frame(Kind.DATA, 1, b"xt", END_STREAM)),
    "padded DATA": posted(frame(Kind.DATA, 1, padded(b"text"), END_STREAM | PADDED)),
    "trailers": posted(frame(Kind.DATA, 1, b"text"), headers(1, block([("x-sum", "1")]))),
    "padded HEADERS": frame(Kind.HEADERS, 1, padded(GET), WHOLE | PADDED),
    "HEADERS with a priority": frame(Kind.HEADERS, 1, dependency(weight=256) + GET, WHOLE | HAS_PRIORITY),
    "one CONTINUATION frame": headers(1, GET, size=len(GET) - 5),
    "several CONTINUATION frames": headers(1, GET, size=len(GET) // 4),
    "least weight first": priority(weight=1) + headers(1, GET),
    "most weight first": priority(weight=256) + headers(1, GET),
    "dependency first": priority(on=3) + headers(1, GET),
    "exclusive dependency first": priority(exclusive=True) + headers(1, GET),
    "priority of a later stream first": priority(3) + headers(1, GET),
    "unknown frame first": frame(Kind.UNKNOWN, 0, b"text") + headers(1, GET),
    "one change of the table's size": headers(1, table_size(128) + GET),
    "two changes of the table's size": headers(1, table_size(128) + table_size(4096) + GET),
}


@pytest.mark.parametrize("case", ANSWERED)
def test_a_request_is_answered_in_any_valid_framing(client, case):
    stream = client.new_stream()
    client.send(ANSWERED[case])
    assert client.outcome(stream).status == 200 and stream.is_whole
    assert "DATA" not in case or stream.body == b"text"


@pytest.mark.parametrize("state", ["idle", "open", "half closed", "closed"])
@pytest.mark.parametrize("one", [priority(), frames.credit(1, 1), frames.reset(1)], ids=["PRIORITY", "WINDOW_UPDATE", "RST_STREAM"])
def test_a_streams_state_decides_whether_a_frame_is_harmless(client, state, one):
    if state == "closed":
        client.ask()
    elif state != "idle":
        client.gives_credit = False
        client.configure({Setting.INITIAL_WINDOW_SIZE: 0})
        client.until(lambda: client.settings_acknowledged == 2)
        stream = client.open("/bytes/10", "POST", end=state == "half closed")
        stream.granted = 1
        client.until(lambda: state == "open" or stream.status)
    client.send(one)
    client.sync()
    is_harmless = state != "idle" or one == priority()
    assert [code for _, code in client.goaways] == ([] if is_harmless else [Code.PROTOCOL_ERROR]) and client.is_closed != is_harmless


def test_settings_and_pings_are_acknowledged(client):
    client.configure({Setting.HEADER_TABLE_SIZE: 4096, Setting.ENABLE_PUSH: 0, Setting.MAX_CONCURRENT_STREAMS: 100,
                      Setting.INITIAL_WINDOW_SIZE: 65535, Setting.MAX_FRAME_SIZE: 16384, Setting.MAX_HEADER_LIST_SIZE: 100})
    client.send(frame(Kind.PING, 0, b"8 bytes!"))
    client.until(lambda: client.settings_acknowledged == 2 and client.pongs == [b"8 bytes!"])


def test_a_goaway_of_the_client_is_no_error(client):
    client.send(frames.goaway(0))
    client.sync()
    assert all(code == Code.NO_ERROR for _, code in client.goaways)


def test_credit_of_the_connection_and_of_a_stream_lets_data_come(client):
    client.gives_credit = False
    stream = client.open("/bytes/65537")
    client.until(lambda: len(stream.body) == 65535)
    for count, order in ((65536, (stream, None)), (65537, (None, stream))):
        for one in order:
            client.sync()
            client.grant(1, one)
        client.until(lambda: len(stream.body) == count)
    assert client.outcome(stream).is_whole


# HPACK

@pytest.mark.parametrize("huffman", [False, True], ids=["raw", "Huffman"])
@pytest.mark.parametrize("name", [USER_AGENT, "user-agent"], ids=["indexed name", "new name"])
@pytest.mark.parametrize("form", [INDEXING, NOT_INDEXING, NEVER_INDEXED], ids=["indexing", "not indexing", "never indexed"])
def test_a_literal_field_reaches_the_server_and_enters_the_table_only_if_it_says_so(site, client, form, name, huffman):
    first, second = client.new_stream(), client.new_stream()
    client.send(headers(first.id, GET + literal(name, "lab/1.0", form, huffman)))
    assert client.outcome(first).status == 200 and site.servers[0].heads[-1].get("user-agent") == "lab/1.0"
    client.send(headers(second.id, GET + indexed(NEWEST)))
    if form == INDEXING:
        assert client.outcome(second).status == 200 and site.servers[0].heads[-1].get("user-agent") == "lab/1.0"
    else:
        client.wait_for_close()
        assert client.goaways[-1][1] == Code.COMPRESSION_ERROR


def test_a_field_of_the_static_table_reaches_the_server(site, client):
    stream = client.new_stream()
    client.send(headers(stream.id, GET + indexed(16)))
    assert client.outcome(stream).status == 200 and site.servers[0].heads[-1].get("accept-encoding") == "gzip, deflate"


def huffman_value(code):
    return literal("x-a", "")[:-1] + bytes([0x80 | len(code)]) + code


# The Huffman code of "a" is 00011, and that of the end of a string is thirty ones.
UNDECODABLE = {
    "index zero": GET + indexed(0),
    "index beyond the tables": GET + indexed(70),
    "name beyond the tables": GET + literal(70, "", INDEXING),
    "change of size behind a field": GET + table_size(1),
    "size above the setting": table_size(4097) + GET,
    "padding of more than seven bits": GET + huffman_value(b"\x1f\xff"),
    "padding of zeros": GET + huffman_value(b"\x18"),
    "end of string within the string": GET + huffman_value(b"\x1f\xff\xff\xff\xe3"),
    "string cut short": GET + literal("x-a", "text")[:-1],
}


@pytest.mark.parametrize("case", UNDECODABLE)
def test_a_block_that_cannot_be_decoded_ends_the_connection(site, client, case):
    before = len(site.servers[0].heads)
    client.send(headers(client.new_stream().id, UNDECODABLE[case]))
    client.wait_for_close()
    assert client.goaways[-1][1] == Code.COMPRESSION_ERROR and len(site.servers[0].heads) == before


def replay(site, client, cases):
    """Most recorded requests have a `connection` field, so the balancer must decode and refuse them. A twin without that field
    follows each one. It refers to the entries that the recorded blocks have put into the table, and so shows them to the server."""
    mirror = hpack.Decoder()

    def arrives(wire, fields):
        stream, size = client.new_stream(), int(dict(fields).get("content-length", 0))
        client.send(headers(stream.id, wire, end=not size), frame(Kind.DATA, stream.id, bytes(size), END_STREAM) if size else b"")
        if client.outcome(stream).status != 200:
            return False
        seen = site.servers[0].heads[-1]
        for name in dict(fields).keys() - {":scheme"}:
            assert seen.get(name) == ("; " if name == "cookie" else ", ").join(value for key, value in fields if key == name)
        return True

    def reference(name, value):
        index, _, known = mirror.header_table.search(name.encode(), value.encode()) or (0, None, None)
        return literal(name, value) if known is None else indexed(index)

    for case in cases:
        wire, fields = bytes.fromhex(case["wire"]), [pair for one in case["headers"] for pair in one.items()]
        mirror.decode(wire)
        twin = sorted((pair for pair in fields if pair[0] != "connection"), key=lambda pair: pair[0][0] != ":")
        assert arrives(wire, fields) == (twin == fields), case
        assert arrives(b"".join(reference(*pair) for pair in twin), twin), case


@pytest.mark.skipif(not STORIES, reason="HPACK_CASES is not set to a checked-out http2jp/hpack-test-case")
@pytest.mark.parametrize("encoder", ENCODERS)
def test_recorded_requests_are_decoded_as_their_encoder_meant_them(site, encoder):
    stories = [json.loads(path.read_text())["cases"] for path in sorted(Path(STORIES, encoder).glob("story_*.json"))]
    requests = [cases for cases in stories if any(":method" in one for one in cases[0]["headers"])]
    assert requests
    for cases in requests:
        replay(site, greet(site.connect(80)), cases)
