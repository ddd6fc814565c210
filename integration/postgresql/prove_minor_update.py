"""A minor update of PostgreSQL by apt alone, under ordinary clients: none hangs, no write is lost, and the new programs run."""

import time
from typing import Any

from lab import Machine, wait_until
from lab.database import VIP, at_once
from support.postgresql.database_faults import kill_database
from support.postgresql.database_judge import RANGE, judge, longest_gap
from support.postgresql.database_pgbench import Pgbench, start_pgbouncer
from support.postgresql.database_untouched import UntouchedTable
from support.postgresql.database_upgradable import Upgradable
from support.postgresql.database_versions import minor_update_files, minor_versions, pinned

# Seconds. A gap is a few seconds at most, or lasts as long as dpkg if all nodes are updated at once.
LONGEST_GAP = 40


def running_program(machine: Machine) -> str:
    """The path of the postmaster's program. It ends with "(deleted)" once dpkg has replaced the file."""
    return machine.run("sh", "-c", "readlink /proc/$(head -n 1 /var/lib/postgresql/15/main/postmaster.pid)/exe").stdout.strip()


def test_apt_updates_every_node_under_pgbench_and_pgbouncer(stage: Any) -> None:
    old, new = minor_versions()
    system = Upgradable(stage.lan(nodes=3, clients=1), packages=[*pinned(old), "pgbouncer"])
    stage.item.clusters.append(system)
    system.start()
    leader = system.wait_until_ok()
    assert old in system.sql(leader, "show server_version")
    untouched = UntouchedTable(system, leader)
    (files, *_) = [system.upload(machine, minor_update_files(new)) for machine in system.machines]

    application = Machine(system.lan.client, system.all_packages).boot()
    start_pgbouncer(application)
    clients = {"directly": Pgbench(application, VIP, 5432, RANGE), "through PgBouncer": Pgbench(application, "127.0.0.1", 6432, 2 * RANGE)}

    def wait_for_writes() -> float:
        now = time.time()
        wait_until(lambda: all(client.served_since(now) for client in clients.values()), 60, "writes of every client", every=0.2)
        return now

    def install(machine: Machine) -> None:
        began = time.monotonic()
        machine.run("apt-get", "install", "--yes", "--reinstall", *files, timeout=300)
        print(f"apt took {time.monotonic() - began:.1f} s on {machine.name}")

    spans = {}
    try:
        wait_for_writes()
        # The gap of a failover is the yardstick.
        began = time.time()
        kill_database(system, leader)
        system.wait_for_successor(leader)
        leader = system.wait_until_ok()
        replica = system.others(leader)[0]
        spans["no node (SIGKILL of the leader's database)"] = (began, wait_for_writes())
        # The last round updates the third node, and reinstalls the others at the same time.
        for machines in ([replica], [leader], system.machines):
            name = ", ".join(f"{one.name} ({'leader' if one is system.holder() else 'replica'})" for one in machines)
            began = time.time()
            at_once(install, machines)
            system.wait_until_ok()
            for machine in machines:
                assert running_program(machine) == "/usr/lib/postgresql/15/bin/postgres", name
                assert new in system.sql(machine, "show server_version"), name
            spans[name] = (began, time.time())
        wait_for_writes()
    finally:
        for client in clients.values():
            client.stop()

    rows = system.numbers(system.wait_until_ok())
    gaps = {(name, way): longest_gap(client.writes, *span) for name, span in spans.items() for way, client in clients.items()}
    for (name, way), gap in gaps.items():
        print(f"{old} to {new} on {name}, {way}: {gap:.2f} s without a write")
    for way, client in clients.items():
        print(f"{way}: {len(client.writes)} writes, {len(client.aborts)} aborted runs")
        assert client.hangs == 0, way
        assert judge(client.writes, [], rows).sound, way
    assert max(gaps.values()) < LONGEST_GAP
    assert untouched.copied_anew() == []
