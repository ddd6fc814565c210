"""Only trusted peers name the client, and a visitor's own claims do not reach the application."""

import json

import pytest
from lab import invariant
from proxy.web.servers import application
from support.proxy.tls_peers import NAME, get
from support.proxy.tls_site import Site

CONFIGURATION = """
listeners:
  direct: {bind: ["*:80"], pool: app}
  proxied:
    bind: ["*:81"]
    forwarded: {trust: [192.0.2.0/24]}
    routes: [{match: {path: /admin, not: {source: 198.51.100.0/24}}, respond: {status: 403}}]
    pool: app
  kept: {bind: ["*:82"], pool: app, forwarded: {trust: [192.0.2.0/24], keep: [X-Real-IP, X-Forwarded-Host, Client-Cert, X-Forwarded-User]}}
  imported: {bind: ["*:83"], pool: app, forwarded: {trust: [0.0.0.0/0], style: none}}
  stranger: {bind: ["*:84"], pool: app, forwarded: {trust: [203.0.113.0/24], keep: all}}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
"""
CLAIMS = {"x-real-ip": "198.51.100.7", "x-forwarded-host": "other.example.net", "client-cert": ":AAAA:", "x-forwarded-user": "ann"}


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.serve(8080, application)
        yield site.start(CONFIGURATION)


@pytest.mark.parametrize("port, passes", [(80, False), (81, False), (82, True), (83, True), (84, False)])
def test_a_claim_passes_only_if_the_operator_keeps_it(site, port, passes):
    got = json.loads(get(site.connect(port), "/", "".join(f"{name}: {value}\r\n" for name, value in CLAIMS.items()))[1])
    with invariant():
        assert {name: got.get(name) for name in CLAIMS} == (CLAIMS if passes else dict.fromkeys(CLAIMS) | {"x-forwarded-host": NAME})


def test_only_the_scheme_and_the_address_of_a_proxy_pass_by_default(site):
    got = json.loads(get(site.connect(81), "/", "X-Forwarded-Proto: https\r\nX-Forwarded-Prefix: /a\r\n")[1])
    assert (got["x-forwarded-proto"], got.get("x-forwarded-prefix")) == ("https", None)


@pytest.mark.parametrize("chain, expected", [("198.51.100.7", 200), ("203.0.113.9", 403), ("198.51.100.7, 203.0.113.9", 403)])
def test_trust_alone_lets_rules_see_the_visitor(site, chain, expected):
    status = get(site.connect(81), "/admin", f"X-Forwarded-For: {chain}\r\n")[0].status
    with invariant():
        assert status == expected
