"""The outcome of a client's handshake: certificate, version, ALPN and resumption, and the verdict of testssl.sh."""

import json
import ssl

import pytest

from support.proxy.peers import plain
from support.proxy.tls_peers import NAME, ROOT, client_context, get, is_served, request
from support.proxy.tls_site import Site

CONFIGURATION = """listeners:
  web: {bind: ["*:443"], pool: app, tls: {certificates: $dir/all}}
  modern: {bind: ["*:444"], pool: app, tls: {certificates: $dir/all, ports: [444], min_version: 1.3}}
  raw: {bind: ["*:445"], mode: tcp, pool: app, tls: {certificates: $dir/all, ports: [445]}}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
"""
# The files sort in this order, so the order alone never gives the better choice.
CERTIFICATES = {
    "first": ROOT.issue("first.example.net"),
    "wildcard": ROOT.issue("*.example.org"),
    "longer wildcard": ROOT.issue("*.eu.example.org"),
    "rsa": ROOT.issue(NAME, "old.example.org", key="rsa"),
    "ecdsa": ROOT.intermediate().issue(NAME),
}
MOZILLA_INTERMEDIATE = {
    "TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256",
    *(f"ECDHE-{key}-{cipher}" for key in ("ECDSA", "RSA") for cipher in ("AES128-GCM-SHA256", "AES256-GCM-SHA384", "CHACHA20-POLY1305")),
}
LAST_REQUEST = request(fields="Connection: close\r\n").decode()


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        for place, identity in enumerate(CERTIFICATES.values()):
            identity.write(site.folder / "all" / f"{place}.pem")
        site.serve(8080, plain())
        yield site.start(CONFIGURATION)


def shown(wire):
    return next(label for label, identity in CERTIFICATES.items() if identity.der == wire.tls.getpeercert(True))


@pytest.mark.parametrize("name, expected", [
    (NAME, "ecdsa"), ("WWW.Example.ORG", "ecdsa"), ("old.example.org", "rsa"), ("any.example.org", "wildcard"),
    ("any.eu.example.org", "longer wildcard"), ("two.labels.example.org", "first"), ("example.org", "first"),
    ("unknown.example", "first"), (None, "first"),
])
def test_the_name_chooses_the_certificate(site, version, name, expected):
    wire = site.secure(context=client_context(version), name=name)
    assert shown(wire) == expected
    assert get(wire)[0].status == 200


@pytest.mark.parametrize("options, signature", [
    ("-tls1_3 -sigalgs rsa_pss_rsae_sha256", "RSA"),
    ("-tls1_3 -sigalgs rsa_pss_rsae_sha256:ecdsa_secp256r1_sha256", "ECDSA"),
    ("-tls1_2 -cipher ECDHE-RSA-AES128-GCM-SHA256", "RSA"),
    ("-tls1_2 -cipher ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES128-GCM-SHA256", "ECDSA"),
])
def test_rsa_is_only_for_clients_that_take_nothing_else(site, options, signature):
    output = site.s_client(*options.split(), typed=LAST_REQUEST)
    assert f"Peer signature type: {signature}" in output and "HTTP/1.1 200" in output, output


def test_a_client_with_a_useless_key_share_is_asked_for_another(site):
    output = site.s_client("-tls1_3", "-groups", "ffdhe2048:X25519", typed=LAST_REQUEST)
    assert "Server Temp Key: X25519" in output and f"subject=CN = {NAME}" in output and "HTTP/1.1 200" in output, output


def test_min_version_refuses_older_clients(site):
    assert is_served(site.prepare(444))
    with pytest.raises(ssl.SSLError, match="PROTOCOL_VERSION"):
        site.secure(444, client_context("1.2"))


@pytest.mark.parametrize("port, offered, chosen", [
    (443, ["h3", "http/1.1"], "http/1.1"), (443, None, None), (445, ["h2", "http/1.1"], None), (445, ["imap"], None),
])
def test_alpn_is_http_1_1_and_none_in_mode_tcp(site, version, port, offered, chosen):
    wire = site.prepare(port, client_context(version, alpn=offered))
    assert is_served(wire) and wire.tls.selected_alpn_protocol() == chosen


def test_a_client_that_offers_only_other_protocols_gets_an_alert(site, version):
    with pytest.raises(ssl.SSLError, match=r"(?i)no.application.protocol"):
        site.secure(context=client_context(version, alpn=["h3", "imap"]))


@pytest.mark.parametrize("port", [443, 445])
def test_only_https_with_tls_1_3_resumes_and_does_so_again_and_again(site, version, port):
    context, session = client_context(version), None
    for visit in range(8):
        wire = site.prepare(port, context, session=session)
        assert is_served(wire)
        assert wire.tls.session_reused == (port == 443 and version == "1.3" and visit > 0)
        session = wire.tls.session


@pytest.mark.parametrize("first_name", [NAME, "unknown.example"])
def test_a_name_without_a_certificate_resumes_nothing(site, first_name):
    context = client_context()
    first = site.prepare(443, context, first_name)
    assert is_served(first)
    second = site.prepare(443, context, "unknown.example", first.tls.session)
    assert is_served(second) and not second.tls.session_reused


def test_a_request_in_one_segment_with_finished_is_answered(site):
    assert get(site.prepare().handshake(holds_last_flight=True))[0].status == 200


@pytest.mark.slow
def test_testssl_finds_nothing_that_the_intermediate_profile_forbids(site):
    report = site.folder / "testssl.json"
    done = site.lan.client.run(
        "testssl", "--quiet", "--color", "0", "--warnings", "off", "--nodns", "none", "--ip", site.address, "--jsonfile", str(report),
        "--protocols", "--each-cipher", "--fs", "--crime", f"{NAME}:443", check=False, timeout=240)
    findings = json.loads(report.read_text())
    words = {one["id"]: one["finding"] for one in findings}
    assert [one for one in findings if one["severity"] in ("LOW", "MEDIUM", "HIGH", "CRITICAL", "FATAL")] == [], done.stdout
    protocols = ["SSLv2", "SSLv3", "TLS1", "TLS1_1", "TLS1_2", "TLS1_3"]
    assert [name for name in protocols if "not offered" not in words[name]] == ["TLS1_2", "TLS1_3"]
    assert {text.split()[1] for name, text in words.items() if name.startswith("cipher_x")} == MOZILLA_INTERMEDIATE
    assert set(words["PFS_ECDHE_curves"].split()) == {"X25519", "prime256v1", "secp384r1"}
    assert "DH_groups" not in words
