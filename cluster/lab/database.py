"""Three machines with PostgreSQL, one of which leads behind a VIP: what every system under test can be asked and told."""

from __future__ import annotations

import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from .agent import wait_until
from .machines import Machine, _layer, _run, release
from .violation import Violation
from .volumes import Volume

VIP = "192.0.2.100"
NETWORK = "192.0.2.0/24"
DATA = "/var/lib/postgresql"
# The major version of PostgreSQL in the machines' Debian release.
VERSION = "17" if release() == "trixie" else "15"
# One list serves all tests, because each other list makes the lab install PostgreSQL again.
PACKAGES = (f"postgresql-{VERSION}", "pgbackrest", "sudo")
JUDGE_MAY_CONNECT = f"host postgres judge {NETWORK} trust"
# Every row says which server wrote it, in which of its reigns.
TABLE = r"""
create role judge login;
create function judge_node() returns text language sql security definer
  as $$ select trim(E'\n' from pg_read_file('/proc/sys/kernel/hostname')) $$;
create table judged (
  number bigint, node text default judge_node(), at timestamptz default clock_timestamp(),
  timeline int default ('x' || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))::bit(32)::int);
create index on judged (number);
grant select, insert on judged to judge;
"""


def at_once(work: Callable[[Machine], Any], machines: Iterable[Machine]) -> list[Any]:
    """Does it on all machines at the same time."""
    with ThreadPoolExecutor() as pool:
        return list(pool.map(work, machines))


def fill_cluster(machine: Machine) -> None:
    """Puts the data of a new cluster `main` on the machine's empty disk.

    initdb runs once for each machine's name, so the machines of one lab have different system identifiers.
    """
    def create(layer: Path) -> None:
        machine.run("pg_createcluster", VERSION, "new", "--datadir=/var/tmp/new/main", "--", "--no-sync", timeout=300)
        _run("cp", "-a", str(machine.path("/var/tmp/new")), str(layer / VERSION))
        machine.run("pg_dropcluster", VERSION, "new")

    _run("cp", "-a", str(_layer("cluster", [machine.name], create) / VERSION), str(machine.path(DATA)))
    machine.run("sh", "-ec", f"chown -R postgres:postgres {DATA}; sync --file-system {DATA}")


class System(ABC):
    """The system under test, on the nodes of a lab."""

    # Seconds after which it has noticed any failure.
    notices_within: float
    packages: tuple[str, ...] = ()
    # Debian's wrapper finds a cluster on another port, but takes four times the CPU time of the program itself.
    psql = f"/usr/lib/postgresql/{VERSION}/bin/psql"
    # Not a link: the lab would follow one into its own file system.
    wal_directory = f"{DATA}/{VERSION}/main/pg_wal"

    def __init__(self, lan: Any, afloat: Path | None = None) -> None:
        self.lan = lan
        self.machines = [
            Machine(host, [*PACKAGES, *self.packages], [Volume(Path(host.directory) / "data.img", DATA)], afloat) for host in lan.nodes]

    def __getitem__(self, name: str) -> Machine:
        return next(machine for machine in self.machines if machine.name == name)

    def boot(self) -> None:
        """Machines with an empty disk for the data."""
        at_once(Machine.boot, self.machines)
        at_once(lambda machine: machine.run("chown", "postgres:postgres", DATA), self.machines)

    def start(self) -> None:
        """Boots, sets everything up, and makes the judge's table."""
        self.boot()
        self.set_up()
        leader = wait_until(self.calm, 120, "a leader with two followers", every=0.2)
        self.sql(leader, TABLE)

    @abstractmethod
    def set_up(self) -> None:
        """Configures and starts the system on machines that have booted, with an empty disk for the data."""

    @abstractmethod
    def ready(self, leader: Machine) -> bool:
        """Whether it could lose this leader now, in its own eyes."""

    @abstractmethod
    def move(self, leader: Machine, target: Machine) -> None:
        """A planned handover."""

    @abstractmethod
    def agent(self, machine: Machine) -> list[str]:
        """Process ids, on the machine, of the process that decides."""

    @abstractmethod
    def manager(self, machine: Machine) -> list[str]:
        """Process ids of all that is not PostgreSQL."""

    @abstractmethod
    def resume(self, machine: Machine) -> None:
        """Starts what an operator has to start after processes were killed."""

    @abstractmethod
    def explain(self, machine: Machine) -> str:
        """What it says there about the cluster, for the report of a failure."""

    @abstractmethod
    def version(self) -> str:
        """Versions and settings, for the table."""

    # The real state of the machines

    def sql(self, machine: Machine, text: str, check: bool = True) -> str:
        """Rows that PostgreSQL on this machine answers, as its superuser."""
        return machine.run("setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups", self.psql, "-qtAX", "-v",
                           "ON_ERROR_STOP=1", "-f", "-", stdin=text, check=check).stdout.strip()

    def holders(self) -> list[Machine]:
        """The machines that have the VIP. They are read in turn, so two in the list may be the two ends of a move."""
        return [machine for machine in self.machines if machine.host.has(VIP)]

    def holder(self) -> Machine | None:
        """The only machine that has the VIP. None also stands for several, so use `holders()` to assert that there is none."""
        holders = self.holders()
        return holders[0] if len(holders) == 1 else None

    def assert_leader_has(self, condition: str) -> None:
        """Raises Violation if `select CONDITION` is false on the VIP's holder. Only a primary that responds is judged."""
        leader = self.holder()
        if leader and self.sql(leader, f"select pg_is_in_recovery() or (select {condition})", check=False) == "f":
            raise Violation(f"the leader {leader.name} lacks acknowledged writes: `select {condition}` is false")

    def calm(self) -> Machine | None:
        """The leader, once it has two followers and could be lost."""
        holder = self.holder()
        if not holder:
            return None
        following = "select not pg_is_in_recovery(), count(*) from pg_stat_replication where state = 'streaming'"
        return holder if self.sql(holder, following, check=False) == "t|2" and self.ready(holder) else None

    def wait_until_calm(self, timeout: float = 300) -> Machine:
        leader: Machine = wait_until(self.calm, timeout, "a leader with two followers", every=0.2)
        time.sleep(1)
        return leader

    def others(self, *machines: Machine) -> list[Machine]:
        return [machine for machine in self.machines if machine not in machines]

    def logs(self) -> str:
        """The newest lines of every machine, for the report of a failure."""
        found = []
        for machine in self.machines:
            if machine.running():
                journal = machine.run("journalctl", "--no-pager", "--lines=40", check=False).stdout
                found.append(f"--- {machine.name} {machine.host.addresses()} ---\n{self.explain(machine)}{journal}")
        return "\n".join(found)
