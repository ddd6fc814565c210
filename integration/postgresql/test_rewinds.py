"""A former leader is rewound without a full copy, despite missing WAL, odd files or a failed attempt. Its own WAL is saved."""

from lab import invariant, wait_until
from lab.database import at_once
from support.postgresql.database_operator import DATA, Operated
from support.postgresql.database_untouched import UntouchedTable

DIRECTORIES = "mkdir pg_dumps same; touch pg_dumps/monday same/file; chown -R postgres pg_dumps same"
ODD_FILES = """
install -m 600 /etc/hostname of-root; ln -s /etc/hostname link; mkfifo pipe; mkdir closed; touch closed/file
chown -hR postgres link pipe closed; chmod 500 closed
echo newer > pg_dumps/monday
"""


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


def test_a_rewind_outlasts_its_obstacles_and_saves_only_its_own_wal(stage):
    system = Operated(stage)
    old = system.ready_for_work()
    for _ in range(3):
        old.run("afloat", "move", "db", system.others(old)[0].name)
        old = system.wait_until_ok()
    untouched = UntouchedTable(system, old)
    # The fork must lie beyond the WAL page of the last promotion.
    system.write(1000)
    at_once(lambda one: system.shell(one, f"cd {DATA}; install -o postgres -m 400 /etc/hostname note"), system.machines)
    at_once(lambda one: system.shell(one, f"cd {DATA}; mkdir -m 700 lost+found pg_wal/lost+found"), system.machines)
    at_once(lambda one: system.shell(one, f"cd {DATA}; {DIRECTORIES}"), system.machines)
    system.shell(old, f"cd {DATA}; {ODD_FILES}")
    # The first dry run and the first real run fail to connect. After a later run, the leader ends this node's sessions.
    program = old.path("/usr/lib/postgresql/15/bin/pg_rewind")
    program.rename(f"{program}.real")
    sessions = "pg_stat_activity where application_name = 'afloat' and client_addr = inet_client_addr()"
    program.write_text(f'#!/bin/sh -e\necho >> /var/tmp/runs\ncase $(wc -l < /var/tmp/runs) in 1|3) set -- "$1" "$2" "$3 port=1";; esac\n'
                       f'"$0.real" "$@"\n'
                       f'psql "${{3#*=}}" -tAc "select pg_terminate_backend(pid) from {sessions}" >> /var/lib/postgresql/ended\n')
    program.chmod(0o755)
    system.lan.silence(old.host)
    system.sql(old, "set synchronous_commit = local; insert into judged values (-1)")
    segment = system.sql(old, "select pg_walfile_name(pg_current_wal_lsn())")
    wait_until(lambda: system.holder() in system.others(old), 30, "another leader", every=0.2)
    disk = "/var/lib/postgresql"
    system.shell(old, f"fallocate -l $(( $(df -B1 --output=avail {disk} | tail -1) - (80 << 20) )) {disk}/ballast")
    system.sql(system.holder(), "select pg_logical_emit_message(false, '', ''), pg_switch_wal();" * 5)
    system.lan.restore(old.host)
    system.wait_for_status(old, "a rewind needs .* free up space")
    old.run("rm", f"{disk}/ballast")
    for count in (3, 5):
        system.wait(lambda count=count: old.path("/var/tmp/runs").exists() and len(old.path("/var/tmp/runs").read_text()) >= count,
                    f"run {count} of pg_rewind")
    system.wait_for_rows(1000)
    system.wait_until_ok()
    assert len(old.path("/var/tmp/runs").read_text()) == 5
    assert system.shell(old, f"cd {DATA}; stat -c %F link pipe").splitlines() == ["symbolic link", "fifo"]
    displaced = old.path("/var/lib/postgresql/afloat/15-main/displaced")
    with invariant():
        assert old.path(f"{DATA}/closed/file").exists()
        assert [file.read_text() for file in displaced.glob("*/pg_dumps/monday")] == ["newer\n"]
        assert sorted(file.name for file in displaced.glob("*/*")) == ["of-root", "pg_dumps"]
    assert "t" in old.path("/var/lib/postgresql/ended").read_text().split()
    assert untouched.copied_anew() == []
    saved = [file.name for file in old.path("/var/lib/postgresql/afloat/15-main/diverged").glob("*/*")]
    with invariant():
        assert segment in saved
    assert saved == [segment]
