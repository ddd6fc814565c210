#!/usr/bin/python3
"""A cluster with a database, a zone, a certificate by ACME and alerts goes from an older Afloat to the current one and back.

    make run ARGS="release/upgrade/prove_all_features.py [COMMIT] [--older BUILD] [--current BUILD]"

A build is a .deb, or a directory with release programs. Without `--older` or $OLDER_BIN the commit is built, which takes some ten
minutes once. Clients send requests and write all the time. The exit status is 0 only if:

- no request fails;
- the leader changes only as planned, no acknowledged write is lost, and no replica gets a new copy;
- the zone's servers stay registered and in their pool;
- every member serves the first certificate, and no other is ordered;
- drains, a weight and the switches of routes survive;
- a server that fails while versions are mixed is alerted once, and the only other alerts tell of the planned moves.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path

from lab import Lan, Machine, sweep, wait_until
from lab.package import build_package
from release.upgrade.all_features import AllFeatures
from release.upgrade.all_features_judge import Judge, stored_state
from support.older_builds import OLDER_COMMIT, built, older_package

# A problem that only a minority sees is alerted after 10 s.
LATEST_ALERT_SECONDS = 12


class Rollout:
    """The steps of an operator. Each names the moves that it may cause, and is judged when the cluster has settled."""

    def __init__(self, cluster: AllFeatures, packages: dict[str, Path]) -> None:
        self._cluster = cluster
        self._packages = packages
        self._versions = dict.fromkeys(cluster.machines, "older")
        self.judge = Judge(cluster)

    def change_members(self, version: str) -> None:
        """Each member changes in another role: as a replica with the VIP, drained with an open alert, and as the leader."""
        cluster = self._cluster
        first = cluster.others(self.judge.leader)[0]
        self._move("web", first)
        self._install(first, version)
        self._move("db", first)
        self._move("web", first)
        sender = self._fail_server()
        # The sender's restart must not repeat the alert.
        second = sender if sender is not first else cluster.others(first)[0]
        self._install_drained(second, version)
        self._repair_server()
        (last,) = cluster.others(first, second)
        self._move("db", last)
        self._install(last, version)

    def change_servers(self, version: str) -> None:
        with self._step(f"the servers get the {version} package"):
            for server in self._cluster.servers:
                self._cluster.replace_package(server, self._packages[version])

    def wait_for_late_alerts(self) -> None:
        with self._step("rest"):
            time.sleep(LATEST_ALERT_SECONDS)

    def _install(self, member: Machine, version: str) -> None:
        with self._step(f"{member.name} gets the {version} package", leaving=member):
            self._cluster.replace_package(member, self._packages[version])
            self._versions[member] = version

    def _install_drained(self, member: Machine, version: str) -> None:
        with self._step(f"drain {member.name}"):
            # At the older commit, the drain of a previous holder waits for busy keep-alive connections without closing them.
            member.run("afloat", "drain", member.name, "--reason", "upgrade", "--detach")
            self.judge.member_drains = {member.name: stored_state(member)["drains"][member.name]}
        self._install(member, version)
        with self._step(f"undrain {member.name}"):
            member.run("afloat", "undrain", member.name)
            self.judge.member_drains = {}

    def _move(self, name: str, target: Machine) -> None:
        source = self.judge.leader if name == "db" else self.judge.holder
        if source is not target:
            with self._step(f"move {name} to {target.name}", leader=target if name == "db" else None,
                            holder=target if name == "web" else None):
                source.run("afloat", "move", name, target.name)

    def _fail_server(self) -> Machine:
        """Returns the sender of the alert."""
        with self._step(f"the application on {self._cluster.failing.name} dies"):
            self._cluster.applications[self._cluster.failing].stop()
            self._wait_for_alert("firing")
        return self._cluster[self.judge.failure_alerts()[-1]["sender"]]

    def _repair_server(self) -> None:
        with self._step(f"the application on {self._cluster.failing.name} returns"):
            self._cluster.applications[self._cluster.failing].start()
            self._wait_for_alert("resolved")

    def _wait_for_alert(self, status: str) -> None:
        self.judge.due_alerts.append(status)
        due = self.judge.due_alerts.count(status)
        wait_until(lambda: sum(one["status"] == status for one in self.judge.failure_alerts()) >= due, 60, f"the alert '{status}'", 0.2)

    @contextmanager
    def _step(self, name: str, leader: Machine | None = None, holder: Machine | None = None,
              leaving: Machine | None = None) -> Iterator[None]:
        """Leader and holder stay, unless the step names new ones, or they are `leaving`: a stop hands over."""
        def allowed(present: Machine, named: Machine | None) -> Sequence[Machine]:
            return self._cluster.others(present) if present is leaving else [named or present]

        leaders, holders, known = allowed(self.judge.leader, leader), allowed(self.judge.holder, holder), len(self.judge.errors)
        yield
        figures = self.judge.judge_step(name, leaders, holders)
        roles = [f"{one.name} ({self._versions[one]})" for one in (self.judge.leader, self.judge.holder)]
        print(f"{name:36} db {roles[0]:12} web {roles[1]:12} {figures}", *self.judge.errors[known:], sep="\n    ", flush=True)


def packages_of(options: argparse.Namespace, directory: Path) -> dict[str, Path]:
    older = Path(options.older or built(options.commit)).resolve()
    current: Path | None = options.current and options.current.resolve()
    if current and current.is_dir():
        os.environ["AFLOAT_BIN"] = str(current)
    return {"older": older_package(options.commit, older, directory) if older.is_dir() else older,
            "current": current if current and not current.is_dir() else build_package()}


def prove(cluster: AllFeatures, packages: dict[str, Path]) -> list[str]:
    """Returns the broken promises. The members are never older than their servers, as docs/guides/upgrade.md asks."""
    cluster.start()
    cluster.store_overrides()
    rollout = Rollout(cluster, packages)
    rollout.change_members("current")
    rollout.change_servers("current")
    rollout.change_servers("older")
    rollout.change_members("older")
    rollout.wait_for_late_alerts()
    print(*rollout.judge.conclude(), sep="\n")
    return rollout.judge.errors


def existing(text: str) -> Path:
    if not Path(text).exists():
        raise argparse.ArgumentTypeError(f"{text} does not exist")
    return Path(text)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", nargs="?", default=OLDER_COMMIT, help="the older commit; it also packs the programs of --older")
    parser.add_argument("--older", type=existing, metavar="BUILD", default=os.environ.get("OLDER_BIN"))
    parser.add_argument("--current", type=existing, metavar="BUILD", help="by default $AFLOAT_BIN, or the release build")
    options = parser.parse_args()
    sweep()
    with tempfile.TemporaryDirectory(prefix="afloat-older-") as directory:
        packages = packages_of(options, Path(directory))
        os.environ["AFLOAT_PACKAGE"] = str(packages["older"])
        with Lan(nodes=3, backends=3) as lan, closing(AllFeatures(lan, packages["current"])) as cluster:
            try:
                errors = prove(cluster, packages)
                assert not errors, "\n".join(["broken promises:", *errors])
            except Exception:
                print(cluster.logs(), file=sys.stderr)
                raise
    print("every promise holds")
    return 0


if __name__ == "__main__":
    sys.exit(main())
