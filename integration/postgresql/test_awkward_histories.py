"""Servers with a past that PostgreSQL's own replication does not get over: open batch jobs, promotions by hand, a full archive."""

import time

from lab import wait_until
from lab.database import at_once
from support.postgresql.database_operator import DATA, ETC, UNIT, Operated
from support.postgresql.database_untouched import UntouchedTable

BATCH = """do $$ begin
  for i in 1..100 loop begin insert into batch values (i); exception when others then null; end; end loop;
  perform pg_sleep(600);
end $$"""
ARCHIVE = """
archive_mode = on
archive_command = 'test ! -e /home/full && test ! -f /home/wal/%f && cp %p /home/wal/%f'
restore_command = 'cp /home/wal/%f %p'
"""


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


def test_servers_that_start_inside_a_batch_job_follow_and_lead(stage):
    system = Operated(stage)
    leader = system.ready_for_work()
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
    system.assert_rows(system.fail_over(leader), 15)
    leader.boot()
    leader = system.wait_until_ok()

    begin_batch(system, leader)
    for machine in system.machines:
        machine.cut_power()
    at_once(lambda one: one.boot(), system.others(leader))
    successor = wait_until(system.holder, 60, "a leader among the closed replicas", every=0.3)
    system.assert_rows(successor, 25)
    leader.boot()
    system.wait_until_ok()
    system.write(10)
    system.wait_for_rows(35)


def test_a_replica_that_was_promoted_by_hand_keeps_its_rows(stage):
    system = Operated(stage)
    leader = system.ready_for_work()
    # Configuration management often leaves the directory to root.
    at_once(lambda one: one.run("chown", "root:root", ETC), system.machines)
    promoted, other = system.others(leader)
    system.shell(leader, f"afloat pause db; systemctl stop {UNIT}")
    system.sql(promoted, "select pg_promote()")
    system.sql(promoted, "set synchronous_commit = local; insert into judged select generate_series(1, 5000)")
    leader.run("afloat", "resume", "db")
    # The election may choose that replica. Otherwise the operator does.
    system.wait(lambda: system.holder() is promoted or f"--from {promoted.name}" in system.status(other), "a leader or a question")
    if system.holder() is not promoted:
        other.run("afloat", "resume", "db", "--from", promoted.name, "--accept-loss")
        system.wait(lambda: system.holder() is promoted, "the chosen leader")
    leader = system.wait_until_ok()
    kept = 5000
    system.write(10)
    system.wait_for_rows(kept + 10)

    # A pause waits for a move that is under way, or ends it before it begins.
    successor = system.others(leader)[0]
    system.shell(leader, f"afloat move db {successor.name} & sleep 0.3; afloat pause db; wait")
    system.wait(lambda: system.ask("insert into judged values (1)").returncode == 0, "a write during the pause")
    other.run("afloat", "resume", "db")
    system.wait_for_rows(kept + 11)


def test_a_backlog_reaches_an_archive_that_the_sandbox_cannot_write(stage):
    system = Operated(stage, ARCHIVE)
    leader = system.ready_for_work()
    for machine in system.machines:
        system.shell(machine, f"install -d -o postgres /home/wal; touch /home/full; echo 'wal_keep_size = 0' > {ETC}/conf.d/own.conf")
    owed = [system.sql(leader, "insert into judged values (1); select pg_walfile_name(pg_switch_wal())") for _ in range(3)]
    successor = system.others(leader)[0]
    system.wait(lambda: successor.path("/var/lib/postgresql/afloat/15-main/leader").exists(), "the backlog on the replica")
    # The archive has the first one already.
    system.shell(successor, f"install -o postgres {DATA}/pg_wal/{owed[0]} /home/wal/")
    leader.run("afloat", "move", "db", successor.name)
    system.wait(lambda: system.sql(successor, "show wal_keep_size") == "1000TB", "the protection of the backlog")
    successor.run("rm", "/home/full")
    system.wait(lambda: all(successor.path(f"/home/wal/{name}").exists() for name in owed), "the owed segments")
    system.wait(lambda: system.sql(successor, "show wal_keep_size") == "0", "the operator's setting again")


