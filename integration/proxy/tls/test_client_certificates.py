"""Certificates of clients: the ones that pass, the fields that servers get, and open connections after a change of the terms."""

import base64
from datetime import timedelta

import pytest
from cryptography.hazmat.primitives.asymmetric import ec

from lab import Violation, invariant, pki, wait_until
from support.proxy.peers import plain
from support.proxy.tls_peers import CLIENTS, NAME, answer, client_context, get, is_served, request
from support.proxy.tls_site import Site

CONFIGURATION = """listeners:
  required:
    bind: ["*:443"]
    tls: {certificates: [$dir/www.pem], client_ca: $dir/clients.crt, client_crl: $dir/clients.crl}
    pool: app
    routes: [{match: {path: /played}, pool: played}]
  optional:
    bind: ["*:444"]
    tls: {certificates: [$dir/www.pem], ports: [444], client_ca: $dir/clients.crt, client_crl: $dir/clients.crl, client_auth: optional}
    pool: app
  open: {bind: ["*:80", "*:445"], pool: app, tls: {certificates: [$dir/www.pem], ports: [445], redirect: no}}
  raw: {bind: ["*:446"], mode: tcp, pool: app, tls: {certificates: [$dir/www.pem], ports: [446], client_ca: $dir/clients.crt}}
  plain: {bind: ["*:81"], pool: app}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
  played: {servers: {s1: $b1:8081}, check: none}
"""
ALICE = CLIENTS.client("alice")
OTHERS = pki.authority("Others")
UNFIT = {
    "revoked": CLIENTS.client("mallory"),
    "expired": CLIENTS.client("old", end=timedelta(hours=-1)),
    "not yet valid": CLIENTS.client("early", start=timedelta(days=1)),
    "of a server": CLIENTS.issue(NAME),
    "of another authority": OTHERS.client("alice"),
    "of an authority with the same name": pki.authority("Lab Clients").client("alice"),
}
FORGED = "Client-Cert: :Zm9yZ2Vk:\r\nclient-cert: :YWdhaW4=:\r\nCLIENT-CERT-CHAIN: :Zm9yZ2Vk:\r\n"


def start(site):
    pki.replace(site.folder / "clients.crl", CLIENTS.revocations(UNFIT["revoked"]))
    site.serve(8080, plain())
    site.listen(8081)
    return site.start(CONFIGURATION)


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        yield start(site)


def told(site):
    """The fields about certificates in the server's last request."""
    return {name: values for name, values in site.servers[0].heads[-1].fields.items() if name.startswith("client-cert")}


def field_of(identity):
    return {"client-cert": [f":{base64.b64encode(identity.der).decode()}:"]}


def test_curl_signs_in_with_an_rsa_certificate(site):
    bob = CLIENTS.client("bob", key="rsa")
    assert site.curl("--cert", bob.write(site.folder / "bob.pem"), f"https://{NAME}/") == "ok\n"
    assert told(site) == field_of(bob)


@pytest.mark.parametrize("port", [443, 444])
def test_the_server_gets_the_real_certificate_with_every_request(site, version, port):
    wire = site.secure(port, client_context(version, ALICE))
    for fields in ("", FORGED, "Connection: Client-Cert\r\n"):
        assert get(wire, fields=fields)[0].status == 200
        assert told(site) == field_of(ALICE)


@pytest.mark.parametrize("port", [80, 81, 444, 445])
def test_forged_fields_never_reach_a_server(site, port):
    assert get(site.secure(port) if port > 443 else site.connect(port), fields=FORGED)[0].status == 200
    with invariant():
        assert told(site) == {}


@pytest.mark.parametrize("port, passes", [(443, False), (444, True), (446, False)])
def test_only_optional_serves_a_client_without_a_certificate(site, version, port, passes):
    served = is_served(site.prepare(port, client_context(version)))
    with invariant():
        assert passes or not served
    assert served == passes


@pytest.mark.parametrize("kind", UNFIT)
def test_an_unfit_certificate_is_refused_also_where_none_is_required(site, version, kind):
    with invariant():
        assert not any(is_served(site.prepare(port, client_context(version, UNFIT[kind]))) for port in (443, 444))


@pytest.mark.parametrize("curve", [ec.SECP384R1, ec.SECP521R1])
def test_a_clients_key_may_be_on_a_larger_curve(site, version, curve):
    assert is_served(site.prepare(443, client_context(version, CLIENTS.client("dave", key=ec.generate_private_key(curve())))))


