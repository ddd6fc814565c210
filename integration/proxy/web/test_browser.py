"""Chromium signs in through oauth2-proxy, and decodes each coding."""

import json
import shutil
import subprocess

import pytest

from lab import invariant, wait_until
from proxy.web.servers import application
from support import ROOT
from support.browser import ENTER, Browser
from support.proxy.peers import plain
from support.proxy.tls_site import Site

# Chromium offers br and zstd only to secure origins, and loopback is one.
ORIGIN = "http://127.0.0.1"
CONFIGURATION = """
listeners:
  web:
    bind: ["*:80"]
    routes:
      - {match: {path: /gzip}, pool: page, compress: {with: [gzip]}, exempt: yes}
      - {match: {path: /br}, pool: page, compress: {with: [br]}, exempt: yes}
      - {match: {path: /zstd}, pool: page, compress: {with: [zstd]}, exempt: yes}
      - {match: {path_prefix: /oauth2}, pool: sso, exempt: yes}
      - {pool: app, auth: {forward: {pool: sso, path: /, copy: [X-Auth-Request-User]}}}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
  page: {servers: {s1: $b1:8081}, check: none}
  sso: {servers: {s1: $b1:4180}, check: {http: /ping, every: 200ms, down: 200ms}}
"""
TEXT = " ".join(map(str, range(50_000)))


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.serve(8080, application)
        site.serve(8081, plain(TEXT.encode(), fields="Content-Type: text/plain\r\n"))
        site.browser = Browser(site.lan.nodes[0])
        yield site.start(CONFIGURATION)


@pytest.fixture
def oauth2_proxy():
    prefix = ROOT / ".build/oauth2-proxy"
    if not (prefix / "bin/oauth2-proxy").exists():
        if not shutil.which("micromamba"):
            pytest.skip("oauth2-proxy comes from conda-forge: install micromamba")
        subprocess.run(["micromamba", "create", "-yq", "--override-channels", "-c", "conda-forge", "-p", prefix, "oauth2-proxy"],
                       check=True)
    return str(prefix / "bin/oauth2-proxy")


def test_chromium_decodes_each_coding(site):
    site.browser.visit(f"{ORIGIN}/gzip")
    for coding in ("gzip", "br", "zstd"):
        script = "fetch(arguments[0]).then(async (got) => [got.headers.get('content-encoding'), await got.text()])"
        assert site.browser.value(script, f"/{coding}") == [coding, TEXT]


def test_chromium_signs_in_and_returns_to_its_page(site, oauth2_proxy):
    subprocess.run(["htpasswd", "-cbB", site.folder / "users", "ann", "secret"], check=True, capture_output=True)
    # The form for htpasswd needs no identity provider, so that one's addresses lead nowhere.
    nowhere = [f"--{name}-url=http://127.0.0.1:9/" for name in ("login", "redeem", "validate")]
    site.backend.start(oauth2_proxy, "--http-address=:4180", "--reverse-proxy", "--upstream=static://202", "--set-xauthrequest",
                       f"--htpasswd-file={site.folder}/users", "--provider=github", *nowhere, "--client-id=x", "--client-secret=x",
                       f"--cookie-secret={'s' * 32}", "--cookie-secure=false", log="oauth2-proxy.log")
    wait_until(lambda: site.agent.server_states("sso") == {"s1": "up"}, 30, "oauth2-proxy", every=0.2)
    browser = site.browser
    browser.visit(f"{ORIGIN}/reports?year=2026")
    for field, keys in (("#username", "ann"), ("#password", "secret" + ENTER)):
        browser.click(field)
        browser.press(keys)
    browser.wait_for("body", "x-auth-request-user")
    got = json.loads(browser.text("body"))
    assert (got["x-auth-request-user"], got["target"]) == ("ann", "/reports?year=2026")
    browser.visit(f"{ORIGIN}/oauth2/sign_out")
    with invariant():
        assert browser.value("fetch('/reports', {headers: {'X-Auth-Request-User': 'ann'}}).then((got) => got.status)") == 403
