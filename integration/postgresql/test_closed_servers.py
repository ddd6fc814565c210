"""Replicas that accept no connections after a start, because of an open batch job or a locked catalog, still follow and lead."""

import time

import pytest

from lab import wait_until
from lab.database import at_once
from support.postgresql.database_operator import DATA, shared_cluster

BATCH = """do $$ begin
  for i in 1..100 loop begin insert into batch values (i); exception when others then null; end; end loop;
  perform pg_sleep(600);
end $$"""


@pytest.fixture(scope="module")
def system():
    with shared_cluster() as cluster:
        yield cluster


def begin_batch(system, leader):
    """Every checkpoint that a server could start from then lies inside the transaction."""
    system.shell(leader, f"runuser -u postgres -- psql -c '{BATCH}' >/dev/null 2>&1 &")
    system.wait(lambda: system.sql(leader, "select count(*) from pg_stat_activity where wait_event = 'PgSleep'") == "1", "the batch")
    system.sql(leader, "checkpoint")
    system.write(10)
    for replica in system.others(leader):
        system.wait(lambda replica=replica: system.rows(replica) == system.rows(leader), "the replay")
        system.sql(replica, "checkpoint")
    marks = system.sql(leader, "select shobj_description(1664, 'pg_tablespace')")
    files = [one.path(f"{DATA}/afloat_marks") for one in system.machines]
    system.wait(lambda: all(file.exists() and marks in file.read_text() for file in files), "the saved marks")


def test_servers_that_start_inside_a_batch_job_follow_and_lead(system):
    leader = system.wait_until_ok()
    before = system.rows(leader)
    system.sql(leader, "create table batch (number int)")
    begin_batch(system, leader)
    replica = system.others(leader)[0]
    replica.reboot()
    system.wait_for_status(leader, f"^DEGRADED.*{replica.name} is not eligible to lead .the replica is streaming, "
                                   "but accepts no connections")
    saved = replica.path(f"{DATA}/afloat_marks").read_text()
    system.sql(leader, "insert into batch values (0); select pg_switch_wal();" * 3)
    system.wait(lambda: replica.path(f"{DATA}/afloat_marks").read_text() != saved, "a later position of the saved marks")
    system.write(5)
    system.assert_rows(system.fail_over(leader), before + 15)
    leader.boot()
    leader = system.wait_until_ok()

    begin_batch(system, leader)
    for machine in system.machines:
        machine.cut_power()
    at_once(lambda one: one.boot(), system.others(leader))
    successor = wait_until(system.holder, 60, "a leader among the closed replicas", every=0.3)
    system.assert_rows(successor, before + 25)
    leader.boot()
    system.wait_until_ok()
    system.write(10)
    system.wait_for_rows(before + 35)


def test_servers_that_start_with_a_locked_catalog_follow_and_lead(system):
    def lock_catalog(leader, statement):
        marks = system.sql(leader, "select shobj_description(1664, 'pg_tablespace')")
        files = [one.path(f"{DATA}/afloat_marks") for one in system.machines]
        system.wait(lambda: all(file.exists() and marks in file.read_text() for file in files), "the saved marks")
        job = f"-c begin -c '{statement}' -c 'select pg_switch_wal()' -c '\\! touch {DATA}/../locked; sleep 600'"
        system.shell(leader, f"rm -f {DATA}/../locked; runuser -u postgres -- psql {job} >/dev/null 2>&1 &")
        system.wait(leader.path(f"{DATA}/../locked").exists, "the lock")
        time.sleep(1)

    leader = system.wait_until_ok()
    before = system.rows(leader)
    system.write(3)
    lock_catalog(leader, "reindex table pg_authid")
    system.assert_rows(system.fail_over(leader), before + 3)
    leader.boot()
    leader = system.wait_until_ok()

    lock_catalog(leader, "cluster pg_attribute using pg_attribute_relid_attnum_index")
    for machine in system.machines:
        machine.cut_power()
    at_once(lambda one: one.boot(), system.others(leader))
    successor = wait_until(system.holder, 60, "a leader among the locked replicas", every=0.3)
    system.assert_rows(successor, before + 3)
    leader.boot()
    system.wait_until_ok()
    system.write(1)
    system.wait_for_rows(before + 4)