def test_a_rewind_replays_from_wal_that_only_the_former_leader_has(stage):
    system = Operated(stage, "checkpoint_timeout = 30s\ncheckpoint_completion_target = 0.3\nwal_keep_size = 0")
    old = system.ready_for_work()
    untouched = UntouchedTable(system, old)
    # The WAL of a spread checkpoint begins some segments before its record.
    system.sql(old, "insert into judged select generate_series(1, 100000)")
    control = "select redo_lsn from pg_control_checkpoint()"
    before = system.sql(old, control)
    system.wait(lambda: system.sql(old, "select wait_event from pg_stat_activity where backend_type = 'checkpointer'")
                == "CheckpointWriteDelay", "a checkpoint")
    system.sql(old, "insert into judged values (0); select pg_switch_wal();" * 3)
    system.wait(lambda: system.sql(old, control) != before, "the end of the checkpoint")
    first = system.sql(old, "select redo_wal_file from pg_control_checkpoint()")
    system.write(1)
    system.lan.silence(old.host)
    system.sql(old, "set synchronous_commit = local; insert into judged values (-1)")
    old.cut_power()
    leader = wait_until(system.holder, 30, "another leader", every=0.2)
    leader.path(f"{DATA}/pg_wal/{first}").unlink(missing_ok=True)
    old.boot()
    system.lan.restore(old.host)
    system.wait_for_rows(100004)
    assert untouched.copied_anew() == []

    # The next leader dies before its first checkpoint.
    system.sql(system.wait_until_ok(), "update judged set number = number")
    leader.run("afloat", "move", "db", old.name)
    system.lan.silence(old.host)
    system.sql(old, "set synchronous_commit = local; insert into judged values (-1)")
    assert system.sql(old, "select pg_walfile_name(pg_current_wal_lsn()) !~ ('^0*' || timeline_id) from pg_control_checkpoint()") == "t"
    system.fail_over(old)
    old.boot()
    system.lan.restore(old.host)
    system.write(1)
    system.wait_for_rows(100005)
    assert untouched.copied_anew() == []


def test_a_rewind_outlasts_its_idle_connection_and_saves_only_its_own_wal(stage):
    system = Operated(stage)
    old = system.ready_for_work()
    for _ in range(3):
        old.run("afloat", "move", "db", system.others(old)[0].name)
        old = system.wait_until_ok()
    untouched = UntouchedTable(system, old)
    # The fork must lie beyond the WAL page of the last promotion.
    system.write(1000)
    # After the real program, the leader ends this node's sessions.
    program = old.path("/usr/lib/postgresql/15/bin/pg_rewind")
    program.rename(f"{program}.real")
    sessions = "pg_stat_activity where application_name = 'afloat' and client_addr = inet_client_addr()"
    program.write_text(f'#!/bin/sh -e\n"$0.real" "$@"\n'
                       f'psql "${{3#*=}}" -tAc "select pg_terminate_backend(pid) from {sessions}" >> /var/lib/postgresql/ended\n')
    program.chmod(0o755)
    system.lan.silence(old.host)
    system.sql(old, "set synchronous_commit = local; insert into judged values (-1)")
    segment = system.sql(old, "select pg_walfile_name(pg_current_wal_lsn())")
    wait_until(lambda: system.holder() in system.others(old), 30, "another leader", every=0.2)
    system.lan.restore(old.host)
    system.wait_for_rows(1000)
    system.wait_until_ok()
    assert "t" in old.path("/var/lib/postgresql/ended").read_text().split()
    assert untouched.copied_anew() == []
    assert [file.name for file in old.path("/var/lib/postgresql/afloat/15-main/diverged").glob("*/*")] == [segment]


def test_disks_that_fill_together_leave_a_leader(stage):
    system = Operated(stage)
    leader = system.ready_for_work()
    system.write(1)
    abandoned = system.others(leader)[0]
    system.shell(abandoned, f"install -d -o postgres {DATA}/afloat.new")
    system.wait(lambda: not abandoned.path(f"{DATA}/afloat.new").exists(), "the removal of an abandoned copy")
    for machine in [leader, *system.others(leader)]:
        system.shell(machine, f"fallocate -l $(($(df -B1 --output=avail {DATA} | tail -1) - 24000000)) /var/lib/postgresql/ballast")
    system.wait_for_status(leader, f"^DEGRADED.*{leader.name} is the leader, but is not healthy .the disk of {DATA} is full")
    assert system.holder() is leader
    system.assert_rows(system.fail_over(leader), 1)
    system.wait(lambda: system.ask("select 1").returncode == 0, "a read through the VIP")


