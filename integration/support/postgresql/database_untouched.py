"""A table that nothing writes to. Its file stays as it is in a rewind, and changes only if the node gets a new copy."""

from __future__ import annotations

from lab import Machine, wait_until
from lab.database import System

CREATE = "create table untouched with (autovacuum_enabled = off) as select 1 as number; vacuum freeze untouched; checkpoint"
FILE = "select current_setting('data_directory') || '/' || pg_relation_filepath('untouched')"


class UntouchedTable:
    """Creates the table, and remembers the state of its file on every node."""

    def __init__(self, system: System, leader: Machine) -> None:
        self._system = system
        system.sql(leader, CREATE)
        self._file = system.sql(leader, FILE)
        replayed = f"select pg_last_wal_replay_lsn() >= '{system.sql(leader, 'select pg_current_wal_flush_lsn()')}'"
        replicas = system.others(leader)
        wait_until(lambda: all(system.sql(one, replayed) == "t" for one in replicas), 30, "the table on every replica", every=0.2)
        # A replica that recovers from an earlier restart point would write the file again.
        for replica in replicas:
            system.sql(replica, "checkpoint")
        self._states = {machine.name: self._state(machine) for machine in system.machines}

    def _state(self, machine: Machine) -> tuple[int, int]:
        state = machine.path(self._file).stat()
        return state.st_ino, state.st_mtime_ns

    def copied_anew(self) -> list[str]:
        """Names of the nodes that have got a new copy since the table was created."""
        return [machine.name for machine in self._system.machines if self._state(machine) != self._states[machine.name]]
