"""Rarer faults: one wrong export filter, a taken device name, a killed fuse and a hung daemon."""

import os
import signal
import time
from pathlib import Path
from typing import Any

import pytest

from features.bgp.scenes import condition, is_served, wait_for_ok
from lab import wait_until
from lab.routed import DAEMONS, VIP, VIP6, frozen, processes


def test_a_preferred_node_with_a_wrong_filter_gives_way_until_it_is_reconfigured(routed: Any) -> None:
    cluster = routed("bird", start=False, vip_options={"prefer": "[n1, n2, n3]", "failback": "at_once"})
    network, (first, second, third) = cluster.lan, cluster.agents
    cluster.start_daemon(first, exports=False)
    third.host.run("ip", "link", "add", "afloat0", "type", "bridge")
    cluster.start()
    condition(second, "bgp_failing", "cannot create the device")
    condition(second, "bgp_failing", "did not export")
    network.wait_for_routes(second.host)
    third.host.run("ip", "link", "del", "afloat0")
    for _ in range(12):
        time.sleep(1)
        assert second.query("vips")[0]["holder"] == second.name
    bird = cluster.daemons[first.name]
    bird.file.write_text(bird.file.read_text().replace("import none; export none", "import none; export filter afloat"))
    bird.ask("configure")
    network.wait_for_routes(first.host)
    wait_for_ok(second)

    fuse = next(pid for pid in processes(first) if Path(f"/proc/{pid}/comm").read_text() == "afloat-fuse\n")
    assert "CapEff:\t0000000000000000" in Path(f"/proc/{fuse}/status").read_text()
    os.kill(fuse, signal.SIGKILL)
    wait_until(lambda: "the fuse ended" in first.afloat("events").stdout, 10, "the fuse's event")
    network.wait_for_routes(first.host)
    with frozen([process.pid for process in bird.processes]):
        time.sleep(1.5)
        assert second.query("vips")[0]["holder"] == first.name
        condition(second, "bgp_failing", "does not respond")


def test_a_hung_daemon_moves_the_vip_only_when_its_route_is_gone(routed: Any) -> None:
    cluster = routed("bird")
    holder, standby, _ = cluster.roles()
    time.sleep(4)
    with frozen([process.pid for process in cluster.daemons[holder.name].processes]):
        condition(standby, "bgp_failing", "does not respond")
        time.sleep(4)
        assert standby.holder() == holder.name
        cluster.lan.set_sessions(holder.host.sessions, enabled=False)
        cluster.announcer(other_than=holder)


@pytest.mark.parametrize("options", [{}, {"serve": "all"}])  # type: ignore[untyped-decorator]
def test_a_holder_without_sessions_gives_way_to_a_member_with_one_family(routed: Any, options: dict[str, str]) -> None:
    cluster = routed("bird", vip_options=options)
    network, first = cluster.lan, cluster.agents[0]
    wait_for_ok(first)
    second_family = [one for node in network.nodes for one in node.sessions if one.family == 6]
    network.set_sessions(second_family, enabled=False)
    time.sleep(4)
    holder = network[first.holder()]
    network.set_sessions(holder.sessions, enabled=False)
    wait_until(lambda: any(not name.startswith(holder.name) for _, name in network.routes()), 30, "another member's route")
    network.set_sessions(second_family + holder.sessions, enabled=True)
    wait_for_ok(first)


def test_a_holder_that_loses_a_default_route_gives_way(routed: Any) -> None:
    cluster = routed("bird")
    holder, standby, _ = cluster.roles()
    holder.host.run("ip", "-6", "route", "del", "default")
    condition(standby, "path_failing", "its default route")
    cluster.announcer(other_than=holder)
    holder.host.run("ip", "-6", "route", "add", "default", "via", holder.host.sessions[1].router)
    wait_for_ok(standby)


def test_a_member_that_starts_without_the_default_route_of_the_others_is_named(routed: Any) -> None:
    cluster = routed("bird", start=False, vip_options={"prefer": "[n1, n2, n3]"})
    first, second, _ = cluster.agents
    first.host.run("ip", "-6", "route", "del", "default")
    cluster.start()
    condition(second, "path_failing", "its default route")
    cluster.announcer(other_than=first)
    first.host.run("ip", "-6", "route", "add", "default", "via", first.host.sessions[1].router)
    wait_for_ok(second)


def test_a_node_whose_sessions_return_before_its_routes_leaves_the_vip_alone(routed: Any) -> None:
    cluster = routed("bird", vip_options={"prefer": "[n1, n2, n3]"})
    network, first = cluster.lan, cluster.agents[0]
    cluster.roles()

    def blackhole(action: str) -> None:
        for other in network.nodes[1:]:
            for source, target in ((first.host, other), (other, first.host)):
                network.router.run("ip", "rule", action, "from", source.address, "to", target.address, "blackhole")

    blackhole("add")
    wait_until(lambda: first.holder() == first.name, 30, "the isolated node as a holder")
    network.set_sessions(first.host.sessions, enabled=False)
    holder = cluster.announcer(other_than=first)
    time.sleep(3)
    network.set_sessions(first.host.sessions, enabled=True)
    network.wait_for_sessions()
    time.sleep(1)
    assert not any(session.startswith(first.name) for _, session in network.routes())
    blackhole("del")
    wait_for_ok(first)
    assert cluster.roles()[0] is holder


