"""A listener with thousands of routes: the first match still wins, and access rules behind the map still hold."""

import pytest

from lab import Lan, invariant
from support.proxy.lone_balancer import ask, start_with
from support.proxy.peers import Server, plain

COUNT = 1500
ROUTES = [
    "{match: {host: s7.example.org, path_prefix: /api}, respond: {body: api}}",
    *(f"{{match: {{host: s{number}.example.org}}, respond: {{body: s{number}}}}}" for number in range(COUNT)),
    "{match: {host: '*.example.org', path: /start}, respond: {body: start}}",
    "{match: {host: app.example.org, path_prefix: /Admin}, respond: {status: 403}}",
    "{match: {host: app.example.org, path: /a.php}, respond: {status: 403}}",
]


def configuration(routes, address):
    lines = "".join(f"      - {route}\n" for route in routes)
    pools = f"pools: {{app: {{servers: {{s1: '{address}'}}, check: none}}}}\n"
    return f"listeners:\n  web:\n    bind: ['*:80']\n    pool: app\n    routes:\n{lines}{pools}"


@pytest.fixture(scope="module")
def site():
    with Lan(nodes=1, backends=1) as lan:
        servers = [Server(lan.backends[0], plain(b"app"))]
        lone = start_with(lan, servers, configuration(ROUTES, servers[0].address))
        try:
            yield lone
        finally:
            lone.stop()
            lone.close()


@pytest.mark.parametrize("host, target, body", [
    ("s7.example.org", "/api/x", b"api"), ("S7.example.org.:80", "/apix", b"s7"), ("s1499.example.org", "/start", b"s1499"),
    ("a.s7.example.org", "/start", b"start"), ("app.example.org", "/start/", b"app"), ("other.example.org", "/Admin", b"app")])
def test_the_first_match_wins(site, host, target, body):
    assert ask(site, target, host=host)[1] == body


@pytest.mark.parametrize("target, status", [
    ("/Admin/x", 403), ("/admin/x", 400), ("/ADMIN;a/x", 400), ("/%2541dmin", 400), ("/a.php/x.css", 400), ("/Admin/../x", 400)])
def test_an_access_rule_holds_for_every_spelling(site, target, status):
    head, _ = ask(site, target, host="app.example.org")
    with invariant():
        assert head.status == status
