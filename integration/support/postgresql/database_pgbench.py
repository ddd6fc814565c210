"""Ordinary clients: pgbench with libpq's defaults, so without timeouts or retries, directly and through PgBouncer."""

from __future__ import annotations

import itertools
import threading
import time

from lab import Machine
from lab.database import VIP
from support.postgresql.database_judge import Write

SESSIONS = 2
# pgbench writes its log only when it exits, so each run is short and the next one follows at once.
RUN_SECONDS = 3
# A run that takes this much longer is ended and counts as hanging.
HANG_SECONDS = 45
NUMBERS_PER_RUN = 10_000
SCRIPT = r"""
\sleep 20 ms
\set number :number + 1
insert into judged (number) values (:number)
"""
PGBOUNCER = f"""
[databases]
postgres = host={VIP}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = 6432
auth_type = trust
auth_file = /etc/pgbouncer/userlist.txt
pool_mode = transaction
server_login_retry = 1
"""


def start_pgbouncer(machine: Machine) -> None:
    """PgBouncer on port 6432 of this machine, in front of the VIP."""
    machine.path("/etc/pgbouncer/pgbouncer.ini").write_text(PGBOUNCER)
    machine.path("/etc/pgbouncer/userlist.txt").write_text('"judge" ""\n')
    machine.run("systemctl", "restart", "pgbouncer")


class Pgbench:
    """Sessions that insert numbers above `first` until `stop()`. A pgbench that aborts is started again."""

    def __init__(self, machine: Machine, host: str, port: int, first: int) -> None:
        self._machine = machine
        self._target = f"host={host} port={port} user=judge dbname=postgres"
        self._script = f"/var/tmp/insert-{first}.sql"
        self._firsts = itertools.count(first, NUMBERS_PER_RUN)
        self._stopping = threading.Event()
        self.writes: list[Write] = []
        self.aborts: list[str] = []
        self.hangs = 0
        machine.path(self._script).write_text(SCRIPT)
        self._threads = [threading.Thread(target=self._repeat, daemon=True) for _ in range(SESSIONS)]
        for thread in self._threads:
            thread.start()

    def _repeat(self) -> None:
        while not self._stopping.is_set():
            self._run(next(self._firsts))

    def _run(self, first: int) -> None:
        limit = RUN_SECONDS + HANG_SECONDS
        done = self._machine.run(
            "timeout", str(limit), "/usr/lib/postgresql/15/bin/pgbench", "--no-vacuum", f"--time={RUN_SECONDS}", f"--file={self._script}",
            f"--define=number={first}", "--log", f"--log-prefix=/var/tmp/run-{first}", self._target, check=False, timeout=limit + 30)
        for log in self._machine.path("/var/tmp").glob(f"run-{first}.*"):
            for line in log.read_text().splitlines():
                _, count, duration, _, seconds, microseconds = line.split()
                if duration.isdigit():
                    ended = int(seconds) + int(microseconds) / 1e6
                    self.writes.append(Write(first + int(count), ended - int(duration) / 1e6, ended, "acknowledged"))
            log.unlink()
        if done.returncode == 124:
            self.hangs += 1
        elif done.returncode != 0:
            self.aborts.append(done.stderr.strip())
            time.sleep(0.1)

    def served_since(self, moment: float) -> bool:
        return any(write.ended > moment for write in self.writes)

    def stop(self) -> None:
        self._stopping.set()
        for thread in self._threads:
            thread.join()
