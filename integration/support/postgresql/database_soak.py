"""A seeded run of faults and routine work on the lived-in database, under continuous writes, with a verdict after each step.

The seed fixes the steps and their choices. It does not fix the timing, so two runs may elect different leaders.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from random import Random
from typing import Any

from lab import Machine, wait_until
from support.postgresql.database_faults import cut_power
from support.postgresql.database_ledger import GRACE_PERIOD, START_GRACE_PERIOD, Ledger
from support.postgresql.database_lived_in import LivedIn
from support.postgresql.database_steps import AGENT_RESTARTS, STEPS, Operator
from support.postgresql.database_upkeep import Upkeep

# Share of the steps after which the judge tests an OK by cutting the leader's power.
CUT_SHARE = 0.25
RECOVERY_TIMEOUT = 120


class SoakError(Exception):
    """A step failed. The message has the seed, the step and the state of every node."""


class Soak:
    """Needs a lab with four nodes and two clients."""

    def __init__(self, lan: Any, seed: int) -> None:
        self.seed = seed
        self.system = LivedIn(lan)
        self._done: list[str] = []
        with self._reporting("start"):
            self.system.start()
            self.ledger = Ledger(lan.client)
            self.upkeep = Upkeep(self.system)
            self._operator = Operator(self.system, self.ledger)
            self._leader = self._judge(keeps_slot=True)
            self.upkeep.advance_slot(self._leader)
            self._operator.dump_roles(self._leader)

    def choose(self, names: Sequence[str] = tuple(STEPS)) -> tuple[str, bool]:
        """The seed's next step among `names`, and whether a power cut follows it."""
        random = Random(f"{self.seed} choice {len(self._done)}")
        possible = [name for name in names if STEPS[name].is_possible(self._operator)]
        return random.choices(possible, [STEPS[name].weight for name in possible])[0], random.random() < CUT_SHARE

    def step(self, name: str, cuts: bool = False) -> None:
        random = Random(f"{self.seed} step {len(self._done)}")
        began, before, slots_lost = time.monotonic(), self._leader, self.upkeep.slots_lost
        self._done.append(f"{name}+cut" if cuts else name)
        with self._reporting(f"step {len(self._done)} ({self._done[-1]}, led by {before.name})"):
            step = STEPS[name]
            keeps_slot = step.keeps_slot and (not step.may_move or self.upkeep.slot_can_move(before))
            with self.ledger.member_clients([] if step.has_own_primary else [one.host for one in self.system.machines]):
                choices = step.run(self._operator, before, random)
                has_cut = cuts and self._cut_at_first_ok(random)
            self._leader = self._judge(keeps_slot and not has_cut, START_GRACE_PERIOD if name in AGENT_RESTARTS else GRACE_PERIOD)
            if cuts and not has_cut:
                self._cut_at_first_ok(random)
                self._leader = self._judge(keeps_slot=False)
        slot = ", slot lost" if self.upkeep.slots_lost > slots_lost else ""
        print(f"{len(self._done):4} {time.monotonic() - began:5.1f} s  {before.name} -> {self._leader.name}  "
              f"{self._done[-1]} {choices}".rstrip() + slot, flush=True)

    def _cut_at_first_ok(self, random: Random) -> bool:
        """Cuts the leader's power as soon as one node says OK. False if the warning of a lost slot may be holding the OK back."""
        system = self.system
        asked = random.choice(system.machines)

        def outcome() -> Machine | bool:
            return (system.is_ok(asked) and system.holder()) or (self.upkeep.slot_is_gone() and system.calm() is not None)

        leader = wait_until(outcome, RECOVERY_TIMEOUT, f"status OK on {asked.name}", every=0.2)
        if not isinstance(leader, Machine):
            return False
        print(f"{'':14}{asked.name} says OK: cutting the power of {leader.name}", flush=True)
        boot = cut_power(system, leader)
        self.ledger.wait_for_write(not_by=leader.name)
        boot()
        return True

    def _judge(self, keeps_slot: bool, grace_period: float = GRACE_PERIOD) -> Machine:
        """Returns the leader, once every node says OK."""
        system = self.system
        self.ledger.wait_for_write(RECOVERY_TIMEOUT)
        leader = self._wait_until_calm()
        self.ledger.close_period()
        rows = self.upkeep.rows(leader)
        self.ledger.check(rows, grace_period)
        self.upkeep.check(leader, rows, keeps_slot)
        wait_until(lambda: all(map(system.is_ok, system.machines)), 60, "status OK on every node", every=0.3)
        self.upkeep.check_links()
        return self._wait_until_calm()

    def _wait_until_calm(self) -> Machine:
        leader: Machine = wait_until(self.system.calm, RECOVERY_TIMEOUT, "a leader whose replicas all stream and count", every=0.3)
        return leader

    @contextmanager
    def _reporting(self, place: str) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            for machine in self.system.machines:
                if machine.running():
                    machine.thaw()
            headline = f"seed {self.seed}, {place}: {error}"
            raise SoakError(f"{headline}\n{self.system.logs()}\n\nsteps: {' '.join(self._done)}\n{headline}") from error
