"""What goes wrong with a leading database, or is done to it. Each function does it to `leader` and returns what mends it."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import time
from collections.abc import Callable
from pathlib import Path

from lab import Machine, Volume, wait_until
from lab.database import DATA, System, at_once

Mend = Callable[[], None]


def _kill(machine: Machine, pids: list[str]) -> None:
    if not pids:
        raise RuntimeError(f"{machine.name} runs nothing to kill")
    # They stand still first, or the end of one would have systemd end the others before us.
    machine.run("sh", "-c", 'kill -STOP "$@" && { kill -KILL "$@" || true; }', "sh", *pids)


def kill_database(system: System, leader: Machine) -> Mend:
    leader.run("pkill", "-KILL", "-x", "postgres")
    return lambda: system.resume(leader)


def kill_agent(system: System, leader: Machine) -> Mend:
    _kill(leader, system.agent(leader))
    return lambda: system.resume(leader)


def kill_manager(system: System, leader: Machine) -> Mend:
    _kill(leader, system.manager(leader))
    return lambda: system.resume(leader)


def freeze(_: System, leader: Machine) -> Mend:
    """Its processes stand still and its kernel answers, as on a machine that is out of memory."""
    leader.freeze()
    return leader.thaw


def suspend(system: System, leader: Machine) -> Mend:
    """A virtual machine that its host stops, and wakes later."""
    system.lan.silence(leader.host)
    leader.freeze()

    def wake() -> None:
        system.lan.restore(leader.host)
        leader.thaw()

    return wake


def pull_cable(system: System, leader: Machine) -> Mend:
    system.lan.pull_cable(leader.host)
    return lambda: system.lan.plug_cable(leader.host)


def partition(system: System, leader: Machine) -> Mend:
    """The second client is on the leader's side."""
    near, far = system.lan.clients[1], system.lan.clients[0]
    system.lan.partition([leader.host, near], [*(one.host for one in system.others(leader)), far])
    return system.lan.heal  # type: ignore[no-any-return]


def _cut_power(system: System, machine: Machine) -> None:
    # The network first, or the kernel would tell clients that their connections have ended. The next boot brings it back.
    system.lan.silence(machine.host)
    machine.cut_power()


def cut_power(system: System, leader: Machine) -> Mend:
    _cut_power(system, leader)

    def boot() -> None:
        leader.boot()

    return boot


def cut_all_power(system: System, _: Machine) -> Mend:
    """It comes back a second later, so nothing is left to mend."""
    at_once(lambda machine: _cut_power(system, machine), system.machines)
    time.sleep(1)
    at_once(Machine.boot, system.machines)
    return lambda: None


def fill_disk(system: System, leader: Machine) -> Mend:
    ballast = Volume.fill(leader.path(DATA))

    def make_room() -> None:
        ballast.unlink()
        system.resume(leader)

    return make_room


def hang_disk(_: System, leader: Machine) -> Mend:
    leader.volumes[0].hang(leader.path(DATA))
    return leader.volumes[0].work


def kill_during_promotion(system: System, leader: Machine) -> Mend:
    """The leader loses its power, and its successor's database is killed once it has begun a timeline of its own."""
    others = system.others(leader)
    before = {machine.name: set(machine.path(system.wal_directory).glob("*.history")) for machine in others}
    databases = {machine.name: machine.processes("postgres") for machine in others}
    _cut_power(system, leader)
    successor = _first_with_history(system, others, before, time.monotonic() + system.notices_within + 30)
    for pid in databases[successor.name]:
        # Some backends have ended by themselves.
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)

    def mend() -> None:
        leader.boot()
        system.resume(successor)

    return mend


def _first_with_history(system: System, machines: list[Machine], before: dict[str, set[Path]], deadline: float) -> Machine:
    while time.monotonic() < deadline:
        for machine in machines:
            if set(machine.path(system.wal_directory).glob("*.history")) - before[machine.name]:
                return machine
        time.sleep(0.001)
    raise RuntimeError("nobody was promoted")


