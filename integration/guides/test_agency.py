"""A hundred names follow a PostgreSQL primary between two providers, and no acknowledged write is lost."""

import time

import pytest

from guides import two_providers
from guides.guide import FILE, configure
from guides.world import copy
from lab import invariant, wait_until
from lab.name_servers import values
from support.postgresql.database_agency import NAME, NAMES, TTL

PAGE = "guides/agency.md"


def wait_for_alias(agency, alias, site):
    agency.wait(lambda: all(values(cache.resolve(agency.client, alias, timeout=2)) == [site.address] for cache in agency.caches), alias)


def set_it_up(agency, provider, guide):
    b1, h1, w1 = agency.machines
    for key in ("cluster.key", guide.phrase("sites.key"), guide.phrase("apply.key")):
        guide.instead = {"cluster.key": f"/etc/afloat/{key}"}
        guide.run("afloat keygen", b1)
        copy(f"/etc/afloat/{key}", b1, *([h1, w1] if key == "cluster.key" else [h1]))
    guide.instead = {"b1": b1.name, "h1": h1.name, "w1": w1.name}
    guide.paste("name: agency", b1)
    # The default of one second would take a stall of the test machine for a lost site.
    configure(b1, "dns", "dead_after: 3s")
    configure(b1, "balancer", "threads: 1")
    for name in ("shop", "blog"):
        configure(b1, f"dns.names.{name}", f"ttl: {TTL}s")
    copy(FILE, b1, h1, w1)
    for server in (b1, h1):
        guide.run("systemctl enable", server)
    public = f"/etc/afloat/{guide.phrase('apply.pub')}"
    wait_until(b1.path(public).exists, 30, public)
    copy(public, b1, w1)
    guide.run("systemctl enable", w1)
    leader, _ = agency.calm()
    guide.run("afloat status", w1)
    provider.enter(guide.run("afloat dns setup", b1, status=[1]))
    for alias in ("www.example.org", "www.example.net"):
        wait_for_alias(agency, alias, leader)
    guide.run("afloat dns setup", h1)
    agency.sql(leader, f"create role shop login password '{two_providers.PASSWORD}'; create table orders (number int); "
               "grant all on orders to shop")


def roles(agency, guide):
    """Waits for OK, and returns the leader's site and the other one. From now on, the page's b1 is the leader."""
    leader, other = agency.calm()
    guide.instead = {"b1": agency.machine(leader).name, "h1": agency.machine(other).name}
    return leader, other


def add_domains(agency, provider, guide):
    with agency.customers():
        for machine, names in zip(agency.machines, (NAMES, ["wiki"]), strict=False):
            leader, _ = agency.calm()
            file = machine.path(FILE)
            file.write_text(file.read_text().replace("  names:\n", "  names:\n" + "".join(f"    {name}: {NAME}\n" for name in names)))
            guide.run("afloat apply", machine)
            agency.wait_for(leader.name, names[0])
            provider.enter(guide.run("afloat dns setup", machine, adding="--no-check"))
            agency.wait_for_names(leader, names)


def move(agency, guide):
    leader, other = roles(agency, guide)
    with agency.customers():
        agency.wait_for_names(leader)
        guide.run("afloat move", agency.machine(leader))
        agency.wait_for_names(other)
        wait_for_alias(agency, "www.example.org", other)
        agency.wait(lambda: leader.fetch().text == other.name, "the forwarding of a client with an old answer")


def switch_a_server_off(agency, guide):
    leader, other = roles(agency, guide)
    machine = agency.machine(leader)
    with agency.customers():
        began = time.monotonic()
        assert "cached DNS answers" in guide.run("afloat drain", machine)
        assert time.monotonic() - began > TTL
        assert all(agency.resolve(cache, name) == [other.address] for cache in agency.caches for name in NAMES[::10])
        machine.reboot()
        guide.run("afloat undrain", machine)


def lose_the_web_servers(agency):
    leader, _ = agency.calm()
    agency.shops[leader].stop()
    agency.wait(lambda: all(said.startswith("CRITICAL") and f"its site {leader.name} is unhealthy" in said
                            for said in map(agency.status, agency.machines)), "the outage in each status")
    agency.shops[leader].start()


def decide_a_failover(agency, guide):
    editor = agency.machine(agency.calm()[1])
    guide.set("failover: manual", editor, under="services.db")
    guide.run("afloat apply", editor)
    leader, other = roles(agency, guide)
    survivor = agency.machine(other)
    with agency.customers():
        agency.machine(leader).cut_power()
        agency.wait(lambda: "failover is manual" in agency.status(survivor), "the request for an operator")
        # The names must stay for a whole TTL.
        time.sleep(TTL)
        said = other.says(NAMES[0])
        with invariant():
            assert said != other.name
        assert said == leader.name
        guide.run("afloat move", survivor)
        agency.wait_for_names(other, NAMES[::20])
        agency.machine(leader).boot()


def test_the_guide_for_two_providers(world, guide):
    agency, provider = two_providers.boot(world, guide.phrase("channel_binding"))
    set_it_up(agency, provider, guide)
    add_domains(agency, provider, guide)
    move(agency, guide)
    switch_a_server_off(agency, guide)
    for failure in (agency.cut_power, agency.cut_off):
        with agency.customers():
            failure(*agency.calm())
    lose_the_web_servers(agency)
    decide_a_failover(agency, guide)


@pytest.mark.slow
def test_a_name_without_a_database_and_the_loss_of_the_witness(world, guide):
    agency, provider = two_providers.boot(world, guide.phrase("channel_binding"))
    set_it_up(agency, provider, guide)
    leader, other = agency.calm()
    editor, replica, witness = agency.machine(leader), agency.machine(other), agency.machines[2]
    configure(editor, "pools", "docs: {servers: {local: 127.0.0.1:8080}}")
    configure(editor, "listeners", 'docs: {bind: "*:81", pool: docs}')
    configure(editor, "dns.names", f"docs: {{prefer: [{other.name}, {leader.name}], requires: [{{pool: docs}}], ttl: {TTL}s, "
              "failback: at_once}")
    guide.run("afloat apply", editor, adding="--watch 0")
    agency.wait_for(other.name, "docs", timeout=60)
    guide.instead = {"b1": replica.name}
    guide.run("afloat drain", replica)
    assert [site.says("docs") for site in agency.sites] == [leader.name] * 2
    guide.run("afloat undrain", replica)
    agency.calm()

    def writes():
        return leader.fetch("/1", body="").status == 200

    witness.cut_power()
    agency.wait(lambda: "witness is dead" in agency.status(editor), "the loss of the witness")
    assert all(writes() for _ in range(10))
    replica.cut_power()
    agency.wait(lambda: leader.fetch().status == 503, "the refusals of the last site")
    assert not writes()
