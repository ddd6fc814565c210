"""ACME's DNS challenge through Route 53 and Cloudflare, with pebble behind a real resolver."""

import contextlib
import copy
import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab import wait_until
from lab.dns_hosts import Cloudflare, Record, Route53
from lab.sites import PARENT
from support.acme_authority import Authority

OTHER = "customer.example"


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Route53, Cloudflare])
def test_two_domains_get_certificates_and_a_foreign_value_stays(hosted, kind):
    lab, host = hosted(kind, [PARENT, OTHER], nodes={"berlin": 1})
    site, agent = lab.berlin, lab.berlin.agent
    host.put(Record(f"_acme-challenge.{PARENT}", "TXT", ['"foreign"'], 1))
    before = copy.deepcopy(host.zones)
    (resolver,) = lab.resolvers("unbound")
    with contextlib.closing(Authority(SimpleNamespace(client=lab.client, nodes=[agent.host]), dns=resolver)) as authority:
        acme = json.loads(authority.tls(f"*.{PARENT}", OTHER))["acme"] | {"dns": host.settings() | {host.key: "all", "delay": "0s"}}
        site.changes = {"sites": None, "dns": None, "listeners": {"web": {"bind": ["*:443"], "tls": {"acme": acme}}}}
        site.changes["listeners"]["web"]["tls"]["certificates"] = "acme"
        host.mode = "expired"
        site.start()
        wait_until(lambda: host.errors["expired"][2] in agent.afloat("status").stdout, 60, "the cause in the status", 0.3)
        assert authority.orders == []
        host.mode = ""
        site.reload()
        for name in (f"any.{PARENT}", OTHER):
            wait_until(lambda name=name: authority.served(site.address, name), 90, f"a certificate for {name}", 0.3)
        assert len(authority.orders) == 2
    wait_until(lambda: host.zones == before, 30, "the removal of the records")
    assert host.secret not in Path(agent.log).read_text() + Path(agent.directory, "state/acme/challenges.json").read_text()


@pytest.mark.slow
def test_a_challenge_never_hides_a_host_from_its_wildcard(hosted):
    lab, host = hosted(Cloudflare, nodes={"berlin": 1})
    site, name = lab.berlin, f"git.{PARENT}"
    host.put(Record(f"*.{PARENT}", "A", [site.address]))
    (resolver,) = lab.resolvers("unbound")
    with contextlib.closing(Authority(SimpleNamespace(client=lab.client, nodes=[site.agent.host]), dns=resolver)) as authority:
        acme = json.loads(authority.tls(name))["acme"] | {"dns": host.settings() | {"delay": "0s"}}
        site.changes = {"sites": None, "dns": None, "listeners": {"web": {"bind": ["*:443"], "tls": {"acme": acme}}}}
        site.changes["listeners"]["web"]["tls"]["certificates"] = "acme"
        site.start()
        wait_until(lambda: host.writes or "its own DNS record" in site.agent.afloat("status").stdout, 60, "the refusal", 0.5)
        assert host.writes == 0
        host.put(Record(name, "A", [site.address]))
        site.reload()
        wait_until(lambda: authority.served(site.address, name), 90, "the certificate", 0.5)
