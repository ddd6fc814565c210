"""Only Afloat makes a primary. It lets its leader go in a pause, and when the service or the package is removed."""

import json
import time

import pytest

from lab import invariant, wait_until
from lab.database import at_once
from support.postgresql.database_operator import DATA, ETC, STATE, UNIT, shared_cluster
from support.postgresql.database_steps import LOCAL_WRITER
from support.postgresql.database_untouched import UntouchedTable

FILE = "/etc/afloat/afloat.yaml"
STARTED = "select pg_postmaster_start_time()"
# Messages of 56 and 64 bytes bring the WAL to 8 bytes before the end of a page.
FILL_PAGE = """do $$ declare room int; begin for attempt in 1..2000 loop
    room := 8192 - (pg_current_wal_insert_lsn() - '0/0') % 8192;
    if room = 8 then return; end if;
    perform pg_logical_emit_message(false, 'a', repeat('x', case when room % 56 = 8 then 1 else 9 end));
end loop; raise 'the page was not filled'; end $$"""


@pytest.fixture(scope="module")
def system():
    with shared_cluster() as cluster:
        yield cluster


def is_standby(system, machine):
    return wait_until(lambda: system.sql(machine, "select pg_is_in_recovery()", check=False), 30, "a server", every=0.2) == "t"


def test_the_hooks_are_unprivileged_and_keep_one_state_file(system):
    leader = system.wait_until_ok()
    assert system.shell(leader, "ps -o user= -p $(pgrep -f 'afloat [p]ostgresql-worker')").split() == ["postgres"]
    assert system.shell(leader, f"cd {ETC}; echo afloat*").split() == ["afloat.pass"]
    assert leader.path(STATE).exists()


@pytest.mark.slow
def test_settings_that_the_hooks_could_not_write_show_before_a_failover(system):
    replica = system.others(system.wait_until_ok())[0]

    def remedies():
        done = replica.run("afloat", "doctor", "--for=1s", "--json", check=False)
        return [finding.get("remedy") for finding in json.loads(done.stdout)["findings"]]

    replica.run("chown", "root", f"{ETC}/conf.d")
    system.wait_for_status(replica, "^DEGRADED.*cannot write to .*conf.d")
    assert f"chown -R postgres: {ETC}" in remedies()
    replica.run("chown", "postgres", f"{ETC}/conf.d")
    assert f"chown -R postgres: {ETC}" not in remedies()


def test_a_joint_restart_under_a_local_writer_needs_no_operator(system):
    leader = system.wait_until_ok()
    system.write(10)
    system.sql(leader, "create table local_writes ()")
    untouched = UntouchedTable(system, leader)
    leader.run("systemd-run", "--collect", "--unit=writer", "--uid=postgres", "sh", "-c", LOCAL_WRITER)
    leader.run("systemctl", "restart", "afloat", UNIT, check=False)
    system.wait_until_ok()
    leader.run("systemctl", "stop", "writer")
    system.wait_for_rows(10)
    assert untouched.copied_anew() == []


def test_only_a_paused_leader_starts_as_a_primary(system):
    leader = system.wait_until_ok()
    replica = system.others(leader)[0]
    system.shell(replica, "afloat pause db")
    at_once(lambda one: one.run("systemctl", "restart", UNIT), [leader, replica])
    with invariant():
        assert is_standby(system, replica)
    assert not is_standby(system, leader)
    assert "pg_ctlcluster 15 main promote" in replica.run("afloat", "events").stdout
    replica.run("afloat", "resume", "db")
    assert system.wait_until_ok() is leader
    system.wait(leader.path(f"{DATA}/standby.signal").exists, "the signal file after the pause")


def test_a_replica_that_only_started_as_a_primary_is_repaired(system):
    leader = system.wait_until_ok()
    replica = system.others(leader)[0]
    system.shell(replica, f"systemctl stop afloat {UNIT}; rm {DATA}/standby.signal; systemctl start {UNIT}; systemctl start afloat")
    system.write(1)
    assert system.wait_until_ok() is leader


