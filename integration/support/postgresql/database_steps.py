"""The steps of a seeded run: quick faults, and the routine work of an operator.

Each step begins on a healthy cluster, where two nodes have every acknowledged write. So a restored snapshot excuses no loss.
"""

from __future__ import annotations

import contextlib
import json
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from random import Random

from lab import Machine, invariant, wait_until
from lab.database import DATA, at_once
from support.postgresql.database_archive import pgbackrest
from support.postgresql.database_copy import WAYS, RestoredCopy
from support.postgresql.database_faults import FAULTS, cut_power
from support.postgresql.database_ledger import Ledger
from support.postgresql.database_lived_in import ETC, FILE, MEMBERS, SLOT, UNIT, LivedIn
from support.postgresql.database_snapshot import Snapshot

AS_POSTGRES = ("runuser", "-u", "postgres", "--")
LOCAL_WRITER = "while :; do /usr/lib/postgresql/15/bin/psql -qc 'insert into local_writes default values' 2>/dev/null; sleep 0.1; done"
# Voters store the leader's position every few seconds, so Afloat does not promise to notice a younger snapshot.
SNAPSHOT_AGE = 10
# A restarted leader waits up to 30 s for the positions of its replicas.
CHOICE_TIMEOUT = 45


@dataclass
class Operator:
    """Does the steps, and keeps dumps and snapshots between them. Each step returns a few words on its choices."""

    system: LivedIn
    ledger: Ledger
    snapshots: dict[str, Snapshot] = field(default_factory=dict)
    roles: str = ""
    # Recovery refuses WAL that was written with a higher max_connections than the present one. A restored snapshot brings its
    # value back until the next restart, so the highest value of the whole run counts.
    highest_limit: int = 100
    # Rows that were written while Afloat did not manage the database.
    rows_by_hand: int = 0

    def fault(self, name: str, leader: Machine) -> str:
        with self.ledger.second_client(self.system.lan.clients[1]) if name == "partition" else contextlib.nullcontext():
            mend = FAULTS[name][1](self.system, leader)
            self.ledger.wait_for_write(90)
            mend()
        return ""

    def move(self, leader: Machine, random: Random) -> str:
        target = random.choice(self.system.others(leader))
        done = leader.run("afloat", "move", "db", target.name)
        is_kept = self.system.sql(target, f"select count(*) from pg_replication_slots where slot_name = '{SLOT}'") == "1"
        assert is_kept or SLOT in done.stdout + done.stderr, f"the move lost the slot without a warning: {done.stdout}{done.stderr}"
        return f"to {target.name}"

    def dump_roles(self, leader: Machine) -> None:
        self.roles = leader.run(*AS_POSTGRES, "pg_dumpall", "--roles-only").stdout

    def restore_roles(self, leader: Machine, _: Random) -> str:
        """The dump is the previous one, so it carries the comments and passwords of earlier terms."""
        earlier = self.roles
        self.dump_roles(leader)
        leader.run(*AS_POSTGRES, "psql", "-qX", stdin=earlier)
        return ""

    def reinstall_package(self, _: Machine, random: Random) -> str:
        system = self.system
        machine = random.choice(system.machines)
        directory = Path(system.lan.directory)
        if not any(directory.glob("postgresql-15_*.deb")):
            version = machine.run("dpkg-query", "--show", "--showformat=${Version}", "postgresql-15").stdout
            subprocess.run(["apt-get", "download", f"postgresql-15={version}"], cwd=directory, check=True, capture_output=True)
        machine.path("/root/postgresql.deb").write_bytes(next(directory.glob("postgresql-15_*.deb")).read_bytes())
        machine.run("dpkg", "--install", "/root/postgresql.deb", timeout=300)
        wait_until(lambda: system.sql(machine, "select 1", check=False), 90, f"a server on {machine.name}", every=0.3)
        program = machine.run("sh", "-c", f"readlink /proc/$(head -1 {DATA}/15/main/postmaster.pid)/exe", check=False).stdout
        assert "deleted" not in program, f"{machine.name} runs the program that dpkg has replaced"
        return f"on {machine.name}"

    def change_settings(self, leader: Machine, random: Random) -> str:
        system = self.system
        before = system.sql(leader, "show max_connections")
        after = random.choice([value for value in ("100", "120", "140") if value != before])
        system.settings = {"max_connections": after, "work_mem": random.choice(["2MB", "8MB"])}
        system.apply(random.choice(system.machines))
        random.choice(system.machines).run("afloat", "service", "db", "restart", timeout=240)
        found = {one.name: system.sql(one, "show max_connections; show work_mem", check=False).split() for one in system.machines}
        assert all(values == list(system.settings.values()) for values in found.values()), f"{system.settings} became {found}"
        self.highest_limit = max(self.highest_limit, int(after))
        return f"max_connections from {before} to {after}"

    def replace_access(self, _: Machine, random: Random) -> str:
        machines = random.sample(self.system.machines, random.randint(1, len(self.system.machines)))
        at_once(self.system.replace_access, machines)
        return "on " + " ".join(one.name for one in machines)

    def change_password(self, leader: Machine, random: Random) -> str:
        self.system.sql(leader, f"alter role afloat password 'policy-{random.randrange(10**9)}'")
        return ""

    def reinit(self, leader: Machine, random: Random) -> str:
        replica = random.choice(self.system.others(leader))
        random.choice(self.system.machines).run("afloat", "service", "db", "reinit", replica.name, timeout=240)
        return f"of {replica.name}"

    def back_up(self, leader: Machine, _: Random) -> str:
        # pgBackRest compares the timeline with that of the last checkpoint, which is spread out after a promotion.
        self.system.sql(leader, "checkpoint")
        pgbackrest(leader, "--type=full", "backup")
        return ""

    def join(self, _: Machine, random: Random) -> str:
        """As docs/guides/members.md describes it. The machine has no data and no state, also if it was a member before."""
        system = self.system
        new = system.spares.pop().boot()
        new.run("find", "/var/lib/afloat", DATA, "-mindepth", "1", "-delete")
        system.equip(new)
        invitation = random.choice(system.machines).run("afloat", "invite", "--member").stdout
        new.run(*invitation.split(), "--wait", "1m", timeout=120)
        system.machines.append(new)
        return new.name

    def leave(self, _: Machine, random: Random) -> str:
        system = self.system
        old = random.choice(system.machines)
        random.choice(system.others(old)).run("afloat", "members", "remove", old.name, timeout=180)
        wait_until(lambda: not old.path(FILE).exists(), 30, f"{old.name} to discard its configuration", every=0.2)
        old.power_off()
        system.machines.remove(old)
        system.spares.append(old)
        self.snapshots.pop(old.name, None)
        return old.name

    def rotate_key(self, _: Machine, random: Random) -> str:
        machine = random.choice(self.system.machines)
        machine.run("afloat", "key", "rotate", timeout=180)
        return f"on {machine.name}"

    def add_again(self, leader: Machine, random: Random) -> str:
        """Removes the service, writes to the primary behind the backs of some replicas, and adds the service again."""
        system = self.system
        system.apply(random.choice(system.machines), has_service=False)
        stopped = random.sample(system.others(leader), random.randint(0, len(system.machines) - 1))
        for machine in stopped:
            machine.run("systemctl", "stop", UNIT)
        system.sql(leader, "set synchronous_commit = local; create table if not exists by_hand (); insert into by_hand default values")
        self.rows_by_hand += 1
        action = random.choice(["reload", "restart", "stop"])
        # The consumer has lost the VIP, and a shutdown would wait for it.
        system.sql(leader, "select pg_terminate_backend(pid) from pg_stat_activity where usename = 'consumer'")
        leader.run("systemctl", action, UNIT)
        system.apply(random.choice(system.machines))
        successor = wait_until(system.calm, 120, "a leader after the first start", every=0.3)
        found = system.sql(successor, "select count(*) from by_hand")
        assert found == str(self.rows_by_hand), f"{found} of {self.rows_by_hand} rows that were written by hand are left"
        return f"with {len(stopped)} stopped replicas and a {action} of the primary"

    def restart_both(self, leader: Machine, random: Random) -> str:
        """As needrestart does it, while a program on that machine writes through the Unix socket."""
        machine = random.choice([leader, leader, *self.system.machines])
        self.system.sql(leader, "create table if not exists local_writes ()")
        machine.run("systemd-run", "--collect", "--unit=writer", "--uid=postgres", "sh", "-c", LOCAL_WRITER)
        machine.run("systemctl", "restart", "afloat", UNIT, check=False, timeout=120)
        self.ledger.wait_for_write(90)
        machine.run("systemctl", "stop", "writer")
        return f"on {machine.name}"

    def start_by_hand(self, leader: Machine, random: Random) -> str:
        """A node runs without its agent: as a standby after a plain start, or as a primary whose writes the operator gives up."""
        system = self.system
        machine, way = random.choice([leader, *system.machines]), random.choice(["start", "promotion", "start without the signal"])
        machine.run("systemctl", "stop", "afloat")
        machine.run("systemctl", "stop", UNIT)
        self.ledger.wait_for_write(90)
        if way == "start without the signal":
            machine.run("rm", f"{DATA}/15/main/standby.signal")
        # Such a primary must not fill the shared archive with a history of its own.
        file = machine.path(f"{ETC}/postgresql.conf")
        usual = file.read_text()
        file.write_text(usual + "archive_mode = off\nmax_connections = 140\n")
        machine.run("systemctl", "start", UNIT)
        wait_until(lambda: system.sql(machine, "select 1", check=False), 60, f"a server on {machine.name}", every=0.2)
        if way == "start":
            assert system.sql(machine, "select pg_is_in_recovery()") == "t", f"{machine.name} has started as a primary"
        else:
            system.sql(machine, "select pg_promote() where pg_is_in_recovery()")
            system.sql(machine, "set synchronous_commit = local; create table made_by_hand as select 1")
        machine.run("systemctl", "stop", UNIT)
        file.write_text(usual)
        machine.run("systemctl", "start", "afloat")
        if way != "start":
            other = system.others(machine)[0]
            wait_until(lambda: f"{machine.name} has writes that were made outside" in " ".join(system.status(other).split()), 90,
                       "a question to the operator", every=0.3)
            assert system.sql(machine, "select count(*) from made_by_hand") == "1"
            other.run("afloat", "service", "db", "reinit", machine.name, timeout=240)
        return f"a {way} on {machine.name}"

    def restore_copy(self, leader: Machine, random: Random) -> str:
        """A copy runs beside a member while the member's slot is free. The leader may lose its power just then."""
        system = self.system
        machine, way, cuts = random.choice(system.machines), random.choice(sorted(WAYS)), random.random() < 0.5
        copy = RestoredCopy(machine)
        if not copy.start(way):
            return f"skipped, because the {way} of {machine.name} failed: {copy.error}"
        if machine is leader:
            leader.run("afloat", "move", "db", random.choice(system.others(leader)).name)
        leader = wait_until(system.calm, 120, "a leader whose replicas all stream", every=0.3)
        # A leader's settings may name no source, so the copy reads those of the replica.
        copy.reload()
        receiver = system.sql(machine, "select pid from pg_stat_wal_receiver")
        # Both servers race for the slot at each reconnection, so the member's own is held back.
        copy.signal_member("STOP")
        machine.run("sh", "-c", f"kill {receiver}", check=False)
        time.sleep(3)
        boot = cut_power(system, leader) if cuts and leader is not machine else None
        copy.signal_member("CONT")
        self.ledger.wait_for_write(90)
        if boot:
            boot()
        wait_until(system.calm, 120, "the member's own stream", every=0.3)
        log = copy.log()
        with invariant():
            assert "started streaming" not in log, f"the copy has streamed as {machine.name}: {log[-2000:]}"
        copy.remove()
        refusals = log.count("could not connect to the primary server")
        return f"a {way} of {machine.name}, refused {refusals} times" + (", with a power cut of the leader" if boot else "")

    def take_snapshot(self, leader: Machine, random: Random) -> str:
        machine = random.choice([leader, *self.system.machines])
        self.snapshots[machine.name] = Snapshot(machine)
        return f"of {machine.name}"

    def _pick_snapshot(self, leader: Machine, random: Random) -> Snapshot:
        """The leader's, if it has one: that restore can do the most harm."""
        name = leader.name if leader.name in self.snapshots else random.choice(sorted(self.snapshots))
        snapshot = self.snapshots.pop(name)
        time.sleep(max(0.0, snapshot.taken_at + SNAPSHOT_AGE - time.monotonic()))
        return snapshot

    def restore_snapshot(self, leader: Machine, random: Random) -> str:
        snapshot = self._pick_snapshot(leader, random)
        boot = cut_power(self.system, snapshot.machine)
        snapshot.restore()
        boot()
        return f"of {snapshot.machine.name}{self._choose_if_asked(snapshot.machine)}"

    def restore_snapshot_after_blackout(self, leader: Machine, random: Random) -> str:
        snapshot = self._pick_snapshot(leader, random)
        machines = self.system.machines
        at_once(lambda machine: cut_power(self.system, machine), machines)
        snapshot.restore()
        order = random.sample(machines, len(machines))
        for machine in order:
            time.sleep(random.choice([0, 0, 3]))
            machine.boot()
        return f"of {snapshot.machine.name}, boots {' '.join(one.name for one in order)}{self._choose_if_asked(snapshot.machine)}"

    def _choose_if_asked(self, restored: Machine) -> str:
        """Afloat may leave the choice of a leader to the operator, who takes the node with the most rows and so loses none."""
        system = self.system
        with contextlib.suppress(AssertionError):
            wait_until(system.calm, CHOICE_TIMEOUT, every=0.3)
            return ""
        if not any(status.startswith("CRITICAL") and "--accept-loss" in status for status in map(system.status, system.machines)):
            return ""
        count = "select count(*) from judged"
        (service,) = json.loads(restored.run("afloat", "services", "--json").stdout)
        # Afloat refuses a replica if another one has the same rows and more WAL.
        positions = {member["name"]: member["position"] or 0 for member in service["members"]}
        best = max(system.others(restored), key=lambda one: (int(system.sql(one, count, check=False) or 0), positions[one.name]))
        best.run("afloat", "resume", "db", "--from", best.name, "--accept-loss", timeout=120)
        return f", the operator chose {best.name}"

    def restore_to_time(self, leader: Machine, random: Random) -> str:
        """Recovery starts from the last backup, so it reads the archive across all timelines since then."""
        system = self.system
        limit = system.settings.get("max_connections", "100")
        if int(limit) < self.highest_limit:
            if system.sql(leader, "show max_connections") != limit:
                leader.run("afloat", "service", "db", "restart", leader.name, timeout=240)
                wait_until(system.calm, 120, "the restarted leader", every=0.3)
            self.back_up(leader, random)
            # pgBackRest counts whole seconds, and takes an older backup for a target in the second of this one's end.
            time.sleep(1.1)
        target = time.time()
        self.ledger.wait_for_write()
        timeline = int(system.sql(leader, "select pg_walfile_name(pg_current_wal_lsn())")[:8], 16)
        pgbackrest(leader, "check")
        leader.run("afloat", "pause", "db")
        leader.run("systemctl", "stop", UNIT)
        self.ledger.give_up(target, time.time())
        moment = datetime.fromtimestamp(target, UTC).strftime("%Y-%m-%d %H:%M:%S.%f+00")
        pgbackrest(leader, "--delta", "--type=time", f"--target={moment}", f"--target-timeline={timeline}", "--target-action=promote",
                   "restore")
        leader.run("systemctl", "start", UNIT, timeout=180)
        system.wait_for_end_of_recovery(leader)
        leader.run("afloat", "resume", "db", "--from", leader.name, "--accept-loss", timeout=120)
        return ""


