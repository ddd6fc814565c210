"""The commands of docs/guides/postgresql-backup.md, run as the page has them. The comment that opens a block says where it runs."""

import re
from pathlib import Path

from lab import Machine, wait_until
from lab.database import DATA, at_once
from support import ROOT
from support.postgresql.database_afloat import Afloat
from support.postgresql.database_archive import REPOSITORY, Archive, pgbackrest

PAGE = ROOT / "docs/guides/postgresql-backup.md"


class Guide:
    def __init__(self, system):
        self.system = system
        sections = (section.split("\n", 1) for section in PAGE.read_text().split("\n## ")[1:])
        self.left = {title: re.findall(r"```sh\n# (.*?)\n(.*?)```", text, re.DOTALL) for title, text in sections}
        assert sum(map(len, self.left.values())) == PAGE.read_text().count("```sh")

    def follow(self, title, leader, *variables):
        every = self.system.machines
        places = {"on every database node": every, "on every node": every, "on the leader": [leader], "on one node": [leader]}
        for place, script in self.left.pop(title):
            at_once(lambda machine: machine.run("env", *variables, "sh", "-ec", script, timeout=120), places[place])


def wait_for_rows(system, expected):
    def restored():
        rows = "select string_agg(number::text, ' ' order by number) from judged"
        return all(system.sql(machine, rows, check=False) == expected for machine in system.machines) and system.calm()

    try:
        return wait_until(restored, 90, f"the rows {expected} on every node", every=0.3)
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


def test_backup_and_both_restores_work_as_the_guide_says(stage):
    lan = stage.lan(nodes=3, clients=0)
    system = Afloat(lan, profile="vm")
    archive = Archive(Path(lan.directory) / "repository")
    for machine in system.machines:
        archive.attach(machine)
    system.start()
    leader = system.holder()
    leader.run("chown", "postgres:postgres", REPOSITORY)
    guide = Guide(system)
    try:
        guide.follow("Set up archiving", leader)
        leader = system.wait_until_calm(60)
        guide.follow("Take backups", leader)
        at_once(lambda machine: machine.run("cp", "-a", "/etc/postgresql", "/root/saved"), system.machines)

        # pgBackRest picks a backup that ended in an earlier second than the target.
        target = system.sql(leader, "insert into judged values (1); do 'begin perform pg_sleep(1); end'; select now()")
        system.sql(leader, "delete from judged")
        guide.follow("Restore to a point in time", leader, f"TARGET={target}")
        leader = wait_for_rows(system, "1")

        system.sql(leader, "insert into judged values (2)")
        pgbackrest(leader, "check")
        lose_everything_but_the_configuration(system)
        guide.follow("Restore a whole cluster", system.others(leader)[0])
        leader = wait_for_rows(system, "1 2")
        pgbackrest(leader, "check")
        wait_until(lambda: system.explain(leader).startswith("OK"), 30, "status OK", every=0.3)
    except (AssertionError, RuntimeError):
        print(system.logs())
        raise
    assert not any(guide.left.values()), "the page has commands that this test does not run"
