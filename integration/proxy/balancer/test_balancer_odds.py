"""What single programs need: Docker's upgrade, a 426 with its protocol, checks of Postfix, urgent bytes, keepalives."""

import os
import re
import signal
import socket
import subprocess
import time

import pytest

from lab.signals import pause
from support.proxy.balancer_backends import Backend, Client, Reader, http_backend
from support.proxy.balancer_harness import Balancer, listener, pool, server, span, tcp_check


def front(backend, mode="http", pools=None, **options):
    item = dict(listener("web", ["127.0.0.1:0"], "app", mode=mode), **options)
    balancer = Balancer([item], [dict(pool("app", [server("s0", backend.at)]), **(pools or {}))])
    # A worker says that it is ready just before it takes over the listening sockets.
    time.sleep(0.05)
    return balancer


DOCKER = b"POST /exec/1/start HTTP/1.1\r\nHost: docker\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: 12\r\n\r\n"


def test_docker_gets_its_connection_behind_a_body():
    def behave(connection, _):
        reader = Reader(connection)
        _, fields = reader.head()
        assert fields["upgrade"] == "tcp" and reader.body(fields) == b'{"Tty":true}'
        connection.sendall(b"HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n$ ")
        connection.sendall(connection.recv(100).upper())

    with front(Backend(behave)) as balancer, Client(balancer.port) as client:
        client.send(DOCKER)
        time.sleep(0.1)
        client.send(b'{"Tty":true}')
        assert client.reader.head()[0].startswith("HTTP/1.1 101")
        assert client.reader.exactly(2) == b"$ "
        client.send(b"ls")
        assert client.reader.exactly(2) == b"LS"


def test_a_body_behind_an_offer_that_is_not_taken_is_nobodys_request():
    """A server that leaves it unread takes it for the next request: its answer must reach no other client."""

    def careless(connection, backend):
        reader = Reader(connection)
        while True:
            first, _ = reader.head()
            backend.requests.append(first)
            connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % len(first) + first.encode())

    smuggled = b"GET /smuggled HTTP/1.1\r\nHost: t\r\n\r\n"
    head = DOCKER.replace(b"Content-Length: 12", b"Content-Length: %d" % len(smuggled))
    with front(Backend(careless)) as balancer:
        for _ in range(10):
            with Client(balancer.port) as attacker, Client(balancer.port) as other:
                attacker.send(head + smuggled)
                assert attacker.reader.response()[2].startswith(b"POST")
                assert other.get("/own")[2].startswith(b"GET /own")


def test_a_426_names_what_is_required():
    answer = b"HTTP/1.1 426 Upgrade Required\r\nConnection: upgrade\r\nUpgrade: websocket\r\nContent-Length: 0\r\n\r\n"
    with front(http_backend("s", lambda *_: answer)) as balancer, Client(balancer.port) as client:
        for _ in range(2):
            status, fields, _ = client.get()
            assert (status, fields["upgrade"], fields["connection"]) == (426, "websocket", "upgrade")


def test_a_server_that_wants_to_know_its_client_is_up():
    """Postfix refuses "PROXY UNKNOWN"."""
    lines = []

    def postfix(connection, _):
        line = Reader(connection).until(b"\n").split()
        lines.append((line, connection.getpeername(), connection.getsockname()))
        if line[1:2] == [b"TCP4"]:
            connection.sendall(b"220 mail.example.org ESMTP\r\n")
            connection.recv(10)

    backend = Backend(postfix)
    item = dict(server("m1", backend.at), proxyHeader="v1")
    with Balancer([listener("smtp", ["127.0.0.1:0"], "mail", mode="tcp")],
                  [pool("mail", [item], check=tcp_check(expect=b"220 "))]) as balancer:
        balancer.wait_state("mail", "m1", "up")
        line, peer, own = lines[-1]
        assert line == [b"PROXY", b"TCP4", peer[0].encode(), own[0].encode(), b"%d" % peer[1], b"%d" % own[1]]


@pytest.mark.parametrize("side", ["client", "server"])
def test_data_behind_an_urgent_byte_waits_for_nothing(side):
    """The balancer is held for a moment, so that it finds all of it at once."""
    received = []

    def behave(connection, backend):
        backend.peer = connection
        while data := connection.recv(100):
            received.append(data)

    backend = Backend(behave)
    with front(backend, mode="tcp") as balancer, Client(balancer.port) as client:
        client.send(b"hello")
        deadline = time.monotonic() + 5
        while received != [b"hello"] and time.monotonic() < deadline:
            time.sleep(0.01)
        sender = client.socket if side == "client" else backend.peer
        pause(balancer.process.pid)
        sender.send(b"ab")
        sender.send(b"X", socket.MSG_OOB)
        sender.send(b"cd")
        time.sleep(0.1)
        os.kill(balancer.process.pid, signal.SIGCONT)
        if side == "server":
            assert client.reader.exactly(5) == b"abXcd"
            return
        while sum(map(len, received)) < 10 and time.monotonic() < deadline:
            time.sleep(0.01)
        assert b"".join(received) == b"helloabXcd"


def seconds_until_asked(*where):
    """What is left of the kernel's keepalive timer, as `ss` shows it: 59sec, 1min, 9.668ms."""
    command = ["ss", "-tnoH", "state", "established", *where]
    shown = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    found = re.search(r"timer:\(keepalive,(?:(\d+)min)?(?:(\d+)(?:sec|\.))?(?:\d+ms)?,", shown)
    assert found, shown
    return int(found.group(1) or 0) * 60 + int(found.group(2) or 0)


def test_silent_connections_are_asked_whether_they_live():
    backend = Backend(lambda connection, _: connection.recv(10))
    with front(backend, mode="tcp", keepalive=span(100), pools={"keepalive": span(50)}) as balancer, Client(balancer.port):
        time.sleep(0.3)
        assert 60 <= seconds_until_asked("sport", "=", f":{balancer.port}") <= 100
        assert 10 <= seconds_until_asked("dport", "=", f":{backend.port}") <= 50
