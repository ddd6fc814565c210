"""Unattended work with clients that never leave, and the drains that such work leaves behind."""

import contextlib
import signal

import pytest

from lab import wait_until
from lab.zone import ask, pool, refused, succeeded

ZONE = {"pools": {"app": pool(check="none")}}


@contextlib.contextmanager
def long_request(zone, servers):
    """A request that waits at a frozen application. Yields that server."""
    with zone.lan.client.connect(zone.vip, 80) as client:
        for server in servers:
            server.application.process.send_signal(signal.SIGSTOP)
        client.sendall(b"GET / HTTP/1.1\r\nHost: example.org\r\n\r\n")
        (name,) = wait_until(lambda: [one["name"] for member in zone.agents for one in ask(member, "pools")[0]["servers"]
                                      if one["connections"]], 5, "a waiting request")
        for server in servers:
            if server.name != name:
                server.application.process.send_signal(signal.SIGCONT)
        yield zone[name]
        zone[name].application.process.send_signal(signal.SIGCONT)


def wait_until_named(zone, code, server):
    def names(member):
        status = ask(member, "status")
        return status["verdict"] == "DEGRADED" and any(
            one["code"] == code and f"`afloat undrain {server.name}`" in one["remedy"] for one in status["conditions"])

    wait_until(lambda: all(map(names, zone.agents)), 15, f"{code} on every member")


@pytest.mark.slow
def test_a_missed_deadline_is_named_and_a_forced_leave_finishes(zone):
    with long_request(zone, zone.add(2)) as server:
        assert "needs a deadline" in refused(server.afloat("leave", "--deadline", "none", "--on-deadline", "force"))
        assert "without a drain" in refused(server.afloat("leave", "--now", "--deadline", "1s"))
        assert server.afloat("leave", "--deadline", "1s").returncode == 4
        wait_until_named(zone, "drain_abandoned", server)
        assert "1 connection reset" in succeeded(server.afloat("leave", "--on-deadline", "force"))
    zone.wait_for_state(server.name, None)


@pytest.mark.slow
def test_a_run_forces_its_drains_and_names_a_skipped_node(zone):
    n1, servers = zone["n1"], zone.add(3)
    with long_request(zone, servers) as server:
        other = next(one for one in servers if one is not server)
        options = ["--node", server.name, other.name, "--deadline", "1s", "--on-deadline", "force"]
        assert "exit status 1" in refused(n1.afloat("rolling", *options, "--", "false"))
    assert "drained for a rolling run of n1" in refused(server.afloat("drain", "--until-healthy"))
    n1.afloat("rolling", "--resume", "--skip", "--detach")
    advice = f"run `afloat undrain {server.name}`"
    wait_until(lambda: advice in n1.afloat("rolling", "--status").stdout, 15, "the advice at the limit")
    wait_until_named(zone, "drain_abandoned", server)
    succeeded(n1.afloat("rolling", "--cancel"))
    succeeded(n1.afloat("undrain", server.name))
    wait_until(lambda: all(ask(member, "status")["verdict"] == "OK" for member in zone.agents), 15, "the status OK")


@pytest.mark.slow
def test_a_reboot_that_misses_its_deadline_stays_named(zone):
    with long_request(zone, zone.add(2)) as server:
        assert server.afloat("drain", "--until-healthy", "--deadline", "1s").returncode == 4
    zone.wait_for_state(server.name, "drained")
    wait_until_named(zone, "reboot_overdue", server)


@pytest.mark.slow
def test_a_leave_keeps_its_deadline_beside_an_operators_drain(zone):
    with long_request(zone, zone.add(2)) as server:
        succeeded(zone["n1"].afloat("drain", server.name, "--detach"))
        assert server.afloat("leave", "--deadline", "1s", "--on-deadline", "force").returncode == 4
        (drain,) = ask(zone["n1"], "drains")
        assert (drain["by"], drain["phase"], drain["reason"]) == ("root@n1", "draining", "")
