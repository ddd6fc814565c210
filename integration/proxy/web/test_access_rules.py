"""Deny rules, rate limits and allow-lists in front of real Express and PHP, and behind a real Varnish."""

import contextlib
import os
import tempfile

import pytest
from lab import invariant, wait_until
from proxy.web.servers import application
from support.proxy.peers import Wire
from support.proxy.tls_peers import get
from support.proxy.tls_site import Site

EXPRESS = """
const app = require("express")();
app.get("/admin/users", (_, response) => response.send("secret"));
app.get("/login", (_, response) => response.send("form"));
app.get("/shop", (_, response) => response.send("public"));
app.listen(8081);
"""
CONFIGURATION = """
listeners:
  express:
    bind: ["*:81"]
    routes:
      - {match: {path_prefix: /admin, not: {source: OFFICE/32}}, respond: {status: 403}}
      - {match: {path: /login}, pool: express, rate_limit: {requests: 3, every: 1h}}
    pool: express
  php: {bind: ["*:82"], routes: [{match: {path: /setup.php, not: {source: OFFICE/32}}, respond: {status: 404}}], pool: php}
  web:
    bind: ["*:80"]
    forwarded: {trust: [$b1/32], client: x-forwarded-for}
    routes:
      - {match: {not: {peer: $b1/32}}, respond: {status: 403}}
      - {match: {source: 203.0.113.0/24}, respond: {status: 403}}
      - {match: {path_prefix: /doc, not: {source: OFFICE/32}}, respond: {status: 403}}
      - {match: {path_prefix: /doc}, static: {root: $dir}}
      - {match: {path_prefix: /listed, source: OFFICE/32}, pool: app}
      - {match: {path_prefix: /listed}, respond: {status: 403}}
      - {match: {path_prefix: /portal, not: {source: OFFICE/32}}, redirect: {to: /sign-in, status: 302}}
      - {match: {path_prefix: /wiki, source: OFFICE/32}, pool: app}
      - {match: {path_prefix: /wiki}, redirect: {to: /sign-in, status: 302}}
      - {match: {path_prefix: /inside, not: {source: OFFICE/32}}, auth: {basic: "file:$dir/users"}, pool: app}
      - {match: {path_prefix: /staff}, auth: {basic: "file:$dir/users"}, pool: app}
    pool: app
  front:
    bind: ["*:84"]
    routes:
      - {match: {path: /index.php}, pool: app, exempt: yes}
      - {match: {path_regex: "[.]php$$"}, respond: {status: 403}}
      - {match: {path_regex: ["^/[A-Z]", "^/old/Notes"]}, respond: {status: 404}}
      - {match: {path_regex: "^/orders/[A-Z]+", not: {source: 198.51.100.0/24}}, respond: {status: 403}}
    pool: app
  gate: {bind: ["*:83"], routes: [{match: {not: {source: OFFICE/32}}, respond: {status: 403}}], pool: app}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
  express: {servers: {s1: $b1:8081}, check: none}
  php: {servers: {s1: $b1:8082}, check: none}
"""
VARNISH = 6081
PASSWORD = "Authorization: Basic YTpi\r\n"


def fetch(host, address, port, path, fields=""):
    with contextlib.closing(Wire(host.connect(address, port))) as wire:
        return get(wire, path, fields)


def listens(site, port):
    with contextlib.suppress(OSError), site.lan.client.connect(site.backend.address, port):
        return True
    return False


@pytest.fixture(scope="module")
def standing():
    """The lab's client is the office, and the node itself is a stranger."""
    with tempfile.TemporaryDirectory() as work, Site() as site:
        (site.folder / "users").write_text("a:{PLAIN}b\n")
        (site.folder / "setup.php").write_text("<?php header('Content-Length: 6'); echo 'secret';")
        (site.folder / "doc").mkdir()
        (site.folder / "doc/report.txt").write_text("secret")
        site.app = site.serve(8080, application)
        site.backend.start("node", "-e", EXPRESS, env=os.environ | {"NODE_PATH": "/usr/share/nodejs"}, log="express.log")
        site.backend.start("php", "-S", f"{site.backend.address}:8082", "-t", str(site.folder), log="php.log")
        site.backend.start("/usr/sbin/varnishd", "-F", "-j", "none", "-T", "none", "-n", work, "-s", "malloc,16m",
                           "-p", "thread_pool_min=10", "-a", f":{VARNISH}", "-b", f"{site.address}:80", log="varnish.log")
        site.start(CONFIGURATION.replace("OFFICE", site.lan.client.address))
        wait_until(lambda: all(listens(site, port) for port in (8081, 8082, VARNISH)), 60, "Express, PHP and Varnish")
        yield site


