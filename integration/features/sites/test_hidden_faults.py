"""Faults that leave a site reachable: hung processes, a missing certificate, a forwarding loop, different names, closed ports."""

import os
import signal
import time
from pathlib import Path

import pytest
from lab import pki, wait_until
from support.site_moves import MANUAL, codes, move


@pytest.mark.parametrize("process", ["pid", "balancer"], ids=["agent", "balancer"])
@pytest.mark.slow
def test_a_hang_on_the_holder_moves_the_vip_and_no_name(sites, process):
    lab = sites({"berlin": 2, "helsinki": 1}, names={"www": {"failback": "never"}}, changes={"dns": {"dead_after": "4s"}}).start()
    old = wait_until(lab.berlin.holder, 10, "one holder")
    (new,) = (agent for agent in lab.berlin.agents if agent is not old)
    victim = getattr(old, process)
    os.kill(victim, signal.SIGSTOP)
    try:
        deadline = time.monotonic() + 7
        while time.monotonic() < deadline:
            assert not lab.helsinki.agent.query("dns")["names"][0]["candidates"][1]["active"]
            time.sleep(0.2)
        assert new.query("dns")["speaker"] == new.name
        assert lab.berlin.fetch().site == "berlin"
        lab.wait_for("berlin")
    finally:
        os.kill(victim, signal.SIGCONT)
    wait_until(lambda: new.afloat("move", "web", old.name).returncode == 0, 20, "the old holder's return", 0.2)
    lab.wait_for("berlin")


@pytest.mark.slow
def test_a_site_without_a_certificate_is_unhealthy_while_a_healthy_site_has_it(sites):
    acme = {"contact": "ops@example.com", "names": ["shop.example.com"], "directory": "https://127.0.0.1:9/directory"}
    lab = sites(changes={"listeners": {"web": {"bind": ["*:80", "*:443"], "tls": {"certificates": ["acme", "www.pem"], "acme": acme}}}})
    authority = pki.authority()
    for site, name in ((lab.berlin, "other.example.com"), (lab.helsinki, "*.example.com")):
        authority.issue(name).write(Path(site.agent.directory, "www.pem"))
    lab.start(wait=False).wait_until_fit(exempt=[lab.berlin])
    for site, words in ((lab.berlin, "lacks a valid certificate for www.example.com"), (lab.helsinki, "lacks the name's certificate")):
        wait_until(lambda site=site, words=words: words in str(site.agent.query("status")), 15, "the cause", 0.1)
    lab.wait_for("helsinki")
    lab.helsinki.application.stop()
    wait_until(lambda: lab.berlin.health() == 200, 15, "the last site's health", 0.1)
    lab.helsinki.application.start()
    lab.wait_for("helsinki")
    authority.issue("www.example.com").write(Path(lab.berlin.agent.directory, "www.pem"))
    lab.wait_for("berlin", timeout=30)
    # A name that only ACME lists is reported, and moves no client.
    assert "site berlin lacks a valid certificate for shop.example.com, which site helsinki has" in str(lab.berlin.agent.query("status"))
    authority.issue("*.example.com").write(Path(lab.berlin.agent.directory, "www.pem"))
    wait_until(lambda: "certificates_differ" not in str(lab.berlin.agent.query("status")), 30, "the condition's end", 0.2)


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [1, 2])
def test_a_tcp_connection_is_forwarded_only_once(sites, nodes):
    changes = {"dns": {"dead_after": "60s"}, "listeners": {"raw": {"bind": ["*:7000"], "mode": "tcp", "pool": "app"}}}
    lab = sites({"berlin": nodes, "helsinki": nodes}, changes=changes).start()
    for site in lab.sites:
        wait_until(lambda site=site: site.holder().afloat("dns").returncode == 0, 20, "two healthy sites", 0.1)
    # Without the link, each site takes the other for healthy.
    lab.router.run("nft", "add rule inet lab pass udp dport 7078 drop")
    lab.router.run("nft", 'add rule inet lab pass iifname "helsinki" tcp dport 7000 tcp flags syn counter')
    for site in lab.sites:
        site.application.stop()
        wait_until(lambda site=site: site.health() == 503, 15, "the failure", 0.1)
        wait_until(lambda site=site: site.holder().query("dns")["names"][0]["forwarded_to"], 15, "forwarding", 0.1)
    assert lab.berlin.fetch(port=7000).status == 0
    assert "counter packets 0 " in lab.router.run("nft", "list chain inet lab pass").stdout


def test_sites_with_different_names_for_one_pool_do_not_both_serve(sites):
    lab = sites(when_split="majority")
    lab.helsinki.changes = {"dns": {"names": {"www": None, "web": lab.settings["dns"]["names"]["www"]}}}
    lab.start(wait=False).wait_until_fit(exempt=lab.sites)

    def serving():
        return [site for site in lab.sites if site.fetch().site == site.name]

    wait_until(serving, 30, "a serving site", 0.1)
    wait_until(lambda: any("list the same names" in str(site.agent.query("status")) for site in lab.sites), 15, "the cause", 0.1)
    lab.cut_between("berlin", "helsinki")
    deadline = time.monotonic() + 4
    while time.monotonic() < deadline:
        assert len(serving()) <= 1
        time.sleep(0.05)
    (first,) = wait_until(serving, 30, "a serving site", 0.1)
    (second,) = (site for site in lab.sites if site is not first)
    first.kill()
    wait_until(lambda: second.fetch().site == second.name, 30, "the failover", 0.1)


@pytest.mark.slow
def test_closed_ports_are_shown_at_both_sites_and_cost_no_name(sites):
    lab = sites(names={"www": MANUAL}, changes={"dns": {"dead_after": "2s"}})

    def close(site):
        lab.router.run("nft", f"add rule inet lab pass ip daddr {site.address} tcp dport 80 drop")

    def wait_for(code, severity):
        wait_until(lambda: all(codes(site.agent).get(code) == severity for site in lab.sites), 30, f"{code}: {severity}", 0.3)

    close(lab.helsinki)
    lab.start()
    wait_for("site_unhealthy", "degraded")
    assert "no other site can connect" in lab.berlin.agent.afloat("dns", "move", "www", "helsinki").stderr
    assert f"{lab.helsinki.address}:80" in lab.helsinki.agent.afloat("dns").stdout
    close(lab.berlin)
    wait_for("name_outage", "critical")
    assert (lab.helsinki.says(), lab.berlin.fetch(inside=True).site) == ("berlin", "berlin")
    assert "warning: no other site can connect" in move(lab.berlin.agent, "--check", "www", "helsinki")
    lab.router.run("nft", "flush chain inet lab pass")
    wait_until(lambda: lab.berlin.agent.afloat("dns").returncode == 0, 20, "the recovery", 0.3)
