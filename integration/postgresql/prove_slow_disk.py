"""PostgreSQL and the agents on disks that take 200 ms for each flush: failovers, rewinds and a move keep every row."""

import subprocess
import time
from pathlib import Path
from typing import Any

from lab import wait_until
from support.postgresql.database_operator import Operated

# pg_rewind flushes each of a thousand files.
REWIND_TIMEOUT = 600
SLOW_FLUSHES = r"""
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <unistd.h>
#define SLOW(name) int name(int file) { usleep(200000); return (int)syscall(SYS_##name, file); }
SLOW(fsync) SLOW(fdatasync) SLOW(syncfs)
"""


def test_failovers_and_a_move_on_slow_disks(stage: Any, tmp_path: Path) -> None:
    library = tmp_path / "slow.so"
    subprocess.run(["gcc", "-shared", "-fPIC", "-x", "c", "-o", library, "-"], input=SLOW_FLUSHES, text=True, check=True)
    system = Operated(stage)
    system.ready_for_work()
    for machine in system.machines:
        machine.path("/usr/lib/slow.so").write_bytes(library.read_bytes())
        machine.path("/etc/ld.so.preload").write_text("/usr/lib/slow.so\n")
        machine.run("sync")
        machine.cut_power()
    for machine in system.machines:
        machine.boot()
    wait_until(system.calm, REWIND_TIMEOUT, "a leader with its replicas", every=2)
    leader = system.wait_until_ok()
    began = time.monotonic()
    system.write(1)
    assert time.monotonic() - began > 0.2, "the disks are not slow"

    for rows in (2, 3):
        system.write(1)
        began = time.monotonic()
        successor = system.fail_over(leader)
        wait_until(lambda: system.ask("select 1 where not pg_is_in_recovery()").stdout, 60, "a primary", every=0.2)
        print(f"failover in {time.monotonic() - began:.1f} s")
        system.assert_rows(successor, rows)
        leader.boot()
        wait_until(system.calm, REWIND_TIMEOUT, "the former leader's return", every=2)
        leader = system.wait_until_ok()

    target = system.others(leader)[0]
    leader.run("afloat", "move", "db", target.name, timeout=120)
    assert system.wait_until_ok() is target
    system.wait_for_rows(3)
