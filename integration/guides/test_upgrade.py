"""The tutorial's cluster gets its own programs as a later package, and goes back. `make test-upgrade` starts from the previous release."""

import re

import pytest

from guides.clients import VIP, no_request_fails, wait_for_servers
from guides.fresh import agent_of, hand_over, installed, version_of
from guides.guide import FILE, configure, shell
from guides.world import settle
from lab import Traffic
from lab.package import build_package
from support import ROOT
from support.older_builds import relabel

PAGE = "guides/upgrade.md"
NOT_RUN = {"afloat apply": "only a witness that goes back to release 0.3.0 needs this step",
           "afloat recover": "it names an earlier event",
           "afloat resume": "only a recovered cluster whose service has had a leader under release 0.3.0 needs this step"}


def install(guide, package, machine):
    before = agent_of(machine)
    hand_over(package, machine)
    guide.run("apt install", machine, stdin="y\n")
    assert installed(machine) == version_of(package) and agent_of(machine) != before


@pytest.mark.slow
def test_the_members_are_upgraded_under_load(world, guide):
    later = build_package("99.0")
    members = world.tutorial_cluster()
    # The README's configuration is the tutorial's on hardware.
    members[0].path(FILE).write_text(re.search(r"```yaml\n(.*?)```", (ROOT / "README.md").read_text(), re.DOTALL)[1])
    shell(members[0], "afloat apply --watch 0")
    settle(*members)

    with Traffic(world.client, VIP, clients=32, rate=1000) as traffic:
        hand_over(later, members[0])
        guide.run("dpkg-deb --extract", members[0])
        guide.run("new/usr/bin/afloat check", members[0])
        for member in members:
            install(guide, later, member)
            settle(member)
            guide.run("afloat status", member)
        seen = traffic.stop()
    assert seen["requests"] > 1000 and seen["failed"] == 0, seen
    assert len([member for member in members if member.host.has(VIP)]) == 1
    wait_for_servers(world.client, {"n1", "n2", "n3"})


@pytest.mark.slow
def test_a_build_before_the_release_is_replaced_after_a_stop(world, guide):
    members = world.tutorial_cluster()
    for member in members:
        relabel(member, "0.3.0~20270104115131.0.g073402de")
        assert "0.3.0~20270104115131" in guide.run("dpkg-query --show", member)
        guide.run("systemctl stop afloat", member)
    for member in members:
        hand_over(world.package, member)
        guide.run("apt install", member, stdin="y\n")
        assert installed(member) == version_of(world.package)
    for member in members:
        guide.run("systemctl start afloat", member)
    settle(*members)
    wait_for_servers(world.client, {"n1", "n2", "n3"})


@pytest.mark.slow
def test_a_zone_is_upgraded_and_goes_back(world, guide):
    later = build_package("99.0")
    n1, n2, n3, server = world.tutorial_cluster("web-1")
    shell(server, shell(n1, "afloat invite --label app"))
    configure(n1, "pools.app", "servers: {members: {label: app}, port: 8080}")
    shell(n1, "afloat apply --watch 0")
    wait_for_servers(world.client, {"web-1"})
    for package, machines in ((later, (n1, n2, n3, server)), (world.package, (server, n1, n2, n3))):
        with no_request_fails(world.client):
            for machine in machines:
                install(guide, package, machine)
                settle(machine)
    wait_for_servers(world.client, {"web-1"})
