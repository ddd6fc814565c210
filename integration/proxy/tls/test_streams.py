"""Bytes through a balancer with TLS on either side or both: records in slow readers, and the ways in which a stream ends.

The test plays both client and server. With TLS_EVERY_CUT=1 two-part messages are cut at each of their offsets, which takes minutes.
"""

import os
import signal
import socket
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import wait_until
from lab.signals import pause
from support.proxy.tls_peers import CutError, SecureWire, answer, client_context, request, server_context
from support.proxy.tls_records import pieces
from support.proxy.tls_site import WWW, Site

CONFIGURATION = """balancer: {threads: 1}
listeners:
  a: {bind: ["*:1000", "*:1001"], pool: plain, tls: {certificates: [$dir/www.pem], ports: [1001], redirect: no}}
  b: {bind: ["*:1002", "*:1003"], pool: secure, tls: {certificates: [$dir/www.pem], ports: [1003], redirect: no}}
  c: {bind: ["*:2000", "*:2001"], mode: tcp, pool: plain, tls: {certificates: [$dir/www.pem], ports: [2001]}}
  d: {bind: ["*:2002", "*:2003"], mode: tcp, pool: secure, tls: {certificates: [$dir/www.pem], ports: [2003]}}
pools:
  plain: {servers: {s1: $b1:8080}, check: none, passive: none}
  secure: {servers: {s1: {address: $b1:8443, tls: {name: www.example.org, ca: $dir/root.crt}}}, check: none, passive: none}
"""
# The sides that speak TLS, and the last digit of their port.
SIDES = {"client": 1, "server": 2, "both": 3}
BODY = os.urandom(65536)
# A message takes well under a millisecond. A timer's help would be late at every attempt, a busy machine only at some.
PROMPT_SECONDS = 0.03
ATTEMPTS = 10

each_mode = pytest.mark.parametrize("mode", ["http", "tcp"])
each_sender = pytest.mark.parametrize("sender", ["client", "server"])
each_side = pytest.mark.parametrize("secure", SIDES)


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.listen(8080, 8443)
        yield site.start(CONFIGURATION)


class Passage:
    """A client's connection and its server's, after a first exchange. Bodies go from `source` to `sink`."""

    def __init__(self, site, mode, secure, sender, version="1.3"):
        port = {"http": 1000, "tcp": 2000}[mode] + SIDES[secure]
        self.client = site.connect(port) if secure == "server" else site.secure(port, client_context(version))
        self.client.send(request())
        self.server = site.accept(8080) if secure == "client" else SecureWire(site.accept(8443), server_context(WWW, version)).handshake()
        self.server.head()
        self.server.send(answer())
        self.client.response()
        self.source, self.sink = (self.client, self.server) if sender == "client" else (self.server, self.client)

    def message(self, body):
        """The source's next message. A server gets its request first."""
        if self.source is self.client:
            return request(fields=f"Content-Length: {len(body)}\r\n", method="PUT") + body
        self.ask()
        return answer(body)

    def ask(self):
        self.client.send(request())
        self.server.head()

    def complete(self):
        if self.source is self.client:
            self.server.send(answer())
            self.client.response()

    def carry(self, cuts, record_size=16384, pause=0.0003):
        """Sends BODY in records, with pauses at `cuts`; returns the seconds from the last byte's departure to its arrival."""
        records = b"".join(map(self.source.seal, pieces(self.message(BODY), record_size)))
        self.source.send_apart(records, *(cut for cut in cuts if cut < len(records)), pause=pause)
        sent = time.monotonic()
        assert self.sink.body(self.sink.head()) == BODY
        seconds = time.monotonic() - sent
        self.complete()
        return seconds

    def is_prompt(self, cuts, **options):
        return any(self.carry(cuts, **options) < PROMPT_SECONDS for _ in range(ATTEMPTS))


def end(wire, last=b""):
    """The regular end of one direction."""
    if isinstance(wire, SecureWire):
        wire.notify(last)
    else:
        wire.send(last)
        wire.connection.shutdown(socket.SHUT_WR)


