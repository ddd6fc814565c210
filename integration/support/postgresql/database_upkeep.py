"""The verdict on all that a lived-in database keeps beside its rows: archive, logical slot, prepared transaction and WAL link."""

from __future__ import annotations

import json
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from lab import Machine, invariant, wait_until
from lab.database import DATA, VERSION
from support.postgresql.database_lived_in import CONSUMER, CREATE_SLOT, PREPARE, SLOT, WAL, LivedIn

PROGRAM = Path(__file__).with_name("database_consumer.py")
UNDEFINED_OBJECT = "42704"
# Afloat archives the segments of a former leader within about 30 s.
ARCHIVE_TIMEOUT = 75


class Consumer:
    """The consumer of the slot, on a host outside the cluster."""

    def __init__(self, host: Any) -> None:
        self._output = Path(host.directory) / "consumed.txt"
        with open(self._output, "wb") as output:
            host.start("/usr/bin/python3", str(PROGRAM), CONSUMER, SLOT, stdout=output)
        self._read_until = 0
        self.seen: set[int] = set()
        # Start of the last attempt that found no slot.
        self.missed_slot_at = 0.0
        self.last_error = ""

    def listen(self) -> None:
        with open(self._output, "rb") as output:
            output.seek(self._read_until)
            for line in output:
                if not line.endswith(b"\n"):
                    break
                self._read_until += len(line)
                if not line.startswith(b"error"):
                    self.seen.add(int(line))
                    continue
                _, state, began, self.last_error = line.decode().strip().split(" ", 3)
                if state == UNDEFINED_OBJECT:
                    self.missed_slot_at = float(began)


class Upkeep:
    """Starts the consumer. Each check raises AssertionError, and leaves a slot and a prepared transaction for the next one."""

    def __init__(self, system: LivedIn) -> None:
        self.system = system
        self._consumer = Consumer(system.lan.client)
        self._slot_made_at = time.time()
        # Rows from before the present slot, which the consumer need not see.
        self._before_slot: set[int] = set()
        self._orders = 0
        self.slots_lost = 0

    def rows(self, leader: Machine) -> list[int]:
        return [int(row) for row in self.system.sql(leader, "select number from judged").split()]

    def slot_is_gone(self) -> bool:
        """Whether the consumer has been told that the present slot does not exist."""
        self._consumer.listen()
        return self._consumer.missed_slot_at > self._slot_made_at

    def slot_can_move(self, leader: Machine) -> bool:
        """Whether every replica has the WAL that the slot needs. A replica that was just copied may lack it."""
        needed = self.system.sql(leader, f"select pg_walfile_name(restart_lsn) from pg_replication_slots where slot_name = '{SLOT}'")
        return all(any(machine.path(WAL).glob(f"????????{needed[8:]}")) for machine in self.system.others(leader))

    def advance_slot(self, leader: Machine) -> None:
        """After a `check`. The slot's restart position advances at checkpoints, but not beyond the prepared transaction."""
        wait_until(lambda: self.system.sql(leader, "checkpoint") or self.slot_can_move(leader), 30, "a slot that can move", every=0.5)

    def check(self, leader: Machine, rows: list[int], keeps_slot: bool) -> None:
        """`rows` are those of the leader. `keeps_slot`: nothing has happened that may cost the slot."""
        # A prepared transaction would block the creation of a slot.
        self._commit_prepared(leader)
        self._check_consumer(leader, rows, keeps_slot)
        self.system.sql(leader, PREPARE)
        self._check_archive(leader)

    def check_links(self) -> None:
        """Only while no replica is being made anew."""
        for machine in self.system.machines:
            link = machine.path(f"{DATA}/{VERSION}/main/pg_wal")
            assert link.is_symlink() and str(link.readlink()) == WAL, f"pg_wal of {machine.name} is no longer a link to {WAL}"

    def _commit_prepared(self, leader: Machine) -> None:
        with invariant():
            assert self.system.sql(leader, "select gid from pg_prepared_xacts") == "order", "the prepared transaction is gone"
        self._orders += 1
        found = self.system.sql(leader, "commit prepared 'order'; select count(*) from orders")
        with invariant():
            assert found == str(self._orders), f"{found} of {self._orders} prepared transactions have left their row"

    def _check_consumer(self, leader: Machine, rows: list[int], keeps_slot: bool) -> None:
        consumer = self._consumer
        due = set(rows) - self._before_slot - consumer.seen
        try:
            wait_until(lambda: self.slot_is_gone() or due <= consumer.seen, 45, every=0.1)
        except AssertionError:
            unseen = sorted(due - consumer.seen)
            raise AssertionError(f"the consumer misses {len(unseen)} rows from {unseen[0]} on; last error: {consumer.last_error}") from None
        exists = self.system.sql(leader, f"select count(*) from pg_replication_slots where slot_name = '{SLOT}'") == "1"
        if exists and not self.slot_is_gone():
            return
        assert not exists, f"the consumer was told that the slot does not exist, and {leader.name} has it"
        assert not keeps_slot, "the logical slot is gone, although no failover was due"
        wait_until(self._loss_is_reported, 20, "an event that names the lost slot", every=0.5)
        self.slots_lost += 1
        self._make_slot(leader)

    def _loss_is_reported(self) -> bool:
        since = datetime.fromtimestamp(self._slot_made_at, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        for machine in self.system.machines:
            events = json.loads(machine.run("afloat", "events", "--json", "--limit", "200").stdout)
            if any(event["kind"] == "service_notice" and event["time"] > since and SLOT in event["cause"] for event in events):
                return True
        return False

    def _make_slot(self, leader: Machine) -> None:
        system = self.system
        system.sql(leader, CREATE_SLOT)
        self._slot_made_at = time.time()
        # Afloat can report the loss of a slot only after its next check has seen the slot.
        wait_until(lambda: all(self._knows_slot(one, leader) for one in system.machines), 20, "the new slot in `services`", every=0.3)
        # A leader that is restored forgets the slot, so the replicas' next probe has to see it too.
        facts = [replica.path(f"{DATA}/afloat/{VERSION}-main/state.json") for replica in system.others(leader)]
        wait_until(lambda: all(f'"expectedSlots":["{SLOT}"]' in file.read_text() for file in facts), 20, "the new slot on the replicas",
                   every=0.2)
        self._before_slot = set(self.rows(leader))

    @staticmethod
    def _knows_slot(machine: Machine, leader: Machine) -> bool:
        (service,) = json.loads(machine.run("afloat", "services", "--json").stdout)
        database = next(member for member in service["members"] if member["name"] == leader.name).get("database") or {}
        return any(slot["name"] == SLOT for slot in database.get("slots", []))

    def _check_archive(self, leader: Machine) -> None:
        archive = self.system.archive
        last = self.system.sql(leader, "select pg_walfile_name(pg_switch_wal())")
        history = leader.path(f"{WAL}/{last[:8]}.history").read_text()
        try:
            wait_until(lambda: not archive.missing(history, last), ARCHIVE_TIMEOUT, every=0.2)
        except AssertionError:
            raise AssertionError(f"after {ARCHIVE_TIMEOUT} s the archive lacks {archive.missing(history, last)[:20]}") from None
