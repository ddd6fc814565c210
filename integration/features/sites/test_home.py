"""A VPS, and a computer behind a NAT router whose address changes."""

import time
from pathlib import Path

import pytest

from lab import wait_until
from lab.agent import keygen
from lab.home_site import HomeLab
from lab.name_servers import KEY_NAME, ask, values
from lab.site_web import fetch
from lab.sites import PARENT

WWW = f"www.{PARENT}"


@pytest.fixture
def homes(stage):
    """Makes a `HomeLab`. By default it has one VPS, and updates Knot."""

    def make(nodes=None):
        lab = HomeLab(nodes, names={"www": {"ttl": "1s"}})
        stage.lans.append(lab)
        lab.up()
        if not nodes:
            lab.settings["dns"] |= {"zone": PARENT, "update": {"server": lab.parent_host.address, "key": "file:tsig.key"}}
            lab.publish([])
            for site in lab.sites:
                site.put("tsig.key", f"hmac-sha256:{KEY_NAME}:{lab.parent.secret}\n")
        return lab

    return make


def record(lab):
    return values(ask(lab.client, lab.parent.address, WWW))


def wait_for_clients(lab, resolvers, site):
    for resolver in resolvers:
        wait_until(lambda one=resolver: values(one.resolve(lab.client, WWW)) == [site.address], 40, f"the address of {site}", 0.1)
    wait_until(lambda: site.fetch().site == site.name, 20, f"a page of {site}", 0.1)


def wait_for_status(site, words):
    wait_until(lambda: words in " ".join(site.agent.afloat("status").stdout.split()), 40, f"'{words}' at {site}", 0.2)


def wait_until_ok(lab):
    for agent in (agent for site in lab.sites for agent in site.agents):
        wait_until(lambda one=agent: (one.query("status") or {}).get("verdict") == "OK", 40, f"OK at {agent.name}", 0.2)
    # The home site learns its address one message after the others do.
    wait_until(lambda: any(Path(lab.home.agent.directory).rglob("site-address.json")), 40, "the stored address", 0.1)


def look_up(home, address):
    home.put("public-address", f"#!/bin/sh\necho {address}\n")
    program = Path(home.agent.directory, "public-address")
    program.chmod(0o755)
    home.changes = {"dns": {"dynamic": {"lookup": str(program)}}}


@pytest.mark.slow
def test_the_routers_own_port_does_not_pass_for_a_forward_and_a_wrong_lookup_is_never_published(homes):
    lab = homes()
    home = lab.home
    lab.settings["listeners"]["secure"] = {"bind": "*:443", "mode": "tcp", "pool": "app"}
    lab.box.start("/usr/bin/python3", "-m", "http.server", "--bind", "0.0.0.0", "--directory", lab.box.directory, "443")
    look_up(home, "100.64.0.7")
    lab.start(wait=False)
    for site in lab.sites:
        wait_for_status(site, "another program responds on TCP port 443")
    wait_for_status(home, "100.64.0.7, which is not a public address")
    lab.forward(80, 443)
    look_up(home, lab.static_address)
    home.reload()
    wait_for_status(home, "is ignored, because it has printed another address")
    lab.berlin.kill()
    assert home.agent.stop() == 0
    home.start()
    wait_for_status(home, "so it does not publish that address")
    time.sleep(3)
    assert record(lab) == [lab.berlin.address]


@pytest.mark.slow
def test_a_home_site_with_the_wrong_key_leaves_the_records_to_a_healthy_vps(homes):
    lab = homes()
    home = lab.home
    lab.settings["dns"]["names"]["www"]["last_resort"] = lab.static_address
    look_up(home, home.address)
    lab.berlin.start()
    wait_until(lambda: record(lab) == [lab.berlin.address], 30, "the first record", 0.1)

    def start_with_wrong_key():
        home.put("sites.key", keygen())
        home.start()
        wait_for_status(home, "leaves the DNS records alone")
        time.sleep(2)
        assert home.agent.query("dns")["updates"]["sent"] == 0

    start_with_wrong_key()
    home.put("sites.key", lab.key)
    home.reload()
    wait_until_ok(lab)
    assert home.agent.stop() == 0
    start_with_wrong_key()
    lab.berlin.kill()
    wait_until(lambda: record(lab) == [home.address], 30, "the failover", 0.1)


@pytest.mark.slow
def test_clients_follow_the_home_site_through_changes_of_address_and_restarts(homes):
    lab = homes().start(wait=False)
    vps, home = lab.berlin, lab.home
    wait_until(lambda: record(lab) == [vps.address], 30, "the first record", 0.1)
    resolvers = lab.resolvers()
    wait_until_ok(lab)
    assert fetch(home.inside, home.address).status == 0, "the router has no hairpin"
    assert "not an address of this machine" not in home.agent.afloat("check", home.agent.configuration).stdout
    vps.application.stop()
    for _ in range(2):
        wait_for_clients(lab, resolvers, home)
        wait_until(lambda: vps.fetch().site == "home", 20, "forwarding", 0.1)
        lab.reconnect()
    for site in lab.sites:
        assert site.agent.stop() == 0
        lab.reconnect()
        site.start(application=False)
        wait_for_clients(lab, resolvers, home)
    assert f"its public address is {home.address}" in home.agent.afloat("events").stdout
    vps.application.start()
    wait_for_clients(lab, resolvers, vps)
    wait_until_ok(lab)


