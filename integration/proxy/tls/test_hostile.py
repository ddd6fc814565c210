"""Clients that misuse TLS lose their own connection, and other clients of the same thread notice nothing."""

import contextlib
import random
import select
import ssl
import time

import pytest

from lab import wait_until
from support.proxy.peers import Wire, plain
from support.proxy.tls_peers import client_context, is_served, request
from support.proxy.tls_records import DATA, HANDSHAKE, Sealer, fragmented, pieces, record
from support.proxy.tls_site import Site

CONFIGURATION = """balancer: {threads: 1}
listeners:
  web: {bind: ["*:443"], pool: app, tls: {certificates: [$dir/www.pem]}}
  hasty: {bind: ["*:444"], pool: app, tls: {certificates: [$dir/www.pem], ports: [444]}, timeouts: {request_head: 500ms}}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
"""


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.serve(8080, plain())
        yield site.start(CONFIGURATION)


@pytest.fixture(autouse=True)
def _bystander(site):
    wire = site.prepare()
    assert is_served(wire)
    yield
    assert is_served(wire) and is_served(site.prepare())


def wait_for_end(wire):
    """Raises TimeoutError if the balancer keeps the connection."""
    Wire(wire.connection).rest()


@pytest.mark.parametrize("wants_reply", [False, True])
def test_a_few_key_updates_pass_and_a_flood_ends_the_connection(site, tmp_path, wants_reply):
    context = client_context()
    context.keylog_filename = tmp_path / "keys"
    wire = site.secure(context=context)
    sealer = Sealer(wire)

    def ask_after(updates):
        wire.connection.sendall(b"".join(sealer.key_update(wants_reply) for _ in range(updates)) + sealer.seal(DATA, request()))
        return wire.response()[0].status

    assert [ask_after(5) for _ in range(3)] == [200] * 3
    with pytest.raises((ConnectionError, EOFError, ssl.SSLError)):
        ask_after(1000)


def test_renegotiation_is_refused(site):
    output = site.s_client("-tls1_2", "-msg", typed="R\n")
    assert "RENEGOTIATING" in output and output.count("ServerHelloDone") == 1, output


def test_silence_at_any_point_before_the_request_meets_the_time_out(site):
    wires = [site.prepare(444) for _ in range(4)]
    for wire, count in zip(wires, (0, 3, 100, None), strict=True):
        wire.connection.sendall(wire.hello()[:count])
    for wire in [*wires, site.secure(444)]:
        wait_for_end(wire)


def test_a_dripping_client_hello_does_not_prolong_its_time(site):
    wire, began = site.prepare(444), time.monotonic()
    with contextlib.suppress(ConnectionError):
        for byte in pieces(wire.hello()[:100], 1):
            wire.connection.sendall(byte)
            if select.select([wire.connection], [], [], 0.1)[0]:
                break
    wait_for_end(wire)
    assert 0.3 < time.monotonic() - began < 8, "the limit is 0.5 s, and all drops would take 10 s"


def test_a_client_hello_in_small_records_and_segments_is_served(site, version):
    wire = site.prepare(context=client_context(version))
    records = fragmented(wire.hello(), 40)
    wire.send_apart(records, *range(1, len(records)), pause=0.0002)
    assert is_served(wire)


@pytest.mark.parametrize("size, passes", [(15000, True), (17000, False), (60000, False)])
def test_a_client_hello_may_have_16_kib(site, version, size, passes):
    context = client_context(version, alpn=["http/1.1"] + ["x" * 249] * (size // 250))
    assert is_served(site.prepare(context=context)) == passes


@pytest.mark.parametrize("data", [
    record(HANDSHAKE, b"\1\xff\xff\xff\3\3" + bytes(100)),
    record(HANDSHAKE, b"\1\1\0\0\3\3" + bytes(16000)) + record(HANDSHAKE, bytes(16000)),
    b"\x16\3\1\xff\xff" + bytes(100), record(HANDSHAKE, b"") * 5000, record(DATA, bytes(100)), b"SSH-2.0-OpenSSH_9.2\r\n",
], ids=["16 MiB announced", "half of 64 KiB", "record too long", "empty records", "data first", "ssh"])
def test_bytes_that_cannot_become_a_client_hello_end_the_connection(site, data):
    wire = site.connect(443)
    with contextlib.suppress(ConnectionError):
        wire.send(data)
    wait_for_end(wire)


def test_a_damaged_record_ends_the_connection_and_reaches_no_server(site, version):
    wire, before = site.secure(context=client_context(version)), len(site.servers[0].heads)
    damaged = bytearray(wire.seal(request()))
    damaged[-1] ^= 1
    wire.connection.sendall(damaged)
    wait_for_end(wire)
    assert len(site.servers[0].heads) == before


def test_damaged_and_abandoned_handshakes_leave_no_connection_behind(site):
    dice, context = random.Random(1), client_context(alpn=["h2", "http/1.1"])
    for place in range(300):
        wire = site.prepare(context=context)
        hello = bytearray(wire.hello())
        hello[place % len(hello)] ^= dice.randrange(1, 256)
        wire.connection.sendall(hello)
        wire.close()
    wait_until(lambda: sum(one["connections"] for one in site.agent.query("listeners")) == 1, 8, "the bystander as the only client")
