"""Copies of PostgreSQL that cannot simply follow heal by themselves, and one that may lack writes leads only on an operator's word."""

import time

import pytest

from lab import Machine, invariant, wait_until
from lab.database import at_once
from support.postgresql.database_afloat import Afloat

DATA = "/var/lib/postgresql/15/main"
ALONE = "set synchronous_commit = local; "


def numbers(system, machine):
    return system.sql(machine, "select string_agg(number::text, ' ' order by number) from judged", check=False)


def depose(system):
    """Replaces a leader that has a write of its own. Returns both leaders, and an idle table's file on the first with its time."""
    system.start()
    old = system.wait_until_calm()
    system.sql(old, "create table untouched as select 1; insert into judged values (1); checkpoint")
    file = old.path(f"{DATA}/" + system.sql(old, "select pg_relation_filepath('untouched')"))
    written = file.stat().st_mtime_ns

    system.lan.silence(old.host)
    system.sql(old, ALONE + "insert into judged values (2)")
    leader = wait_until(lambda: system.holder() is not old and system.holder(), 30, "another leader")
    system.sql(leader, "insert into judged values (3)")
    system.lan.restore(old.host)
    return old, leader, file, written


def test_a_former_leader_is_rewound(stage):
    system = Afloat(stage.lan(nodes=3, clients=0), profile="vm")
    old, _, file, written = depose(system)
    system.assert_leader_has("count(*) = 2 from judged where number in (1, 3)")
    wait_until(lambda: numbers(system, old) == "1 3", 60, "the former leader without its own write", every=0.2)
    assert file.stat().st_mtime_ns == written, "it was copied whole"


@pytest.mark.slow
def test_broken_copies_are_made_anew(stage):
    system = Afloat(stage.lan(nodes=3, clients=0), profile="vm")
    old, leader, file, _ = depose(system)
    wait_until(lambda: numbers(system, old) == numbers(system, leader), 60, "the end of the rewind", every=0.2)

    def lose_the_log():
        wait_until(lambda: system.sql(leader, "select count(*) from pg_stat_replication") == "1", 20, "the end of its connection")
        system.sql(leader, "alter system set wal_keep_size = 0; alter system set max_slot_wal_keep_size = '32MB'; select pg_reload_conf()")
        system.sql(leader, "insert into untouched values (1); select pg_switch_wal(); checkpoint;" * 5)

    def tear_the_log():
        system.sql(leader, "select pg_switch_wal(); insert into untouched values (1)")
        segment = system.sql(leader, "select pg_walfile_name(pg_current_wal_insert_lsn())")
        system.sql(leader, "insert into untouched values (1); select pg_switch_wal(); checkpoint;" * 2)
        wait_until(lambda: system.sql(leader, "select min(flush_lsn) >= pg_current_wal_lsn() - 100000 from pg_stat_replication") == "t", 20,
                   "the other replica")
        leader.run("rm", f"{DATA}/pg_wal/{segment}")

    harms = {
        "a removed data folder": lambda: old.run("rm", "-r", DATA),
        "a rewind that was cut short": lambda: old.run("touch", "/etc/postgresql/15/main/afloat.rewinding"),
        "a gap in the WAL of the leader": tear_the_log,
        "a long absence": lose_the_log,
    }
    for number, (name, harm) in enumerate(harms.items(), 4):
        system.wait_until_calm(60)
        written = file.stat().st_mtime_ns
        old.run("systemctl", "stop", "afloat")
        old.run("systemctl", "stop", "postgresql@15-main")
        harm()
        system.sql(leader, f"insert into judged values ({number})")
        old.run("systemctl", "start", "afloat")
        wait_until(lambda: numbers(system, old) == numbers(system, leader), 60, f"a copy after {name}", every=0.2)
        assert file.stat().st_mtime_ns != written, name


def lead_only_by_command(system, machine, reason):
    command = f"afloat resume db --from {machine.name} --accept-loss"
    wait_until(lambda: all(words in " ".join(system.explain(machine).split()) for words in (reason, command)), 60, reason, every=0.2)
    wait_until(lambda: numbers(system, machine) == "1", 60, "a running database", every=0.2)
    # A promotion takes less than a second.
    time.sleep(3)
    with invariant():
        assert system.holders() == []
    assert machine.run(*command.split()).stdout.startswith(f"warning: writes that {machine.name} lacks are lost")
    wait_until(lambda: system.holder() is machine, 60, "the chosen leader")
    assert numbers(system, machine) == "1"


