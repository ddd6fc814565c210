"""Wildcards by the DNS challenge: through BIND, a program and Afloat's own name servers, with account binding and bought files."""

import json
import secrets
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab import pki, wait_until
from lab.agent import keygen
from lab.name_servers import KEY_NAME, NameServer, ask, values
from lab.sites import PARENT, ZONE, SiteLab

WILDCARD, HOST, BOUGHT = f"*.{PARENT}", f"any.{PARENT}", f"shop.{PARENT}"
RECORD = f"_acme-challenge.{PARENT}"
EAB_KEY = secrets.token_urlsafe(32)
SELLER = pki.authority("Seller")
# The secondary gets each record a second late.
HOOK = """#!/bin/sh
[ -e {folder}/fail-$1 ] && echo "the API is down" && exit 3
[ "$no_proxy" != "*" ] && echo "the proxy settings are missing" && exit 4
[ $1 = present ] && verb=add || verb=delete
line="update $verb $2 0 TXT $3"
send() {{ printf 'server %s\\nzone %s\\n%s\\nsend\\n' $1 $AFLOAT_DNS_ZONE "$line" | nsupdate -y {key}; }}
(sleep 1; send {secondary}) >/dev/null 2>&1 &
send {primary}
"""


class World:
    """BIND serves example.com, and both pebble and the nodes ask the lab's resolver."""

    def __init__(self, lab, authority_on):
        self.lab, self.authority_on = lab, authority_on
        self.agents = [agent for site in lab.sites for agent in site.agents]
        self.agent = self.agents[0]

    def publish(self, *records):
        self.primary = self.lab.publish([*self.lab.delegation(), *records], "bind")
        (resolver,) = self.lab.resolvers("unbound")
        hosts = SimpleNamespace(client=self.lab.client, nodes=[agent.host for agent in self.agents])
        self.authority = self.authority_on(hosts, dns=resolver, bindings={"kid-1": EAB_KEY})
        self.authority.trust.load_verify_locations(cadata=SELLER.der)
        self.key = f"hmac-sha256:{KEY_NAME}:{self.primary.secret}"
        self.bought = SELLER.intermediate().issue(BOUGHT)
        for site in self.lab.sites:
            site.put("eab.key", EAB_KEY + "\n")
            site.put("tsig.key", self.key)
            site.put("bought.pem", self.bought.pem.decode())

    def configure(self, dns, *names):
        acme = json.loads(self.authority.tls(*names))["acme"] | {"dns": dns, "eab": {"id": "kid-1", "key": "file:eab.key"}}
        self.lab.settings["listeners"]["web"] |= {"bind": ["*:443"], "tls": {"certificates": ["acme", "bought.pem"], "acme": acme}}
        self.lab.berlin.changes = {} if "sites" in dns else {"sites": None, "dns": None}

    def second_server(self, host, zone, *records):
        server = NameServer("knot", host, f"ns2.{PARENT}.", {zone: records})
        server.secret = self.primary.secret
        return server.start()

    def says(self, words, agent=None):
        wait_until(lambda: words in (agent or self.agent).afloat("status").stdout, 60, f"'{words}' in the status", every=0.3)

    def served(self, name=HOST, agent=None):
        address = (agent or self.agent).host.address
        return wait_until(lambda: self.authority.served(address, name), 60, f"a certificate for {name} at {address}", every=0.2)

    def texts(self, address, name=RECORD):
        return values(ask(self.lab.client, address, name, "TXT", tcp=True), "TXT")


@pytest.fixture
def world(request, stage, authority_on):
    lab = SiteLab(getattr(request, "param", None))
    stage.lans.append(lab)
    made = World(lab.up(), authority_on)
    yield made
    print(made.agent.afloat("status").stdout, lab.logs())


