"""Debian's HAProxy runs configurations on n1, Afloat runs their import on n2, and both get the same requests."""

import itertools
import json
import random
import ssl
from collections import Counter

import pytest

from features.migration.both_balancers import both_balancers
from lab import Lan, invariant, pki, wait_until
from support.proxy.peers import Server, Wire, request_loop

FILES = ["defaults.cfg", "rules.cfg", "pools.cfg"]
HOSTS = ["www.example.org", "WWW.Example.org", "example.org", "img.example.org", "shop.example.net", "notexample.net"]
PATHS = ["/", "/ping", "/login", "/login?q=1", "/admin", "/administrator", "/admin/open", "/api", "/api/", "/api/x?q=1",
         "/api/private/x", "/api/x.css", "/x.png", "/abcz", "/a%0az"]
FIELDS = ["", "User-Agent: a BOT\r\n", "User-Agent: bad\r\nUser-Agent: bot\r\n", "X-Key: one\r\n", "X-Key: zero, two\r\n",
          "X-Key: ones\r\nX-Secret: 1\r\n", "Cookie: a=b; beta=yes\r\n", "Cookie: notbeta=yes\r\nX-Secure: forged\r\n",
          "X-Forwarded-For: 203.0.113.1\r\nX-Forwarded-Proto: wss\r\nX-Forwarded-Port: 1\r\nVia: 1.1 cdn\r\nApi_Key: 1\r\n"]
MIRRORED = ["host", "x-key", "x-secure", "x-secret", "via", "api_key", *(f"x-forwarded-{end}" for end in ("for", "proto", "host", "port"))]
ANY_CERTIFICATE = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
ANY_CERTIFICATE.check_hostname = False
ANY_CERTIFICATE.verify_mode = ssl.CERT_NONE


def mirror(port):
    def answer(_server, wire, head, _body):
        seen = json.dumps([port, head.first, *(head.get(name) for name in MIRRORED)])
        status = "500 Broken" if port == 9001 and "/health" in head.first else "200 OK"
        wire.send(f"HTTP/1.1 {status}\r\nX-Powered-By: lab\r\nETag: \"1\"\r\nContent-Length: {len(seen)}\r\n\r\n{seen}")
    return request_loop(answer)


def ask(client, node, port, method="GET", host="h", path="/", fields=""):
    """The answer as far as both programs should agree on it; status 0 stands for a refused connection."""
    try:
        connection = client.connect(node.address, port, timeout=15)
        with ANY_CERTIFICATE.wrap_socket(connection, server_hostname=host) if port in (443, 8443) else connection as stream:
            wire = Wire(stream)
            wire.send(f"{method} {path} HTTP/1.1\r\nHost: {host}\r\nContent-Length: 0\r\n{fields}\r\n")
            head, body = wire.response(method)
    except (ConnectionError, ssl.SSLError, EOFError):
        return {"status": 0}
    answer = {name: head.get(name) for name in ("x-layer", "x-powered-by", "x-own", "set-cookie", "via")}
    answer |= {"status": head.status, "location": head.get("location").lower()}
    if body.startswith(b"["):
        answer["server"], *answer["seen"] = json.loads(body)
        answer["cache-control"] = head.get("cache-control")
    elif answer["x-own"]:
        answer["body"] = body
    return answer


def requests(lan, count):
    every = list(itertools.product(lan.clients, ["GET", "POST", "DELETE"], HOSTS, PATHS, FIELDS))
    return random.Random(count).sample(every, count)


@pytest.fixture(scope="module")
def lan(afloat, tmp_path_factory):
    folder = tmp_path_factory.mktemp("migration")
    with Lan(nodes=2, backends=1, clients=2) as lan:
        servers = [Server(lan.backends[0], mirror(port), port) for port in range(9001, 9005)]
        pki.self_signed("www.example.org").write(folder / "site.pem")
        (folder / "office.lst").write_text(f"# the office\n198.51.100.0/24\n{lan.clients[1].address}\n")
        (folder / "hosts.map").write_text("www.example.org a\nexample.org a\nimg.example.org b\n")
        try:
            with both_balancers(afloat, lan, FILES, folder) as (lan.agent, lan.report):
                wait_until(lambda: all(ask(lan.client, node, 80)["status"] == 200 for node in lan.nodes), 30, "both balancers")
                yield lan
        finally:
            for server in servers:
                server.close()


@pytest.mark.parametrize("port, count", [(80, 900), (81, 150), (443, 200), (82, 30), (83, 160), (84, 10), (86, 60), (87, 60),
                                         (88, 30), (8002, 3), (8443, 40)])
def test_the_same_requests_get_the_same_answers(lan, port, count):
    statuses = set()
    for client, *request in requests(lan, count):
        theirs, ours = (ask(client, node, port, *request) for node in lan.nodes)
        _, _, path, fields = request
        # Two general differences: responses behind the office's allow-lists are private, and /api is a spelling of a denied /api/.
        if ours.get("cache-control") == "private" and client is lan.clients[1]:
            ours["cache-control"] = ""
        if ours["status"] == 400 and path == "/api" and "User-Agent: bad" in fields:
            continue
        assert ours == theirs, (client, request)
        statuses.add(ours["status"])
    assert statuses >= {80: {200, 301, 302, 403, 405, 503}, 84: {0, 200}, 8443: {0, 200}}.get(port, {200})


def test_rules_that_cannot_be_carried_over_only_refuse_more(lan):
    for client, *request in requests(lan, 200):
        theirs, ours = (ask(client, node, 85, *request)["status"] for node in lan.nodes)
        with invariant():
            assert (ours, theirs) != (200, 403), request
        assert ours == 403 or ours == theirs == 200, request
    assert ask(lan.client, lan.nodes[1], 85, fields="X-Key: forged\r\n")["seen"][2] == ""
    assert Counter(note["kind"] for note in lan.report["notes"])["closed"] == 4
    assert "swordfish" not in json.dumps(lan.report)


@pytest.mark.parametrize("port, shares", [(90, {9002: 12, 9003: 4}), (91, {9002: 16})])
def test_checks_weights_and_backups_give_the_same_shares(lan, port, shares):
    for node in lan.nodes:
        wait_until(lambda: Counter(ask(lan.client, node, port).get("server") for _ in range(16)) == shares, 20, f"{node}", every=0.3)


def test_a_hello_check_takes_any_certificate(lan):
    wait_until(lambda: lan.agent.server_states("hello") == {"s1": "up"}, 20, "the check", every=0.3)


@pytest.mark.parametrize("port", [92, 93])
def test_clients_stay_with_their_servers(lan, port):
    for node in lan.nodes:
        first = ask(lan.client, node, port)
        assert first["cache-control"] == ("private" if port == 92 else "")
        cookie = f"Cookie: {first['set-cookie'].split(';')[0]}\r\n"
        assert {ask(lan.client, node, port, fields=cookie)["server"] for _ in range(6)} == {first["server"]}


def test_a_rate_limit_refuses_the_same_request(lan):
    for node in lan.nodes:
        assert [ask(lan.client, node, 94)["status"] for _ in range(5)] == [200, 200, 200, 429, 429]
