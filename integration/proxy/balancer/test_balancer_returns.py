"""Servers that return: only a new check brings them back, and their backups may have to give their clients up."""

import contextlib
import queue
import socket
import threading
import time

import pytest

from lab import invariant, wait_until
from support.proxy.balancer_backends import Client, cookie_of, http_backend, refusing
from support.proxy.balancer_harness import Balancer, cookie_affinity, http_check, listener, pool, server


@pytest.mark.parametrize("order", ["maint", "drain"])
def test_only_a_check_that_began_afterwards_brings_a_server_back(order: str) -> None:
    checks: queue.Queue[queue.Queue[int]] = queue.Queue()

    def by_hand(first: str, *_: object) -> tuple[int, str, bytes] | None:
        if "/healthz" not in first:
            return None
        status: queue.Queue[int] = queue.Queue()
        checks.put(status)
        return status.get(), "", b""

    servers = [server("a", http_backend("a", by_hand).at), server("b", http_backend("b").at)]
    app = pool("app", servers, check=http_check(timeout=20), affinity=cookie_affinity())
    with Balancer([listener("web", ["127.0.0.1:0"], "app")], [app]) as balancer, Client(balancer.port) as client:
        def names(fields: str = "") -> set[str]:
            return {client.get(fields=fields)[1]["server-name"] for _ in range(4)}

        checks.get(timeout=5).put(200)
        balancer.wait_up()
        cookies = {fields["server-name"]: cookie_of(fields) for _, fields, _ in (client.get(), client.get())}
        balancer.orders(("app", "a", order))
        balancer.wait_state("app", "a", order)
        earlier = checks.get(timeout=5)
        balancer.orders()
        balancer.wait_state("app", "a", "starting")
        earlier.put(200)
        checks.get(timeout=5).put(503)
        last = checks.get(timeout=5)
        assert names() == {"b"}
        assert names(f"Cookie: AFLOAT={cookies['a']}\r\n") == {"a" if order == "drain" else "b"}
        last.put(200)
        balancer.wait_up()
        assert names() == {"a", "b"}


def failback(regular: str, backup: str, mode: str, resets: bool, **options: object) -> Balancer:
    app = pool("app", [server("a", regular), server("z", backup, backup=True)], **options)
    return Balancer([listener("web", ["127.0.0.1:0"], "app", mode=mode)], [dict(app, onFailback="reset") if resets else app], threads=2)


@pytest.mark.parametrize("resets", [True, False])
@pytest.mark.parametrize("mode", ["tcp", "http"])
def test_a_backup_gives_its_connections_up_when_a_regular_server_returns(mode: str, resets: bool) -> None:
    health, arrived, ends = [503], threading.Semaphore(0), threading.Event()

    def held(first: str, *_: object) -> None:
        if "/held" in first:
            arrived.release()
            ends.wait(20)

    regular = http_backend("a", lambda first, *_: (health[0], "", b"") if "/healthz" in first else held(first))
    with failback(regular.at, http_backend("z", held).at, mode, resets, check=http_check()) as balancer:
        def hold() -> Client:
            client = Client(balancer.port)
            client.send("POST /held HTTP/1.1\r\nHost: t\r\nContent-Length: 0\r\n\r\n")
            assert arrived.acquire(timeout=5), "the request has reached no server"
            return client

        balancer.wait_state("app", "a", "down")
        balancer.wait_state("app", "z", "up")
        with hold() as early:
            balancer.weigh(("app", "z", 50))
            assert balancer.fresh_status() and balancer.fresh_status()
            assert balancer.server("app", "z")["connections"] == 1, "a backup that is needed keeps its clients"
            health[0] = 200
            balancer.wait_state("app", "a", "up")
            with hold() as late:
                balancer.weigh()
                balancer.fresh_status()
                ends.set()
                assert late.reader.response()[1]["server-name"] == "a"
            if resets:
                with pytest.raises(ConnectionResetError):
                    early.reader.response()
            else:
                assert early.reader.response()[1]["server-name"] == "z"