@pytest.mark.slow
def test_bind_proves_a_wildcard_and_its_domain_beside_a_bought_certificate(world):
    site, agent = world.lab.berlin, world.agent
    world.publish("* CNAME static.example.net.", "*.eu CNAME proofs", "_acme-challenge.eu CNAME proofs", 'proofs 0 TXT "foreign"')
    world.configure({"server": world.primary.address, "key": "file:tsig.key"}, WILDCARD, PARENT, f"*.eu.{PARENT}")
    site.put("tsig.key", f"hmac-sha256:{KEY_NAME}:{'A' * 44}")
    site.start()
    world.says("the TSIG secret does not match")
    assert world.served(BOUGHT).serial_number == world.bought.serial
    assert world.authority.orders == []

    site.put("tsig.key", world.key)
    site.reload()
    assert len({world.served(name) for name in (HOST, PARENT, f"any.eu.{PARENT}")}) == 3
    assert world.served(BOUGHT).serial_number == world.bought.serial
    assert len(world.authority.orders) == 3
    assert world.texts(world.primary.address) == []
    assert world.texts(world.primary.address, f"proofs.{PARENT}") == ['"foreign"']
    metrics = agent.host.run("curl", "-s", "--unix-socket", agent.socket, "http://localhost/metrics").stdout
    assert 'afloat_acme_orders_total{result="issued"} 3' in metrics
    shown = Path(agent.log).read_text() + agent.afloat("status", "--json").stdout + agent.afloat("certificates", "--json").stdout
    assert EAB_KEY not in shown and world.primary.secret not in shown

    # The account exists, so an order needs no binding.
    first = world.served()
    Path(agent.directory, "eab.key").unlink()
    assert agent.afloat("certificates", "--renew", WILDCARD).returncode == 0
    wait_until(lambda: world.served() != first, 60, "the renewal", every=0.2)

    before = world.served()
    agent.stop()
    Path(agent.directory, "bought.pem").unlink()
    Path(agent.directory, "bought.pem").mkdir()
    agent.start()
    assert world.served() == before == world.served(BOUGHT)
    world.says("bought.pem holds no certificate")


@pytest.mark.slow
def test_a_program_waits_for_a_slow_secondary_and_cleans_up_after_a_crash(world):
    site, agent, host = world.lab.berlin, world.agent, world.lab.helsinki.inside
    world.publish("@ NS ns2", f"ns2 A {host.address}")
    world.second_server(host, PARENT, "@ NS ns", f"ns A {world.primary.address}", f"ns2 A {host.address}")
    folder = Path(agent.directory)

    def install(secondary):
        text = HOOK.format(folder=folder, key=world.key, primary=world.primary.address, secondary=secondary)
        return pki.replace(folder / "hook", text.encode(), 0o700)

    world.configure({"run": install(site.inside.address), "timeout": "1s"}, WILDCARD)
    (folder / "fail-present").touch()
    (folder / "fail-cleanup").touch()
    site.start()
    world.says("ended with exit status 3: the API is down")
    world.says(f"cannot remove the TXT record {RECORD}")
    assert RECORD in (folder / "state/acme/challenges.json").read_text()
    (folder / "fail-present").unlink()
    site.reload()
    world.says(f"has not reached ns2.{PARENT} at {host.address}")
    world.says(f"cannot remove the TXT record {RECORD}")
    assert world.authority.orders == []

    site.kill()
    assert len(world.texts(world.primary.address)) == 1
    (folder / "fail-cleanup").unlink()
    seen = []
    world.authority.on_challenge = lambda: seen.append([set(world.texts(one.address)) for one in (world.primary, host)])
    world.configure({"run": install(host.address), "delay": "0s"}, WILDCARD)
    site.revive()
    world.served()
    assert seen[0][0] and seen[0][0] <= seen[0][1]
    assert world.texts(world.primary.address) == []


@pytest.mark.slow
def test_a_delegated_challenge_survives_a_dead_server_and_a_wrong_binding_is_explained(world):
    site, host = world.lab.berlin, world.lab.helsinki.inside
    plain, address = f"plain.{PARENT}", world.agent.host.address
    world.publish("_acme-challenge NS ns2", "_acme-challenge NS dead", f"ns2 A {host.address}", f"dead A {world.lab.root_host.address}",
                  f"plain A {address}")
    # This server cannot publish a challenge for `plain`, so only HTTP can prove that name.
    world.second_server(host, RECORD)
    # The node's own resolver has an internal view without name servers.
    world.authority.resolver.names[plain] = [address]
    world.authority.files[0].write("resolv.conf", f"nameserver {world.authority.host.address}\n")
    dns = {"server": host.address, "key": "file:tsig.key", "timeout": "1s", "wildcards_only": True}
    world.configure(dns, WILDCARD)
    site.put("eab.key", "two words")
    site.write()
    done = world.agent.afloat("check", world.agent.configuration)
    assert "does not hold a key" in done.stdout + done.stderr
    site.put("eab.key", secrets.token_urlsafe(32))
    site.start()
    world.says("set acme.dns.resolver")
    dns["resolver"] = world.lab.resolver_host.address
    world.configure(dns, WILDCARD)
    site.reload()
    world.says("check acme.eab")
    site.put("eab.key", EAB_KEY)
    # Other settings cancel the delay after the failure.
    world.configure(dns | {"delay": "1s"}, WILDCARD, plain)
    world.lab.settings["listeners"]["web"]["bind"].append("*:80")
    site.reload()
    wildcard = world.served()
    wait_until(lambda: world.served(plain) != wildcard, 60, "a certificate by the HTTP challenge", every=0.2)


