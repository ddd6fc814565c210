"""A running pair of HAProxy and keepalived moves to Afloat, and no request fails."""

import re

import pytest

from guides import old_pair
from guides.clients import URL, fetch, no_request_fails, status_of, wait_for_servers
from guides.guide import FILE, configure, shell
from guides.old_pair import HEARTBEAT, KEEPALIVED, SERVERS, unit_state
from guides.world import settle
from lab import invariant, wait_until

PAGE = "guides/migrate.md"
NOT_RUN = {"afloat import": "the sentence introduces the whole command"}


def assert_admin_is_closed(client):
    status = status_of(client, f"{URL}admin/")
    with invariant():
        assert status != 200
    assert status == 403


def remove_adopt(guide, machine):
    file = machine.path(FILE)
    file.write_text(re.sub(rf"(?m)^ +{guide.phrase('adopt:')}.*\n", "", file.read_text()))


def distribute_and_start(guide, n1, n2):
    """Steps 3 and 4."""
    configure(n1, "cluster", HEARTBEAT)
    guide.run("afloat keygen", n1)
    guide.run("scp", n1)
    for node in (n1, n2):
        guide.run("afloat check", node)
        guide.run("systemctl enable", node)


def replace_haproxy(guide, client, node):
    """Step 6. The guide for the adoption refers to it."""
    def servers_are_up():
        return set(re.findall(r"\b(b\d) .* up\b", guide.run("afloat pools", node, status=[0, 1]))) == SERVERS

    guide.instead = {"n1": node.name}
    guide.run("--detach", node)
    guide.run("systemctl reload haproxy", node)
    guide.run("afloat drain n1", node)
    guide.run("systemctl disable", node)
    wait_until(servers_are_up, 60, f"the servers of {node.name}", every=0.5)
    assert fetch(client, f"http://{node.host.address}/") in SERVERS
    guide.run("afloat undrain n1", node)


def test_the_guide_for_the_migration(world, guide):
    n1, n2 = old_pair.boot_with_samples(world, "n1", "n2")
    client = world.client
    assert "haproxy.cfg:16: compression algo gzip" in guide.run("afloat import /etc", n1)
    assert guide.block("vrrp-51") in n1.path(FILE).read_text()
    for node in (n1, n2):
        old_pair.close_idle_connections_gently(node)
    old_pair.start(world, n1, n2)

    with no_request_fails(client):
        distribute_and_start(guide, n1, n2)
        wait_until(lambda: "obstacle" not in guide.run("--check", n2, status=[0, 2]), 60, "no obstacle", every=0.5)
        guide.run("afloat adopt keepalived", n2)
        assert [unit_state(node, "keepalived") for node in (n1, n2)] == [["masked", "inactive"]] * 2
        for node in (n1, n2):
            settle(n1, n2)
            replace_haproxy(guide, client, node)
        remove_adopt(guide, n1)
        guide.run("afloat apply", n1, adding="--watch 2s")
        settle(n1, n2)
        old_pair.wait_for_holder(n1, n2)
    assert "\n  adopt:" not in n2.path(FILE).read_text()
    assert_admin_is_closed(client)

    n1.cut_power()
    wait_for_servers(client, SERVERS)
    assert_admin_is_closed(client)


@pytest.mark.slow
def test_haproxy_alone(world, guide):
    (node,) = old_pair.boot_with_samples(world, "n1")
    old_pair.close_idle_connections_gently(node)
    shell(node, "systemctl restart haproxy")
    guide.instead = {f"{KEEPALIVED} --member n1=192.0.2.11 --member n2=192.0.2.12": ""}
    guide.run("afloat import /etc", node)
    guide.run("afloat check", node)
    guide.run("systemctl disable", node)
    guide.run("systemctl enable", node)
    wait_for_servers(world.client, SERVERS, f"http://{node.host.address}/")


@pytest.mark.slow
def test_new_hosts_without_keepalived(world, guide):
    n1, n2 = old_pair.boot_with_samples(world, "n1", "n2")
    guide.run("afloat import /etc", n1)
    remove_adopt(guide, n1)
    distribute_and_start(guide, n1, n2)
    settle(n1, n2)
    wait_for_servers(world.client, SERVERS)