@pytest.mark.slow
def test_a_reconnecting_router_never_publishes_its_old_address(homes):
    lab = homes().start(wait=False)
    wait_until_ok(lab)
    wait_until(lambda: record(lab) == [lab.berlin.address], 30, "the first record", 0.1)
    old = lab.home.address
    lab.disconnect()
    wait_for_status(lab.home, "no other site confirms")
    lab.reconnect()
    deadline = time.monotonic() + 4
    while time.monotonic() < deadline:
        assert old not in record(lab)
        time.sleep(0.02)
    wait_until_ok(lab)


@pytest.mark.slow
def test_without_the_vps_an_address_is_reported_as_unconfirmed_until_a_program_looks_it_up(homes):
    lab = homes().start(wait=False)
    home = lab.home
    wait_until_ok(lab)
    wait_until(lambda: record(lab), 30, "the first record", 0.1)
    resolvers = lab.resolvers("unbound")
    lab.berlin.kill()
    warning = f"no other site confirms that home still has the address {home.address}"
    wait_for_status(home, warning)
    assert home.agent.stop() == 0
    lab.reconnect()
    home.start()
    wait_for_status(home, warning)
    assert home.agent.afloat("dns").returncode == 1
    (stored,) = Path(home.agent.directory).rglob("site-address.json")
    for hours, words in ((23, "still has the address 198.51.100.7,"), (25, "its public address is not known")):
        assert home.agent.stop() == 0
        stored.write_text(f'{{"address":"198.51.100.7","confirmed":{int(time.time()) - hours * 3600},"format":1}}')
        home.start()
        wait_for_status(home, words)
    program, reply = Path(home.agent.directory, "public-address"), Path(home.agent.directory, "reply")
    program.write_text(f"#!/bin/sh\ncat {reply}\n")
    program.chmod(0o755)
    reply.write_text("<html>")
    home.changes = {"dns": {"dynamic": {"lookup": str(program)}}}
    home.reload()
    wait_for_status(home, "must print one public IPv4 address")
    assert record(lab) == [lab.berlin.address]
    reply.write_text(f"{home.address}\r\n")
    wait_for_clients(lab, resolvers, home)
    assert "no other site confirms" not in home.agent.afloat("status").stdout


@pytest.mark.slow
def test_a_home_site_that_clients_cannot_reach_is_unhealthy_and_never_published(homes):
    lab = homes()
    lab.settings["dns"]["names"]["www"]["prefer"] = ["home", "berlin"]
    lab.forward()
    lab.home.start()
    wait_for_status(lab.home, "its public address is not known")
    assert record(lab) == []
    lab.berlin.start()
    for site in lab.sites:
        wait_for_status(site, f"TCP port 80 of {lab.home.address} cannot be reached from outside")
    lab.box.start("/usr/bin/python3", "-m", "http.server", "--bind", "0.0.0.0", "--directory", lab.box.directory, "80")
    wait_for_status(lab.home, "another program responds on TCP port 80")
    wait_until(lambda: record(lab) == [lab.berlin.address], 30, "the address of the VPS", 0.1)
    assert lab.home.agent.query("dns")["updates"]["sent"] == 0
    lab.forward(80)
    wait_until(lambda: record(lab) == [lab.home.address], 30, "the address of the home site", 0.1)


@pytest.mark.slow
def test_two_fixed_sites_answer_for_the_home_site(homes):
    lab = homes({"home": 1, "berlin": 2, "lisbon": 1}).start(wait=False)
    wait_until_ok(lab)
    (resolver,) = lab.resolvers("unbound")
    wait_for_clients(lab, [resolver], lab.home)
    assert not any("home" in server for server in values(lab.berlin.ask("@", "NS"), "NS"))
    agent = lab.berlin.holder()
    done = agent.afloat("dns", "setup", "--config", agent.configuration, "--resolver", resolver.address)
    assert done.returncode == 0 and "ns-home" not in done.stdout, done.stdout + done.stderr
    assert agent.afloat("drain", agent.name).returncode == 0
    lab.site("lisbon").kill()
    lab.reconnect()
    wait_for_clients(lab, [resolver], lab.home)
    lab.disconnect()
    wait_for_clients(lab, [resolver], lab.berlin)


@pytest.mark.slow
def test_a_forward_can_be_repaired_while_the_vps_is_dead(homes):
    lab = homes()
    home = lab.home
    look_up(home, home.address)
    wait_until_ok(lab.start(wait=False))
    lab.forward()
    wait_for_status(home, "cannot be reached from outside")
    lab.berlin.kill()
    lab.forward(80)
    assert home.agent.stop() == 0
    home.start()
    wait_for_status(home, "no other site can check the port forwards")
    assert record(lab) == [lab.berlin.address]
    home.reload()
    wait_until(lambda: record(lab) == [home.address], 30, "the failover", 0.2)
