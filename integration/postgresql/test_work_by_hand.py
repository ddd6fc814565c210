"""Writes that were made without Afloat survive, until an operator gives them up. Ordinary failovers ask for nothing."""

from lab import invariant
from lab.database import at_once
from support.postgresql.database_operator import DATA, ETC, UNIT, Operated

FILE = "/etc/afloat/afloat.yaml"
ALONE = "set synchronous_commit = local; insert into judged (number) select generate_series(1, {})"


def reload(machines, text):
    for machine in machines:
        machine.path(FILE).write_text(text)
    at_once(lambda machine: machine.run("afloat", "reload", "--force"), machines)


def remove_and_add_again(system, leader):
    """One replica misses the removal, and the primary is the last to get the service back."""
    absent, present = system.others(leader)
    full = leader.path(FILE).read_text()
    absent.run("systemctl", "stop", "afloat", UNIT)
    reload([leader, present], full[:full.index("vips:")])
    present.run("systemctl", "stop", UNIT)
    system.shell(leader, f"cd {ETC}; echo auto > start.conf; rm conf.d/afloat*.conf afloat.pass")
    system.sql(leader, "alter system reset synchronous_standby_names")
    leader.run("systemctl", "restart", UNIT)
    system.sql(leader, "insert into judged (number) select generate_series(1, 500)")
    absent.run("systemctl", "start", "afloat")
    reload([present], full)
    system.wait_for_status(present, "was removed on .* and added again")
    reload([leader], full)
    assert system.wait_until_ok() is leader


def test_work_by_hand_is_kept_until_an_operator_gives_it_up(stage):
    system = Operated(stage)
    leader = system.ready_for_work()
    remove_and_add_again(system, leader)
    system.wait_for_rows(500)

    promoted, other = system.others(leader)
    promoted.run("systemctl", "stop", "afloat")
    system.sql(promoted, "select pg_promote()")
    system.sql(promoted, ALONE.format(7))
    promoted.run("systemctl", "start", "afloat")
    system.wait_for_status(other, f"^CRITICAL.*{promoted.name} has writes that were made outside")
    system.assert_rows(promoted, 507)
    with invariant():
        assert promoted not in system.holders()
    assert system.holder() is leader
    removal = other.run("afloat", "members", "remove", promoted.name, check=False)
    with invariant():
        assert removal.returncode != 0, removal.stdout
    assert "--accept-loss" in removal.stderr
    promoted.run("systemctl", "stop", "afloat")
    other.run("systemctl", "restart", "afloat")
    system.wait(lambda: "has writes that the leader" in other.run("afloat", "members", "remove", promoted.name, check=False).stderr,
                "a refusal by the restarted agent")
    promoted.run("systemctl", "start", "afloat")
    system.wait_for_status(other, f"^CRITICAL.*{promoted.name} has writes that were made outside")
    other.run("afloat", "service", "db", "reinit", promoted.name, timeout=120)
    system.wait_for_rows(500)

    # The former leader is started as a primary after a clean stop, and the operator prefers its data. No row has changed.
    old = system.wait_until_ok()
    system.sql(old, "create sequence numbers")
    old.run("systemctl", "stop", UNIT, "afloat")
    system.wait(lambda: system.holder() not in (None, old), "another leader")
    system.shell(old, f"systemctl stop {UNIT}; rm -f {DATA}/standby.signal; systemctl start {UNIT}")
    system.sql(old, "set synchronous_commit = local; select setval('numbers', 9)")
    # As with archiving, the shutdown checkpoint is the first record of a segment.
    system.shell(old, f"runuser -u postgres -- psql -c 'select pg_switch_wal()'; systemctl stop {UNIT}")
    old.run("systemctl", "start", "afloat")
    system.wait_for_status(other, f"^CRITICAL.*{old.name} has writes that were made outside")
    other.run("afloat", "resume", "db", "--from", old.name, "--accept-loss")
    try:
        system.wait(lambda: all(system.sql(one, "select last_value from numbers", check=False) == "9" for one in system.machines),
                    "its data")
    except AssertionError:
        # Another holder may not have given way yet.
        if system.holder() is old:
            system.assert_leader_has("last_value = 9 from numbers")
        raise

    # A local program writes to a leader that a package update has just restarted.
    leader = system.wait_until_ok()
    program = 'for n in $(seq 60); do runuser -u postgres -- psql -c "create table t$n ()" & sleep 0.1; done'
    system.shell(leader, f"timeout 8 sh -c '{program}' >/dev/null 2>&1 & systemctl restart {UNIT} || true")
    system.wait(lambda: system.holder() not in (None, leader), "a failover")
    system.wait_until_ok()


def test_a_replica_that_was_started_as_a_primary_does_not_win_by_its_position(stage):
    system = Operated(stage)
    leader = system.ready_for_work()
    started, other = system.others(leader)
    system.wait(started.path(f"{DATA}/afloat_marks").exists, "the saved marks")
    leader.run("afloat", "pause", "db")
    started.run("systemctl", "stop", UNIT)
    system.sql(leader, "insert into judged (number) select generate_series(1, 500)")
    leader.cut_power()
    system.shell(started, f"rm {DATA}/standby.signal; systemctl start {UNIT}")
    system.sql(started, "set synchronous_commit = local; create table own as select generate_series(1, 20000)")
    other.run("afloat", "resume", "db")
    system.wait(lambda: system.sql(started, "select pg_is_in_recovery()", check=False) == "t" or system.holder(), "an election")
    leader.boot()
    system.wait_for_status(other, f"^CRITICAL.*{started.name} has writes that were made outside")
    system.wait(system.holder, "a holder")
    system.assert_rows(system.holder(), 500)
