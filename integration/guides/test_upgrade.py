"""The tutorial's cluster gets its own programs as a later package, and goes back. `make test-upgrade` starts from earlier releases."""

import json
import re

import pytest

from guides.clients import VIP, no_request_fails, wait_for_servers
from guides.fresh import agent_of, hand_over, installed, version_of
from guides.guide import FILE, configure, shell
from guides.world import settle
from lab import Traffic, wait_until
from lab.package import build_package
from support import ROOT

PAGE = "guides/upgrade.md"
POSTGRESQL_SETTINGS = "/etc/postgresql/15/main/conf.d/zz-afloat.conf"


def install(guide, package, machine):
    before = agent_of(machine)
    hand_over(package, machine)
    guide.run("apt install", machine, stdin="y\n")
    assert installed(machine) == version_of(package) and agent_of(machine) != before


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
        # The doctor may warn of the test machine's stalls.
        assert "the agent of n1 says" in guide.run("new/usr/bin/afloat doctor", members[0], status=[0, 1])
        for member in members:
            install(guide, later, member)
            settle(member)
            guide.run("afloat status", member)
        seen = traffic.stop()
    assert seen["requests"] > 1000 and seen["failed"] == 0, seen
    assert len([member for member in members if member.host.has(VIP)]) == 1
    wait_for_servers(world.client, {"n1", "n2", "n3"})


@pytest.mark.slow
def test_a_zone_is_upgraded_and_goes_back(world, guide):
    later = build_package("99.0")
    n1, n2, n3, server, lost = world.tutorial_cluster("web-1", "web-2")
    for machine in (server, lost):
        shell(machine, shell(n1, "afloat invite --label app"))
    configure(n1, "pools.app", "servers: {members: {label: app}, port: 8080}")
    configure(n1, "cluster", "forget_after: 10s")
    without_rejoin = n1.path(FILE).read_text()
    configure(n1, "cluster", "rejoin_within: 7d")
    shell(n1, "afloat apply --watch 0")
    wait_for_servers(world.client, {"web-1", "web-2"})

    def kept_keys():
        return [key["name"] for key in json.loads(n1.run("afloat", "members", "--all", "--json").stdout).get("kept_keys", [])]

    with no_request_fails(world.client):
        for machine in (n1, n2, n3, server):
            install(guide, later, machine)
            settle(machine)
    lost.cut_power()
    wait_until(lambda: kept_keys() == ["web-2"], 90, "a kept key", every=0.5)
    guide.run("afloat forget", n1, adding="web-2")
    assert kept_keys() == []
    n1.path(FILE).write_text(without_rejoin)
    shell(n1, "afloat apply --watch 0")

    with no_request_fails(world.client):
        for machine in (server, n1):
            install(guide, world.package, machine)
            settle(machine)

    # This agent runs outside systemd, as in a container. Its processes are frozen first, so none of them cleans up.
    shell(n2, "systemctl stop afloat; systemd-run --unit=unsupervised afloat agent")
    settle(n1, n2, n3)
    wait_until(lambda: n2.host.has(VIP) or not n1.run("afloat", "move", "web", "n2", check=False).returncode, 60, "a move", every=0.5)
    shell(n2, "systemctl kill --signal=STOP unsupervised; systemctl kill --signal=KILL unsupervised")
    wait_until(lambda: not n2.processes("afloat"), 30, "the end of the agent")
    assert "removed the kernel gate" in guide.run("afloat agent --remove-leftovers", n2)
    assert not n2.host.has(VIP)
    install(guide, world.package, n2)
    settle(n1, n2, n3)

    with no_request_fails(world.client):
        # n3 takes the steps for a tarball, with the package in its place.
        shell(n3, f"install -D /dev/null {POSTGRESQL_SETTINGS}")
        guide.follow("Go back to an older version", on=n3)
        assert not n3.path(POSTGRESQL_SETTINGS).exists()
        install(guide, world.package, n3)
        guide.run("systemctl start afloat", n3)
        settle(n1, n2, n3)
    wait_for_servers(world.client, {"web-1"})
