"""With manual failover only the operator promotes the agency's other site, and only if that is safe."""

import time

import pytest

from lab import invariant
from support.postgresql.database_agency import FILE, opened


@pytest.fixture(scope="module")
def agency():
    with opened() as lab:
        yield lab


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
