"""The map of two sites, each a lone agent with one server. The browser looks at berlin; helsinki is the preferred site."""

import re
from pathlib import Path

import pytest

from lab import Agent, Backend, Lan, dashboard, pki, wait_until
from lab.agent import keygen
from lab.zone import QUICK_CHECK, succeeded
from support.browser import PHONE

CONFIGURATION = """\
sites: {{berlin: {berlin}, helsinki: {helsinki}}}
dns:
  site: {site}
  zone: ha.example.com
  key: file:sites.key
  names:
    www: {{prefer: [helsinki, berlin], requires: [{{pool: app}}], ttl: 30s, failback: 10m}}
listeners:
  web: {{bind: "*:80", pool: app}}
pools:
  app: {{servers: {{s1: {server}}}, check: {check}}}
{api}
"""
ANSWER = '#names td[data-label="Answer"]'


class Sites:
    def __init__(self, lan):
        self.lan = lan
        self.backends = [Backend(host).start() for host in lan.backends]
        addresses = {name: host.address for name, host in zip(("berlin", "helsinki"), lan.nodes, strict=True)}
        self.agents = self.berlin, self.helsinki = [
            Agent(host, CONFIGURATION.format(site=name, server=backend.address, check=QUICK_CHECK, api=dashboard.section(), **addresses))
            for name, host, backend in zip(addresses, lan.nodes, self.backends, strict=True)]
        dashboard.write_token(self.agents)
        key = keygen().encode()
        for agent in self.agents:
            pki.replace(Path(agent.directory, "sites.key"), key, 0o600)

    def logs(self):
        return "\n".join(f"--- {agent.name} ---\n{Path(agent.log).read_text()[-4000:]}" for agent in self.agents)


@pytest.fixture(scope="module")
def site():
    with Lan(nodes=2, backends=2) as lan:
        sites = Sites(lan)
        try:
            for agent in sites.agents:
                succeeded(agent.afloat("check", agent.configuration))
                agent.start()
            # The page does not load again if nothing listens yet.
            wait_until(lambda: sites.berlin.host.run("curl", "-sf", "--noproxy", "*", dashboard.URL, check=False).returncode == 0,
                       30, "the dashboard", every=0.2)
            yield sites
        finally:
            for agent in sites.agents:
                if agent.running():
                    agent.stop()


@pytest.mark.slow
def test_the_map_shows_both_sites_and_the_answer(site, page):
    page.wait_for("#sites .link", "round trip")
    page.wait_for("#sites li .place", "active for www")
    page.wait_for("#names", "berlin: healthy")
    page.wait_for("#names", "helsinki: healthy, active")
    assert re.search(r"\breachable round trip [\d.]+ ms", page.text("#sites .link"))
    assert page.text("#sites .here").startswith(f"berlin here {site.berlin.host.address}")
    assert page.text(ANSWER).startswith(f"helsinki {site.helsinki.host.address}")
    assert "www.ha.example.com" in page.text("#names")
    assert "1 of 1 names served · 2 of 2 sites reachable · 1 of 1 servers up" in page.text("#verdict")
    page.inspect("sites-light")
    page.inspect("sites-phone-dark", PHONE, "dark")


@pytest.mark.slow
def test_an_unfit_site_shows_its_way_to_the_other_without_buttons(site, page):
    site.backends[0].fall_ill()
    try:
        page.wait_for("#sites .here", "unhealthy for www")
        page.wait_for("#names", "clients here are forwarded to helsinki")
        page.wait_for("#ways", "app@helsinki")
        assert page.value("document.querySelector('#ways button')") is None
        page.inspect("sites-forwarding")
    finally:
        site.backends[0].recover()
    page.wait_for("#names", "berlin: healthy")


@pytest.mark.slow
def test_a_dead_site_turns_silent_and_its_name_moves(site, page):
    page.wait_for(ANSWER, "helsinki")
    page.wait_for("#names", "berlin: healthy")
    site.lan.silence(site.helsinki.host)
    site.helsinki.kill()
    page.wait_for("#sites .link", "unreachable last seen")
    page.wait_for(ANSWER, f"berlin {site.berlin.host.address}")
    page.wait_for("#sites .here", "active for www")
    page.wait_for("#names", "helsinki: unreachable")
    page.wait_for("#verdict", "1 of 2 sites reachable")
    page.inspect("sites-silent-dark", scheme="dark")
    page.inspect("sites-silent-phone", PHONE)
    page.tab_to("Find an event")
    page.press("site_lost")
    page.wait_for("#timeline ol", "helsinki is unreachable")
