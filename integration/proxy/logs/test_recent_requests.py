"""`afloat errors`, `afloat explain request` and `afloat top --clients`. Clients go to n1, and the commands run on n2."""

import contextlib
import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab import Cluster, Lan, invariant, wait_until
from lab.zone import succeeded
from support.proxy.balancer_backends import Reader

SECRET = "marker7secret"
# The server has a request for /held, and may respond to it.
ARRIVED, RELEASED = threading.Event(), threading.Event()
LISTENER = """{bind: ["*:80"], pool: app, forwarded: {trust: [%s/32]}, routes: [
    {name: dead, match: {path_prefix: /dead}, pool: dead},
    {name: flood, match: {path_prefix: /flood}, respond: {status: 503}},
    {name: hidden, match: {path_prefix: /hidden}, pool: dead, log: no},
    {name: held, match: {path_prefix: /held}, pool: app, log: no},
    {name: limited, match: {path_prefix: /limited}, rate_limit: {requests: 1, every: 1h}, respond: {}}]}"""


def serve(connection):
    with connection, contextlib.suppress(EOFError, OSError):
        path = Reader(connection).head()[0].split()[1]
        if path.startswith("/slow"):
            time.sleep(1.1)
        if path.startswith("/held"):
            ARRIVED.set()
            RELEASED.wait(60)
        status, length = 500 if path.startswith(("/bug", "/held")) else 200, 100 if path.startswith("/cut") else 2
        connection.sendall(f"HTTP/1.1 {status} Word\r\nConnection: close\r\nContent-Length: {length}\r\n\r\nok".encode())


def accept(listener):
    with contextlib.suppress(OSError):
        while True:
            threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()


@pytest.fixture(scope="module")
def cluster():
    with Lan(nodes=2, backends=1) as lan, lan.backends[0].socket() as listener:
        host = lan.backends[0].address
        listener.bind((host, 8080))
        listener.listen()
        threading.Thread(target=accept, args=(listener,), daemon=True).start()
        made = Cluster(
            lan, backends=[SimpleNamespace(name="s1", address=f"{host}:8080")], heartbeat="100ms", listener=LISTENER % lan.client.address,
            listeners=['  db: {bind: ["*:5432"], mode: tcp, pool: dead}'], pool_options={"check": "none", "passive": "none"},
            pools=[f"  dead: {{servers: {{d1: {host}:1, d2: {host}:2}}, check: none, passive: none}}"],
            extra=["balancer: {threads: 1}"])
        try:
            succeeded(made["n1"].afloat("check", made["n1"].configuration))
            made.start()
            wait_until(lambda: (made["n2"].query("errors") or {}).get("missing") == [], 60, "both balancers", every=0.3)
            yield made
        finally:
            made.stop()


def ask(cluster, target, fields="", count=1, node=0):
    """The last response to `count` requests on one connection."""
    with cluster.lan.client.connect(cluster.lan.nodes[node].address, 80, timeout=30) as connection:
        head = f"GET {target} HTTP/1.1\r\nHost: test\r\n{fields}"
        connection.sendall((f"{head}\r\n" * (count - 1) + f"{head}Connection: close\r\n\r\n").encode("latin-1"))
        received = b""
        with contextlib.suppress(ConnectionResetError):
            while part := connection.recv(65536):
                received += part
    return "HTTP/1.1 " + received.decode("latin-1").rpartition("HTTP/1.1 ")[2]


def errors(cluster):
    return json.loads(output(cluster, "errors", "-n", "100", "--json"))["errors"]


def clients(cluster):
    return json.loads(output(cluster, "top", "--clients", "--once", "--json"))["clients"]


def output(cluster, *arguments):
    done = cluster["n2"].afloat(*arguments)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_the_id_of_an_error_page_leads_to_its_cause(cluster):
    page = ask(cluster, "/dead/cart", "X-Forwarded-For: 198.51.100.7\r\n")
    assert page.startswith("HTTP/1.1 502")
    text = output(cluster, "explain", "request", page.split()[-1])
    for words in ("failed with status 502: connection to server failed", "198.51.100.7 sent GET /dead/cart", "What to do",
                  "listener web on n1, route dead, pool dead", "d1 was tried: connection refused", "d2 was tried: connection refused"):
        assert words in text
    unknown = cluster["n2"].afloat("explain", "request", "0123456789abcdef")
    assert unknown.returncode == 1 and "no record of request 0123456789abcdef" in unknown.stderr


