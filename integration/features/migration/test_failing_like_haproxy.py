"""HAProxy and its import get the same requests while servers are away, restart, recover, are slow, and are full."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from features.migration.both_balancers import both_balancers
from lab import Lan, wait_until
from support.proxy.peers import Server, Wire, plain, request_loop


def obedient(_server, wire, head, _body):
    """The path says what to do."""
    _, verb, *rest = head.first.split()[1].split("/")
    if verb == "drop":
        raise EOFError
    if verb == "sleep":
        time.sleep(float(rest[0]))
    wire.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")


class Patient:
    """A server whose health a test sets. It notes the times of each node's failed checks."""

    def __init__(self):
        self.is_well = True
        self.failed = {}

    def __call__(self, _server, wire, head, _body):
        fails = "/health" in head.first and not self.is_well
        if fails:
            self.failed.setdefault(wire.connection.getpeername()[0], []).append(time.monotonic())
        wire.send(f"HTTP/1.1 {'500 Ill' if fails else '200 OK'}\r\nContent-Length: 7\r\n\r\npatient")


def ask(lan, node, port, path="/", method="GET", fields="", body=""):
    """The status, and the body unless it is a balancer's own text. Status 0 stands for a connection that ended."""
    try:
        with lan.client.connect(node.address, port, timeout=15) as connection:
            wire = Wire(connection)
            wire.send(f"{method} {path} HTTP/1.1\r\nHost: h\r\nContent-Length: {len(body)}\r\n{fields}\r\n{body}")
            head, text = wire.response()
    except (ConnectionError, EOFError):
        return 0, b""
    return head.status, text if len(text) < 16 else b""


def together(lan, port, count=1, **request):
    """Sends `count` requests to each balancer at once, and returns the responses on which both agree."""
    with ThreadPoolExecutor(2 * count) as threads:
        running = [[threads.submit(ask, lan, node, port, **request) for _ in range(count)] for node in lan.nodes]
        theirs, ours = (sorted(each.result() for each in side) for side in running)
    assert ours == theirs
    return ours


OK, SORRY = (200, b"ok"), (503, b"site")


@pytest.fixture(scope="module")
def lan(afloat, tmp_path_factory):
    folder = tmp_path_factory.mktemp("failures")
    for name in ("site", "shop"):
        (folder / f"{name}.http").write_text(f"HTTP/1.0 503 Away\r\nContent-Length: 4\r\n\r\n{name}")
    with Lan(nodes=2, backends=1) as lan:
        lan.patient = Patient()
        behaviours = {9102: obedient, 9103: obedient, 9104: lan.patient}
        lan.servers = [Server(lan.backends[0], request_loop(answer), port) for port, answer in behaviours.items()]
        try:
            with both_balancers(afloat, lan, ["failures.cfg"], folder):
                wait_until(lambda: all(ask(lan, node, 109) == (200, b"patient") for node in lan.nodes), 30, "both balancers")
                yield lan
        finally:
            for server in lan.servers:
                server.close()


@pytest.mark.parametrize("port", [100, 101])
def test_an_upload_outlasts_a_restart_of_the_only_server(lan, port):
    with ThreadPoolExecutor(1) as thread:
        responses = thread.submit(together, lan, port, method="POST", body="x" * 100_000)
        time.sleep(0.7)
        server = Server(lan.backends[0], plain(b"ok"), 9101)
        try:
            assert responses.result() == [OK]
        finally:
            server.close()


@pytest.mark.parametrize("path, page", [("/", b"site"), ("/shop", b"shop")])
def test_a_stopped_application_shows_its_page(lan, path, page):
    assert together(lan, 102, path=path) == [(503, page)]


@pytest.mark.parametrize("port, responses", [(103, [OK, SORRY]), (104, [OK, OK]), (105, [(0, b"")] * 2)])
def test_only_redispatch_leaves_a_server_and_never_for_a_backup(lan, port, responses):
    assert together(lan, port, 2) == responses


@pytest.mark.parametrize("path, status", [("/sleep/2", 504), ("/drop", 502)])
def test_a_request_that_a_server_has_seen_is_not_repeated(lan, path, status):
    assert together(lan, 106, path=path, method="DELETE") == [(status, b"")]
    assert sum(head.first.startswith(f"DELETE {path} ") for server in lan.servers for head in server.heads) == 2


def test_the_queue_of_a_full_server_waits_as_long_as_a_connection_may_take(lan):
    assert together(lan, 107, 2, path="/sleep/1.5") == [OK, SORRY]


def test_clients_beyond_maxconn_are_served(lan):
    assert together(lan, 108, 6, path="/sleep/0.2") == [OK] * 6


def test_a_larger_buffer_admits_a_larger_head(lan):
    assert together(lan, 108, fields=f"Cookie: {'x' * 24_000}\r\n") == [OK]


def test_checks_keep_their_interval_and_an_unchecked_backup_serves_until_the_recovery(lan):
    lan.patient.is_well = False
    wait_until(lambda: all(len(lan.patient.failed.get(node.address, [])) >= 4 for node in lan.nodes), 20, "four failed checks")
    assert together(lan, 109) == [OK]
    lan.patient.is_well = True
    for times in lan.patient.failed.values():
        # Three intervals take 3 s, and 1.5 s with Afloat's own defaults.
        assert times[3] - times[0] > 2.2
    wait_until(lambda: all(ask(lan, node, 109) == (200, b"patient") for node in lan.nodes), 20, "the recovery", every=0.2)