def test_beside_a_witness_a_copy_that_lacks_writes_waits_for_an_operator(stage):
    system = Afloat(stage.lan(nodes=3, clients=1), profile="vm", witness="n3")
    system.boot()
    system.set_up()
    leader = wait_until(system.holder, 60, "a leader")
    wait_until(lambda: system.ready(leader), 60, "a copy that counts", every=0.2)
    (copy,) = system.others(leader, system["n3"])
    system.sql(leader, "create table judged as select 1 as number")

    # The only replica streams, and no client would reach it after a failover.
    copy.host.run("nft", "add table inet own; add chain inet own in { type filter hook input priority 0; }; "
                         "add rule inet own in tcp dport 5432 reject with tcp reset")
    words = f"{copy.name} is not ready as a replica ({leader.name} cannot log in to the database on {copy.name}"
    wait_until(lambda: words in system.explain(leader), 30, "the closed port", every=0.2)
    copy.host.run("nft", "delete table inet own")

    # Settings that would lose writes are undone or told of, and so is one that keeps a server from starting.
    system.sql(leader, "alter system set synchronous_standby_names = ''; alter system set synchronous_commit = local; "
                       "select pg_reload_conf()")
    wait_until(lambda: "auto.conf sets synchronous_commit = 'local')" in system.explain(copy), 20, "a warning", every=0.2)
    assert copy.name in system.sql(leader, "show synchronous_standby_names")
    system.sql(leader, "alter system reset synchronous_commit; select pg_reload_conf()")
    leader.run("afloat", "pause", "db")
    leader.run("sh", "-ec", "cd /etc/postgresql/15/main; rm conf.d/*; echo \"synchronous_standby_names = ''\" >> postgresql.conf; "
                            "systemctl reload postgresql@15-main")
    assert copy.name in system.sql(leader, "show synchronous_standby_names")
    wait_until(leader.path("/etc/postgresql/15/main/conf.d/afloat-sync.conf").exists, 20, "the list in conf.d", every=0.2)
    leader.run("afloat", "resume", "db")
    restored = leader.path("/etc/postgresql/15/main/conf.d/afloat-sync.conf")
    restored.write_text("synchronous_standby_names = ''\n")
    wait_until(lambda: copy.name in restored.read_text(), 20, "the list instead of an earlier one", every=0.2)
    assert copy.name in system.sql(leader, "show synchronous_standby_names")
    mistake = copy.path("/etc/postgresql/15/main/conf.d/own.conf")
    mistake.write_text("shared_preload_libraries = missing\n")
    copy.run("systemctl", "stop", "postgresql@15-main", check=False)
    wait_until(lambda: 'could not access file "missing"' in system.explain(leader), 30, "the server's own words", every=0.2)
    assert "cannot lead db now" in leader.run("afloat", "move", "db", copy.name, check=False).stderr
    mistake.unlink()
    wait_until(lambda: system.ready(leader), 60, "a copy that counts again", every=0.2)

    # A drained replica is the last resort.
    drain = leader.run("afloat", "drain", copy.name, "--reason", "maintenance")
    assert "last synchronous replica" in drain.stdout + drain.stderr
    leader.cut_power()
    wait_until(lambda: system.holder() is copy, 60, "the drained replica as the leader")
    leader.boot()
    wait_until(lambda: system.holder() is leader, 90, "the handover to the undrained node")
    leader.run("afloat", "undrain", copy.name)
    wait_until(lambda: system.ready(leader), 60, "a copy that counts again", every=0.2)

    copy.run("systemctl", "stop", "afloat")
    knock = system.lan.client.run("curl", "-s", "--connect-timeout", "0.5", f"{copy.host.address}:5432", check=False)
    assert knock.returncode == 28, "a copy without its agent lets clients in"
    copy.power_off()
    system.sql(leader, "insert into judged values (2)")
    leader.cut_power()
    copy.boot()
    wait_until(lambda: f"may lack writes that {leader.name} acknowledged" in system.explain(copy), 60, "a reason", every=0.2)
    with invariant():
        assert system.holders() == []

    assert copy.run("afloat", "resume", "db", "--from", leader.name, "--accept-loss", check=False).returncode != 0
    copy.run("afloat", "resume", "db", "--from", copy.name, "--accept-loss")
    wait_until(lambda: system.holder() is copy, 60, "the chosen leader")
    leader.boot()
    wait_until(lambda: system.ready(copy), 90, "the former leader as a copy", every=0.2)
    assert numbers(system, leader) == "1"

    # The last leader's disk could be a restored one, and its only replica has died in the same power cut.
    at_once(Machine.cut_power, [copy, leader])
    copy.boot()
    lead_only_by_command(system, copy, "must confirm that its data is complete")

    system["n3"].cut_power()
    copy.run("sh", "-ec", f"systemctl stop afloat; afloat recover {leader.name} n3 --yes-they-never-start-again; systemctl start afloat")
    lead_only_by_command(system, copy, "after afloat recover, no member can prove")
