"""Among several certificates for its name, a client gets the one that it can use and would trust."""

import ssl
import subprocess
from datetime import timedelta

import pytest
from cryptography.hazmat.primitives.asymmetric import ec

from lab import pki
from support.proxy.tls_peers import ROOT, request
from support.proxy.tls_site import Site

CONFIGURATION = 'listeners: {web: {bind: ["*:443"], routes: [{respond: {}}], tls: {certificates: $dir/all}}}'
MIDDLE, LONG = ROOT.intermediate(), timedelta(days=3000)
RSA = pki.new_key("rsa")
LOST = pki.authority("Elsewhere").intermediate("Lost")
# The worse one of each pair sorts first and expires later.
CERTIFICATES = {
    "placeholder": pki.self_signed("same.test", end=LONG), "real": MIDDLE.issue("same.test"),
    "ecdsa placeholder": pki.self_signed("kinds.test", end=LONG), "real rsa": MIDDLE.issue("kinds.test", key=RSA),
    "exact placeholder": pki.self_signed("www.wild.test", "own.test", end=LONG), "real wildcard": MIDDLE.issue("*.wild.test"),
    "chainless": pki.Identity((orphan := LOST.issue("chain.test", end=LONG)).certificate, orphan.key, None),
    "chained": MIDDLE.issue("chain.test"),
    "expired issuer": ROOT.intermediate("Old", end=timedelta(hours=-1)).issue("issuer.test", end=LONG),
    "valid issuer": MIDDLE.issue("issuer.test"),
    "p521": MIDDLE.issue("curve.test", key=ec.generate_private_key(ec.SECP521R1()), end=LONG), "p256": MIDDLE.issue("curve.test"),
    "exact ecdsa": MIDDLE.issue("www.keys.test"), "rsa wildcard": MIDDLE.issue("*.keys.test", key=RSA),
}
# What browsers offer: neither P-521 nor Ed25519.
BROWSER = "-groups X25519:P-256:P-384 -sigalgs ecdsa_secp256r1_sha256:rsa_pss_rsae_sha256:rsa_pkcs1_sha256"
RSA_ONLY, ECDSA_ONLY = "-sigalgs rsa_pss_rsae_sha256", "-sigalgs ecdsa_secp256r1_sha256"


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        for place, identity in enumerate(CERTIFICATES.values()):
            identity.write(site.folder / "all" / f"{place:02}.pem")
        pki.self_signed("edwards.test").write(site.folder / "all/weierstrass.pem")
        path = site.folder / "all/edwards.pem"
        subprocess.run(["openssl", "req", "-x509", "-noenc", "-newkey", "ed25519", "-subj", "/CN=edwards.test", "-days", "3000",
                        "-keyout", path.with_suffix(".key"), "-out", path], check=True, capture_output=True)
        yield site.start(CONFIGURATION)


def visit(site, version, name, options):
    output = site.s_client(f"-tls{version.replace('.', '_')}", "-servername", name, *options.split(),
                           typed=request(fields="Connection: close\r\n").decode())
    assert "HTTP/1.1 200" in output, output
    return output


def shown(output):
    return [label for label, identity in CERTIFICATES.items() if ssl.DER_cert_to_PEM_cert(identity.der) in output]


@pytest.mark.parametrize("name, options, expected", [
    ("same.test", "", "real"), ("unknown.test", "", "real"), ("kinds.test", "", "real rsa"), ("www.wild.test", "", "real wildcard"),
    ("own.test", "", "exact placeholder"), ("chain.test", "", "chained"), ("issuer.test", "", "valid issuer"),
    ("curve.test", "", "p521"), ("curve.test", BROWSER, "p256"),
    ("www.keys.test", "", "exact ecdsa"), ("www.keys.test", RSA_ONLY, "rsa wildcard"), ("kinds.test", ECDSA_ONLY, "ecdsa placeholder"),
])
def test_trust_and_the_clients_algorithms_go_before_name_kind_and_expiry(site, version, name, options, expected):
    assert shown(visit(site, version, name, options)) == [expected]


def test_the_ciphers_of_tls_1_2_count_too(site):
    assert shown(visit(site, "1.2", "www.keys.test", "-cipher ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES128-SHA")) == ["rsa wildcard"]


def test_the_choice_outlasts_a_second_client_hello(site):
    assert shown(visit(site, "1.3", "www.keys.test", f"-groups ffdhe2048:X25519 {RSA_ONLY}")) == ["rsa wildcard"]


@pytest.mark.parametrize("options, signature", [("", "Ed25519"), (BROWSER, "ECDSA")])
def test_ed25519_is_only_for_clients_that_offer_it(site, version, options, signature):
    assert f"Peer signature type: {signature}".lower() in visit(site, version, "edwards.test", options).lower()


def test_an_outranked_certificate_is_listed_as_superseded(site):
    states = {row["file"][-6:]: row["state"] for row in site.agent.query("certificates", "same.test")}
    assert states == {"00.pem": "superseded", "01.pem": "valid"}