def test_a_client_may_bring_an_intermediate(site, version):
    assert is_served(site.prepare(446, client_context(version, CLIENTS.intermediate().client("carol"))))


@pytest.mark.parametrize("port, target, host, status", [
    (443, "/", "WWW.example.org:443", 200), (443, "/", "shop.example.org", 421), (443, "/", NAME + ".example", 421),
    (443, "https://shop.example.org/", "shop.example.org", 421), (445, "/", "shop.example.org", 200),
])
def test_host_must_be_the_handshakes_name_where_certificates_are_required(site, port, target, host, status):
    wire = site.secure(port, client_context(identity=ALICE))
    assert get(wire)[0].status == 200
    with invariant():
        assert get(wire, target, host=host)[0].status == status


@pytest.mark.parametrize("change", ["list in its file", "authority in its file", "reload"])
def test_new_terms_end_connections_after_their_present_answer(fresh, change):
    site, context = start(fresh), client_context(identity=ALICE)
    idle, busy, bystander = site.prepare(443, context), site.prepare(443, context), site.prepare(445)
    assert is_served(idle) and is_served(busy) and is_served(bystander)
    busy.send(request("/played") + request("/too-late"))
    server = site.accept(8081)
    server.head()
    server.send(answer(b"whole")[:-2])
    if change == "list in its file":
        pki.replace(site.folder / "clients.crl", CLIENTS.revocations(ALICE))
    else:
        stem = "others" if change == "reload" else "clients"
        OTHERS.write_certificate(site.folder / f"{stem}.crt")
        pki.replace(site.folder / f"{stem}.crl", OTHERS.revocations())
    if change == "reload":
        site.reload(CONFIGURATION.replace("clients.", "others."))
    wait_until(lambda: not is_served(site.prepare(443, context)), 20, "the new terms", every=0.1)
    assert not is_served(idle)
    server.send("le")
    assert busy.response()[1] == b"whole" and busy.rest() == b""
    assert is_served(bystander)


def test_a_reload_with_the_same_terms_keeps_connections(site):
    wire = site.prepare(443, client_context(identity=ALICE))
    assert is_served(wire)
    site.reload(CONFIGURATION.replace("s1: $b1:8081", "s2: $b1:8081"))
    assert is_served(wire) and is_served(wire)


def test_lists_of_a_root_and_its_intermediates_revoke_on_both_levels(fresh):
    good, fallen = CLIENTS.intermediate("Good"), CLIENTS.intermediate("Fallen")
    revoked = good.client("mallory")
    pki.replace(fresh.folder / "levels.crt", CLIENTS.certificate_pem + good.certificate_pem + fallen.certificate_pem)
    pki.replace(fresh.folder / "levels.crl", CLIENTS.revocations(fallen) + good.revocations(revoked) + fallen.revocations())
    fresh.serve(8080, plain())
    fresh.start(CONFIGURATION.replace("clients.", "levels."))
    assert is_served(fresh.prepare(443, client_context(identity=good.client("carol"))))
    with invariant():
        assert not any(is_served(fresh.prepare(443, client_context(identity=one))) for one in (revoked, fallen.client("dave")))


def test_plain_ports_are_no_way_round_required_certificates(fresh):
    text = CONFIGURATION.replace("redirect: no", "redirect: no, client_ca: $dir/clients.crt").replace('"*:446"', '"*:446", "*:82"')
    start(fresh).reload(text)
    with invariant():
        assert get(fresh.connect(80))[0].status == 403
    with pytest.raises(ConnectionError):
        raise Violation(f"a client without a certificate got {get(fresh.connect(82))}")


def test_the_log_says_why_a_certificate_was_refused(fresh):
    start(fresh).reload(CONFIGURATION + "log: {access: {to: $dir/access.log, format: json}}\n")
    for kind, words in ((None, "missing"), ("revoked", "revoked"), ("expired", "expired"), ("of another authority", "not trusted")):
        assert not is_served(fresh.prepare(443, client_context(identity=UNFIT.get(kind))))
        wait_until(lambda words=words: f"client certificate {words}" in (fresh.folder / "access.log").read_text(), 10, words)


def test_a_plain_tunnel_ends_when_its_listener_begins_to_require_certificates(fresh):
    required = CONFIGURATION.replace('"*:446"', '"*:446", "*:82"')
    start(fresh).reload(required.replace("ports: [446]", "ports: [446], client_auth: optional"))
    tunnel = fresh.connect(82)
    assert get(tunnel)[0].status == 200
    fresh.reload(required)
    with pytest.raises(ConnectionError):
        get(tunnel)
