"""Servers whose core members disagree: a member in the minority, and a member that hears a server at another address."""

import contextlib

from lab import wait_until
from lab.zone import refused, succeeded


@contextlib.contextmanager
def partition(zone, *groups):
    """Servers still reach every member. It begins once each member that is alone has noticed."""
    zone.lan.partition(*([zone[name].host for name in group] for group in groups))
    try:
        for name, *others in groups:
            if not others:
                wait_until(lambda name=name: "does not hear" in zone[name].afloat("drain", zone.servers[-1].name, "--check").stderr,
                           15, f"an isolated {name}", every=0.2)
        yield
    finally:
        zone.lan.heal()
        zone.wait_for_core()


def test_a_servers_orders_go_to_the_majority(zone):
    server, hasty, _ = zone.add(3)
    with partition(zone, ["n1"], ["n2", "n3"]):
        succeeded(server.afloat("drain"))
        assert zone.rows(zone["n3"])[server.name]["state"] == "drained"
        assert succeeded(server.afloat("undrain")) == f"{server.name} takes work again\n"
        assert zone.rows(zone["n3"])[server.name]["state"] == "alive"
        succeeded(hasty.afloat("leave", "--now"))
        succeeded(server.afloat("leave"))
        assert not {server.name, hasty.name} & set(zone.rows(zone["n3"]))
    zone.wait_for_state(server.name, None)


def test_without_any_majority_a_server_is_told_who_does_not_know(zone):
    server, _ = zone.add(2)
    succeeded(server.afloat("drain", "--detach"))
    with partition(zone, ["n1"], ["n2"], ["n3"]):
        words = succeeded(server.afloat("undrain"))
        assert "takes work again" in words and "n1 does not hear n2, n3" in words
        assert "reaches no member of a majority" in refused(server.afloat("drain"))
        left = server.afloat("leave", "--now")
        assert "has left" in succeeded(left) and "n2 was not reached" in left.stderr
    zone.wait_for_state(server.name, None)
