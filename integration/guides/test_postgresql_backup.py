"""pgBackRest archives and backs up three databases, and restores them to a point in time and after the loss of all nodes."""

from pathlib import Path

from guides.databases import WithoutApply, ask, rows, write
from lab import Machine, wait_until
from lab.database import DATA, at_once
from support.postgresql.database_archive import REPOSITORY, Archive, pgbackrest

PAGE = "guides/postgresql-backup.md"


def wait_for_status(machine, verdict):
    wait_until(lambda: machine.run("afloat", "status", check=False).stdout.startswith(verdict), 30, f"the status {verdict}", every=0.3)


def wait_for_rows(system, expected):
    """Returns the leader."""
    try:
        return wait_until(lambda: all(rows(system, machine) == expected for machine in system.machines) and system.calm(), 90,
                          f"the rows {expected} on every node", every=0.3)
    except AssertionError:
        numbers = expected.split()
        system.assert_leader_has(f"count(distinct number) = {len(numbers)} from judged where number in ({', '.join(numbers)})")
        raise


def lose_everything_but_the_configuration(system):
    at_once(lambda machine: machine.run("systemctl", "disable", "afloat"), system.machines)
    at_once(Machine.cut_power, system.machines)
    script = f"""
        rm -rf /etc/postgresql/15 /var/lib/afloat/* {DATA}/*
        pg_createcluster --start 15 main -- --no-sync
        cp -a /root/saved/. /etc/postgresql"""
    at_once(lambda machine: machine.boot().run("sh", "-ec", script), system.machines)


def test_the_guide_for_backups_of_postgresql(world, guide):
    system = WithoutApply(world)
    client = world.client
    archive = Archive(Path(world.lan.directory, "repository"))
    for machine in system.machines:
        archive.attach(machine)
    system.start()
    leader = system.holder()
    leader.run("chown", "postgres:postgres", REPOSITORY)

    guide.places = system.places(leader)
    guide.follow("Set up archiving")
    leader = wait_until(system.calm, 60, "a leader with two replicas", every=0.2)
    guide.places = system.places(leader)
    guide.follow("Take backups")
    assert len(list(archive.directory.glob("backup/db/*F"))) == 1
    at_once(lambda machine: machine.run("cp", "-a", "/etc/postgresql", "/root/saved"), system.machines)

    # pgBackRest picks a backup that ended in an earlier second than the target.
    assert write(client, 1) == leader.name
    guide.instead = {"$TARGET": system.sql(leader, "do 'begin perform pg_sleep(1); end'; select now()")}
    system.sql(leader, "update judged set number = 0")
    guide.run("--type=time")
    wait_for_status(leader, "CRITICAL")
    assert system.holders() == [] and ask(client, "select 1", f"host={leader.host.address}") is None
    assert [rows(system, machine) for machine in (leader, *system.others(leader))] == ["1", "0", "0"]
    guide.run("afloat resume")
    leader = wait_for_rows(system, "1")

    assert write(client, 2) == leader.name
    pgbackrest(leader, "check")
    lose_everything_but_the_configuration(system)
    restored = system.others(leader)[-1]
    guide.places["one node"] = [restored]
    guide.follow("Restore a whole cluster")
    assert wait_for_rows(system, "1 2") is restored
    assert write(client, 3) == restored.name
    pgbackrest(restored, "check")
    wait_for_status(restored, "OK")
