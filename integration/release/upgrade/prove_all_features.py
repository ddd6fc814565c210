#!/usr/bin/python3
"""A cluster with a database, a zone, two sites, ACME and alerts goes from the previous release to the current one and back.

    make run ARGS="release/upgrade/prove_all_features.py [COMMIT] [--older DEB] [--current DEB]"

Without `--older`, the commit is built, which takes some ten minutes once; $AFLOAT_OLDER_BIN may name its programs instead.
Clients send requests and write all the time. The exit status is 0 only if:

- no request fails;
- the leader changes only as planned, no acknowledged write is lost, and no replica gets a new copy;
- the upgraded replicas require TLS with channel binding;
- commits wait no longer than in a planned move before the upgrade;
- a move, a drain, `reload --all` and `dns move` work while versions are mixed, and the DNS name moves only then;
- the zone's servers stay registered and in their pool;
- every member serves the first certificate, and no other is ordered;
- drains, a weight and the switches of routes survive;
- a server that fails while versions are mixed is alerted once, and the only other alerts tell of the planned moves.
"""

from __future__ import annotations

import argparse
import os
import re
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path

from lab import Lan, Machine, sweep, wait_until
from lab.package import build_package
from release.upgrade.all_features import AllFeatures, ask
from release.upgrade.all_features_judge import Judge, stored_state
from support.older_builds import PREVIOUS_RELEASE, older_package
from support.postgresql.database_upgradable import CONFIGURATION

# A problem that only a minority sees is alerted after 10 s.
LATEST_ALERT_SECONDS = 12


class Rollout:
    """The steps of an operator. Each names the moves that it may cause, and is judged when the cluster has settled."""

    def __init__(self, cluster: AllFeatures, packages: dict[str, Path]) -> None:
        self._cluster = cluster
        self._packages = packages
        self._versions = dict.fromkeys(cluster.machines, "older")
        self.judge = Judge(cluster)

    def measure_planned_moves(self) -> None:
        """The lead goes round once, while every member has the older version."""
        for member in (*self._cluster.others(self.judge.leader), self.judge.leader):
            self._move("db", member)
        self.judge.planned_wait = self.judge.longest_wait

    def change_members(self, version: str) -> None:
        """Each member changes in another role: as a replica with the VIP, drained with an open alert, and as the leader."""
        cluster = self._cluster
        first = cluster.others(self.judge.leader)[0]
        self._move("web", first)
        self._install(first, version)
        self._move("db", first)
        self._move("web", first)
        for member in (first, cluster.others(first)[0]):
            self._reload_all(member)
            self._move_name(member)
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

    def change_remote_site(self, version: str) -> None:
        with self._step(f"helsinki gets the {version} package"):
            self._cluster.replace_package(self._cluster.remote, self._packages[version])

    def wait_for_late_alerts(self) -> None:
        with self._step("rest"):
            time.sleep(LATEST_ALERT_SECONDS)

    def _install(self, member: Machine, version: str) -> None:
        with self._step(f"{member.name} gets the {version} package", leaving=member):
            self._cluster.replace_package(member, self._packages[version])
            self._versions[member] = version

    def _install_drained(self, member: Machine, version: str) -> None:
        with self._step(f"drain {member.name}"):
            member.run("afloat", "drain", member.name, "--reason", "upgrade", timeout=120)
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

    def _reload_all(self, member: Machine) -> None:
        with self._step(f"reload --all on {member.name} ({self._versions[member]})"):
            for file in (one.path(CONFIGURATION) for one in self._cluster.machines):
                file.write_text(re.sub(r"(?<=stop_timeout: )\d+", lambda found: str(int(found[0]) + 1), file.read_text()))
            assert all(ask(one, "reload", "--check")["changes"] for one in self._cluster.machines)
            member.run("afloat", "reload", "--all")
            assert not any(ask(one, "reload", "--check")["changes"] for one in self._cluster.machines)

    def _move_name(self, member: Machine) -> None:
        (site,) = set(self._cluster.sites) - {self.judge.sites[-1]}
        with self._step(f"dns move on {member.name} ({self._versions[member]})"):
            member.run("afloat", "dns", "move", "shop", site)
            self.judge.sites.append(site)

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


def prove(cluster: AllFeatures, packages: dict[str, Path]) -> list[str]:
    """Returns the broken promises. The members are never older than their servers, as docs/guides/upgrade.md asks."""
    cluster.start()
    cluster.store_overrides()
    rollout = Rollout(cluster, packages)
    rollout.measure_planned_moves()
    rollout.change_members("current")
    cluster.wait_for_channel_binding(rollout.judge.leader)
    rollout.change_remote_site("current")
    rollout.change_servers("current")
    rollout.change_servers("older")
    rollout.change_members("older")
    rollout.change_remote_site("older")
    rollout.wait_for_late_alerts()
    print(*rollout.judge.conclude(), sep="\n")
    return rollout.judge.errors


def existing(text: str) -> Path:
    if not Path(text).exists():
        raise argparse.ArgumentTypeError(f"{text} does not exist")
    return Path(text).resolve()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", nargs="?", default=PREVIOUS_RELEASE, help="the older commit")
    parser.add_argument("--older", type=existing, metavar="DEB", help="the package of that commit")
    parser.add_argument("--current", type=existing, metavar="DEB", help="by default a package of $AFLOAT_BIN, or of the release build")
    options = parser.parse_args()
    sweep()
    with tempfile.TemporaryDirectory(prefix="afloat-older-") as directory:
        packages = {"older": options.older or older_package(options.commit, Path(directory)), "current": options.current or build_package()}
        os.environ["AFLOAT_PACKAGE"] = str(packages["older"])
        with Lan(nodes=3, backends=4) as lan, closing(AllFeatures(lan, packages["current"])) as cluster:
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