def test_an_ejected_server_gives_its_connections_up_to_the_backup() -> None:
    regular = http_backend("a")
    app = pool("app", [server("a", regular.at), server("z", http_backend("z").at, backup=True)], passive=(2, 10, 60, 100))
    app["passive"]["requireProof"] = False
    pools = [dict(app, onFailback="reset", onDown="reset")]
    with Balancer([listener("web", ["127.0.0.1:0"], "app", mode="tcp")], pools) as balancer, Client(balancer.port) as early:
        assert early.get()[1]["server-name"] == "a"
        regular.socket.shutdown(socket.SHUT_RDWR)

        def reaches_backup() -> bool:
            with contextlib.suppress(ConnectionError, EOFError), Client(balancer.port) as late:
                return late.get()[1]["server-name"] == "z"
            return False

        wait_until(reaches_backup, 10, "the ejection")
        with pytest.raises(ConnectionResetError):
            early.reader.response()


@pytest.mark.parametrize("mode, on_down", [("tcp", "reset"), ("tcp", "finish"), ("http", "reset")])
@pytest.mark.parametrize("order", ["drain", "maint"])
def test_a_drained_server_keeps_its_sessions_until_the_backup_takes_clients(order: str, mode: str, on_down: str) -> None:
    app = pool("app", [server(name, http_backend(name).at, backup=name == "z") for name in "abz"])
    pools = [dict(app, onFailback="reset", onDown=on_down)]
    with Balancer([listener("web", ["127.0.0.1:0"], "app", mode=mode)], pools) as balancer, Client(balancer.port) as early:
        def reaches(name: str) -> bool:
            with Client(balancer.port) as late:
                return all(late.get()[1]["server-name"] == name for _ in range(2))

        first = early.get()[1]["server-name"]
        other = "b" if first == "a" else "a"
        balancer.orders(("app", first, order))
        balancer.wait_state("app", first, order)
        wait_until(lambda: reaches(other), 10, "a client of the other regular server")
        assert early.get()[1]["server-name"] == (first if mode == "tcp" else other)
        balancer.orders(("app", first, order), ("app", other, order))
        balancer.wait_state("app", other, order)
        wait_until(lambda: reaches("z"), 10, "a client of the backup")
        try:
            reached = early.get()[1]["server-name"]
        except (ConnectionError, EOFError):
            reached = None
        with invariant():
            assert reached == ("z" if mode == "http" else first if on_down == "finish" else None)


@pytest.mark.parametrize("resets", [True, False])
def test_no_retry_reaches_such_a_backup_while_a_regular_server_is_up(resets: bool) -> None:
    with refusing() as closed, failback(closed, http_backend("z").at, "http", resets) as balancer, Client(balancer.port) as client:
        status = client.get()[0]
    with invariant():
        assert status == (502 if resets else 200)


def test_a_weight_brings_a_regular_server_back_too_and_the_backups_cookie_ends() -> None:
    with failback(http_backend("a").at, http_backend("z").at, "http", True, affinity=cookie_affinity()) as balancer:
        balancer.weigh(("app", "a", 0))
        balancer.wait_state("app", "z", "up")
        time.sleep(0.05)
        with Client(balancer.port) as client, Client(balancer.port) as upload:
            cookie = f"Cookie: AFLOAT={cookie_of(client.get()[1])}\r\n"
            assert client.get(fields=cookie)[1]["server-name"] == "z"
            upload.send("POST / HTTP/1.1\r\nHost: t\r\nContent-Length: 9\r\n\r\npart")
            balancer.wait(lambda: balancer.server("app", "z")["connections"] == 1, "the upload")
            balancer.weigh()
            with pytest.raises(ConnectionResetError):
                upload.reader.response()
            balancer.wait_state("app", "z", "backup")
            assert client.get(fields=cookie)[1]["server-name"] == "a"
