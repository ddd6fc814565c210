"""TLS on a VIP of two nodes: tickets before and after a move, and clients during reloads and a drain."""

import contextlib
import ssl
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import pki, wait_until
from support.proxy.peers import Server, Wire, plain
from support.proxy.tls_peers import CLIENTS, NAME, VERSIONS, SecureWire, client_context, get, is_served, request, secured, server_context
from support.proxy.tls_site import PATIENCE, WWW, write_files

OPEN, ALSO_OPEN, OPTIONAL, REQUIRED, FOREIGN, TIGHTENED = range(443, 449)
OTHERS = pki.authority("Others")


def listeners(folder, terms):
    return [f'  tls{port}: {{bind: ["*:{port}"], pool: app, tls: {{certificates: [{folder}/www.pem], ports: [{port}]{more}}}}}'
            for port, more in terms.items()]


@pytest.fixture
def folder(tmp_path):
    write_files(tmp_path)
    OTHERS.write_certificate(tmp_path / "others.crt")
    return tmp_path


def succeed(agent, *command):
    done = agent.afloat(*command)
    assert done.returncode == 0, done.stdout + done.stderr


def reload(cluster, **changes):
    for agent in cluster.agents:
        agent.write(cluster.configuration(**changes))
        succeed(agent, "reload")


def before_and_after_a_move(cluster):
    holder = cluster.wait_for_holder()
    yield "before the move"
    other = next(agent for agent in cluster.agents if agent is not holder)
    succeed(holder, "move", "web", other.name)
    wait_until(lambda: cluster.lan.client.neighbour(cluster.vip) == other.host.mac(), 10, "the client's turn to the new holder")
    yield "after the move"


class Visitor:
    """A client that offers the session of its first visit at every later one."""

    def __init__(self, cluster, port, version="1.3", identity=None, address=None):
        self.cluster, self.context, self.session = cluster, client_context(version, identity), None
        assert self.visit(port, address) == "full"

    def visit(self, port, address=None):
        with self.cluster.lan.client.connect(address or self.cluster.vip, port, PATIENCE) as connection:
            wire = SecureWire(Wire(connection), self.context, NAME, self.session)
            if not is_served(wire):
                return "refused"
            self.session = self.session or wire.tls.session
            wire.notify()
            return "resumed" if wire.tls.session_reused else "full"


def test_only_a_listeners_own_tickets_resume_before_and_after_a_move(stage, folder):
    ours = f", client_ca: {folder}/clients.crt"
    terms = {OPEN: "", ALSO_OPEN: "", OPTIONAL: ours + ", client_auth: optional", REQUIRED: ours,
             FOREIGN: f", client_ca: {folder}/others.crt", TIGHTENED: ""}
    cluster = stage.cluster(nodes=2, backends=1, listeners=listeners(folder, terms))
    alice, mallory, host = CLIENTS.client("alice"), CLIENTS.client("mallory"), cluster.lan.backends[0]
    cases = {}
    for place, version in enumerate(VERSIONS):
        # The forger has the listener's certificate and key, and ticket keys of its own.
        with contextlib.closing(Server(host, secured(server_context(WWW, version, OTHERS), plain()), 9000 + place)):
            forged = Visitor(cluster, 9000 + place, version, OTHERS.client("alice"), host.address)
        assert forged.session.has_ticket
        anybody, optional = Visitor(cluster, OPEN, version), Visitor(cluster, OPTIONAL, version)
        signed_in = Visitor(cluster, REQUIRED, version, alice)
        assert not optional.session.has_ticket and not signed_in.session.has_ticket
        cases |= {f"{name}, TLS {version}": case for name, case in {
            "its own": (anybody, OPEN, "resumed" if version == "1.3" else "full"),
            "of another listener": (anybody, ALSO_OPEN, "full"),
            "of another listener, at required": (anybody, REQUIRED, "refused"),
            "from optional, at required": (optional, REQUIRED, "refused"),
            "from optional, which is required now": (optional, OPTIONAL, "refused"),
            "from the time before client_ca": (Visitor(cluster, TIGHTENED, version), TIGHTENED, "refused"),
            "of a valid certificate": (signed_in, REQUIRED, "full"),
            "of a revoked certificate": (Visitor(cluster, REQUIRED, version, mallory), REQUIRED, "refused"),
            "of another authority": (Visitor(cluster, FOREIGN, version, OTHERS.client("alice")), REQUIRED, "refused"),
            "forged": (forged, OPEN, "full"),
            "forged, at required": (forged, REQUIRED, "refused"),
        }.items()}
    revoking = f"{ours}, client_crl: {pki.replace(folder / 'clients.crl', CLIENTS.revocations(mallory))}"
    reload(cluster, listeners=listeners(folder, terms | {OPTIONAL: ours, TIGHTENED: ours, REQUIRED: revoking}))
    balancers = [agent.balancer for agent in cluster.agents]
    for moment in before_and_after_a_move(cluster):
        seen = {name: visitor.visit(port) for name, (visitor, port, _) in cases.items()}
        assert seen == {name: expected for name, (_, _, expected) in cases.items()}, moment
    assert [agent.balancer for agent in cluster.agents] == balancers


