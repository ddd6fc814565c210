"""Connections to a TLS server that the test plays: late tickets, stray bytes, failed handshakes, and reloads that change `tls`."""

import time

import pytest

from lab import pki, wait_until
from support.proxy.peers import Wire, plain
from support.proxy.tls_peers import CLIENTS, NAME, SecureWire, answer, get, request, secured, server_context
from support.proxy.tls_records import DATA, HANDSHAKE, Sealer
from support.proxy.tls_site import WWW, Site

TRUSTING = "{name: www.example.org, ca: $dir/root.crt}"


def configuration(tls=TRUSTING, threads=1, keys="", servers=""):
    return f"""balancer: {{threads: {threads}}}
listeners:
  web: {{bind: ["*:80"], pool: app}}
pools:
  app:
    servers: {{s1: {{address: $b1:8443, tls: {tls}{keys}}}{servers}}}
    check: none
    passive: none
    timeouts: {{connect: 1s}}
"""


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.listen(8443)
        yield site.start(configuration())


def exchange(site, server=None, context=None):
    """One request. It must come over `server`, or else over a new connection, which is returned."""
    client = site.connect(80)
    client.send(request())
    server = server or SecureWire(site.accept(8443), context or server_context(WWW)).handshake()
    server.head()
    server.send(answer())
    assert client.response()[1] == b"ok"
    return server


@pytest.mark.parametrize("cut", [3, 30, 9999])
def test_late_tickets_do_not_end_an_idle_connection(site, tmp_path, cut):
    context = server_context(WWW)
    context.num_tickets, context.keylog_filename = 0, tmp_path / "keys"
    server = exchange(site, context=context)
    sealer = Sealer(server, sent_records=1)
    # NewSessionTicket: lifetime, age_add, a nonce of one byte, a ticket of 32 bytes, no extensions.
    ticket = (3600).to_bytes(4) + bytes(4) + b"\1n\0\x20" + bytes(32) + b"\0\0"
    client = site.connect(80)
    for _ in range(2):
        server.send_apart(sealer.seal(HANDSHAKE, b"\4" + len(ticket).to_bytes(3) + ticket), cut)
        time.sleep(0.05)
        client.send(request())
        server.head()
        server.connection.sendall(sealer.seal(DATA, answer()))
        assert client.response()[1] == b"ok"


@pytest.mark.parametrize("event", ["answer", "close_notify", "plain text"])
def test_anything_else_ends_an_idle_connection(site, event):
    server = exchange(site)
    if event == "close_notify":
        server.notify()
    else:
        server.connection.sendall(server.seal(answer(b"stray")) if event == "answer" else answer(b"stray"))
    Wire(server.connection).rest()
    exchange(site)


def test_a_record_behind_an_answer_reaches_no_other_client(site):
    server, client = exchange(site), site.connect(80)
    client.send(request())
    server.head()
    server.connection.sendall(server.seal(answer()) + server.seal(answer(b"stray")))
    assert client.response()[1] == b"ok"
    exchange(site)


def test_plain_text_before_the_handshake_gives_502(fresh):
    heard = []

    def intrude(_server, wire):
        wire.send(answer(b"injected"))
        heard.append(wire.rest())

    fresh.serve(8443, intrude)
    head, body = get(fresh.start(configuration()).connect(80), "/secret")
    assert head.status == 502 and b"injected" not in body
    assert b"/secret" not in b"".join(wait_until(lambda: heard, 8, "the connection's end"))


def test_a_silent_handshake_meets_the_connect_time_out(site):
    assert get(site.connect(80))[0].status in (502, 504)


def test_a_server_that_misses_our_certificate_gives_502(fresh, version):
    fresh.serve(8443, secured(server_context(WWW, version, CLIENTS), plain()))
    assert get(fresh.start(configuration()).connect(80))[0].status == 502


def test_after_a_failed_handshake_another_server_gets_even_a_post(fresh):
    unfit = fresh.serve(8443, secured(server_context(pki.self_signed(NAME)), plain()))
    fresh.serve(8444, secured(server_context(WWW), plain()))
    client = fresh.start(configuration(servers=f", s2: {{address: $b1:8444, tls: {TRUSTING}}}")).connect(80)
    for _ in range(2):
        client.send(request(fields="Content-Length: 4\r\n", method="POST") + b"body")
        assert client.response()[0].status == 200
    assert unfit.wires and not unfit.heads


def test_threads_share_the_connection_of_a_full_server(fresh):
    server = fresh.serve(8443, secured(server_context(WWW), plain()))
    fresh.start(configuration(threads=2, keys=", max_connections: 1"))
    clients = [fresh.connect(80) for _ in range(16)]
    for _ in range(10):
        for client in clients:
            client.send(request())
        assert {client.response()[0].status for client in clients} == {200}
    assert len(server.wires) == 1


def test_a_reload_that_changes_tls_reuses_neither_connection_nor_session(fresh, version):
    fresh.serve(8443, secured(server_context(WWW, version), plain()))
    client = fresh.start(configuration("{verify: no, name: other.example, ca: $dir/root.crt}")).connect(80)
    assert get(client)[0].status == 200
    for unfit in (TRUSTING.replace(NAME, "other.example"), TRUSTING.replace("root", "clients"), TRUSTING.replace("www", "ftp"), "no"):
        for tls, status in ((unfit, 502), (TRUSTING, 200)):
            fresh.reload(configuration(tls))
            assert get(fresh.connect(80))[0].status == status, tls


def test_a_connection_that_was_busy_during_such_a_reload_is_not_reused(fresh):
    fresh.listen(8443)
    context = server_context(WWW)
    server, client = exchange(fresh.start(configuration("{verify: no}")), context=context), fresh.connect(80)
    client.send(request())
    server.head()
    fresh.reload(configuration())
    server.send(answer())
    assert client.response()[1] == b"ok"
    assert not exchange(fresh, context=context).tls.session_reused


def test_another_reload_keeps_the_connection(site):
    server = exchange(site)
    site.reload(configuration(keys=", weight: 50"))
    exchange(site, server)


def test_a_changed_authority_file_ends_the_trust_in_a_kept_connection(fresh):
    fresh.serve(8443, secured(server_context(WWW), plain()))
    assert get(fresh.start(configuration()).connect(80))[0].status == 200
    CLIENTS.write_certificate(fresh.folder / "root.crt")
    wait_until(lambda: get(fresh.connect(80))[0].status == 502, 15, "a refusal of the server", every=0.1)


def test_a_connection_that_is_busy_while_the_authorities_change_is_not_reused(fresh):
    fresh.listen(8443)
    busy, client = exchange(fresh.start(configuration())), fresh.connect(80)
    client.send(request())
    busy.head()
    idle = exchange(fresh)
    with open(fresh.folder / "root.crt", "ab") as file:
        file.write(CLIENTS.certificate_pem)
    assert idle.rest() == b""
    busy.send(answer())
    assert client.response()[1] == b"ok" and busy.rest() == b""
