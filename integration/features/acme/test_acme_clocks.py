"""Certificates on a member whose clock is wrong."""

import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from lab import pki, wait_until
from lab.clocks import DAY, set_clock

NAME = "www.example.org"
PAUSE = 50 * DAY


def is_valid(host, trusted, address, port=443, name=NAME):
    """By the real time."""
    return not host.run("curl", "-s", "--noproxy", "*", "-m", "5", "--cacert", trusted, "--resolve", f"{name}:{port}:{address}",
                        f"https://{name}:{port}/", check=False).returncode


@pytest.mark.slow
@pytest.mark.parametrize("size", [2, pytest.param(3, marks=pytest.mark.slow)])
def test_a_member_whose_clock_stood_still_serves_the_renewed_certificate(stage, authority_on, size):
    cluster = stage.cluster(nodes=size, backends=1, start=False, heartbeat="200ms")
    authority, root, client = authority_on(cluster.lan), pki.authority(), cluster.lan.client
    trusted = root.write_certificate(Path(client.directory, "root.pem"))

    def dated(chain):
        """The first certificate dates from before the pause, and has expired since."""
        leaf = x509.load_pem_x509_certificate(chain)
        start = datetime.now(UTC) - timedelta(seconds=60 + (PAUSE if len(authority.orders) == 1 else 0))
        draft = x509.CertificateBuilder(root.certificate.subject, leaf.subject, leaf.public_key(), leaf.serial_number)
        draft = draft.not_valid_before(start).not_valid_after(start + timedelta(days=45))
        draft = draft.add_extension(x509.SubjectAlternativeName([x509.DNSName(NAME)]), critical=False)
        return draft.sign(root.key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM) + root.certificate_pem

    def are_all_valid():
        return all(is_valid(client, trusted, agent.host.address) for agent in cluster.agents)

    authority.on_chain, authority.resolver.names[NAME] = dated, [cluster.vip]
    for agent in cluster.agents:
        agent.write(cluster.configuration(listener=f'{{bind: ["*:80", "*:443"], pool: app, tls: {authority.tls(NAME)}}}'))
        set_clock(agent, -PAUSE)
    cluster.start()
    wait_until(lambda: all("certificate loaded" in Path(agent.log).read_text() for agent in cluster.agents), 60, "the first certificate")
    # Only a majority can take the turn from a late orderer.
    orderer = next(agent for agent in cluster.agents if "certificate issued" in Path(agent.log).read_text())
    late = orderer if size == 3 else next(agent for agent in cluster.agents if agent is not orderer)
    for agent in set(cluster.agents) - {late}:
        set_clock(agent, 0)
    wait_until(are_all_valid, 60, "the new certificate on all members", every=0.5)
    holder = cluster.wait_for_holder()
    for agent, offset in [(late, 0), (holder, 400 * DAY)] if size == 3 else []:
        set_clock(agent, offset)
        time.sleep(8)
        assert are_all_valid() and cluster.holders() == [holder]
    assert len(authority.orders) == 2


def test_the_certificate_of_the_api_is_made_again_after_the_clock_is_set_back(stage):
    cluster = stage.cluster(nodes=1, start=False, extra=["api: {listen: 'member:7780', tls: auto, token: 'file:api.token'}"])
    (agent,) = cluster.agents
    for name in ("authority.key", "api.token"):
        Path(agent.directory, name).write_text(agent.afloat("keygen").stdout)
        Path(agent.directory, name).chmod(0o600)
    set_clock(agent, 10 * DAY)
    agent.start()
    trusted = Path(agent.directory, "ca.pem")
    trusted.write_text(wait_until(lambda: agent.afloat("certificates", "--ca").stdout, 20, "the authority", every=0.3))
    assert not is_valid(cluster.lan.client, trusted, agent.host.address, 7780, "n1")
    set_clock(agent, 0)
    wait_until(lambda: is_valid(cluster.lan.client, trusted, agent.host.address, 7780, "n1"), 20, "a valid certificate", every=0.3)
