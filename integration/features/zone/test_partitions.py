"""Servers whose core members disagree: a member in the minority, and a member that hears a server at another address."""

import contextlib
import shutil
import time

import pytest

from lab import wait_until
from lab.zone import refused, succeeded, wait_for_words


@contextlib.contextmanager
def partition(zone, *groups):
    """Servers still reach every member. It begins once each member that is alone has noticed."""
    zone.lan.partition(*([zone[name].host for name in group] for group in groups))
    try:
        for name, *others in groups:
            if not others:
                wait_until(lambda name=name: "cannot reach" in zone[name].afloat("drain", zone.servers[-1].name, "--check").stderr,
                           15, f"an isolated {name}", every=0.2)
        yield
    finally:
        zone.lan.heal()
        zone.wait_for_core()


@pytest.mark.slow
def test_a_servers_orders_go_to_the_majority(zone):
    server, hasty, _ = zone.add(3)
    with partition(zone, ["n1"], ["n2", "n3"]):
        succeeded(server.afloat("drain"))
        assert zone.rows(zone["n3"])[server.name]["state"] == "drained"
        assert succeeded(server.afloat("undrain")) == f"{server.name} is back in service\n"
        assert zone.rows(zone["n3"])[server.name]["state"] == "alive"
        succeeded(hasty.afloat("leave", "--now"))
        succeeded(server.afloat("leave"))
        assert not {server.name, hasty.name} & set(zone.rows(zone["n3"]))
    zone.wait_for_state(server.name, None)


@pytest.mark.slow
def test_without_any_majority_a_server_is_told_who_does_not_know(zone):
    server, _ = zone.add(2)
    succeeded(server.afloat("drain", "--detach"))
    with partition(zone, ["n1"], ["n2"], ["n3"]):
        words = succeeded(server.afloat("undrain"))
        assert "is back in service" in words and "n1 cannot reach n2, n3" in words
        assert "cannot reach any member on the majority side" in refused(server.afloat("drain"))
        left = server.afloat("leave", "--now")
        assert "has left" in succeeded(left) and "n2 is unreachable" in left.stderr
    zone.wait_for_state(server.name, None)


def assert_stays(zone, server):
    """For longer than a silence and a new dial take, the address stays and no member moves it."""
    def moves():
        return [event for agent in zone.agents for event in agent.query("events") if event["kind"] == "zone_moved"]

    before = moves()
    time.sleep(6)
    assert moves() == before
    assert [zone.rows(agent)[server.name]["address"] for agent in zone.agents] == [server.host.address] * 3
    assert [zone.rows(agent)[server.name]["heard"] for agent in zone.agents] == [False, True, True]


def test_one_members_silence_does_not_give_a_servers_place_to_a_copy(zone):
    (original,), copy = zone.add(1), zone.server()
    way = ["blackhole", zone["n1"].host.address]
    original.host.run("ip", "route", "add", *way)
    wait_until(lambda: not zone.rows(zone["n1"])[original.name]["heard"], 10, "silence at n1")
    shutil.copy(original.key_file, copy.key_file)
    copy.start()
    wait_for_words(copy, f"has seen this server at {original.host.address}")
    assert_stays(zone, original)
    original.host.run("ip", "route", "del", *way)
    wait_until(lambda: zone.rows(zone["n1"])[original.name]["heard"], 30, "the original at n1", every=0.1)


@pytest.mark.slow
def test_a_second_source_address_is_named_and_does_not_flap(zone):
    (server,), second = zone.add(1), "203.0.113.251"
    server.kill()
    server.host.run("ip", "addr", "add", f"{second}/24", "dev", "eth0")
    server.host.run("ip", "route", "add", zone["n1"].host.address, "via", "203.0.113.254", "src", second)
    server.start()
    wait_for_words(server, f"has seen this server at {server.host.address} (a server must use the same source address")
    assert_stays(zone, server)