def test_openssl_resumes_on_the_other_node_unless_its_ticket_was_altered(stage, folder):
    cluster = stage.cluster(nodes=2, backends=1, listeners=listeners(folder, {OPEN: ""}))
    saved = folder / "session.pem"

    def s_client(option):
        output = cluster.lan.client.run("openssl", "s_client", "-connect", f"{cluster.vip}:443", "-servername", NAME, "-ign_eof",
                                        option, str(saved), input=request(fields="Connection: close\r\n").decode()).stdout
        assert "HTTP/1.1 200" in output, output
        return output

    def resumes(session):
        saved.write_text(ssl.DER_cert_to_PEM_cert(session).replace("CERTIFICATE", "SSL SESSION PARAMETERS"))
        return "Reused, TLSv1.3" in s_client("-sess_in")

    # openssl dumps each ticket in hexadecimal. The first row is the key's name, with which the ticket begins in the saved session.
    key_name = bytes.fromhex(s_client("-sess_out").rsplit("0000 - ", 1)[1][:47].replace("-", " "))
    session = ssl.PEM_cert_to_DER_cert(saved.read_text().replace("SSL SESSION PARAMETERS", "CERTIFICATE"))
    for moment in before_and_after_a_move(cluster):
        assert resumes(session), moment
        for part, offset in {"key name": 3, "initialisation vector": 20, "sealed state": 100}.items():
            altered = bytearray(session)
            altered[session.index(key_name) + offset] ^= 1
            assert not resumes(altered), f"{part}, {moment}"


@pytest.mark.slow
def test_reloads_and_a_drain_fail_no_https_request(stage, folder):
    cluster = stage.cluster(nodes=2, backends=1, listeners=listeners(folder, {OPEN: ""}))
    holder, ended, heads = cluster.holder(), threading.Event(), []

    def keep_asking(requests_per_connection):
        context = client_context()
        while not ended.is_set():
            with cluster.lan.client.connect(cluster.vip, OPEN, PATIENCE) as connection:
                wire = SecureWire(Wire(connection), context, NAME).handshake()
                for _ in range(requests_per_connection):
                    head, _ = get(wire)
                    heads.append(head)
                    if head.get("connection") == "close" or ended.wait(0.005):
                        break

    def let_them_ask():
        enough = len(heads) + 200
        wait_until(lambda: len(heads) > enough or any(client.done() for client in clients), 20, "more answers")

    with ThreadPoolExecutor(8) as threads:
        clients = [threads.submit(keep_asking, count) for count in (1, 10, 10**6, 10**6) * 2]
        try:
            for hours in (1, 2, 3):
                let_them_ask()
                reload(cluster, listeners=listeners(folder, {OPEN: f", hsts: {hours}h"}))
            succeed(holder, "drain", holder.name)
            let_them_ask()
        finally:
            ended.set()
    assert [client.exception() for client in clients] == [None] * 8
    assert {head.status for head in heads} == {200} and heads[-1].get("strict-transport-security") == "max-age=10800"
    assert holder.holder() != holder.name
