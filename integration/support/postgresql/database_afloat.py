"""Afloat from its Debian package, with one file on every machine.

Of this repository it imports only `lab`, so stand-alone scripts can load it as `database_afloat` by the link in integration/postgresql.
"""

from __future__ import annotations

import json
import os
from functools import cache
from pathlib import Path
from typing import Any

from lab import Machine
from lab.database import JUDGE_MAY_CONNECT, VIP, System, at_once, fill_cluster
from lab.package import build_package

CONFIGURATION = """
cluster:
  name: lab
  interface: eth0
  key: file:cluster.key
  profile: {profile}
  members: {{{members}}}
vips:
  db: {{addresses: [{vip}/24]}}
services:
  db: {{kind: postgresql, vip: db, ports: [5432]}}
"""


@cache
def package() -> Path:
    """Built once for all rounds; $AFLOAT_PACKAGE names another file."""
    given = os.environ.get("AFLOAT_PACKAGE")
    return Path(given) if given else build_package()


class Afloat(System):
    """Afloat with a profile of heartbeat and lease, and maybe one machine as a witness. Everything else is as it is by default."""

    notices_within = 5.0

    def __init__(self, lan: Any, profile: str = "lan", witness: str = "") -> None:
        super().__init__(lan, package())
        self.profile = profile
        self.witness = witness

    def set_up(self) -> None:
        self.install()
        self.launch()

    def install(self) -> None:
        """The configuration and a new database on every machine. Nothing runs yet."""
        at_once(self._create_database, self.machines)
        key = self.machines[0].run("afloat", "keygen").stdout
        members = ", ".join(
            f"{one.name}: {{address: {one.host.address}, role: {'witness' if one.name == self.witness else 'voter'}}}"
            for one in self.machines)
        for machine in self.machines:
            machine.run("sh", "-c", "umask 077; cat > /etc/afloat/cluster.key", stdin=key)
            machine.path("/etc/afloat/afloat.yaml").write_text(
                CONFIGURATION.format(profile=self.profile, members=members, vip=VIP))

    def launch(self) -> None:
        at_once(lambda machine: machine.run("systemctl", "start", "afloat"), self.machines)

    @staticmethod
    def _create_database(machine: Machine) -> None:
        fill_cluster(machine)
        with open(machine.path("/etc/postgresql/15/main/pg_hba.conf"), "a", encoding="utf-8") as rules:
            rules.write(f"{JUDGE_MAY_CONNECT}\n")

    def ready(self, leader: Machine) -> bool:
        said = leader.run("afloat", "services", "--json", check=False).stdout
        try:
            # Without an agent, the command prints an error object instead of a list.
            service = json.loads(said)[0]
        except (ValueError, LookupError):
            return False
        others = [member for member in service["members"] if member["name"] not in (leader.name, self.witness)]
        return service.get("leader") == leader.name and all(one["counts"] and one["fit"] and one["streaming"] for one in others)

    def move(self, leader: Machine, target: Machine) -> None:
        leader.run("afloat", "move", "db", target.name)

    def agent(self, machine: Machine) -> list[str]:
        return machine.run("systemctl", "show", "--property=MainPID", "--value", "afloat").stdout.split()

    def manager(self, machine: Machine) -> list[str]:
        return machine.run("pgrep", "--full", "^[^ ]*afloat").stdout.split()

    def resume(self, machine: Machine) -> None:
        """Afloat starts by itself whatever was killed."""

    def explain(self, machine: Machine) -> str:
        return "".join(machine.run("afloat", word, check=False).stdout for word in ("status", "services"))

    def version(self) -> str:
        return f"{self.machines[0].run('afloat', 'version').stdout.strip()}, profile {self.profile}"
