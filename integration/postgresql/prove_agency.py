"""The agency's faults in several rounds, and its daily work, without delay and with a round trip of 80 ms between the members."""

# The linter has no pytest, so it sees no types for the decorators.
# mypy: allow-untyped-decorators

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from lab.delay import delay
from lab.sites import Site
from support.postgresql.database_agency import FILE, NAME, NAMES, TTL, Agency


@pytest.fixture(scope="module", params=[0, 20], ids=["near", "far"])
def agency(request: Any) -> Iterator[Agency]:
    with Agency() as lab:
        for host in lab.member_hosts if request.param else []:
            delay(lab, host.network, request.param)
        lab.open()
        # The first connection also waits for ARP.
        lab.berlin.inside.connect(lab.helsinki.address, 80).close()
        began = time.monotonic()
        lab.berlin.inside.connect(lab.helsinki.address, 80).close()
        round_trip = (time.monotonic() - began) * 1000
        print(f"round trip {round_trip:.0f} ms")
        assert round_trip > 3 * request.param
        yield lab


@pytest.mark.parametrize("event", [Agency.move, Agency.cut_power, Agency.cut_off] * 3)
def test_no_write_is_lost(agency: Agency, event: Any) -> None:
    with agency.customers():
        event(agency, *agency.calm())


def test_a_former_leader_is_rewound_over_tls(agency: Agency) -> None:
    leader, other = agency.calm()
    # A full copy would replace the directory.
    data = agency.machine(leader).path("/var/lib/postgresql/15/main/base")
    before = data.stat().st_ino
    agency.isolate(leader.name)
    agency.sql(leader, "set synchronous_commit = local; insert into orders values (-1)")
    agency.wait_for(other.name, NAMES[0], at=[other], timeout=60)
    agency.heal()
    assert agency.calm() == (other, leader)
    assert agency.sql(leader, "select count(*) from orders where number = -1") == "0"
    assert data.stat().st_ino == before, agency.machine(leader).run("journalctl", "-u", "afloat", "-g", "event=service_").stdout


def test_a_cut_between_the_sites_alone_moves_nothing(agency: Agency) -> None:
    leader, other = agency.calm()
    with agency.customers():
        agency.cut_between(leader.name, other.name)
        for _ in range(30):
            assert {site.says(NAMES[0]) for site in agency.sites} == {leader.name}
            time.sleep(0.5)
        agency.wait_for_writes()
        agency.heal()


def test_a_drained_leader_can_be_switched_off(agency: Agency) -> None:
    leader, other = agency.calm()
    machine = agency.machine(leader)
    with agency.customers():
        began = time.monotonic()
        assert "cached DNS answers" in machine.run("afloat", "drain", machine.name).stdout
        assert time.monotonic() - began > TTL
        assert all(agency.resolve(cache, name) == [other.address] for cache in agency.caches for name in NAMES[::10])
        machine.reboot()
        agency.wait(lambda: machine.run("afloat", "undrain", machine.name, check=False).returncode == 0, "the end of the drain")


def test_one_file_adds_a_name_from_either_site(agency: Agency) -> None:
    with agency.customers():
        for machine in map(agency.machine, agency.sites):
            leader, _ = agency.calm()
            file: Path = machine.path(FILE)
            file.write_text(f"{file.read_text()}    from-{machine.name}: {NAME}\n")
            machine.run("afloat", "apply", timeout=180)
            agency.wait_for(leader.name, f"from-{machine.name}")


def test_the_names_return_to_the_leader_after_a_power_cut_everywhere(agency: Agency) -> None:
    with agency.customers():
        for machine in agency.machines:
            machine.cut_power()
        for machine in agency.machines:
            machine.boot()
        agency.wait_for_names(agency.calm()[0])


def test_a_full_copy_works_over_tls_and_a_server_without_tls_is_reported(agency: Agency) -> None:
    leader, other = agency.calm()
    agency.machine(leader).run("afloat", "service", "db", "reinit", agency.machine(other).name, timeout=600)
    agency.calm()
    agency.sql(other, "alter system set ssl = off")
    agency.sql(other, "select pg_reload_conf()")
    agency.wait(lambda: "between sites needs TLS" in agency.status(agency.machine(leader)), "the cause in the status")
    agency.sql(other, "alter system reset ssl")
    agency.sql(other, "select pg_reload_conf()")
    agency.calm()


def test_dns_move_refers_to_the_service(agency: Agency) -> None:
    leader, other = agency.calm()
    done = agency.machine(leader).run("afloat", "dns", "move", NAMES[0], other.name, check=False)
    assert done.returncode != 0 and "afloat move db" in done.stderr


def test_a_failover_to_an_unhealthy_site_is_undone_and_a_move_there_can_be_forced(agency: Agency) -> None:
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


@contextmanager
def dropped(agency: Agency, packets: str) -> Iterator[None]:
    chain = "add table inet slip; add chain inet slip pass { type filter hook forward priority 0; }"
    agency.router.run("nft", f"{chain}; add rule inet slip pass {packets} drop")
    try:
        yield
    finally:
        agency.router.run("nft", "delete table inet slip")


def test_commits_go_on_when_the_link_drops_large_packets(agency: Agency) -> None:
    leader, other = agency.calm()
    with dropped(agency, f"ip saddr {leader.address} ip daddr {other.address} meta length > 1400"):
        began = time.monotonic()
        agency.sql(leader, "create table large as select generate_series(1, 5000)")
        assert time.monotonic() - began < 40
    assert agency.sql(leader, "show wal_receiver_timeout") == "1min"


