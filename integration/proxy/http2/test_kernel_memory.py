"""The kernel's memory for transfers to receivers that do not read."""

import contextlib
import ctypes
import os
import socket
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from lab import wait_until
from support.http2.frames import KIB, MIB
from support.http2.peer import dial
from support.proxy.tls_peers import answer, request
from support.proxy.tls_site import Site

CONFIGURATION = """listeners:
  web: {bind: ["*:80", "*:443"], tls: {certificates: [$dir/www.pem]}, pool: app}
  plain: {bind: ["*:81"], pool: app, routes: [{match: {path: /large}, static: {root: ROOT}}]}
  raw: {bind: ["*:82"], mode: tcp, pool: raw}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
  raw: {servers: {s1: $b1:8080}, check: none}
"""
SIZE, COUNT = 16 * MIB, 5
PIDFD_GETFD, SO_BUF_LOCK = 438, 72


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    root = tmp_path_factory.mktemp("large")
    for directory in [root, *list(root.parents)[:-2]]:
        directory.chmod(directory.stat().st_mode | 0o055)
    (root / "large").write_bytes(bytes(SIZE))
    with Site() as site:
        site.listen(8080)
        yield site.start(CONFIGURATION.replace("ROOT", str(root)))


def fill(senders):
    """Sends until no sender has got rid of anything for a while."""
    left, moved = dict.fromkeys(senders, SIZE), time.monotonic()
    while time.monotonic() < moved + 0.3:
        for wire in senders:
            with contextlib.suppress(BlockingIOError):
                wire.connection.setblocking(False)
                if count := wire.connection.send(bytes(min(left[wire], MIB)), socket.MSG_DONTWAIT):
                    left[wire], moved = left[wire] - count, time.monotonic()
        time.sleep(0.002)


def begin(site, kind):
    """Starts a transfer, and returns its senders."""
    if kind == "http2":
        dial(site).open("/")
    else:
        client = site.secure() if kind == "tls" else site.connect(82 if kind == "tcp" else 81)
        if kind == "upload":
            client.send(request(method="PUT", fields=f"Content-Length: {SIZE}\r\n"))
            site.accept(8080)
            return [client]
        client.send(request("/large" if kind == "static" else "/"))
        if kind == "static":
            client.head()
            return []
    server = site.accept(8080)
    server.head()
    server.send(f"HTTP/1.1 200 OK\r\nContent-Length: {SIZE}\r\n\r\n")
    return [server]


@pytest.mark.parametrize("kind", ["http", "tls", "http2", "tcp", "static", "upload"])
def test_a_stalled_transfer_holds_little(site, kind):
    try:
        fill([sender for _ in range(COUNT) for sender in begin(site, kind)])
        rows = [line.split() for line in site.lan.nodes[0].run("ss", "-Htn", "state", "established").stdout.splitlines()]
    finally:
        site.hang_up()
    received, unsent = (sum(int(row[column]) for row in rows) // COUNT for column in (0, 1))
    assert received + unsent > 32 * KIB
    assert unsent < 400 * KIB and received < 2 * MIB, (received, unsent)


@contextlib.contextmanager
def balancers_end(site, wire):
    """A duplicate of the balancer's socket at the other end of `wire`."""
    port, balancer = wire.connection.getpeername()[1], site.agent.balancer
    row = site.lan.nodes[0].run("ss", "-Htnp", "state", "established", f"sport = :{port}").stdout
    process = os.pidfd_open(balancer)
    descriptor = ctypes.CDLL(None).syscall(PIDFD_GETFD, process, int(row.split("fd=")[1].split(")")[0]), 0)
    os.close(process)
    with socket.socket(fileno=descriptor) as end:
        yield end


@pytest.mark.parametrize("fields", ["", "WWW-Authenticate: NTLM abcd\r\n"], ids=["pooled", "pinned"])
def test_a_window_limit_ends_with_its_response(site, fields):
    client = site.connect(81)
    client.connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16 * KIB)
    client.send(request())
    server = site.accept(8080)
    server.head()
    with balancers_end(site, server) as end, ThreadPoolExecutor(1) as threads:
        try:
            threads.submit(server.send, answer(bytes(MIB), fields))
            wait_until(lambda: end.getsockopt(socket.SOL_SOCKET, SO_BUF_LOCK), 10, "the window to be limited")
            client.head()
            for _ in range(MIB // (16 * KIB)):
                client.take(16 * KIB)
                time.sleep(0.002)
            wait_until(lambda: not end.getsockopt(socket.SOL_SOCKET, SO_BUF_LOCK), 5, "the limit to end")
        finally:
            server.connection.shutdown(socket.SHUT_RDWR)
    site.hang_up()
