"""Afloat on machines with further packages and major versions of PostgreSQL, for tests of updates and upgrades."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

from lab import Machine, wait_until
from lab.database import JUDGE_MAY_CONNECT, PACKAGES, at_once
from lab.machines import layers_with_afloat
from support.postgresql.database_afloat import Afloat, package
from support.postgresql.database_versions import major_version_layer

CONFIGURATION = "/etc/afloat/afloat.yaml"


class Upgradable(Afloat):
    """The service starts on the major version `version`. The machines also have the major versions `beside`."""

    psql = "psql"

    def __init__(self, lan: Any, version: int = 15, beside: Sequence[int] = (), packages: Sequence[str] = (), settings: str = "") -> None:
        super().__init__(lan, profile="vm")
        self.first_version = version
        self.own_settings = settings
        self.all_packages = sorted({*PACKAGES, *self.packages, *packages})
        newer = [major_version_layer(one) for one in sorted({version, *beside} - {15})]
        for machine in self.machines:
            machine._layers = [*newer, *layers_with_afloat(package(), self.all_packages)]

    def install(self) -> None:
        super().install()
        at_once(self._configure, self.machines)

    def _configure(self, machine: Machine) -> None:
        version = str(self.first_version)
        directory = machine.path(f"/etc/postgresql/{version}/main")
        if version != "15":
            machine.run("pg_dropcluster", "--stop", "15", "main")
            machine.run("pg_createcluster", version, "main", timeout=300)
            with open(directory / "pg_hba.conf", "a", encoding="utf-8") as rules:
                rules.write(f"{JUDGE_MAY_CONNECT}\n")
            file = machine.path(CONFIGURATION)
            file.write_text(file.read_text().replace("kind: postgresql", f"kind: postgresql, postgresql: {{cluster: {version}/main}}"))
        if self.own_settings:
            (directory / "conf.d/own.conf").write_text(f"{self.own_settings}\n")

    def wait_until_ok(self, timeout: float = 90) -> Machine:
        """The leader, once both replicas stream and `afloat status` is OK on every node."""
        def leader() -> Machine | None:
            found = self.calm()
            return found if found and all(one.run("afloat", "status", check=False).returncode == 0 for one in self.machines) else None

        found: Machine = wait_until(leader, timeout, "status OK with two streaming replicas", every=0.5)
        return found

    def wait_for_successor(self, former: Machine, timeout: float = 60) -> Machine:
        """The next leader, once it accepts writes."""
        def successor() -> Machine | None:
            holder = self.holder()
            return holder if holder and holder is not former and self.sql(holder, "select pg_is_in_recovery()", False) == "f" else None

        found: Machine = wait_until(successor, timeout, f"a successor of {former.name}", every=0.2)
        return found

    def wait_for_channel_binding(self, leader: Machine) -> None:
        """Until each replica's stream requires TLS with channel binding."""
        is_bound = "select conninfo ~ 'channel_binding=require' from pg_stat_wal_receiver where status = 'streaming'"
        wait_until(lambda: all(self.sql(one, is_bound, check=False) == "t" for one in self.others(leader)), 30,
                   "channel binding on every stream", every=0.5)

    def numbers(self, machine: Machine) -> list[int]:
        """The rows of the judge's table there."""
        return [int(row) for row in self.sql(machine, "select number from judged order by 1", check=False).split()]

    @staticmethod
    def upload(machine: Machine, files: Sequence[Path]) -> list[str]:
        """Copies files to the machine, and returns their paths there."""
        for file in files:
            machine.path(f"/var/tmp/{file.name}").write_bytes(file.read_bytes())
        return [f"/var/tmp/{file.name}" for file in files]

    def replace_package(self, machine: Machine, package: Path) -> None:
        """Installs a package of Afloat over the running one, which must restart the agent."""
        machine.run("dpkg", "--install", *self.upload(machine, [package]), timeout=300)
        (agent,) = self.agent(machine)
        program = machine.run("readlink", f"/proc/{agent}/exe").stdout.strip()
        assert program == "/usr/bin/afloat", f"{machine.name} still runs {program}"

    def logs(self) -> str:
        servers = [one.run("sh", "-c", "tail -v -n 25 /var/log/postgresql/*.log", check=False).stdout
                   for one in self.machines if one.running()]
        return "\n".join([super().logs(), *servers])

    def stop(self) -> None:
        """The stage calls this on each cluster whose logs it reports. The machines end with their LAN."""