@pytest.mark.slow
@pytest.mark.parametrize("world", [{"berlin": 2, "helsinki": 2}], indirect=True, ids=["two clusters"])
def test_every_node_of_every_site_has_the_record_before_the_authority_is_asked(world):
    lab, target = world.lab, f"_acme-challenge.{ZONE}"
    world.publish(f"_acme-challenge CNAME {target}.")
    lab.start()
    # A member that the link cannot reach would answer without the record once it holds the VIP.
    deaf = next(agent for agent in lab.helsinki.agents if agent is not lab.helsinki.holder())
    deaf.host.run("nft", "add table inet wall; add chain inet wall in { type filter hook input priority 0; };"
                  "add rule inet wall in udp dport 7078 drop")

    def load(site):
        site.write()
        for agent in site.agents:
            done = agent.afloat("reload", "--force")
            assert done.returncode == 0, done.stdout + done.stderr

    world.configure({"sites": True, "timeout": "2s"}, WILDCARD, f"*.other.{PARENT}")
    load(lab.berlin)
    world.says(f"add the record `_acme-challenge.other.{PARENT}. CNAME {target}.`")
    world.says("has not reached all nodes of site helsinki")
    assert world.authority.orders == []

    def move_the_vip():
        world.authority.on_challenge = lambda: None
        deaf.afloat("move", "web", deaf.name)
        seen.extend(set(world.texts(site.address, target)) for site in lab.sites)

    seen = []
    world.authority.on_challenge = move_the_vip
    world.configure("sites", WILDCARD)
    load(lab.berlin)
    deaf.host.run("nft", "delete table inet wall")
    assert len({world.served(agent=agent) for agent in lab.berlin.agents}) == 1
    assert seen[0] & seen[1]
    wait_until(lambda: lab.helsinki.holder() is deaf, 20, "the former holder's release of the address")
    load(lab.helsinki)
    assert len({world.served(agent=agent) for agent in lab.helsinki.agents}) == 1
    assert {world.served(BOUGHT, agent).serial_number for agent in world.agents} == {world.bought.serial}
    earlier = set(world.texts(lab.berlin.address, target))

    lab.helsinki.kill()
    world.configure({"sites": True, "timeout": "2s"}, WILDCARD, PARENT)
    load(lab.berlin)
    world.served(PARENT)
    wait_until(lambda: earlier.isdisjoint(world.texts(lab.berlin.address, target)), 40, "the records' expiry", every=0.2)


@pytest.mark.slow
@pytest.mark.parametrize("world", [{"berlin": 2, "helsinki": 1}], indirect=True, ids=["a cluster"])
def test_apply_sends_the_keys_and_a_resolver_alone_finds_the_zone(world):
    site = world.lab.berlin
    first, second = site.agents
    world.publish()
    site.changes = changes = {"sites": None, "dns": None, "cluster": {"apply": True}}
    site.put("apply.key", keygen())
    site.start()
    world.says("OK")
    for name in ("tsig.key", "eab.key", "bought.pem"):
        Path(second.directory, name).unlink()
    # The resolver, which pebble shares, remembers the record's absence for a second.
    world.configure({"server": world.primary.address, "key": "file:tsig.key", "check": False, "delay": "3s"}, WILDCARD)
    world.lab.settings["listeners"]["web"]["bind"].append("*:80")
    site.changes, before = changes, Path(second.configuration).read_text()
    site.write()
    second.write(before)
    done = first.afloat("apply", "--watch", "1s")
    assert done.returncode == 0, done.stdout + done.stderr
    assert {Path(second.directory, name).stat().st_mode & 0o777 for name in ("tsig.key", "eab.key")} == {0o600}
    assert world.served(agent=first) == world.served(agent=second)
    assert "cannot read" not in done.stdout + done.stderr + second.afloat("status").stdout
