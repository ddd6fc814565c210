"""Placeholders, passwords, compression, canaries and client certificates behave alike in HAProxy and in its import."""

import base64
import gzip
import itertools
import json
import ssl
import subprocess

import pytest

from features.migration.both_balancers import both_balancers
from lab import Lan, invariant, pki, wait_until
from support.proxy.peers import Server, Wire, request_loop


def basic(credentials):
    return f"Authorization: Basic {base64.b64encode(credentials.encode()).decode()}\r\n"


PATHS = ["/", "/?v=2", "/?w=2&v=1", "/old?v=a%20b", "/admin", "/404", "/shop/hat/12?v=3", "/shop/hat/x"]
FIELDS = ["", "Cookie: a=b; plan=is-beta\r\nOrigin: https://example.org\r\n", "X-Client: 203.0.113.7\r\nX-Seen: forged\r\n",
          "X-Forwarded-For: 203.0.113.1\r\nAccept-Encoding: gzip\r\n",
          basic("anna:swordfish"), basic("bert:herring"), basic("anna:herring")]
MIRRORED = ["x-seen", "x-client", "x-forwarded-for", "x-forwarded-host", "authorization", "accept-encoding"]
HOSTS = ["www.example.org", "admin.example.org"]


def mirror(port):
    def answer(_server, wire, head, _body):
        seen = json.dumps([port, head.first, *(head.get(name) for name in MIRRORED)])
        fails = "/404" in head.first or ("/health" in head.first and head.get("x-seen") != "check")
        nonce = "X-Nonce: n1\r\n" if head.get("origin") else ""
        wire.send(f"HTTP/1.1 {'404 Not Found' if fails else '200 OK'}\r\nLocation: http://inner:8080/next?a=1\r\n{nonce}"
                  f"Content-Type: application/json\r\nContent-Length: {len(seen)}\r\n\r\n{seen}")
    return request_loop(answer)


def ask(lan, node, port, path="/", fields="", host="www.example.org:8080", tls=None):
    """The response as far as both programs should agree on it; status 0 stands for a refused connection."""
    try:
        connection = lan.client.connect(node.address, port, timeout=15)
        with tls.wrap_socket(connection, server_hostname=host) if tls else connection as stream:
            wire = Wire(stream)
            wire.send(f"GET {path} HTTP/1.1\r\nHost: {host}\r\n{fields}\r\n")
            head, body = wire.response()
    except (ConnectionError, ssl.SSLError, EOFError):
        return {"status": 0}
    response = {name: head.get(name) for name in ("location", "x-seen", "x-origin", "x-nonce", "content-encoding")}
    if head.status == 302:
        response["cache-control"] = head.get("cache-control")
    if head.status in (200, 404):
        response["body"] = json.loads(gzip.decompress(body) if response["content-encoding"] else body)
    return response | {"status": head.status, "realm": head.get("www-authenticate").split(",")[0]}


def agreed(lan, *request, **options):
    theirs, ours = (ask(lan, node, *request, **options) for node in lan.nodes)
    # A general difference: a response behind a password is private.
    if request[0] == 81 and "cache-control" in theirs:
        theirs["cache-control"] += ", private"
    assert ours == theirs, (request, options)
    return ours


def client(lan, user=None):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    if user:
        context.load_cert_chain(lan.folder / f"{user}.crt", lan.folder / f"{user}.key")
    return context


@pytest.fixture(scope="module")
def lan(afloat, tmp_path_factory):
    folder = tmp_path_factory.mktemp("site")
    for name, host in zip(("site", "admin"), HOSTS, strict=True):
        pki.self_signed(host).write(folder / f"{name}.pem")
    for user in ("anna", "bert"):
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={user}", "-keyout", f"{user}.key",
                        "-out", f"{user}.crt"], cwd=folder, check=True, capture_output=True)
    (folder / "clients.pem").write_text("".join(path.read_text() for path in folder.glob("*.crt")))
    (folder / "certificates.lst").write_text(
        f"{folder}/site.pem\n{folder}/admin.pem [verify required ca-file {folder}/clients.pem] admin.example.org\n")
    (folder / "404.http").write_text('HTTP/1.0 404 Not Found\r\nContent-Length: 6\r\n\r\n"page"')
    with Lan(nodes=2, backends=1) as lan:
        lan.folder = folder
        servers = [Server(lan.backends[0], mirror(port), port) for port in range(9001, 9004)]
        try:
            with both_balancers(afloat, lan, ["defaults.cfg", "site.cfg", "names.cfg"], folder) as (lan.agent, lan.report):
                wait_until(lambda: all(ask(lan, node, 80)["status"] == 200 for node in lan.nodes), 30, "both balancers")
                wait_until(lambda: lan.agent.server_states("checked") == {"y": "up", "z": "up"}, 20, "the checks", every=0.3)
                yield lan
        finally:
            for server in servers:
                server.close()


def test_nothing_is_lost_and_no_password_is_shown(lan):
    assert [note for note in lan.report["notes"] if note["kind"] not in ("changed", "needless")] == []
    assert "swordfish" not in json.dumps(lan.report)


@pytest.mark.parametrize("port, statuses", [(80, {200, 302, 404}), (81, {200, 302, 401}), (82, {200, 403, 404}), (83, {200, 404}),
                                            (84, {200, 404}), (86, {200, 401, 404}), (88, {200, 404})])
def test_the_same_requests_get_the_same_responses(lan, port, statuses):
    assert {agreed(lan, port, *request)["status"] for request in itertools.product(PATHS, FIELDS)} == statuses


@pytest.mark.parametrize("port", range(90, 98))
def test_paths_are_rewritten_alike(lan, port):
    for path in ["/", "/a", "/a/", "/a/x?q=1", "/ab", "/a-b.png?q=1", "/de/a/x", "/a-secret", "/a/secret", "/asecret", "/a-g%2Fp//x"]:
        assert agreed(lan, port, path)["status"] in (200, 302, 403)


def test_dot_segments_do_not_lead_around_a_password(lan):
    for node in lan.nodes:
        with invariant():
            assert ask(lan, node, 86, "/admin/../x")["status"] in (400, 401)


def test_a_canary_gets_its_share(lan):
    for node in lan.nodes:
        ports = [ask(lan, node, 85, fields=f"X-Client: 203.0.113.{last}\r\n")["body"][0] for last in range(200)]
        # The mean is 50, and the margin is five standard deviations.
        assert 20 <= ports.count(9002) <= 80


@pytest.mark.parametrize("port, statuses", [(443, [403, 200, 403] * 2), (444, [200, 200, 200, 0, 200, 200])])
def test_client_certificates_admit_the_same_clients(lan, port, statuses):
    cases = itertools.product(HOSTS, [None, "anna", "bert"])
    assert [agreed(lan, port, "/admin", host=host, tls=client(lan, user))["status"] for host, user in cases] == statuses


@pytest.mark.parametrize("cipher, status", [("ECDHE+AES128", 0), ("ECDHE+AES256+SHA384", 200)])
def test_the_same_ciphers_are_allowed(lan, cipher, status):
    context = client(lan)
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.set_ciphers(cipher)
    assert agreed(lan, 444, host=HOSTS[0], tls=context)["status"] == status


def test_servers_get_the_host_by_sni(lan):
    wait_until(lambda: lan.agent.server_states("first") == {"s": "up"}, 20, "the check over TLS", every=0.3)
    assert [agreed(lan, 87, host=host)["body"][0] for host in HOSTS] == [9002, 9003]