def test_a_commit_by_hand_that_begins_at_the_end_of_a_wal_page_needs_consent(system):
    leader = system.wait_until_ok()
    replica = system.others(leader)[0]
    system.sql(leader, "create table own (number int) with (autovacuum_enabled = off)")
    system.wait(lambda: system.sql(replica, "select count(*) from own", check=False) == "0", "the table on the replica")
    system.shell(replica, f"systemctl stop afloat {UNIT}; rm {DATA}/standby.signal; systemctl start {UNIT}")
    # A record goes on across each of the leader's next pages, as the commit does here.
    system.sql(leader, "select pg_logical_emit_message(true, 'filler', repeat('x', 1000000))")
    system.sql(replica, f"set synchronous_commit = local; begin; insert into own values (1); {FILL_PAGE}; commit")
    system.shell(replica, f"systemctl stop {UNIT}; systemctl start afloat")
    system.wait_for_status(leader, f"^CRITICAL.*{replica.name} has writes that were made outside")
    leader.run("afloat", "service", "db", "reinit", replica.name, timeout=240)
    system.wait_until_ok()


def test_a_primary_outlasts_its_agents_restart_and_a_pause_but_not_the_loss_of_the_majority(system):
    leader = system.wait_until_ok()
    replicas = system.others(leader)
    system.configure(f"members: {{{', '.join(f'{one.name}: {{promote: no}}' for one in replicas)}}}")
    system.wait_until_ok()
    start = system.sql(leader, STARTED)
    leader.run("systemctl", "restart", "afloat")
    assert system.wait_until_ok() is leader
    leader.run("afloat", "pause", "db")
    at_once(lambda one: one.run("systemctl", "stop", "afloat"), replicas)
    # The lease and the grace period end well within this time.
    time.sleep(5)
    assert system.sql(leader, STARTED) == start
    at_once(lambda one: one.run("systemctl", "start", "afloat"), replicas)
    leader.run("afloat", "resume", "db")
    assert system.wait_until_ok() is leader and system.sql(leader, STARTED) == start

    at_once(lambda one: one.run("systemctl", "stop", "afloat"), replicas)
    system.wait(lambda: is_standby(system, leader), "the demotion")
    at_once(lambda one: one.run("systemctl", "start", "afloat"), replicas)
    assert system.wait_until_ok() is leader


def test_the_last_leader_stops_with_its_agent_and_goes_on_without_its_service(system):
    leader = system.wait_until_ok()
    system.configure(f"members: {{{', '.join(f'{one.name}: {{promote: no}}' for one in system.others(leader))}}}")
    leader.run("systemctl", "stop", "afloat")
    system.wait(lambda: not leader.path(f"{DATA}/postmaster.pid").exists(), "the end of the primary")
    leader.run("systemctl", "restart", UNIT)
    with invariant():
        assert is_standby(system, leader)
    at_once(lambda one: one.run("systemctl", "start", "afloat"), system.machines)
    system.wait_until_ok()
    system.configure("")

    leader = system.wait_until_ok()
    full = leader.path(FILE).read_text()
    leader.path(FILE).write_text(full[:full.index("services:")])
    assert "may move to a read-only replica" in leader.run("afloat", "reload", check=False).stderr
    leader.path(FILE).write_text(full.replace("services:\n  db:", "services:\n  orders:"))
    assert "would take the PostgreSQL cluster" in leader.run("afloat", "reload", "--force", check=False).stderr
    for machine in [*system.others(leader), leader]:
        machine.path(FILE).write_text(full[:full.index("vips:")])
        machine.run("afloat", "reload", "--force")
    system.wait(lambda: "starts as a primary" in leader.run("afloat", "events").stdout, "the release of the leader")
    at_once(lambda one: one.run("systemctl", "restart", UNIT), system.machines)
    with invariant():
        assert [one for one in system.machines if not is_standby(system, one)] == [leader]
    for machine in system.machines:
        machine.path(FILE).write_text(full)
    at_once(lambda one: one.run("afloat", "reload", "--force"), system.machines)
    system.wait_until_ok()


@pytest.mark.slow
def test_a_paused_leader_goes_on_without_the_package(system):
    leader = system.wait_until_ok()
    leader.run("afloat", "pause", "db")
    for replica in system.others(leader):
        assert "pg_ctlcluster 15 main promote" in replica.run("dpkg", "--remove", "afloat").stderr
    assert "starts as a primary" in leader.run("dpkg", "--remove", "afloat").stderr
    assert not is_standby(system, leader)
    leader.run("systemctl", "restart", UNIT)
    assert not is_standby(system, leader)
