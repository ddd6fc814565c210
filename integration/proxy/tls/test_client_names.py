"""`tls.client_names`: only these hosts ask for a certificate, and no other connection serves them."""

import pytest

from lab import invariant, pki, wait_until
from support.proxy.peers import Wire, plain
from support.proxy.tls_peers import CLIENTS, NAME, ROOT, SecureWire, client_context, get, is_served
from support.proxy.tls_site import PATIENCE, Site, write_files

ADMIN = "admin.example.org"
TERMS = f'certificates: $dir/all.pem, client_ca: $dir/clients.crt, client_names: [{ADMIN}, "*.internal.example.org"]'
CONFIGURATION = f"""listeners:
  web: {{bind: ["*:80", "*:443"], pool: app, forwarded: {{trust: [0.0.0.0/0]}}, tls: {{{TERMS}, client_crl: $dir/clients.crl}}}}
  lax: {{bind: ["*:81", "*:444"], pool: app, tls: {{{TERMS}, ports: [444], redirect: no, client_auth: optional}}}}
pools:
  app: {{servers: {{s1: $b1:8080}}, check: none}}
"""
ALICE = CLIENTS.client("alice")
ALL = ROOT.intermediate().issue("*.example.org")


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        ALL.write(site.folder / "all.pem")
        site.serve(8080, plain())
        yield site.start(CONFIGURATION)


@pytest.mark.parametrize("name", [ADMIN, "ADMIN.example.org", "a.b.internal.example.org"])
def test_only_the_listed_names_ask_for_a_certificate(site, version, name):
    with invariant():
        assert not is_served(site.prepare(443, client_context(version), name))
    for host, is_asked in ((name, True), (NAME, False)):
        assert get(site.secure(443, client_context(version, ALICE), host), host=host)[0].status == 200
        assert bool(site.servers[0].heads[-1].get("client-cert")) == is_asked


@pytest.mark.parametrize("name", [NAME, None, "x.internal.example.org"])
@pytest.mark.parametrize("port", [443, 444])
def test_no_other_connection_serves_a_listed_host(site, name, port):
    context = client_context(identity=ALICE)
    with invariant():
        for host in (ADMIN, "Admin.Example.Org.:443", f"{ADMIN}..", "%61dmin.example.org", f"{ADMIN},x", "y.internal.example.org"):
            assert get(site.secure(port, context, name), host=host)[0].status == 421, host
        assert get(site.secure(port, context, name), f"https://{ADMIN}/")[0].status in {400, 421}


def test_http2_connections_are_not_shared_with_a_listed_host(site):
    options = ["--http2", "--cert", ALICE.write(site.folder / "alice.pem"), "-o", "/dev/null", "-w", "%{http_version} %{http_code}"]
    for name, host, status in ((NAME, ADMIN, 421), (ADMIN, NAME, 421), (ADMIN, ADMIN, 200), (NAME, "shop.example.org", 200)):
        with invariant():
            assert site.curl(*options, "-H", f"Host: {host}", f"https://{name}/") == f"2 {status}"


def test_plain_http_never_serves_a_listed_host(site):
    for port, status in ((80, 301), (81, 403)):
        found = [get(site.connect(port), fields="X-Forwarded-Proto: https\r\n", host=host)[0].status for host in (ADMIN, NAME)]
        with invariant():
            assert found == [status, 200]


def test_a_revocation_closes_only_connections_to_listed_hosts(site):
    bob = CLIENTS.client("bob")
    public, private = site.secure(), site.secure(443, client_context(identity=bob), ADMIN)
    assert get(public)[0].status == get(private, host=ADMIN)[0].status == 200
    pki.replace(site.folder / "clients.crl", CLIENTS.revocations(bob))
    assert not private.more()
    assert get(public)[0].status == 200


def test_a_ticket_of_another_name_opens_nothing_on_any_node(stage, tmp_path):
    write_files(tmp_path)
    ALL.write(tmp_path / "all.pem")
    terms = TERMS.replace("$dir", str(tmp_path))
    cluster = stage.cluster(nodes=2, backends=1, heartbeat="100ms", listeners=[f'  tls: {{bind: ["*:443"], pool: app, tls: {{{terms}}}}}'])
    context, client = client_context(), cluster.lan.client

    def visit(name, session=None):
        return SecureWire(Wire(client.connect(cluster.vip, 443, PATIENCE)), context, name, session)

    first = visit(NAME)
    assert is_served(first)
    for agent in cluster.agents:
        agent.afloat("move", "web", agent.name)
        wait_until(lambda agent=agent: client.neighbour(cluster.vip) == agent.host.mac(), 20, "the client's turn to the holder")
        with invariant():
            assert not is_served(visit(ADMIN, first.tls.session))
        resumed = visit(NAME, first.tls.session).handshake()
        assert resumed.tls.session_reused
        with invariant():
            assert get(resumed, host=ADMIN)[0].status == 421


def test_a_name_that_only_a_wildcard_covers_may_be_misspelt(site):
    done = site.agent.afloat("check", site.agent.configuration)
    assert f"no route or certificate lists {ADMIN}" in done.stdout + done.stderr