def test_a_node_behind_an_isolated_leaf_leaves_the_vip_alone(routed: Any) -> None:
    cluster = routed("bird", vip_options={"prefer": "[n1, n2, n3]"})
    first = cluster.agents[0]
    cluster.roles()
    rules = [("from", other.address, "to", first.host.address, "blackhole") for other in cluster.lan.nodes[1:]]
    for rule in rules:
        cluster.lan.router.run("ip", "rule", "add", *rule)
    first.host.run("ip", "route", "del", "default")
    time.sleep(3)
    holder = cluster.announcer(other_than=first)
    for rule in rules:
        cluster.lan.router.run("ip", "rule", "del", *rule)
    first.host.run("ip", "route", "add", "default", "via", first.host.sessions[0].router)
    wait_for_ok(first)
    assert cluster.roles()[0] is holder


def test_a_drain_fails_while_no_successor_announces_the_vip(routed: Any) -> None:
    cluster = routed("bird")
    holder, *standbys = cluster.roles()
    for standby in standbys:
        daemon = cluster.daemons[standby.name]
        daemon.file.write_text(daemon.file.read_text().replace("export filter afloat;", "export none;"))
        daemon.ask("configure")
    drain = holder.afloat("drain", "--deadline", "5s")
    assert drain.returncode and "no other member announces it" in drain.stdout + drain.stderr, drain


@pytest.mark.parametrize("hangs", [False, True])  # type: ignore[untyped-decorator]
def test_a_holder_whose_own_address_goes_with_its_sessions_lets_go(routed: Any, hangs: bool) -> None:
    cluster = routed("bird")
    network, (holder, *standbys) = cluster.lan, cluster.roles()
    with frozen([process.pid for process in cluster.daemons[holder.name].processes if hangs]):
        for standby in standbys:
            network.router.run("ip", "rule", "add", "iif", standby.name, "to", holder.host.address, "blackhole")
        time.sleep(1)
        network.set_sessions(holder.host.sessions, enabled=False)
        cluster.announcer(other_than=holder)


def test_the_last_survivor_keeps_its_route_while_its_daemon_hangs(routed: Any) -> None:
    cluster = routed("bird")
    holder, *standbys = cluster.roles()
    for standby in standbys:
        standby.stop()
    time.sleep(4)
    with frozen([process.pid for process in cluster.daemons[holder.name].processes]):
        wait_until(lambda: "does not respond" in holder.afloat("status").stdout, 30, "the hung daemon's report", every=0.3)
        time.sleep(2)
        assert holder.holder() == holder.name and "afloat0" in holder.host.run("ip", "route").stdout


@pytest.mark.parametrize("daemon", DAEMONS)  # type: ignore[untyped-decorator]
def test_the_vip_stays_while_a_restarting_router_forwards_to_it(routed: Any, daemon: str) -> None:
    cluster = routed(daemon, start=False)
    network, router = cluster.lan, cluster.lan.bird
    for one in (router, *cluster.daemons.values()):
        one.kill()
        one.file.write_text(one.file.read_text().replace("restart off", "restart on" if one is router else "restart aware"))
        one.start()
    network.wait_for_sessions()
    holder, standby, _ = cluster.start().roles()
    time.sleep(4)
    router.kill()
    time.sleep(8)
    assert standby.holder() == holder.name and is_served(network, VIP) and is_served(network, VIP6)
    assert standby.afloat("status").stdout.startswith("DEGRADED")
    network.router.run("ip", "route", "del", VIP)
    condition(standby, "bgp_outage")


def test_a_preferred_node_takes_the_vip_only_after_its_update_delay(routed: Any) -> None:
    cluster = routed("frr", vip_options={"prefer": "[n1, n2, n3]", "failback": "at_once"})
    first, second, _ = cluster.agents
    cluster.roles()
    frr = cluster.daemons[first.name]
    frr.kill()
    cluster.lan.wait_for_routes(second.host)
    # Without graceful restart, FRR waits for the router's next keepalive.
    frr.file.write_text(frr.file.read_text().replace(" bgp router-id", " update-delay 10\n bgp router-id"))
    frr.start()
    condition(second, "bgp_failing", "update-delay")
    assert second.holder() == second.name
    cluster.lan.wait_for_routes(first.host)
    wait_for_ok(second)


@pytest.mark.parametrize("ending", [signal.SIGKILL, signal.SIGTERM])  # type: ignore[untyped-decorator]
def test_without_zebra_a_standby_is_ineligible_and_a_holder_stays(routed: Any, ending: int) -> None:
    cluster = routed("frr")
    holder, standby, _ = cluster.roles()
    wait_for_ok(holder)
    os.kill(cluster.daemons[standby.name].processes[0].pid, ending)
    condition(holder, "bgp_failing", "zebra")
    wait_until(lambda: standby.name not in holder.query("vips")[0]["eligible"], 10, "an ineligible standby")
    os.kill(cluster.daemons[holder.name].processes[0].pid, signal.SIGKILL)
    for agent in cluster.agents:
        time.sleep(3)
        assert holder.holder() == holder.name
        if agent is not holder:
            agent.stop()
    time.sleep(2)
    assert holder.holder() == holder.name and "zebra" in holder.afloat("status").stdout
