"""PostgreSQL 18: moves and rewinds work as on 15, failover slots survive, and a slot that timed out is made anew."""

import re
import time

import pytest

from lab import wait_until
from support.postgresql.database_judge import RANGE, judge, longest_gap
from support.postgresql.database_trial import ClientHost
from support.postgresql.database_untouched import UntouchedTable
from support.postgresql.database_upgradable import Upgradable
from support.postgresql.database_versions import NO_MICROMAMBA, has_micromamba

pytestmark = pytest.mark.skipif(not has_micromamba(), reason=NO_MICROMAMBA)

SYNCED = "select synced and not temporary and invalidation_reason is null from pg_replication_slots where slot_name = 'capture'"


def test_a_move_a_rewind_and_both_kinds_of_slots(stage):
    """The parts share one cluster, because its start takes a third of their time."""
    system = Upgradable(stage.lan(nodes=3, clients=1), version=18, settings="wal_level = logical")
    stage.item.clusters.append(system)
    system.start()
    leader = system.wait_until_ok()
    assert system.sql(leader, "show server_version").startswith("18.")
    leader = move_and_rewind(system, leader)
    let_a_physical_slot_time_out(system, leader)
    system.sql(leader, "delete from judged")
    consume_a_failover_slot_through_a_power_cut_and_a_move(system, leader)


def move_and_rewind(system, first):
    untouched = UntouchedTable(system, first)
    system.sql(first, "insert into judged values (1)")
    second = system.others(first)[0]
    system.move(first, second)
    assert system.wait_until_ok() is second

    system.lan.silence(second.host)
    system.sql(second, "set synchronous_commit = local; insert into judged values (2)")
    leader = system.wait_for_successor(second)
    system.sql(leader, "insert into judged values (3)")
    system.lan.restore(second.host)
    wait_until(lambda: system.numbers(second) == [1, 3], 60, "the former leader without its own write", every=0.5)
    assert system.wait_until_ok() is leader
    assert untouched.copied_anew() == []
    return leader


def let_a_physical_slot_time_out(system, leader):
    replica = system.others(leader)[0]

    def invalidated():
        # Afloat may replace the slot before a query sees it, so the server's log is the evidence.
        system.sql(leader, "checkpoint")
        log = leader.path("/var/log/postgresql/postgresql-18-main.log").read_text()
        return f'invalidating obsolete replication slot "afloat_{replica.name}"' in log

    system.sql(leader, "alter system set idle_replication_slot_timeout = '2s'; select pg_reload_conf()")
    replica.power_off()
    wait_until(invalidated, 30, "a slot that timed out", every=1)
    system.sql(leader, "insert into judged values (4)")
    replica.boot()
    assert system.wait_until_ok() is leader
    slot = f"select active, invalidation_reason from pg_replication_slots where slot_name = 'afloat_{replica.name}'"
    assert system.sql(leader, slot) == "t|"
    wait_until(lambda: system.numbers(replica) == [1, 3, 4], 10, "the new write on the replica", every=0.2)
    system.sql(leader, "alter system reset idle_replication_slot_timeout; select pg_reload_conf()")


def consume_a_failover_slot_through_a_power_cut_and_a_move(system, first):
    system.sql(first, "select pg_create_logical_replication_slot('capture', 'test_decoding', failover => true)")
    consumed = set()

    def consume(leader):
        changes = system.sql(leader, "select data from pg_logical_slot_get_changes('capture', null, null)")
        consumed.update(map(int, re.findall(r"public\.judged: INSERT: number\[bigint\]:(\d+)", changes)))

    def consume_until_synced(leader):
        """PostgreSQL completes a replica's slot only while the leader's slot advances."""
        def synced():
            system.sql(leader, "select pg_log_standby_snapshot()")
            consume(leader)
            return client.served_within(0.5) and all(system.sql(one, SYNCED, check=False) == "t" for one in system.others(leader))

        wait_until(synced, 90, f"the slot on both replicas of {leader.name}", every=0.5)

    client = ClientHost(system.lan.client, RANGE)
    try:
        consume_until_synced(first)
        # These writes reach the consumer only through the successor's slot.
        time.sleep(1)
        struck = time.time()
        first.cut_power()
        second = system.wait_for_successor(first)
        # The consumer must not wait for the absent node.
        wait_until(lambda: client.served_within(0.2), 30, "writes on the successor")
        written = set(system.numbers(second))
        wait_until(lambda: consume(second) or written <= consumed, 30, "every change while a node is absent", every=0.5)
        caught_up = time.time()
        client.listen()
        gap = longest_gap(client.writes, struck, caught_up)
        print(f"power cut on 18: {gap:.2f} s without a write; the consumer caught up after {caught_up - struck:.2f} s")

        first.boot()
        assert system.wait_until_ok() is second
        consume_until_synced(second)
        system.move(second, first)
        assert system.wait_until_ok() is first
        wait_until(lambda: client.served_within(0.5), 30, "writes after the move")
    finally:
        client.stop()

    rows = system.numbers(first)
    judge(client.writes, client.reads, rows).assert_sound()
    wait_until(lambda: consume(first) or set(rows) <= consumed, 30, "every change at the consumer", every=0.5)
    assert consumed == set(system.numbers(first)), "the consumer saw writes that a failover took back"