def read_to_end(wire):
    """Unlike `Wire.rest`, it raises at a reset."""
    while wire.more():
        pass
    return wire.buffer


@each_sender
@pytest.mark.slow
def test_64_kib_of_records_arrive_byte_by_byte(site, sender):
    # The first record must be whole within a second: after that, an upload gets a new connection to the server.
    assert Passage(site, "http", sender, sender).is_prompt(range(1, 68000), record_size=1000, pause=1e-6)


@each_mode
@each_sender
def test_64_kib_of_records_in_two_parts_arrive_without_a_timer(site, mode, sender):
    passage = Passage(site, mode, sender, sender)
    sealed_size = 16384 + 22
    edges = [*range(0, 66000, sealed_size), 16384, 65536]
    cuts = {edge + distance for edge in edges for distance in range(-20, 21)} | {*range(1, 65536, 509), *range(65536, 65750)}
    for cut in range(1, 65750) if os.environ.get("TLS_EVERY_CUT") else sorted(cut for cut in cuts if cut > 0):
        assert passage.is_prompt([cut]), f"cut at {cut}"


@each_mode
@each_sender
def test_records_of_any_size_in_one_write_arrive_without_a_timer(site, version, mode, sender):
    passage = Passage(site, mode, "both", sender, version)
    for size in (16384, 16383, 16384 - 22, 4096, 1000, 50):
        assert passage.is_prompt([], record_size=size), f"records of {size} bytes"


@each_mode
@each_sender
def test_unfinished_records_of_several_connections_stay_apart(site, mode, sender):
    # In mode http each passage keeps its exchange open, so that the next one needs a server's connection of its own.
    started = []
    for _ in range(5):
        passage, body = Passage(site, mode, "both", sender), os.urandom(60000)
        records = passage.source.seal(passage.message(body))
        passage.source.connection.sendall(records[:20000])
        started.append((passage, body, passage.sink.head(), records))
    for start in range(20000, 61000, 7000):
        for passage, _, _, records in started:
            passage.source.connection.sendall(records[start:start + 7000])
        time.sleep(0.005)
    assert all(passage.sink.body(head) == body for passage, body, head, _ in started)


@each_mode
@each_side
@each_sender
def test_a_slow_reader_holds_back_a_large_body_and_gets_all_of_it(site, mode, secure, sender):
    passage, body = Passage(site, mode, secure, sender), os.urandom(1_000_003) * 24
    passage.sink.connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 131072)
    with ThreadPoolExecutor() as threads:
        sending = threads.submit(list, map(passage.source.send, pieces(passage.message(body), 1 << 20)))
        passage.sink.head()
        time.sleep(0.2)
        assert not sending.done(), "the balancer took more than the kernel's buffers hold"
        for piece in pieces(body, 200_000):
            assert passage.sink.take(len(piece)) == piece
            time.sleep(0.001)
        sending.result()
    passage.complete()


@each_side
@each_sender
def test_mode_tcp_passes_a_half_close_on(site, version, secure, sender):
    passage = Passage(site, "tcp", secure, sender, version)
    end(passage.source, BODY)
    assert read_to_end(passage.sink) == BODY
    end(passage.sink, BODY[::-1])
    assert read_to_end(passage.source) == BODY[::-1]


@each_side
@each_sender
def test_a_half_close_waits_behind_the_bytes_of_a_slow_reader(site, secure, sender):
    passage = Passage(site, "tcp", secure, sender)
    with ThreadPoolExecutor() as threads:
        sending = threads.submit(end, passage.source, BODY * 100)
        time.sleep(0.1)
        assert all(passage.sink.take(len(BODY)) == BODY for _ in range(100)) and read_to_end(passage.sink) == b""
        sending.result()


