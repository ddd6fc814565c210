"""Last answers arrive whatever the client still sends, and requests that cannot be repeated meet no forgotten connection."""

import contextlib
import socket
import threading
import time

import pytest

from support.proxy.balancer_backends import Backend, Client, Reader, http_backend
from support.proxy.balancer_harness import Balancer, listener, pool, server

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nfirst"


def front(backend, options=None, **rest):
    return Balancer([listener("web", ["127.0.0.1:0"], "app", **rest)], [pool("app", [server("s0", backend.at)], **(options or {}))])


def write_then_read(port, head, size):
    """As most libraries do: the status, once all has been written."""
    with socket.create_connection(("127.0.0.1", port), 20) as connection:
        connection.sendall(head)
        part = b"x" * (1 << 20)
        for _ in range(size >> 20):
            connection.sendall(part)
        data = connection.makefile("rb").read()
        return data.split(b" ")[1]


def test_who_uploads_too_much_sees_why():
    with front(http_backend("s"), body_size=1 << 20) as balancer:
        head = b"POST / HTTP/1.1\r\nHost: t\r\nContent-Length: %d\r\n\r\n" % (64 << 20)
        assert [write_then_read(balancer.port, head, 64 << 20) for _ in range(3)] == [b"413"] * 3
        chunked = b"POST / HTTP/1.1\r\nHost: t\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n" % (32 << 20)
        assert write_then_read(balancer.port, chunked, 32 << 20) == b"413"


@pytest.mark.parametrize(
    "head, status", [(b"POST / HTTP/1.1\r\n\r\n", b"400"), (b"POST / HTTP/1.1\r\nHost: t\r\nX: " + b"x" * 20_000, b"431")])
def test_a_refused_head_is_answered_though_more_comes(head, status):
    with front(http_backend("s")) as balancer:
        assert write_then_read(balancer.port, head, 16 << 20) == status


def test_a_client_beyond_the_limit_of_connections_sees_why():
    with front(http_backend("s"), connections=1) as balancer, Client(balancer.port) as client:
        assert client.get()[0] == 200
        head = b"POST / HTTP/1.1\r\nHost: t\r\nContent-Length: %d\r\n\r\n" % (16 << 20)
        assert write_then_read(balancer.port, head, 16 << 20) == b"503"
        assert client.get()[0] == 200


def test_a_servers_early_answer_reaches_who_writes_first():
    def refusing(connection, _):
        Reader(connection).head()
        connection.sendall(b"HTTP/1.1 403 No\r\nConnection: close\r\nContent-Length: 300000\r\n\r\n" + b"n" * 300_000)
        connection.shutdown(socket.SHUT_WR)
        while connection.recv(1 << 20):
            pass

    with front(Backend(refusing)) as balancer:
        head = b"POST / HTTP/1.1\r\nHost: t\r\nContent-Length: %d\r\n\r\n" % (32 << 20)
        assert write_then_read(balancer.port, head, 32 << 20) == b"403"


def test_a_whole_answer_outlives_the_one_behind_it():
    """Of two requests sent at once the second is cut off, before the client reads."""

    def behave(connection, backend):
        reader = Reader(connection)
        for _ in range(2):
            first, _ = reader.head()
            if "/second" in first:
                connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf")
                time.sleep(0.1)
                return
            connection.sendall(OK)

    with front(Backend(behave)) as balancer:
        for _ in range(5):
            with Client(balancer.port) as client:
                client.send(b"GET /first HTTP/1.1\r\nHost: t\r\n\r\nGET /second HTTP/1.1\r\nHost: t\r\n\r\n")
                time.sleep(0.5)
                assert client.reader.response()[2] == b"first"
                with pytest.raises((EOFError, ConnectionResetError)):
                    client.reader.response()


def test_nobody_lingers_by_single_bytes():
    with front(http_backend("s")) as balancer, Client(balancer.port, timeout=20) as client:
        client.send(b"nonsense\r\n\r\n")
        assert client.reader.head()[0].split()[1] == "400"
        began = time.monotonic()
        with contextlib.suppress(OSError):
            while time.monotonic() - began < 20:
                client.send(b"x")
                time.sleep(0.2)
        assert 3 < time.monotonic() - began < 15


def test_a_stop_does_not_wait_long_for_who_lingers_already():
    with front(http_backend("s")) as balancer, Client(balancer.port) as client:
        client.send(b"nonsense\r\n\r\n")
        assert client.reader.head()[0].split()[1] == "400"
        began = time.monotonic()
        balancer.shutdown(20)
        assert balancer.process.wait(20) == 0
        assert time.monotonic() - began < 3.5


def test_a_stop_does_not_wait_long_for_who_has_asked_nothing():
    """As browsers connect before they know what for."""
    with front(http_backend("s")) as balancer, Client(balancer.port) as client:
        balancer.wait(lambda: balancer.status and balancer.listener("web")["connections"] == 1, "a connection")
        began = time.monotonic()
        balancer.shutdown(20)
        assert balancer.process.wait(20) == 0
        assert time.monotonic() - began < 5
        assert client.reader.more() == b"", "no reset"


@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_a_body_that_is_still_to_come_goes_over_a_connection_of_this_second(method):
    """The server forgets each connection after a second, and resets what comes then."""

    def forgetful(connection, backend):
        reader = Reader(connection)
        connection.settimeout(1)
        while True:
            try:
                _, fields = reader.head()
            except TimeoutError:
                break
            connection.settimeout(10)
            backend.requests.append(reader.body(fields))
            connection.sendall(OK)
            connection.settimeout(1)
        # Silently: only the next request learns of it.
        connection.settimeout(10)
        reader.more()
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")

    backend = Backend(forgetful)
    body = b"b" * 100_000
    with front(backend) as balancer, Client(balancer.port) as client:
        for _ in range(2):
            assert client.get()[0] == 200
            time.sleep(1.3)
            client.send(f"{method} / HTTP/1.1\r\nHost: t\r\nContent-Length: {len(body)}\r\n\r\n")
            threading.Timer(0.1, client.send, [body]).start()
            assert client.reader.response()[0] == 200
            assert backend.requests[-1] == body
            time.sleep(1.3)
