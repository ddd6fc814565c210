"""A running cluster of three, with the commands that its operator and an application would type."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager
from types import SimpleNamespace
from typing import Any

from lab import Lan, Machine, Violation, wait_until
from lab.database import VIP, at_once
from support.postgresql.database_afloat import Afloat

DATA = "/var/lib/postgresql/15/main"
ETC = "/etc/postgresql/15/main"
STATE = "/var/lib/postgresql/afloat/15-main/state.json"
UNIT = "postgresql@15-main"


class Operated(Afloat):
    """`settings` are lines of the operator's own postgresql.conf."""

    def __init__(self, stage: Any, settings: str = "", nodes: int = 3) -> None:
        super().__init__(stage.lan(nodes=nodes, clients=1), profile="vm")
        self.settings = settings

    def install(self) -> None:
        super().install()
        for machine in self.machines:
            file = machine.path(f"{ETC}/postgresql.conf")
            file.write_text(file.read_text().replace("include_dir = 'conf.d'", f"{self.settings}\ninclude_dir = 'conf.d'"))

    def ready_for_work(self) -> Machine:
        self.start()
        return self.wait_until_ok()

    @staticmethod
    def shell(machine: Machine, script: str) -> str:
        return machine.run("sh", "-ec", script, timeout=180).stdout

    @staticmethod
    def status(machine: Machine) -> str:
        return " ".join(machine.run("afloat", "status", check=False).stdout.split())

    def wait(self, condition: Callable[[], Any], what: str, seconds: float = 60, every: float = 0.5) -> Any:
        try:
            return wait_until(condition, seconds, what, every=every)
        except AssertionError as error:
            running = [one for one in self.machines if one.running()]
            events = "".join(f"--- {one.name}\n{one.run('afloat', 'events', check=False).stdout[-3000:]}" for one in running)
            raise AssertionError(f"{error}\n{self.explain(running[0])}{events}") from None

    def wait_until_ok(self) -> Machine:
        """Returns the leader."""
        self.wait(lambda: all(self.status(one).startswith("OK") for one in self.machines), "status OK")
        leader: Machine = wait_until(self.holder, 10, "a holder")
        return leader

    def wait_for_status(self, machine: Machine, pattern: str) -> None:
        self.wait(lambda: re.search(pattern, self.status(machine)), f"a status with {pattern}")

    def configure(self, options: str, more: str = "") -> None:
        """Reloads all members with these keys below `postgresql`, and with further sections."""
        for machine in self.machines:
            file = machine.path("/etc/afloat/afloat.yaml")
            service = f"services:\n  db: {{kind: postgresql, vip: db, postgresql: {{{options}}}}}\n"
            file.write_text(file.read_text().split("services:")[0] + service + more)
        at_once(lambda machine: machine.run("afloat", "reload"), self.machines)

    def ask(self, text: str, place: str = f"host={VIP}") -> subprocess.CompletedProcess[str]:
        """A client outside, with libpq's defaults."""
        done: subprocess.CompletedProcess[str] = self.lan.client.run(
            "timeout", "10", "psql", "-qtAX", f"{place} user=judge dbname=postgres", "-c", text, check=False)
        return done

    def write(self, count: int) -> None:
        done = self.ask(f"insert into judged (number) select generate_series(1, {count})")
        assert done.returncode == 0, done.stderr

    def rows(self, machine: Machine) -> int:
        """-1 if the server does not respond."""
        return int(self.sql(machine, "select count(*) from judged", check=False) or -1)

    def assert_rows(self, machine: Machine, count: int) -> None:
        """The leader `machine` has all `count` acknowledged rows, and no other."""
        found = self.rows(machine)
        if 0 <= found < count:
            raise Violation(f"{machine.name} has only {found} of {count} acknowledged rows")
        assert found == count, f"{machine.name} has {found} rows instead of {count}"

    def wait_for_rows(self, count: int) -> None:
        """All `count` rows were acknowledged. A replica that lacks some may be slow, but a leader has lost them."""
        try:
            self.wait(lambda: all(self.rows(one) == count for one in self.machines), f"{count} rows on every node")
        except AssertionError:
            self.assert_leader_has(f"count(*) >= {count} from judged")
            raise

    def wait_for_archive(self, machine: Machine, archive: str, segments: Collection[str]) -> None:
        """Until the directory `archive` on `machine` has the segments. One that no node has any more is a gap for good."""
        try:
            self.wait(lambda: all(machine.path(f"{archive}/{name}").exists() for name in segments), "the segments in the archive")
        except AssertionError:
            # A segment leaves pg_wal only after it was archived, so this order misses none that is on its way.
            places = [one.path(directory) for directory in (f"{DATA}/pg_wal", archive) for one in self.machines]
            if lost := [name for name in segments if not any((place / name).exists() for place in places)]:
                raise Violation(f"no archive and no node has the segments {lost}") from None
            raise

    def fail_over(self, leader: Machine) -> Machine:
        """Cuts its power, and returns its successor."""
        leader.cut_power()
        successor: Machine = self.wait(self.holder, "another leader", seconds=30, every=0.2)
        return successor


@contextmanager
def shared_cluster() -> Iterator[Operated]:
    """A running cluster for a module's fixture. Each test but the last must leave it healthy, and counts its rows from those it finds."""
    with ExitStack() as stack:
        system = Operated(SimpleNamespace(lan=lambda **options: stack.enter_context(Lan(**options))))
        system.start()
        yield system