@pytest.mark.parametrize("secure, sender", [("client", "client"), ("server", "server"), ("both", "client"), ("both", "server")])
def test_in_mode_tcp_a_bare_fin_is_a_cut(site, secure, sender):
    passage = Passage(site, "tcp", secure, sender)
    passage.source.connection.shutdown(socket.SHUT_WR)
    with pytest.raises((CutError, ConnectionResetError)):
        read_to_end(passage.sink)


def test_in_mode_tcp_a_cut_comes_behind_the_last_byte(site):
    passage = Passage(site, "tcp", "client", "client")
    passage.source.send(bytes(300_000))
    passage.source.connection.shutdown(socket.SHUT_WR)
    time.sleep(0.2)
    with pytest.raises(ConnectionResetError):
        while passage.sink.more():
            pass
    assert len(passage.sink.buffer) == 300_000


def test_in_mode_tcp_a_cut_does_not_wait_for_a_server_that_has_gone(fresh):
    fresh.listen(8080)
    passage = Passage(fresh.start(CONFIGURATION), "tcp", "client", "client")
    passage.server.close()
    assert passage.client.rest() == b""
    passage.client.send("QUIT")
    passage.client.close()
    wait_until(lambda: not any(one["connections"] for one in fresh.agent.query("listeners")), 10, "the tunnel's end")


@each_side
def test_in_mode_tcp_the_server_may_speak_first(site, version, secure):
    port = 2000 + SIDES[secure]
    client = site.connect(port) if secure == "server" else site.secure(port, client_context(version))
    server = site.accept(8080) if secure == "client" else SecureWire(site.accept(8443), server_context(WWW, version)).handshake(True)
    server.send("220 ready\r\n")
    assert client.until(b"\n") == b"220 ready\r\n"


@each_side
def test_an_answer_without_a_length_is_whole_at_a_regular_end(site, version, secure):
    passage = Passage(site, "http", secure, "server", version)
    passage.ask()
    end(passage.server, b"HTTP/1.1 200 OK\r\n\r\n" + BODY)
    assert passage.client.response()[1] == BODY


@pytest.mark.parametrize("secure", ["server", "both"])
def test_an_answer_without_a_length_is_cut_without_close_notify(site, version, secure):
    passage = Passage(site, "http", secure, "server", version)
    passage.ask()
    passage.server.send(b"HTTP/1.1 200 OK\r\n\r\nthe first half")
    head = passage.client.head()
    passage.server.close()
    with pytest.raises((ConnectionError, EOFError)):
        passage.client.body(head) if "transfer-encoding" in head.fields else read_to_end(passage.client)


@pytest.mark.parametrize("whole", [answer(BODY), b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n10000\r\n%b\r\n0\r\n\r\n" % BODY],
                         ids=["counted", "chunked"])
def test_an_answer_with_a_length_needs_no_close_notify(site, version, whole):
    passage = Passage(site, "http", "server", "server", version)
    passage.ask()
    passage.server.send(whole)
    passage.server.close()
    assert passage.client.response()[1] == BODY


def test_a_large_batch_of_whole_and_partial_messages_is_served(fresh):
    def in_one_batch(wires, message):
        records = [wire.seal(message(number)[:9]) + wire.seal(message(number)[9:]) for number, wire in enumerate(wires)]
        pause(balancer)
        try:
            for number, wire in enumerate(wires):
                wire.connection.sendall(records[number][:2 * number])
        finally:
            os.kill(balancer, signal.SIGCONT)
        time.sleep(0.1)
        for number, wire in enumerate(wires):
            wire.connection.sendall(records[number][2 * number:])

    fresh.listen(8443)
    balancer, context = fresh.start(CONFIGURATION).agent.balancer, server_context(WWW)
    clients, servers = [fresh.secure(1000 + SIDES["both"]) for _ in range(80)], []
    for client in clients:
        client.send(request())
        servers.append(SecureWire(fresh.accept(8443), context).handshake())
        servers[-1].head()
    in_one_batch(servers, lambda number: answer(b"%d" % number))
    assert [int(client.response()[1]) for client in clients] == list(range(80))
    in_one_batch(clients, lambda _: request())
    assert all(server.head() for server in servers)