def test_a_slip_that_closes_a_name_server_is_reported(agency: Agency) -> None:
    leader, other = agency.calm()
    with dropped(agency, f"ip daddr {other.address} tcp dport 53"):
        agency.wait(lambda: f"name server of site {other.name}" in agency.status(agency.machine(leader)), "the closed port")


def test_a_slip_that_closes_the_link_does_not_end_forwarding(agency: Agency) -> None:
    leader, other = agency.calm()
    with dropped(agency, "udp dport 7078"):
        agency.wait(lambda: f"site {leader.name} is unreachable" in agency.status(agency.machine(other)), "the lost link")
        assert other.fetch().text == leader.name


def test_a_slip_that_leaves_the_replica_in_maintenance_stops_a_move(agency: Agency) -> None:
    machine, replica = map(agency.machine, agency.calm())
    machine.run("afloat", "server", f"db/{replica.name}", "maint")
    try:
        agency.wait(lambda: "gets no clients as the leader" in agency.status(replica), "the override in the status")
        # For the replica's next report.
        time.sleep(2)
        for command in (["move", "db", replica.name], ["drain", machine.name]):
            assert "gets no clients as the leader" in machine.run("afloat", *command, check=False).stderr
    finally:
        machine.run("afloat", "server", f"db/{replica.name}", "ready")


def test_a_slip_in_the_address_of_a_site_is_refused(agency: Agency) -> None:
    leader, other = agency.calm()
    machine = agency.machine(other)
    text = machine.path(FILE).read_text()
    machine.path(FILE).write_text(text.replace(f"{leader.name}: {leader.address}", f"{leader.name}: {leader.address}1"))
    done = machine.run("afloat", "apply", check=False, timeout=180)
    machine.path(FILE).write_text(text)
    assert done.returncode != 0 and "does not have the address" in done.stdout + done.stderr


@pytest.mark.parametrize("turn", ["there", "back"])
def test_names_that_stop_following_stay_at_their_site(agency: Agency, turn: str) -> None:
    leader, other = agency.calm()
    agency.move(leader, other)
    machine = agency.machine(other)
    text = machine.path(FILE).read_text()
    said = set()
    for version in (text.replace("follows: db", "failover: manual"), text):
        agency.calm()
        machine.path(FILE).write_text(version)
        machine.run("afloat", "apply", timeout=180)
        said |= {site.says(NAMES[0]) for site in agency.sites}
    assert said == {other.name}, turn


def test_a_restart_by_systemctl_succeeds_and_needs_no_full_copy(agency: Agency) -> None:
    with agency.customers():
        for machine in map(agency.machine, reversed(agency.calm())):
            data = machine.path("/var/lib/postgresql/15/main/base")
            before = data.stat().st_ino
            machine.run("systemctl", "restart", "postgresql@15-main")
            agency.wait_for_writes()
            agency.calm()
            assert data.stat().st_ino == before


def make_failover_manual(agency: Agency) -> tuple[Site, Site]:
    machine = agency.machine(agency.calm()[1])
    if "failover: manual" not in machine.path(FILE).read_text():
        machine.run("sed", "-i", r"s/kind: postgresql/&\n    failover: manual/", FILE)
        machine.run("afloat", "apply", timeout=180)
    return agency.calm()


@pytest.mark.parametrize("command", [
    "systemctl restart afloat", "dpkg -i /root/afloat.deb", "afloat service db restart", "systemctl kill -s KILL postgresql@15-main",
    "systemctl restart postgresql@15-main"])
def test_with_manual_failover_no_restart_moves_the_names(agency: Agency, command: str) -> None:
    leader, other = make_failover_manual(agency)
    with agency.customers():
        agency.stays_through(leader, other, *command.split())


def test_with_manual_failover_the_names_wait_for_the_operator(agency: Agency) -> None:
    leader, other = make_failover_manual(agency)
    survivor = agency.machine(other)
    with agency.customers():
        agency.machine(leader).cut_power()
        agency.wait(lambda: "failover is manual" in agency.status(survivor), "the request for an operator")
        time.sleep(TTL)
        assert other.says(NAMES[0]) == leader.name
        survivor.run("afloat", "move", "db", survivor.name, timeout=120)
        agency.wait_for_names(other, NAMES[::20])
        agency.machine(leader).boot()


def test_with_manual_failover_a_move_to_a_stale_replica_is_refused_with_its_reason(agency: Agency) -> None:
    leader, other = make_failover_manual(agency)
    survivor = agency.machine(other)

    def refusal() -> str:
        return survivor.run("afloat", "move", "db", survivor.name, check=False, timeout=30).stderr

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


def test_with_manual_failover_a_move_across_a_cut_is_refused_at_both_sites(agency: Agency) -> None:
    leader, other = make_failover_manual(agency)
    move = ("afloat", "move", "db", agency.machine(other).name)
    started = agency.sql(leader, "select pg_postmaster_start_time()")
    with agency.customers():
        agency.cut_between(leader.name, other.name)
        # For reports that are still on their way.
        time.sleep(0.3)
        assert "db stays on" in agency.machine(leader).run(*move, check=False, timeout=30).stderr
        assert "may still lead" in agency.machine(other).run(*move, check=False, timeout=30).stderr
        give_up = ("afloat", "resume", "db", "--from", agency.machine(other).name, "--accept-loss")
        assert "may still lead" in agency.machine(other).run(*give_up, check=False).stderr
        agency.heal()
    assert agency.sql(leader, "select pg_postmaster_start_time()") == started