@pytest.mark.parametrize("port, path", [
    (81, "/admin/users"), (81, "/ADMIN/users"), (81, "/Admin/Users/"), (82, "/setup.php"), (82, "/setup.php/x"), (82, "/setup.php/")])
def test_a_deny_rule_holds_for_every_spelling_that_the_application_serves(site, port, path):
    admitted, page = fetch(site.lan.client, site.address, port, path)
    assert page == b"secret"
    head, body = fetch(site.lan.nodes[0], site.address, port, path)
    with invariant():
        assert head.status in (400, 403, 404) and b"secret" not in body
        assert admitted.get("cache-control") == "private"


def test_other_paths_keep_their_spellings(site):
    assert fetch(site.lan.nodes[0], site.address, 81, "/SHOP/")[1] == b"public"


@pytest.mark.parametrize("path, status", [
    ("/index.php/apps", 200), ("/abc", 200), ("/Abc", 404), ("/iNDEX.php/apps", 400), ("/other.php/apps", 400), ("/index.php/a.php", 403),
    ("/old/NOTES", 400), ("/orders/AB", 403), ("/orders/ab", 400), ("/oRDERS/AB", 400), ("/orders/12", 200)])
def test_a_front_controller_and_a_rule_against_capitals_keep_their_meaning(site, path, status):
    head, _ = fetch(site.lan.client, site.address, 84, path)
    with invariant():
        assert head.status == status


def test_all_spellings_share_a_rate_limit(site):
    paths = ["/LOGIN", "/login/", "/login", "/Login", "/login", "/shop"]
    statuses = [fetch(site.lan.client, site.address, 81, path)[0].status for path in paths]
    with invariant():
        assert statuses == [200, 200, 200, 429, 429, 200]


@pytest.mark.parametrize("path", ["/doc/report.txt", "/listed/a", "/inside/a", "/portal/a", "/wiki/a"])
def test_varnish_keeps_no_response_behind_an_allow_list(site, path):
    assert fetch(site.lan.client, site.backend.address, VARNISH, path)[0].status == 200
    status = fetch(site.lan.nodes[0], site.backend.address, VARNISH, path)[0].status
    with invariant():
        assert status in (302, 401, 403)


@pytest.mark.parametrize("path, status", [("/portal/b", 302), ("/PORTAL/b", 400), ("/wiki/b", 302), ("/Wiki/b", 400), ("/OPEN/b", 200)])
def test_a_redirect_of_strangers_holds_for_other_spellings(site, path, status):
    head, _ = fetch(site.lan.nodes[0], site.backend.address, VARNISH, path)
    with invariant():
        assert head.status == status


@pytest.mark.parametrize("path, fields", [("/open", ""), ("/listed/logo", "X-Reply: Cache-Control: max-age=60, Public\r\n")])
def test_varnish_keeps_a_response_that_is_open_or_says_public(site, path, fields):
    before = len(site.app.heads)
    for host in site.lan.client, site.lan.nodes[0]:
        assert fetch(host, site.backend.address, VARNISH, path, fields)[0].status == 200
    assert len(site.app.heads) == before + 1


@pytest.mark.parametrize("sent, got", [
    ("", "private"), ("max-age=60", "max-age=60, private"), ("private", "private"), ("public", "public"),
    ("x-public", "x-public, private")])
def test_a_response_behind_auth_is_private_unless_it_says_public(site, sent, got):
    head, _ = fetch(site.backend, site.address, 80, "/staff", PASSWORD + (sent and f"X-Reply: Cache-Control: {sent}\r\n"))
    with invariant():
        assert (head.status, head.get("cache-control")) == (200, got)


def test_a_rule_that_admits_only_the_cdn_leaves_responses_cacheable(site):
    head, _ = fetch(site.lan.client, site.address, 83, "/")
    assert head.status == 200 and "cache-control" not in head.fields
