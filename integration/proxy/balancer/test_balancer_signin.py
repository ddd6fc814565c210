"""NTLM and Negotiate sign in a connection: the server's belongs to one client's from then on."""

import threading
import time

import pytest

from lab import invariant
from support.proxy.balancer_backends import Backend, Client, Reader
from support.proxy.balancer_harness import Balancer, listener, pool, server


def signing(connection, backend):
    """Three steps as NTLM has them, then all that comes over this connection is the user's."""
    reader, user, is_asked, number = Reader(connection), "nobody", False, len(backend.connections)
    while True:
        first, fields = reader.head()
        reader.body(fields)
        word = fields.get("authorization", "").removeprefix("NTLM ")
        status, more = "200 OK", ""
        if word == "HELLO":
            is_asked, status, more = True, "401 Unauthorized", "WWW-Authenticate: NTLM CHALLENGE\r\n"
        elif word and is_asked:
            user = word
        elif "/secret" in first and user == "nobody":
            status, more = "401 Unauthorized", "WWW-Authenticate: Negotiate\r\nWWW-Authenticate: NTLM\r\n"
        if "/last" in first:
            more += "Connection: close\r\n"
        text = f"{user} on {backend.name}/{number}".encode()
        connection.sendall(f"HTTP/1.1 {status}\r\n{more}Content-Length: {len(text)}\r\n\r\n".encode() + text)
        if "/last" in first:
            return
        if "/silent-end" in first:
            time.sleep(0.3)
            return


def front(count=1, maximum=None, **options):
    servers = []
    for index in range(count):
        backend = Backend(signing)
        backend.name = f"s{index}"
        servers.append(server(backend.name, backend.at, maximum=maximum))
    return Balancer([listener("web", ["127.0.0.1:0"], "app")], [pool("app", servers, **options)])


def ask(client, path="/secret", word="", method="GET", body=b""):
    fields = f"Authorization: NTLM {word}\r\n" if word else ""
    status, _, text = client.get(path, fields, method=method, body=body)
    return status, text.decode()


def sign_in(client, name):
    """What the client sees from then on."""
    assert ask(client)[0] == 401
    assert ask(client, word="HELLO")[0] == 401
    status, text = ask(client, word=name)
    assert status == 200 and text.startswith(name + " on ")
    return status, text


def test_nobody_else_is_served_as_the_user():
    with front() as balancer, Client(balancer.port) as anna, Client(balancer.port) as berta:
        seen = sign_in(anna, "anna")
        for _ in range(20):
            with Client(balancer.port) as stranger:
                assert ask(stranger, "/")[1].startswith("nobody")
            assert ask(anna) == seen
        own = sign_in(berta, "berta")
        assert ask(anna) == seen and ask(berta) == own
        anna.close()
        for _ in range(5):
            with Client(balancer.port) as stranger:
                assert ask(stranger, "/")[1].startswith("nobody")


def test_a_handshake_stays_on_its_connection_among_several_servers():
    with front(3) as balancer:
        for number in range(6):
            with Client(balancer.port) as client:
                seen = sign_in(client, f"user{number}")
                assert [ask(client) for _ in range(6)] == [seen] * 6


def test_what_cannot_be_repeated_goes_over_it_too_after_a_pause():
    with front() as balancer, Client(balancer.port) as anna:
        seen = sign_in(anna, "anna")
        time.sleep(1.3)
        assert ask(anna, method="POST", body=b"x" * 100) == seen


def test_the_clients_connection_ends_with_it():
    with front() as balancer, Client(balancer.port) as anna:
        sign_in(anna, "anna")
        assert ask(anna, "/silent-end")[0] == 200
        assert anna.ended()


def test_after_a_last_answer_the_next_connection_knows_nobody():
    with front() as balancer, Client(balancer.port) as anna:
        sign_in(anna, "anna")
        assert ask(anna, "/last")[1].startswith("anna")
        with invariant():
            assert ask(anna)[0] == 401


def test_who_has_signed_in_waits_for_no_place():
    with front(maximum=1, queue=(0, 1)) as balancer, Client(balancer.port) as anna, Client(balancer.port) as berta:
        seen = sign_in(anna, "anna")
        own = sign_in(berta, "berta")
        assert ask(anna) == seen and ask(berta) == own


@pytest.mark.parametrize("order, next_status", [("drain", 200), ("maint", 401)])
def test_who_has_signed_in_leaves_a_server_that_is_taken_out(order, next_status):
    with front(2) as balancer, Client(balancer.port) as anna:
        _, text = seen = sign_in(anna, "anna")
        name = text.split(" on ")[1].split("/")[0]
        balancer.orders(("app", name, order))
        balancer.wait_state("app", name, order)
        time.sleep(0.3)
        status, fields, body = anna.get("/secret")
        assert status == next_status
        if order == "drain":
            assert body.decode() == text and fields["connection"] == "close" and anna.ended()
        else:
            assert name not in body.decode() and ask(anna) != seen


def test_a_removed_server_is_let_go_at_once():
    """Also by a client that has signed in there and asks for nothing now."""
    ended = threading.Event()

    def told(connection, backend):
        try:
            signing(connection, backend)
        finally:
            ended.set()

    old, new = Backend(told), Backend(signing)
    old.name, new.name = "s0", "s1"
    start = [pool("app", [server("s0", old.at)])]
    with Balancer([listener("web", ["127.0.0.1:0"], "app")], start) as balancer, Client(balancer.port) as anna:
        sign_in(anna, "anna")
        balancer.reconfigure(
            [listener("web", [f"127.0.0.1:{balancer.port}"], "app")], [pool("app", [server("s1", new.at)])])
        assert ended.wait(5)
        with invariant():
            assert ask(anna) == (401, "nobody on s1/1")


@pytest.mark.parametrize("order", ["quieten", "stop"])
def test_who_is_signing_in_gets_to_the_end_of_it(order):
    with front() as balancer, Client(balancer.port) as anna:
        assert ask(anna)[0] == 401
        if order == "stop":
            balancer.shutdown(10)
        else:
            balancer.quieten(1, ["127.0.0.1"], 10)
        time.sleep(0.2)
        assert ask(anna, word="HELLO")[0] == 401
        status, fields, text = anna.get("/secret", "Authorization: NTLM anna\r\n")
        assert status == 200 and text.startswith(b"anna on ")
        assert fields["connection"] == "close" and anna.ended()