@dataclass(frozen=True)
class Step:
    """`weight` is its share in a run. `keeps_slot`: it gives no reason for a failover, so the logical slot must survive.

    `may_move`: the leader may hand over in order, which keeps the slot only if the successor has its WAL.
    `has_own_primary`: the operator starts a primary by hand, so Afloat promises nothing to the clients on that member.
    """

    run: Callable[[Operator, Machine, Random], str]
    weight: int
    keeps_slot: bool = False
    may_move: bool = False
    has_own_primary: bool = False
    is_possible: Callable[[Operator], bool] = lambda _: True


def _fault(name: str) -> Step:
    return Step(lambda operator, leader, _: operator.fault(name, leader), 2)


# The other faults wait for long timeouts.
QUICK_FAULTS = ("power-cut", "partition", "cable", "database", "agent", "manager", "frozen", "suspended", "promotion", "all-power")
# These start an agent beside a running primary.
AGENT_RESTARTS = ("agent", "manager", "restarts", "joint-restart")
STEPS = {
    **{name: _fault(name) for name in QUICK_FAULTS},
    "restarts": Step(lambda operator, leader, _: operator.fault("restarts", leader), 1),
    "move": Step(Operator.move, 6, keeps_slot=True, may_move=True),
    "roles": Step(Operator.restore_roles, 4, keeps_slot=True),
    "package": Step(Operator.reinstall_package, 2, keeps_slot=True, may_move=True),
    "settings": Step(Operator.change_settings, 3, keeps_slot=True, may_move=True),
    "hba": Step(Operator.replace_access, 4, keeps_slot=True),
    "password": Step(Operator.change_password, 4, keeps_slot=True),
    "reinit": Step(Operator.reinit, 3, keeps_slot=True),
    "backup": Step(Operator.back_up, 2, keeps_slot=True),
    "join": Step(Operator.join, 2, keeps_slot=True, is_possible=lambda operator: bool(operator.system.spares)),
    "leave": Step(Operator.leave, 6, keeps_slot=True, may_move=True, is_possible=lambda one: len(one.system.machines) > MEMBERS),
    "rotate": Step(Operator.rotate_key, 3, keeps_slot=True),
    "add-again": Step(Operator.add_again, 4),
    "joint-restart": Step(Operator.restart_both, 4),
    "by-hand": Step(Operator.start_by_hand, 4, has_own_primary=True),
    "restored-copy": Step(Operator.restore_copy, 5),
    "snapshot": Step(Operator.take_snapshot, 7),
    "restore": Step(Operator.restore_snapshot, 5, is_possible=lambda operator: bool(operator.snapshots)),
    "blackout-restore": Step(Operator.restore_snapshot_after_blackout, 5, is_possible=lambda operator: bool(operator.snapshots)),
    "point-in-time": Step(Operator.restore_to_time, 2, has_own_primary=True),
}
