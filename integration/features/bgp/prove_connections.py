"""Open connections and the members' own programs, through moves, reloads and the loss of an uplink."""

import contextlib
import time
from typing import Any

import pytest

from features.bgp.scenes import wait_for_ok, wait_for_service
from lab import wait_until
from lab.routed import DAEMONS, VIP, VIP6
from lab.zone import succeeded


def responds(connection: Any) -> bool:
    connection.sendall(b"HEAD / HTTP/1.1\r\nHost: lab\r\n\r\n")
    return bool(connection.recv(4096).startswith(b"HTTP/1.1 200"))


def left_behind(routed: Any, daemon: str, **options: Any) -> tuple[Any, Any, list[Any]]:
    """A cluster, its previous holder, and a connection to that node in each family."""
    cluster = routed(daemon, listener='{bind: ["*:80"], mode: tcp, pool: app}', **options)
    first, second, _ = cluster.roles()
    wait_for_service(cluster.lan)
    wait_for_ok(first)
    connections = [cluster.lan.client.connect(address, 80, timeout=10) for address in (VIP, VIP6)]
    assert all(map(responds, connections))
    succeeded(first.afloat("move", "web", second.name))
    cluster.lan.wait_for_routes(second.host)
    return cluster, first, connections


def test_with_frr_a_reload_keeps_the_previous_holders_connections(routed: Any) -> None:
    cluster, previous, connections = left_behind(routed, "frr")
    previous.write(cluster.configuration(vip_options=cluster.parts["vip_options"] | {"prefer": "[n3]"}))
    succeeded(previous.afloat("reload"))
    assert all(map(responds, connections))


@pytest.mark.parametrize("daemon, cut", [("bird", None), ("frr", None), ("bird", 0), ("bird", 0.6)])  # type: ignore[untyped-decorator]
def test_connections_survive_a_restart_of_the_holders_daemon(routed: Any, daemon: str, cut: float | None) -> None:
    """With `cut`, the holder loses its routes to the others so many seconds before its daemon ends."""
    cluster = routed(daemon, listener='{bind: ["*:80"], mode: tcp, pool: app}')
    first, *others = cluster.roles()
    wait_for_service(cluster.lan)
    wait_for_ok(first)
    connections = [cluster.lan.client.connect(address, 80, timeout=10) for address in (VIP, VIP6)]
    assert all(map(responds, connections))

    def blackholes(verb: str) -> None:
        if cut is not None:
            cluster.lan.router.run("ip", "route", verb, "blackhole", first.host.address)
            for other in others:
                first.host.run("ip", "route", verb, "blackhole", other.host.address)

    blackholes("add")
    time.sleep(cut or 0)
    cluster.daemons[first.name].kill()
    cluster.announcer(other_than=first)
    time.sleep(3)
    assert cut is not None or all(map(responds, connections))
    cluster.start_daemon(first)
    blackholes("del")
    assert cluster.roles()[0] is not first
    wait_for_service(cluster.lan)
    assert all(map(responds, connections))
    for connection in connections:
        connection.close()
    wait_until(lambda: VIP not in first.host.run("ip", "address").stdout, 30, "the end of the kept address", every=0.2)
    wait_for_ok(first)


def test_offers_reach_a_member_that_has_lost_its_first_uplink(routed: Any) -> None:
    _, previous, connections = left_behind(routed, "bird", uplinks=2, interface="[eth0, eth1]",
                                           member=lambda node: f"[{node.address}, {node.sessions[2].host}]")
    previous.host.run("sysctl", *(f"net.ipv{family}.conf.eth0.ignore_routes_with_linkdown=1" for family in (4, 6)))
    # The balancer's connections to the server use the first uplink's address.
    router = previous.host.lan.router
    router.run("ip", "route", "add", previous.host.address, "via", previous.host.sessions[2].host, "table", "9")
    router.run("ip", "rule", "add", "iif", "b1", "table", "9")
    previous.host.lan.pull_cable(previous.host)
    assert all(map(responds, connections))


@pytest.mark.parametrize("daemon", DAEMONS)  # type: ignore[untyped-decorator]
def test_the_previous_holders_programs_reach_the_new_holder(routed: Any, daemon: str) -> None:
    cluster, previous, connections = left_behind(routed, daemon)

    def leaves_the_host(address: str) -> bool:
        with contextlib.suppress(OSError), previous.host.connect(address, 80, timeout=1) as connection:
            return connection.getsockname()[0] != address and responds(connection)
        return False

    wait_until(lambda: all(map(leaves_the_host, (VIP, VIP6))), 10, "responses from the new holder", every=0.2)
    assert all(map(responds, connections))
    succeeded(previous.afloat("move", "web", previous.name))
    cluster.lan.wait_for_routes(previous.host)
    assert all(map(responds, connections))
    assert not any("7076" in previous.host.run("ip", family, "rule").stdout for family in ("-4", "-6"))
