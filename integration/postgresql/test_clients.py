"""Clients with libpq's defaults learn quickly that a node does not lead, directly and through pools that follow the roles."""

import pytest

from lab import wait_until
from lab.database import VIP
from support.postgresql.database_operator import Operated

POOLS = """
listeners:
  writes: {bind: ["*:6432"], mode: tcp, pool: writes}
  reads: {bind: ["*:6433"], mode: tcp, pool: reads}
pools:
  writes: {servers: {service: db, role: leader}}
  reads: {servers: {service: db, role: replica, max_lag: 1MiB}, when_all_down: {pool: writes}}
"""
NODE = "select judge_node()"


def waiting_clients(system, leader, places):
    """Each waits for the response to a long statement."""
    clients = [system.lan.client.start("psql", f"{place} user=judge dbname=postgres", "-c", "select pg_sleep(300)", log="psql")
               for place in places]
    count = "select count(*) from pg_stat_activity where wait_event = 'PgSleep'"
    wait_until(lambda: system.sql(leader, count) == str(len(places)), 20, "the statements", every=0.2)
    return clients


@pytest.mark.slow
def test_no_client_hangs_and_pools_follow_the_roles(stage):
    system = Operated(stage)
    system.boot()
    system.install()
    for machine in system.machines:
        file = machine.path("/etc/afloat/afloat.yaml")
        file.write_text(file.read_text() + POOLS)
    system.launch()
    first = system.wait_until_ok()
    system.sql(first, "create role judge login; create table judged (number int); grant all on judged to judge; "
                      "create function judge_node() returns text language sql security definer "
                      "as $$ select trim(E'\\n' from pg_read_file('/proc/sys/kernel/hostname')) $$")
    second, third = system.others(first)
    writes, reads = (f"host={third.host.address} port={port}" for port in (6432, 6433))

    def readers():
        return {system.ask(NODE, reads).stdout.strip() for _ in range(4)}

    hosts = ",".join(one.host.address for one in (second, third, first))
    assert system.ask(NODE, f"host={hosts} target_session_attrs=read-write").stdout.strip() == first.name
    wait_until(lambda: readers() == {second.name, third.name}, 20, "both replicas", every=0.5)

    clients = waiting_clients(system, first, [f"host={VIP}", f"host={first.host.address}", writes])
    system.move(first, second)
    wait_until(lambda: all(one.poll() is not None for one in clients), 10, "an error for each client after a move")
    assert system.ask(NODE, writes).stdout.strip() == second.name
    system.wait_until_ok()
    wait_until(lambda: readers() == {first.name, third.name}, 20, "the new replicas", every=0.5)

    sessions = [system.lan.client.start("psql", f"{reads} user=judge dbname=postgres", "-c", "select pg_sleep(300)", log="psql")
                for _ in range(2)]
    sleeping = "select count(*) from pg_stat_activity where wait_event = 'PgSleep' and usename = 'judge'"
    wait_until(lambda: sum(int(system.sql(one, sleeping)) for one in (first, third)) >= 2, 20, "the readers' sessions", every=0.2)
    assert all(one.poll() is None for one in sessions)
    for replica, left in ((first, third), (third, second)):
        system.sql(replica, "select pg_wal_replay_pause()")
        system.write(50_000)
        wait_until(lambda left=left: readers() == {left.name}, 20, f"reads without {replica.name}", every=0.5)
    wait_until(lambda: all(one.poll() is not None for one in sessions), 40, "the end of the stale replicas' sessions")
    for replica in (first, third):
        system.sql(replica, "select pg_wal_replay_resume()")
    system.wait_until_ok()

    # The leader loses its peers and keeps its clients.
    clients = waiting_clients(system, second, [f"host={VIP}", f"host={second.host.address}", writes])
    peers = f"{{ {first.host.address}, {third.host.address} }}"
    second.host.run("nft", "add table inet cut; add chain inet cut in { type filter hook input priority 0; }; "
                           "add chain inet cut out { type filter hook output priority 0; }; "
                           f"add rule inet cut in ip saddr {peers} drop; add rule inet cut out ip daddr {peers} drop; "
                           "add rule inet cut out ip daddr 224.0.0.0/4 drop")
    wait_until(lambda: all(one.poll() is not None for one in clients), 20, "an error for each client of a fenced leader")