def test_servers_that_only_seem_to_work_are_replaced_or_healed(stage):
    system = Operated(stage)
    system.start()
    for harm in (f"kill $(head -1 {DATA}/postmaster.pid)", "rm /dev/shm/PostgreSQL.*"):
        leader = system.wait_until_ok()
        system.shell(leader, harm)
        system.wait(lambda leader=leader: system.holder() not in (None, leader), f"another leader after {harm}")
        system.write(1)

    leader = system.wait_until_ok()
    system.sql(leader, "alter role postgres nologin")
    system.wait(lambda: system.sql(leader, "select 1", check=False) == "1", "the login of postgres")
    for replica in system.others(leader):
        system.shell(replica, f"rm {DATA}/pg_wal/????????????????????????")
    system.wait(lambda: all("newest WAL file was removed" in one.run("afloat", "events").stdout for one in system.others(leader)),
                "new receivers")
    system.write(1)
    system.wait_for_rows(3)
    system.assert_rows(system.fail_over(leader), 3)


def test_replicas_that_are_stuck_between_two_states_do_not_block_a_failover(stage):
    system = Operated(stage)
    leader = system.ready_for_work()
    system.write(3)
    replica, other = system.others(leader)
    started = system.sql(replica, "select pg_postmaster_start_time()")
    system.shell(replica, "runuser -u postgres -- psql -c 'select pg_sleep(600)' >/dev/null 2>&1 &")
    system.wait(lambda: system.sql(replica, "select count(*) from pg_stat_activity where wait_event = 'PgSleep'") == "1", "a client")
    system.shell(replica, f"kill $(head -1 {DATA}/postmaster.pid)")
    system.wait(lambda: system.sql(replica, "select pg_postmaster_start_time()", check=False) not in (None, "", started), "a restart")
    system.wait_until_ok()

    # A receiver leaves these two files when it ends just after it has asked for the next timeline.
    segment, position = system.sql(leader, "select pg_walfile_name(pg_current_wal_lsn()) || ' ' || pg_current_wal_lsn()").split()
    timeline = int(segment[:8], 16)
    system.wait_for_rows(3)
    for one in (replica, other):
        system.shell(one, f"""cd {DATA}/pg_wal; runuser -u postgres -- sh -c '
            (cat {timeline:08X}.history; printf "{timeline}\\t{position}\\tno recovery target specified\\n") > {timeline + 1:08X}.history
            truncate -s 16M {timeline + 1:08X}{segment[8:]}'""")
    for one in (replica, other):
        system.shell(one, "rm -r /var/lib/afloat/services")
    successor = system.fail_over(leader)
    system.assert_rows(successor, 3)
    assert "PANIC" not in successor.path("/var/log/postgresql/postgresql-15-main.log").read_text()


def test_servers_that_start_with_a_locked_catalog_follow_and_lead(stage):
    def lock_catalog(leader, statement):
        marks = system.sql(leader, "select shobj_description(1664, 'pg_tablespace')")
        files = [one.path(f"{DATA}/afloat_marks") for one in system.machines]
        system.wait(lambda: all(file.exists() and marks in file.read_text() for file in files), "the saved marks")
        job = f"-c begin -c '{statement}' -c 'select pg_switch_wal()' -c '\\! touch {DATA}/../locked; sleep 600'"
        system.shell(leader, f"rm -f {DATA}/../locked; runuser -u postgres -- psql {job} >/dev/null 2>&1 &")
        system.wait(leader.path(f"{DATA}/../locked").exists, "the lock")
        time.sleep(1)

    system = Operated(stage)
    leader = system.ready_for_work()
    system.write(3)
    lock_catalog(leader, "reindex table pg_authid")
    system.assert_rows(system.fail_over(leader), 3)
    leader.boot()
    leader = system.wait_until_ok()

    lock_catalog(leader, "cluster pg_attribute using pg_attribute_relid_attnum_index")
    for machine in system.machines:
        machine.cut_power()
    at_once(lambda one: one.boot(), system.others(leader))
    successor = wait_until(system.holder, 60, "a leader among the locked replicas", every=0.3)
    system.assert_rows(successor, 3)
    leader.boot()
    system.wait_until_ok()
    system.write(1)
    system.wait_for_rows(4)
