"""Afloat takes over Debian's Patroni: a paused cluster with vip-manager, and a stopped one without. No replica gets a new copy."""

import pytest

from guides.clients import status_of
from guides.databases import WORDS, ask, rows, tolerate_stalls, write
from guides.guide import configure, shell
from guides.world import settle
from lab import wait_until
from lab.database import VIP, at_once
from support.postgresql.database_patroni import FASTEST, SYNCHRONOUS, Patroni
from support.postgresql.database_untouched import UntouchedTable

PAGE = "guides/patroni.md"
NOT_RUN = {
    "afloat init": "the sentence describes the command of the block",
    "afloat invite": "the sentence describes the command of the block",
    "afloat join": "the sentence describes the command of the block",
}


def outside_debians_unit(system):
    groups = "cat /proc/$(head -1 /var/lib/postgresql/15/main/postmaster.pid)/cgroup"
    return [one for one in system.machines if "/postgresql@15-main.service" not in one.run("sh", "-c", groups, check=False).stdout]


@pytest.mark.parametrize("is_paused, has_vip_manager", [(True, True), (False, False)], ids=["paused", "stopped-without-vip-manager"])
def test_the_guide_for_patroni(world, guide, is_paused, has_vip_manager):
    world.lan = world.stage.lan(nodes=3)
    system = Patroni(world.lan, SYNCHRONOUS if is_paused else FASTEST, world.package)
    n1, n2, n3 = system.machines
    client = world.client
    world.machines.update({machine.name: machine for machine in system.machines})
    guide.instead = {**WORDS, "NODE": "n3"}
    guide.places = {"n1": [n1]}
    system.start()
    assert system.wait_until_calm() is n1
    assert write(client, 1) == "n1"
    untouched = UntouchedTable(system, n1)
    if not has_vip_manager:
        remove = f"systemctl disable --now vip-manager@15-main; dpkg --purge vip-manager; ip address flush dev eth0 to {VIP}"
        at_once(lambda machine: shell(machine, remove), system.machines)
    assert "Patroni runs here" in guide.run("afloat init --postgresql", status=[3])

    if is_paused:
        guide.run("patronictl")
    for machine in (n3, n2, n1):
        guide.run("systemctl disable", machine)
    assert system.holders() == []
    assert ask(client, "select judge_node()", f"host={n1.host.address}") == ("n1" if is_paused else None)
    if not is_paused:
        guide.run("systemctl start")

    guide.run("afloat init --postgresql")
    tolerate_stalls(n1)
    guide.run("afloat invite --member")
    guide.run("n2# afloat join")
    guide.run("afloat invite --member")
    guide.run("n3# afloat join")
    settle(n1, n2, n3)
    assert write(client, 2) == "n1"
    wait_until(lambda: set(outside_debians_unit(system)) <= {n1}, 60, "the replicas in Debian's unit", every=1)
    settle(n1, n2, n3)
    has_hint = "switch over once with afloat move" in " ".join(guide.run("afloat status").split())
    assert has_hint == is_paused == (outside_debians_unit(system) == [n1])
    slots = "select slot_name from pg_replication_slots where slot_name !~ '^afloat_'"
    wait_until(lambda: not any(at_once(lambda one: system.sql(one, slots), system.machines)), 30, "the end of Patroni's slots", every=1)

    guide.run("afloat move db n2")
    settle(n1, n2, n3)
    assert write(client, 3) == "n2"
    assert outside_debians_unit(system) == []

    # Clean up
    at_once(lambda machine: shell(machine, "systemctl disable --now etcd"), system.machines)
    system.sql(n2, "drop owned by replicator, rewind; drop role replicator, rewind")
    configure(n1, "services.db", f"{guide.phrase('health_port')}: 8008")
    configure(n1, "services.db", f"{guide.phrase('open_replicas')}: yes")
    shell(n1, "afloat apply")
    guide.run("restart NODE", n1)
    settle(n1, n2, n3)
    checks = {"/primary": [503, 200, 503], guide.phrase("/sync"): [200, 503, 200], guide.phrase("/async?"): [503, 503, 503]}
    wait_until(lambda: {path: [status_of(client, f"http://{one.host.address}:8008{path}") for one in system.machines] for path in checks}
               == checks, 30, "the responses to HAProxy's checks", every=0.5)
    assert ask(client, "select count(*) from judged", f"host={n3.host.address}") == "3"
    assert [rows(system, machine) for machine in system.machines] == ["1 2 3"] * 3
    assert untouched.copied_anew() == []