def move(system: System, leader: Machine) -> Mend:
    system.move(leader, system.others(leader)[0])
    return lambda: None


def restart_agents(system: System, leader: Machine) -> Mend:
    """One after the other, the leader's first, as an upgrade does it."""
    began = time.time()
    for machine in [leader, *system.others(leader)]:
        machine.run("systemctl", "restart", "afloat")
        system.wait_until_calm()
    said = "".join(one.run("journalctl", "--unit=afloat", f"--since=@{began:.3f}").stdout for one in system.machines)
    planned, led = said.count("the service is moving to another node"), set(re.findall(r"is now the leader \(term (\S+)\)", said))
    if not led or planned < len(led):
        raise RuntimeError(f"{planned} planned moves gave the terms {sorted(led)}")
    return lambda: None


def _restarts_nothing(fault: Callable[[System, Machine], None]) -> Callable[[System, Machine], Mend]:
    """A fault after which each database has to be the same process in the same role."""

    def strike(system: System, leader: Machine) -> Mend:
        def states() -> list[str]:
            return [system.sql(one, "select pg_postmaster_start_time(), pg_is_in_recovery()") for one in system.machines]

        def compare() -> None:
            if states() != before:
                raise RuntimeError(f"a database was restarted or promoted: {before} became {states()}")

        before = states()
        fault(system, leader)
        return compare

    return strike


@_restarts_nothing
def fail_candidacy(system: System, leader: Machine) -> None:
    """The leader is away for half a second. Another node wins the lease, and its agent does not reach the third one."""
    one, other = system.others(leader)
    votes = [machine.path("/var/lib/afloat/services/db") for machine in (one, other)]
    before = [file.read_text() for file in votes]
    for machine, peer in ((one, other), (other, one)):
        rules = "".join(f"ip saddr {peer.host.address} tcp {end} 7076 drop; " for end in ("sport", "dport"))
        machine.host.run("nft", f"table ip agents {{ chain incoming {{ type filter hook input priority 0; {rules}}}; }}")
    system.lan.silence(leader.host)
    time.sleep(0.5)
    wait_until(lambda: [file.read_text() for file in votes] != before, 10, "a candidacy")
    system.lan.restore(leader.host)
    wait_until(lambda: system.holder() is leader, 20, "the return of the leader", every=0.1)
    for machine in (one, other):
        machine.host.run("nft", "delete table ip agents")


@_restarts_nothing
def interrupt(system: System, leader: Machine) -> None:
    """A hundred interruptions of the leader's network, of 150 ms each: not a reason to do anything."""
    for _ in range(100):
        system.lan.silence(leader.host)
        time.sleep(0.15)
        system.lan.restore(leader.host)
        time.sleep(0.35)


FAULTS: dict[str, tuple[str, Callable[[System, Machine], Mend]]] = {
    "power-cut": ("power cut of the leader", cut_power),
    "partition": ("leader partitioned off with a client", partition),
    "cable": ("cable pull", pull_cable),
    "database": ("SIGKILL of the database", kill_database),
    "agent": ("SIGKILL of the agent", kill_agent),
    "manager": ("SIGKILL of all but the database", kill_manager),
    "frozen": ("processes of the machine frozen", freeze),
    "suspended": ("virtual machine suspended", suspend),
    "disk-full": ("disk full", fill_disk),
    "disk-hung": ("disk hung", hang_disk),
    "promotion": ("power cut, successor killed at promotion", kill_during_promotion),
    "all-power": ("power cut of all machines", cut_all_power),
    "move": ("planned move", move),
    "restarts": ("restart of every agent in turn", restart_agents),
    "candidacy": ("leader away for 0.5 s, candidacy fails", fail_candidacy),
    "interruptions": ("100 interruptions of 150 ms", interrupt),
}
