"""The agency's faults in several rounds, and an operator's slips, without delay and with a round trip of 80 ms between the members."""

# The linter has no pytest, so it sees no types for the decorators.
# mypy: allow-untyped-decorators

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from support.postgresql.database_agency import FILE, NAMES, Agency, opened


@pytest.fixture(scope="module", params=[0, 20], ids=["near", "far"])
def agency(request: Any) -> Iterator[Agency]:
    with opened(request.param) as lab:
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


def test_a_full_copy_works_over_tls_and_a_server_without_tls_gets_a_key(agency: Agency) -> None:
    leader, other = agency.calm()
    agency.machine(leader).run("afloat", "service", "db", "reinit", agency.machine(other).name, timeout=600)
    agency.calm()
    agency.sql(other, "alter system set ssl = off")
    agency.sql(other, "select pg_reload_conf()")
    agency.wait(lambda: "lacks the leader's ssl = on" in agency.status(agency.machine(leader)), "the difference in the status")
    agency.wait(lambda: agency.sql(other, "show ssl_key_file").endswith("afloat.pem"), "Afloat's own key")
    agency.sql(other, "alter system reset ssl")
    agency.sql(other, "select pg_reload_conf()")
    agency.calm()


def test_dns_move_refers_to_the_service(agency: Agency) -> None:
    leader, other = agency.calm()
    done = agency.machine(leader).run("afloat", "dns", "move", NAMES[0], other.name, check=False)
    assert done.returncode != 0 and "afloat move db" in done.stderr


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
