"""Carries out one row on a running scene, and observes what the oracles need."""

import contextlib
import time
from collections.abc import Callable, Iterator
from time import monotonic as now

from judge import reports
from judge.faults import power
from judge.oracles import ALERT_LIMIT, CLEAN, GRACE, HEALING, LONG_WATCH, Observation
from judge.rows import Disturbance, Fault, Operation, Row
from judge.scene import Node, Scene
from judge.traits import Trait
from lab import Violation, wait_until
from support.quorum_watch import assert_never_two

SHORTEST_WATCH = 9
# The slowest alerts wait for 30 s.
HARMLESS_WATCH = 35
CLEAN_AFTER_REPAIR = 2


def _watch(until: float, has_ended: Callable[[], object] = lambda: False, every: float = 0.25) -> bool:
    while not has_ended():
        if now() >= until:
            return False
        time.sleep(every)
    return True


def _strike(change: Iterator[bool]) -> float:
    """The allowed times count from the moment at which the change is confirmed."""
    assert next(change), "the row had no effect"
    return now()


class Procedure:
    def __init__(self, scene: Scene, seen: Observation, watches_long: bool) -> None:
        self.scene, self.clients, self.seen, self.note = scene, scene.clients, seen, seen.notes.append
        self.watches_long = watches_long
        self.earlier_alerts = len(scene.receiver.events())

    def run(self, row: Row, target: str) -> None:
        scene = self.scene
        if isinstance(row, Disturbance) and row.swaps_roles:
            scene.move_to(scene.nodes[1])
            time.sleep(CLEAN)
        (self.holder,) = scene.holders()
        node = next(one for one in scene.nodes if one is not self.holder) if target == "standby" else self.holder
        if Trait.PEER in scene.traits and isinstance(row, Fault):
            change = row.change(scene, node)
            return self._observe_service(_strike(change))
        if row.prepare:
            row.prepare(scene, node)
            scene.move_to(self.holder)
            time.sleep(CLEAN)
        self.named = [name for name in reports.successors(self.holder) if name != node.name]
        self.struck = node
        self.gains, scene.wrong_forecasts = scene.gains(), self.seen.wrong_forecasts
        moves, began = scene.moves(), time.time()
        try:
            if isinstance(row, Fault):
                self._fault(row, node)
            elif isinstance(row, Operation):
                self._operation(row, node)
            else:
                self._harmless(row if isinstance(row, Disturbance) else None, node)
        finally:
            self._observe_responders(began)
        self.seen.moves, self.seen.holders = scene.moves() - moves, len(scene.holders())
        self.seen.notes += self.seen.wrong_forecasts
        return self.note(f"moves: {self.seen.moves}, holders: {self.seen.holders}")

    def _fault(self, fault: Fault, node: Node) -> None:
        scene, seen = self.scene, self.seen
        changes = [fault.change(scene, node)]
        began = _strike(changes[0])
        seen.is_outage_excused = fault.excuses_outage
        seen.has_lost_node = fault.disables and not fault.tolerated_by & scene.traits
        is_over = self._is_served(began) and node is self.holder
        self._observe_status([one for one in scene.nodes if one is not node or not fault.isolates],
                             [began] if is_over else [began, began + GRACE, began + GRACE + CLEAN])
        self._observe_service(began)
        self._observe_successor()
        if seen.needs_alert:
            _watch(began + ALERT_LIMIT, lambda: scene.alerts(self.earlier_alerts))
            seen.alerts = scene.alerts(self.earlier_alerts)
            self.note(f"alerts: {', '.join(seen.alerts) or 'none'}")
        if self.watches_long and seen.is_served and not fault.excuses_outage:
            seen.has_relapse = _watch(began + LONG_WATCH, lambda: self.clients.outage(began) > GRACE)
            self.note(f"later {self.clients.summary(began + GRACE)}")
        if seen.says_ok and seen.is_served and node is not self.holder:
            changes.append(power(scene, self.holder))
            seen.survives_power_cut = self._is_served(began := _strike(changes[1]))
            self.note(f"after the holder's power cut {self.clients.summary(began)}")
        for change in changes:
            next(change, None)
        self._observe_healing()

    @contextlib.contextmanager
    def _downloading(self, findings: list[str], expected: str = "") -> Iterator[None]:
        self.scene.downloads_end.clear()
        downloads = self.clients.download(self.scene.downloads)
        yield
        self.scene.downloads_end.set()
        if broken := [error for one in downloads if (error := one.result()) not in ("", expected)]:
            findings.append(f"{len(broken)} of {len(downloads)} downloads break ({', '.join(sorted(set(broken)))})")

    def _operation(self, operation: Operation, node: Node) -> None:
        with self._downloading(self.seen.damage, "ConnectionResetError" if operation.resets_on & self.scene.traits else ""):
            began = now()
            assert not any(operation.commands(self.scene, node)), "a command did not exit 0"
        if not operation.names_holder:
            self._observe_successor()
        self._observe_healing()
        if self.clients.outage(began):
            self.seen.damage.append(self.clients.summary(began))

    def _harmless(self, disturbance: Disturbance | None, node: Node) -> None:
        """Without a disturbance, the row is an environment, whose alerts count from the cluster's start."""
        scene, reactions = self.scene, self.seen.reactions
        began, losses = now(), reports.count_events(self.holder, "vip_lost")
        # In a history, an earlier step's alert stays open for minutes if its subject has flapped.
        known = scene.alerts(self.earlier_alerts) if disturbance else []
        change = disturbance.change(scene, node) if disturbance else iter([True])
        with self._downloading(reactions) if disturbance and disturbance.has_downloads else contextlib.nullcontext():
            struck = _strike(change)
        _watch(struck + HARMLESS_WATCH)
        next(change, None)
        self._observe_healing()
        if self.clients.outage(began):
            reactions.append(self.clients.summary(began))
        if not (disturbance and disturbance.may_alert):
            alerts = scene.alerts(self.earlier_alerts if disturbance else 0)
            true = disturbance.true_alerts if disturbance else ()
            reactions += [f"alert {one}" for one in alerts if one not in known and not one.startswith(true)]
        if reports.count_events(self.holder, "vip_lost") > losses:
            reactions.append(f"{self.holder.name} lost the VIP")

    def _is_served(self, began: float) -> bool:
        def is_decided() -> bool:
            return self.clients.outage(began) >= GRACE or (now() > began + SHORTEST_WATCH and self.clients.clean_for(began) > CLEAN)

        wait_until(is_decided, 3 * GRACE, "the end of the visits", every=0.25)
        return self.clients.outage(began) < GRACE

    def _observe_service(self, began: float) -> None:
        self.seen.is_served = self._is_served(began)
        self.note(f"outage {self.clients.outage(began):.1f} s" if self.seen.is_served else self.clients.summary(began))

    def _observe_successor(self) -> None:
        takers = sorted(set(self.scene.gains() - self.gains) - {self.holder.name})
        # A standby that is cut off takes the VIP beside the holder, so it succeeds nobody.
        if takers == [self.struck.name] and reports.is_holder(self.holder):
            return
        # The struck standby is not in the list.
        is_due = self.named or self.struck is self.holder
        if takers and is_due and (first := next(iter(self.named), "nobody")) not in takers:
            self.seen.wrong_forecasts.append(f"explain named {first}, but {' and '.join(takers)} took over")

    def _observe_status(self, nodes: list[Node], moments: list[float]) -> None:
        for moment in moments:
            _watch(moment)
            told = {node.name: reports.status(node) for node in nodes}
            self.seen.says_ok = all(one.startswith("OK") for one in told.values())
            if not self.seen.says_ok:
                break
        self.note(", ".join(f"{name} {one}" for name, one in told.items()))

    def _observe_healing(self) -> None:
        began = now()

        def is_clean() -> bool:
            return self.clients.clean_for(began) > CLEAN_AFTER_REPAIR

        self.seen.is_healed = _watch(began + HEALING, lambda: is_clean() and self.scene.is_ok() and is_clean(), every=1.1)
        self.note(f"healed in {now() - began:.0f} s" if self.seen.is_healed else
                  f"not healed: {self.clients.summary(now() - 10)}, {', '.join(map(reports.status, self.scene.nodes))}")

    def _observe_responders(self, since: float) -> None:
        try:
            assert not self.scene.watch or assert_never_two(self.scene.watch, since=since - 1), "the watch saw no responder at all"
        except Violation as error:
            self.seen.has_two_responders = True
            self.note(str(error).partition(": ")[0])
