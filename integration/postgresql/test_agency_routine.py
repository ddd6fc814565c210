"""The agency loses no acknowledged write in its daily work, in a cut between its sites, or in a power cut everywhere."""

import time

import pytest

from support.postgresql.database_agency import FILE, NAME, NAMES, TTL, opened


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


def test_a_drained_leader_can_be_switched_off(agency):
    leader, other = agency.calm()
    machine = agency.machine(leader)
    with agency.customers():
        began = time.monotonic()
        assert "cached DNS answers" in machine.run("afloat", "drain", machine.name).stdout
        assert time.monotonic() - began > TTL
        assert all(agency.resolve(cache, name) == [other.address] for cache in agency.caches for name in NAMES[::10])
        machine.reboot()
        agency.wait(lambda: machine.run("afloat", "undrain", machine.name, check=False).returncode == 0, "the end of the drain")


def test_one_file_adds_a_name_from_either_site(agency):
    with agency.customers():
        for machine in map(agency.machine, agency.sites):
            leader, _ = agency.calm()
            file = machine.path(FILE)
            file.write_text(f"{file.read_text()}    from-{machine.name}: {NAME}\n")
            machine.run("afloat", "apply", timeout=180)
            agency.wait_for(leader.name, f"from-{machine.name}")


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
