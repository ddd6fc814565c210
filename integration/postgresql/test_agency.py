"""The agency loses no acknowledged write in a restart, a cut between its sites or a power cut everywhere, and replicates over TLS."""

import time

import pytest

from lab import invariant
from support.postgresql.database_agency import FILE, NAMES, opened


@pytest.fixture(scope="module")
def agency():
    with opened() as lab:
        yield lab


def test_a_cut_between_the_sites_alone_moves_nothing(agency):
    leader, other = agency.calm()
    said = set()
    with agency.customers():
        agency.cut_between(leader.name, other.name)
        for _ in range(30):
            said |= {site.says(NAMES[0]) for site in agency.sites}
            time.sleep(0.5)
        agency.assert_one_leader(leader, other)
        agency.wait_for_writes()
        agency.heal()
    assert said == {leader.name}


def test_replication_needs_tls_with_channel_binding(agency):
    leader, other = agency.calm()
    assert agency.sql(leader, "select bool_and(ssl) from pg_stat_ssl join pg_stat_replication using (pid)") == "t"
    assert "channel_binding=require" in agency.sql(other, "select conninfo from pg_stat_wal_receiver")
    place = f"host={leader.address} user=afloat dbname=postgres passfile=/etc/postgresql/15/main/afloat.pass sslmode=disable"
    for kind in ("true", "false"):
        assert "pg_hba.conf rejects" in agency.machine(other).run("psql", f"{place} replication={kind}", check=False).stderr


def test_nothing_planned_moves_the_names_to_an_unhealthy_site(agency):
    leader, other = agency.calm()
    machine = agency.machine(leader)
    with agency.customers(), agency.without_shop(other):
        agency.wait_for_writes()
        for command in (["move", "db", agency.machine(other).name], ["drain", machine.name]):
            done = machine.run("afloat", *command, check=False)
            assert done.returncode != 0 and "an unhealthy site" in done.stderr
        agency.stays_through(leader, other, "systemctl", "restart", "afloat")


def test_the_names_return_to_the_leader_after_a_power_cut_everywhere(agency):
    with agency.customers():
        for machine in agency.machines:
            machine.cut_power()
        for machine in agency.machines:
            machine.boot()
        agency.wait_for_names(agency.calm()[0])


def test_a_failover_to_an_unhealthy_site_is_undone_and_a_move_there_can_be_forced(agency):
    leader, other = agency.calm()
    with agency.customers(), agency.without_shop(other):
        agency.machine(leader).cut_power()
        agency.wait_for(other.name, NAMES[0], at=[other], timeout=60)
        agency.machine(leader).boot()
        agency.wait_for_writes()
    assert agency.calm() == (leader, other)
    with agency.without_shop(other):
        assert "warning" in agency.machine(leader).run("afloat", "move", "--force", "db", agency.machine(other).name, timeout=120).stdout
    assert agency.calm() == (other, leader)


def test_a_restart_by_systemctl_succeeds_and_needs_no_full_copy(agency):
    with agency.customers():
        for machine in map(agency.machine, reversed(agency.calm())):
            data = machine.path("/var/lib/postgresql/15/main/base")
            before = data.stat().st_ino
            machine.run("systemctl", "restart", "postgresql@15-main")
            agency.wait_for_writes()
            agency.calm()
            assert data.stat().st_ino == before


# Failover stays manual from here on, so only the operator promotes the other site, and only if that is safe.

def make_failover_manual(agency):
    machine = agency.machine(agency.calm()[1])
    if "failover: manual" not in machine.path(FILE).read_text():
        machine.run("sed", "-i", r"s/kind: postgresql/&\n    failover: manual/", FILE)
        machine.run("afloat", "apply", timeout=180)
    return agency.calm()


@pytest.mark.parametrize("command", [
    "systemctl restart afloat", "dpkg -i /root/afloat.deb", "afloat service db restart", "systemctl kill -s KILL postgresql@15-main",
    "systemctl restart postgresql@15-main"])
def test_with_manual_failover_no_restart_moves_the_names(agency, command):
    leader, other = make_failover_manual(agency)
    with agency.customers():
        agency.stays_through(leader, other, *command.split(), is_manual=True)


def test_with_manual_failover_a_move_to_a_stale_replica_is_refused_with_its_reason(agency):
    leader, other = make_failover_manual(agency)
    survivor = agency.machine(other)

    def refusal():
        done = survivor.run("afloat", "move", "db", survivor.name, check=False, timeout=30)
        with invariant():
            assert done.returncode != 0, done.stdout
        return done.stderr

    with agency.customers():
        agency.isolate(other.name)
        agency.wait(lambda: "reaches no replica" in agency.status(agency.machine(leader)), "a leader without a replica")
        agency.wait_for_writes()
        agency.wait(lambda: "no majority" in refusal(), "the refusal of a minority")
        agency.machine(leader).cut_power()
        agency.heal()
        agency.wait(lambda: "--accept-loss" in refusal(), "the refusal of the stale replica")
        assert "acknowledged" in refusal()
        agency.machine(leader).boot()
    assert agency.calm() == (leader, other)


def test_with_manual_failover_a_move_across_a_cut_is_refused_at_both_sites(agency):
    leader, other = make_failover_manual(agency)
    move = ("afloat", "move", "db", agency.machine(other).name)
    started = agency.sql(leader, "select pg_postmaster_start_time()")
    with agency.customers():
        agency.cut_between(leader.name, other.name)
        # For reports that are still on their way.
        time.sleep(0.3)
        here, there = (agency.machine(site).run(*move, check=False, timeout=30).stderr for site in (leader, other))
        # A stall of the leader makes the move legitimate, so only a second leader is a violation.
        agency.assert_one_leader(leader, other)
        assert "db stays on" in here
        assert "may still lead" in there
        give_up = ("afloat", "resume", "db", "--from", agency.machine(other).name, "--accept-loss")
        refusal = agency.machine(other).run(*give_up, check=False).stderr
        agency.assert_one_leader(leader, other)
        assert "may still lead" in refusal
        agency.heal()
    assert agency.sql(leader, "select pg_postmaster_start_time()") == started
