"""`certificates: acme` on three nodes: one orders, the VIP's holder answers, all serve the result."""

import json
import shutil
from pathlib import Path

import pytest

from lab import pki, wait_until
from lab.agent import keygen
from support.acme_authority import PEBBLE

NAME = "www.example.org"


def configure(cluster, tls):
    cluster.parts["listener"] = f'{{bind: ["*:80", "*:443"], pool: app, tls: {tls}}}'
    for agent in cluster.agents:
        agent.write(cluster.configuration())


def served_by_all(authority, agents, name=NAME, other_than=None):
    def agreed():
        found = {authority.served(agent.host.address, name) for agent in agents}
        return found.pop() if len(found) == 1 and other_than not in found else None

    return wait_until(agreed, 60, f"one certificate for {name} on {agents}", every=0.2)


def issued(agent):
    return Path(agent.log).read_text().count("certificate issued")


def test_one_order_serves_all_nodes_and_a_node_without_it_is_unfit(stage, authority_on):
    cluster = stage.cluster(backends=1, start=False, heartbeat="100ms")
    authority = authority_on(cluster.lan)
    authority.resolver.names[NAME] = [cluster.vip]
    configure(cluster, authority.tls(NAME))
    *early, late = cluster.agents
    for agent in early:
        agent.start()
    certificate = served_by_all(authority, early)
    late.start()
    assert served_by_all(authority, cluster.agents) == certificate == authority.served(cluster.vip, NAME)
    file = Path(late.directory, f"state/acme/certificates/{NAME}.pem")
    assert file.stat().st_mode & 0o777 == 0o600
    wait_until(lambda: "renewal at" in late.afloat("certificates").stdout, 20, "the time of the renewal")

    # The node loses its disk, and a folder in the place of the temporary file keeps it from storing the certificate.
    late.stop()
    shutil.rmtree(Path(late.directory, "state"))
    obstacle = Path(f"{file}.new")
    obstacle.mkdir(parents=True)
    late.start()
    wait_until(lambda: str(obstacle) in late.afloat("certificates").stdout and late.server_states(), 20, "the disk's fault")
    wait_until(lambda: f"lacks the certificate of {NAME}" in late.afloat("vips").stdout, 20, "the cause")
    assert late.name not in early[0].query("vips")[0]["eligible"]
    obstacle.rmdir()
    assert served_by_all(authority, cluster.agents) == certificate
    wait_until(lambda: late.name in early[0].query("vips")[0]["eligible"], 20, "the node's fitness")
    assert authority.ordered() == [NAME]

    assert "is not in acme.names" in late.afloat("certificates", "--renew", "typo.example.org").stderr
    assert late.afloat("certificates", "--renew", NAME).returncode == 0
    certificate = served_by_all(authority, cluster.agents, other_than=certificate)
    assert authority.ordered() == [NAME, NAME]

    # The name gives way to a wildcard whose order fails.
    tls = json.loads(authority.tls("*.example.org"))
    tls["acme"]["dns"] = {"run": "/bin/false"}
    configure(cluster, json.dumps(tls))
    for agent in cluster.agents:
        assert agent.afloat("reload").returncode == 0
    assert served_by_all(authority, cluster.agents) == certificate


@pytest.mark.slow
def test_another_node_renews_when_the_orderer_is_dead(stage, authority_on):
    cluster = stage.cluster(backends=1, start=False, heartbeat="100ms")
    authority = authority_on(cluster.lan, lifetime=22)
    authority.resolver.names[NAME] = [cluster.vip]
    configure(cluster, authority.tls(NAME, port=PEBBLE))
    cluster.start()
    first = served_by_all(authority, cluster.agents)
    (orderer,) = filter(issued, cluster.agents)
    orderer.kill()
    others = [agent for agent in cluster.agents if agent is not orderer]
    second = served_by_all(authority, others, other_than=first)
    assert second.not_valid_after > first.not_valid_after
    assert second.public_key().public_numbers() != first.public_key().public_numbers()
    assert len(list(filter(issued, others))) == 1


