"""The major upgrade from 15 to 17, by `afloat apply` and by reloads. postgresql/prove_minor_update.py tests minor updates."""

import subprocess

import pytest
import yaml

from guides.databases import WORDS, Databases, WithoutApply, offer, write
from guides.guide import configure
from guides.world import settle
from lab.database import at_once
from support.postgresql.database_trial import Trials
from support.postgresql.database_versions import NO_MICROMAMBA, has_micromamba

pytestmark = pytest.mark.skipif(not has_micromamba(), reason=NO_MICROMAMBA)

PAGE = "guides/postgresql-upgrade.md"
DATA = """
create database shop;
\\connect shop
create table orders as select number, md5(number::text) as item from generate_series(1, 20000) as number;
create index on orders (item);
"""
DIGEST = "\\connect shop\nselect count(*), md5(string_agg(item, '' order by number)) from orders"
CONTROL = "Package: postgresql-17\nVersion: 17\nArchitecture: all\nMaintainer: lab <lab@example.org>\nDescription: an imitation\n"


@pytest.fixture
def package_17(tmp_path):
    """The machines have the programs already. Like PostgreSQL's own package, this one creates and starts a cluster."""
    control = tmp_path / "package/DEBIAN"
    control.mkdir(parents=True)
    (control / "control").write_text(CONTROL)
    (control / "postinst").write_text("#!/bin/sh\nexec pg_createcluster --start 17 main -- --no-sync\n")
    (control / "postinst").chmod(0o755)
    subprocess.run(["dpkg-deb", "--build", control.parent], check=True)
    return (tmp_path / "package.deb").read_bytes()


def fail_and_go_back(system, guide, leader):
    """pg_upgrade refuses a column of the type regproc."""
    system.sql(leader, "create table obstacle (function regproc)")
    guide.run("afloat pause db")
    guide.run("pg_upgradecluster", status=[1])
    guide.run("systemctl start postgresql@15-main", leader)
    guide.run("afloat resume db", leader)
    assert system.wait_until_ok() is leader
    assert write(system.lan.client, 1) == leader.name
    system.sql(leader, "drop table obstacle")


@pytest.mark.parametrize("has_apply", [True, False], ids=["apply-with-a-witness", "reload"])
def test_the_guide_for_major_upgrades(world, guide, package_17, has_apply):
    system = (Databases if has_apply else WithoutApply)(world, has_witness=has_apply, beside=[17], settings="max_connections = 150")
    system.start()
    trials = Trials(system)
    # The move leaves acknowledged writes, a later term and a second timeline, as a cluster in use has them.
    assert trials.run("move").verdict.sound
    leader = system.wait_until_ok()
    system.sql(leader, DATA)
    at_once(lambda machine: offer(machine, package_17), system.machines)
    guide.instead = {**WORDS, "n1": leader.name}
    guide.places = system.places(leader)

    guide.run("apt install")
    settle(leader)
    if has_apply:
        fail_and_go_back(system, guide, leader)
    digest, numbers = system.sql(leader, DIGEST), system.numbers(leader)
    guide.run("afloat pause db")
    guide.run("pg_upgradecluster")
    assert guide.run("afloat status", leader, status=[2]).startswith("CRITICAL")
    guide.run("pg_createcluster")
    if has_apply:
        cluster = yaml.safe_load(guide.block("17/main"))["services"]["db"]["postgresql"]["cluster"]
        configure(leader, "services.db.postgresql", f"cluster: {cluster}")
        assert "without service" not in guide.run("afloat apply", leader)
    else:
        for machine in system.machines:
            guide.paste("17/main", machine)
        guide.run("afloat reload")
    guide.run("--accept-loss")
    assert system.wait_until_ok() is leader
    assert all(machine.path("/var/lib/postgresql/15/main/PG_VERSION").exists() for machine in system.machines)
    guide.run("vacuumdb")
    guide.run("pg_dropcluster 15 main")

    assert system.wait_until_ok() is leader
    settle(*system.members)
    for machine in system.machines:
        assert system.sql(machine, "show server_version").startswith("17."), machine
        assert system.sql(machine, "show max_connections") == "150", machine
        assert system.sql(machine, DIGEST) == digest, machine
        assert system.numbers(machine) == numbers, machine

    outcome = trials.run("power-cut")
    assert outcome.verdict.sound and outcome.moved and not outcome.needed_mending, outcome
    assert system.sql(system.wait_until_ok(), DIGEST) == digest