def test_failed_and_slow_requests_are_listed_and_good_ones_are_not(cluster):
    for target in ("/good", "/bug", "/cut", "/slow"):
        ask(cluster, target)
    ask(cluster, "/cut/large", f"Cookie: a={'x' * 5000}\r\n", node=1)
    with contextlib.suppress(ConnectionResetError), cluster.lan.client.connect(cluster.lan.nodes[0].address, 5432, timeout=30) as tcp:
        assert tcp.recv(1) == b""
    listed = errors(cluster)
    seen = {one.get("path", one["mode"]): (one["node"], one["kind"], one.get("status"), one["cause"]) for one in listed}
    assert seen["/bug"] == ("n1", "failed", 500, "complete")
    assert seen["/cut"] == ("n1", "failed", 200, "server_cut_off")
    assert seen["/cut/large"] == ("n2", "failed", 200, "server_cut_off")
    assert seen["/slow"] == ("n1", "slow", 200, "complete")
    assert seen["tcp"][:3] == ("n1", "failed", None)
    # A busy machine may make it slow.
    assert all(one["times_ms"]["first_byte"] >= 1000 for one in listed if one.get("path") == "/good")
    assert [one["time"] for one in listed] == sorted((one["time"] for one in listed), reverse=True)


def test_no_secret_appears_and_a_clients_text_stays_text(cluster):
    fields = "".join(f"{name}: {SECRET}\r\n" for name in ("Cookie", "Authorization", "User-Agent", "Referer", "X-Request-ID"))
    before = {one["id"] for one in errors(cluster)}
    for start in ("/dead", "/bug", "/cut", "/flood"):
        for rest in (f"/a?key={SECRET}", f"/b;jsessionid={SECRET}", f"/c%3Fkey={SECRET}", f"/d#{SECRET}", "/\x1b[2J", "/\xe2\x80\xae\xff"):
            ask(cluster, start + rest, fields)
        ask(cluster, f"http://user:{SECRET}@test{start}/g", fields)
    ask(cluster, f"/hidden/{SECRET}", fields)
    new = [one for one in errors(cluster) if one["id"] not in before]
    assert {one.get("path") for one in new} >= {None, "/dead/a", "/bug/b", "/cut/c", "/flood/a"}
    shown = json.dumps(new, ensure_ascii=False) + output(cluster, "errors", "-n", "100") + output(cluster, "top", "--clients", "--once")
    shown += output(cluster, "explain", "request", new[0]["id"])
    with invariant():
        assert SECRET not in shown
        assert all(" " <= character <= "~" or character in "\n…" for character in shown)


def test_a_flood_pushes_out_no_other_route_and_names_its_client(cluster):
    rare = ask(cluster, "/dead/rare").split()[-1]
    for _ in range(12):
        assert ask(cluster, "/flood", "X-Forwarded-For: 198.51.100.66\r\n", count=100).startswith("HTTP/1.1 503")
    assert rare in output(cluster, "errors")
    busiest = clients(cluster)[0]
    assert (busiest["client"], busiest["nodes"]) == ("198.51.100.66", ["n1"]) and 300 < busiest["requests"] < 4000


def test_a_quiet_client_is_counted_exactly_on_all_members_although_it_is_limited(cluster):
    # The workers go back to counting every request within two periods of a quarter second.
    time.sleep(1.5)
    for node in (0, 1):
        assert ask(cluster, "/limited", "X-Forwarded-For: 198.51.100.9\r\n", count=3, node=node).startswith("HTTP/1.1 429")
    (quiet,) = (one for one in clients(cluster) if one["client"] == "198.51.100.9")
    assert (quiet["requests"], quiet["nodes"]) == (6, ["n1", "n2"]) and 0.3 <= quiet["requests_per_second"] <= 0.6


def test_a_reload_that_removes_an_unlogged_route_exposes_no_path(cluster):
    log = Path(cluster["n1"].directory, "access.log")
    logged = {"extra": [*cluster.parts["extra"], f"log: {{access: {{to: {log}}}}}"]}
    cluster["n1"].write(cluster.configuration(**logged))
    succeeded(cluster["n1"].afloat("reload"))
    before = {one["id"] for one in errors(cluster)}
    with ThreadPoolExecutor() as pool:
        response = pool.submit(ask, cluster, f"/held/{SECRET}")
        assert ARRIVED.wait(30)
        without = "\n".join(line for line in cluster.parts["listener"].splitlines() if "held" not in line)
        cluster["n1"].write(cluster.configuration(listener=without, **logged))
        succeeded(cluster["n1"].afloat("reload"))
        RELEASED.set()
        assert response.result().startswith("HTTP/1.1 500")
    new = [one for one in errors(cluster) if one["id"] not in before]
    assert [one["status"] for one in new] == [500]
    ask(cluster, "/later")
    wait_until(lambda: "/later" in log.read_text(), 20, "a line of a later request")
    with invariant():
        assert SECRET not in json.dumps(new) + log.read_text()


def test_a_member_that_does_not_respond_is_named(cluster):
    """It comes last, since it stops n1."""
    cluster["n1"].stop()
    assert "n1 is not included: its agent did not respond" in output(cluster, "errors")
