"""Bytes that may share a packet do so, and no peer waits for a packet that is held back."""

import contextlib
import os
import signal
import socket
import struct
import time

import pytest

from lab.signals import pause
from support.proxy.tls_peers import SecureWire, answer, client_context, request, server_context
from support.proxy.tls_site import WWW, Site

CONFIGURATION = """balancer: {threads: 1}
listeners:
  web: {bind: ["*:80"], pool: plain}
  tunnel: {bind: ["*:81"], mode: tcp, pool: plain}
  to-tls: {bind: ["*:82"], pool: secure}
  tunnel-to-tls: {bind: ["*:83"], mode: tcp, pool: secure}
  https: {bind: ["*:443"], pool: plain, tls: {certificates: [$dir/www.pem]}}
  tls-tunnel: {bind: ["*:444"], mode: tcp, pool: plain, tls: {certificates: [$dir/www.pem], ports: [444]}}
pools:
  plain: {servers: {s1: $b1:8080}, check: none, passive: none, reuse: never}
  secure: {servers: {s1: $b1:8443}, check: none, passive: none, reuse: never, tls: {name: www.example.org, ca: $dir/root.crt}}
"""
# The kernel holds a packet back for 200 ms. A busy machine may take as long, so one quick try among these is enough.
HOLD_SECONDS, TRIES = 0.2, 20


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.listen(8080, 8443)
        yield site.start(CONFIGURATION)


def received(wire):
    """`tcpi_segs_in` and `tcpi_data_segs_in`: all packets that the socket has got, and those with bytes."""
    return struct.unpack_from("140xI8xI", wire.connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 156))


def happens(attempt):
    return any(attempt() for _ in range(TRIES))


@contextlib.contextmanager
def paused(site):
    balancer = site.agent.balancer
    pause(balancer)
    try:
        yield
    finally:
        os.kill(balancer, signal.SIGCONT)


def test_a_request_carries_the_last_ack_of_the_servers_handshake(site):
    def attempt():
        site.connect(80).send(request())
        server = site.accept(8080)
        server.head()
        return received(server) == (2, 1)

    assert happens(attempt)


def test_a_tunnels_last_bytes_carry_its_fin(site):
    def attempt():
        with paused(site):
            client = site.connect(81)
            client.send(b"question")
            client.connection.shutdown(socket.SHUT_WR)
        server = site.accept(8080)
        assert server.rest() == b"question"
        packets = received(server)
        server.send(b"response")
        server.close()
        assert client.take(8) == b"response" and not client.more()
        return packets == (2, 1)

    assert happens(attempt)


def test_a_request_shares_a_packet_with_the_end_of_the_servers_tls_handshake(site):
    def attempt():
        site.connect(82).send(request())
        server = SecureWire(site.accept(8443), server_context(WWW)).handshake(holds_last_flight=True)
        server.head()
        return received(server)[1] == 2

    assert happens(attempt)


def test_a_ticket_shares_a_packet_with_a_quick_response(site):
    def attempt():
        client = site.prepare().handshake(holds_last_flight=True)
        before = received(client)[1]
        client.send(request())
        server = site.accept(8080)
        server.head()
        server.send(answer())
        assert client.response()[1] == b"ok" and client.tls.session.has_ticket
        return received(client)[1] == before + 1

    assert happens(attempt)


def test_a_ticket_and_the_settings_of_http2_share_a_packet(site):
    def attempt():
        client = site.prepare(context=client_context(alpn=["h2"])).handshake(holds_last_flight=True)
        before = received(client)[1]
        client.send(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes.fromhex("000000 04 00 00000000"))
        client.until(bytes.fromhex("000000 04 01 00000000"))
        return client.tls.session.has_ticket and received(client)[1] == before + 1

    assert happens(attempt)


@pytest.mark.parametrize("port", [81, 83, 444])
def test_a_server_that_speaks_first_waits_for_no_packet(site, version, port):
    def attempt():
        began = time.monotonic()
        client = site.secure(port, client_context(version)) if port == 444 else site.connect(port)
        server = SecureWire(site.accept(8443), server_context(WWW, version)).handshake() if port == 83 else site.accept(8080)
        server.send(b"220 ready\r\n")
        assert client.until(b"\n") == b"220 ready\r\n"
        return time.monotonic() - began < HOLD_SECONDS

    assert happens(attempt)


def delayed_acks(process):
    """How many ACKs the node has sent only when their timer expired."""
    with open(f"/proc/{process}/net/netstat") as table:
        return int(dict(zip(table.readline().split(), table.readline().split(), strict=True))["DelayedACKs"])


def send_with_nagle(wire, data, cut):
    """The second part leaves only when the first is acknowledged."""
    wire.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 0)
    wire.connection.sendall(data[:cut])
    wire.connection.sendall(data[cut:])


def never_waits(site, exchange):
    """A busy machine hides the delay in some tries and causes it in others, so most tries decide."""
    balancer = site.agent.balancer

    def attempt():
        before = delayed_acks(balancer)
        exchange()
        after = delayed_acks(balancer)
        site.hang_up()
        return after == before

    return sum(attempt() for _ in range(TRIES)) > TRIES // 2


@pytest.mark.parametrize("port, cut", [(80, 5), (80, -2), (81, -2)])
def test_a_response_in_two_parts_waits_for_no_ack(site, port, cut):
    def exchange():
        with paused(site):
            client = site.connect(port)
            client.send(request())
        server = site.accept(8080)
        server.head()
        send_with_nagle(server, answer(), cut)
        assert client.response()[1] == b"ok"

    assert never_waits(site, exchange)


def test_a_servers_handshake_in_two_parts_waits_for_no_ack(site):
    context = server_context(WWW)

    def exchange():
        site.connect(82).send(request())
        server = SecureWire(site.accept(8443), context)
        server.incoming.write(server.connection.recv(65536))
        send_with_nagle(server, server.hello(), 100)
        server.handshake(holds_last_flight=True).head()

    assert never_waits(site, exchange)


@pytest.mark.parametrize("port, cut", [(443, 5), (443, -2), (444, -2)])
def test_a_request_that_begins_with_the_handshakes_end_waits_for_no_ack(site, port, cut):
    context, message = client_context(), request(method="PUT", fields="Content-Length: 2\r\n") + b"ok"

    def exchange():
        client = site.prepare(port, context).handshake(holds_last_flight=True)
        first = client.seal(message[:cut])
        send_with_nagle(client, first + client.seal(message[cut:]), len(first))
        server = site.accept(8080)
        server.head()
        assert server.take(2) == b"ok"

    assert never_waits(site, exchange)