@pytest.mark.slow
def test_a_reload_orders_in_the_middle_of_a_key_rotation_and_a_witness_gets_no_keys(stage, authority_on):
    cluster = stage.cluster(backends=1, start=False, heartbeat="100ms", keys="[file:cluster.key, file:second.key]",
                            member=lambda node: f"{{address: {node.address}, role: {'witness' if node.name == 'n3' else 'voter'}}}")
    *voters, witness = cluster.agents
    old, new = cluster.key, keygen()
    for agent, keys in zip(cluster.agents, [(old, new), (new, old), (old, new)], strict=True):
        for file, key in zip(["cluster.key", "second.key"], keys, strict=True):
            pki.replace(Path(agent.directory, file), key.encode(), 0o600)
    authority = authority_on(cluster.lan)
    cluster.start()
    cluster.wait_for_service()
    names = [f"site{number}.example.org" for number in range(6)]
    authority.resolver.names.update({name: [cluster.vip] for name in names})
    configure(cluster, authority.tls(*names))
    for agent in cluster.agents:
        assert agent.afloat("reload").returncode == 0
    for name in names:
        served_by_all(authority, voters, name)
    assert authority.ordered() == names
    assert all(map(issued, voters))
    assert not list(Path(witness.directory, "state").rglob("*.pem"))
    wait_until(lambda: "example.org" not in witness.afloat("status").stdout, 20, "a status that misses no certificate")


@pytest.mark.slow
def test_acme_does_not_hide_the_loss_of_a_bought_certificate(stage, authority_on, monkeypatch, tmp_path):
    cluster = stage.cluster(backends=1, start=False, heartbeat="100ms")
    authority = authority_on(cluster.lan)
    authority.resolver.names[NAME] = [cluster.vip]
    seller = pki.authority("Seller")
    monkeypatch.setenv("SSL_CERT_FILE", seller.write_certificate(tmp_path / "system.crt"))
    bought = seller.intermediate().issue("*.example.org")
    for agent in cluster.agents:
        bought.write(Path(agent.directory, "bought.pem"))
    configure(cluster, json.dumps(json.loads(authority.tls(NAME)) | {"certificates": ["acme", "bought.pem"]}))
    cluster.start()
    first, _, last = cluster.agents
    wait_until(lambda: all("this system does not trust" in one.afloat("status").stdout for one in cluster.agents), 60, "the warning")
    authority.trust.load_verify_locations(tmp_path / "system.crt")
    assert served_by_all(authority, cluster.agents).serial_number == bought.serial

    last.stop()
    for file in (Path(last.directory, "bought.pem"), *Path(last.directory, "state/certificates").iterdir()):
        file.unlink()
    last.start()
    assert served_by_all(authority, [last]).serial_number != bought.serial
    wait_until(lambda: "lacks the certificate of listener" in last.afloat("vips").stdout, 20, "the cause")
    assert last.name not in first.query("vips")[0]["eligible"]
    wait_until(lambda: "DEGRADED" in last.afloat("status").stdout, 20, "the verdict")
    assert last.afloat("reload").returncode == 0
    bought.write(Path(last.directory, "bought.pem"))
    wait_until(lambda: last.name in first.query("vips")[0]["eligible"], 20, "the node's eligibility")


@pytest.mark.slow
def test_apply_takes_no_name_its_last_certificate(stage, authority_on, tmp_path, monkeypatch):
    def apply(name, *files):
        configure(cluster, json.dumps(json.loads(authority.tls(name)) | {"certificates": ["acme", *files]}))
        return agent.afloat("apply", "--watch", "1s")

    cluster = stage.cluster(nodes=1, backends=1, start=False, cluster={"apply": "yes"})
    authority, (agent,) = authority_on(cluster.lan), cluster.agents
    authority.resolver.names[NAME] = [cluster.vip]
    pki.replace(Path(agent.directory, "apply.key"), keygen().encode(), 0o600)
    root = pki.authority()
    monkeypatch.setenv("SSL_CERT_FILE", root.write_certificate(tmp_path / "system.crt"))
    root.issue(NAME).write(Path(agent.directory, "bought.pem"))
    configure(cluster, "{certificates: bought.pem}")
    agent.start()
    wait_until(lambda: agent.afloat("apply", "--watch", "0").returncode == 0, 20, "the first version")
    bought = Path(agent.directory, "bought.pem")
    aside = bought.rename(bought.with_name("aside"))
    assert "until ACME has issued" in apply(NAME).stderr
    aside.rename(bought)
    assert apply(NAME).returncode == 0
    wait_until(lambda: any(row["acme_name"] and row["serial"] for row in agent.query("certificates")), 60, "the order")
    assert f"loses its certificate for {NAME}, which was in acme.names" in apply("example.org").stderr
    # The system does not trust the lab's ACME authority.
    assert apply(NAME, "bought.pem").returncode == 0
    assert "equally trusted" in apply(NAME).stderr
