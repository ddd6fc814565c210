"""`tls.ciphers` and `tls.ciphersuites`, towards clients and towards servers."""

import pytest

from support.proxy.tls_peers import NAME, ROOT, SecureWire, client_context, is_served, request, server_context
from support.proxy.tls_site import WWW, Site

GCM, CBC, RSA = "ECDHE-ECDSA-AES256-GCM-SHA384", "ECDHE-ECDSA-AES128-SHA256", "AES128-GCM-SHA256"
CHACHA = {"1.2": "ECDHE-ECDSA-CHACHA20-POLY1305", "1.3": "TLS_CHACHA20_POLY1305_SHA256"}
CONFIGURATION = f"""listeners:
  web:
    bind: ["*:443"]
    pool: app
    tls: {{certificates: [$dir/www.pem, $dir/rsa.pem], ciphers: "{GCM}:{CBC}:{RSA}", ciphersuites: {CHACHA["1.3"]}}}
pools:
  app:
    servers: {{s1: $b1:8443}}
    tls: {{name: {NAME}, ca: $dir/root.crt, ciphers: ECDHE+CHACHA20, ciphersuites: {CHACHA["1.3"]}}}
    check: none
    passive: none
"""


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        ROOT.intermediate().issue(NAME, key="rsa").write(site.folder / "rsa.pem")
        site.listen(8443)
        yield site.start(CONFIGURATION)


def offering(ciphers, version="1.2"):
    context = client_context(version, alpn=["h2", "http/1.1"])
    context.set_ciphers(ciphers)
    return context


@pytest.mark.parametrize("version, offer, cipher, protocol", [
    ("1.2", f"{CBC}:{GCM}", GCM, "h2"), ("1.2", CBC, CBC, "http/1.1"), ("1.2", RSA, RSA, "http/1.1"), ("1.3", GCM, CHACHA["1.3"], "h2")])
def test_the_listeners_order_decides_and_http2_needs_a_modern_cipher(site, version, offer, cipher, protocol):
    tls = site.secure(443, offering(offer, version)).tls
    assert (tls.cipher()[0], tls.selected_alpn_protocol()) == (cipher, protocol)


def test_an_unlisted_cipher_is_refused(site):
    assert not is_served(site.prepare(443, offering(CHACHA["1.2"])))


def test_servers_are_offered_the_pools_ciphers(site, version):
    site.secure().send(request(fields="Content-Length: 0\r\n", method="POST"))
    server = SecureWire(site.accept(8443), server_context(WWW, version)).handshake()
    server.head()
    assert server.tls.cipher()[0] == CHACHA[version]
