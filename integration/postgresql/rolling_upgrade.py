#!/usr/bin/python3
"""A PostgreSQL service goes from an older Afloat to the current one and back, node by node, while a client writes.

    rolling_upgrade.py [COMMIT]

The older package is built from the commit, which takes some ten minutes once. $AFLOAT_OLDER_BIN may name a directory with that
commit's release programs instead. While versions are mixed, a move and a power cut each pass the lead from the older version
to the current one, and the other way. No acknowledged write may be lost, and no replica may get a new copy.
The servers have `ssl = off`, so the older ones have no TLS.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from lab import Lan, Machine, sweep, wait_until
from lab.package import build_package, dependencies
from support.older_builds import PREVIOUS_RELEASE, older_package
from support.postgresql.database_judge import RANGE, judge, longest_gap
from support.postgresql.database_trial import ClientHost
from support.postgresql.database_untouched import UntouchedTable
from support.postgresql.database_upgradable import Upgradable


class Rollout:
    """The steps on one running cluster, each judged when the status is OK again."""

    def __init__(self, system: Upgradable, packages: dict[str, Path]) -> None:
        self._system = system
        self._packages = packages
        self._versions = dict.fromkeys(system.machines, "older")
        self._leader = system.wait_until_ok()
        self._untouched = UntouchedTable(system, self._leader)
        self._client = ClientHost(system.lan.client, RANGE)
        wait_until(lambda: self._client.served_within(0.5), 30, "the first writes")

    def change_all(self, version: str) -> None:
        """Only one node differs from the others at each power cut. That node leads, so its successor has the other version."""
        first = self._system.others(self._leader)[0]
        self._install(first, version)
        self._move(first)
        self._cut_power()
        second = self._leader
        (last,) = self._system.others(first, second)
        self._install(second, version)
        if self._leader is last:
            self._move(second)
        self._move(last)
        self._cut_power()
        self._install(last, version)
        self._move(last if self._leader is not last else first)

    def _install(self, machine: Machine, version: str) -> None:
        with self._step(f"{machine.name} gets the {version} package"):
            self._system.replace_package(machine, self._packages[version])
            self._versions[machine] = version

    def _move(self, target: Machine) -> None:
        with self._step("move"):
            self._system.move(self._leader, target)
        assert self._leader is target, f"{self._leader.name} leads after a move to {target.name}"

    def _cut_power(self) -> None:
        with self._step("power cut"):
            self._leader.cut_power()
            self._system.wait_for_successor(self._leader)
            wait_until(lambda: self._client.served_within(0.2), 60, "writes on the successor")
            self._leader.boot()

    @contextmanager
    def _step(self, name: str) -> Iterator[None]:
        before, began = self._described_leader(), time.time()
        yield
        self._leader = self._system.wait_until_ok(120)
        wait_until(lambda: self._client.served_within(0.2), 60, f"writes after: {name}")
        gap = longest_gap(self._client.writes, began, time.time())
        verdict = judge(self._client.writes, [], self._system.numbers(self._leader))
        print(f"{name:28} leader {before:12} -> {self._described_leader():12} gap {gap:5.2f} s, {verdict.acknowledged:,} writes so far",
              flush=True)
        assert verdict.sound, verdict
        assert not (copied := self._untouched.copied_anew()), f"{', '.join(copied)} got a new copy"

    def _described_leader(self) -> str:
        return f"{self._leader.name} ({self._versions[self._leader]})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", nargs="?", default=PREVIOUS_RELEASE)
    arguments = parser.parse_args()
    sweep()
    with tempfile.TemporaryDirectory(prefix="afloat-older-") as directory, Lan(nodes=3, clients=1) as lan:
        packages = {"older": older_package(arguments.commit, Path(directory)), "current": build_package()}
        os.environ["AFLOAT_PACKAGE"] = str(packages["older"])
        system = Upgradable(lan, packages=dependencies(packages["current"]), settings="ssl = off")
        try:
            system.start()
            rollout = Rollout(system, packages)
            rollout.change_all("current")
            system.wait_for_channel_binding(system.wait_until_ok())
            rollout.change_all("older")
        except Exception:
            print(system.logs(), file=sys.stderr)
            raise
    print("no write was lost, and no replica got a new copy")


if __name__ == "__main__":
    main()
