"""Afloat on a database with a past, as people run it.

It has a tablespace and its WAL on disks of their own, archives with pgBackRest, decodes a logical slot, keeps md5 passwords, defaults
to serializable isolation and holds a prepared transaction. A restore has left `recovery_target` behind, and `pg_hba.conf` gets replaced.
"""

from __future__ import annotations

import contextlib
import json
import subprocess
from pathlib import Path
from typing import Any

from lab import Machine, Volume, wait_until
from lab.database import DATA, JUDGE_MAY_CONNECT, NETWORK, TABLE, VERSION, VIP, at_once
from support.postgresql import database_archive
from support.postgresql.database_afloat import Afloat
from support.postgresql.database_archive import REPOSITORY, SEGMENT_MEGABYTES, Archive, pgbackrest

MEMBERS = 3
ETC = f"/etc/postgresql/{VERSION}/main"
UNIT = f"postgresql@{VERSION}-main"
FILE = "/etc/afloat/afloat.yaml"
WAL = "/srv/wal/main"
TABLESPACE = "/srv/space/main"
# Disks beside the one for the data, with their sizes.
DISKS = {"/srv/wal": 2 << 30, "/srv/space": 1 << 30, "/var/lib/afloat": 128 << 20}
SLOT = "capture"
LOG_LINES = 120
CONSUMER = f"host={VIP} dbname=postgres user=consumer password=lab-only sslmode=disable gssencmode=disable"

CONFIGURATION = """
cluster:
  name: lab
  interface: eth0
  key: file:cluster.key
  profile: {profile}
  apply: yes
  members:
{members}
"""
SERVICE = """vips:
  db: {{addresses: [{vip}/24]}}
services:
  db: {service}
"""
SETTINGS = """
wal_level = logical
archive_mode = on
archive_command = 'pgbackrest --stanza=db archive-push %p'
listen_addresses = '*'
password_encryption = md5
default_transaction_isolation = serializable
max_prepared_transactions = 10
max_wal_size = 128MB
"""
# The file of a configuration manager, which knows nothing of Afloat's lines.
ACCESS = f"""local all postgres peer
local all all md5
{JUDGE_MAY_CONNECT}
host all all {NETWORK} md5
host replication all {NETWORK} reject
"""
SCHEMA = f"""
create tablespace space location '{TABLESPACE}';
{TABLE}
alter table judged set tablespace space;
create role consumer login replication password 'lab-only';
create table orders (number int) tablespace space;
"""
CREATE_SLOT = f"select pg_create_logical_replication_slot('{SLOT}', 'test_decoding');"
PREPARE = "begin; insert into orders values (1); prepare transaction 'order';"


class LivedIn(Afloat):
    """The first three nodes of the lab are the members. Further nodes are `spares`, which are switched off until they join."""

    wal_directory = WAL

    def __init__(self, lan: Any, profile: str = "vm") -> None:
        super().__init__(lan, profile)
        self.archive = Archive(Path(lan.directory) / "repository")
        for machine in self.machines:
            self.archive.attach(machine)
            disks = [Volume(Path(machine.host.directory) / f"{Path(inside).name}.img", inside, size) for inside, size in DISKS.items()]
            machine.volumes = [*machine.volumes, *disks]
        self.machines, self.spares = self.machines[:MEMBERS], self.machines[MEMBERS:]
        # `postgresql.settings` of the configuration file.
        self.settings: dict[str, str] = {}

    def start(self) -> None:
        self.boot()
        self.set_up()
        wait_until(self.calm, 120, "a leader with two replicas", every=0.3)
        at_once(self.replace_access, self.machines)

    def install(self) -> None:
        at_once(self.equip, self.machines)
        self._give_a_past(self.machines[0])
        keys = {name: self.machines[0].run("afloat", "keygen").stdout for name in ("cluster.key", "apply.key")}
        members = "\n".join(f"    {one.name}: {one.host.address}" for one in self.machines)
        for machine in self.machines:
            for name, key in keys.items():
                machine.run("sh", "-c", f"umask 077; cat > /etc/afloat/{name}", stdin=key)
            machine.path(FILE).write_text(CONFIGURATION.format(profile=self.profile, members=members) + self._service())

    def equip(self, machine: Machine) -> None:
        """An empty cluster, on a machine that has booted."""
        machine.run("pg_dropcluster", "--stop", VERSION, "main", check=False)
        machine.run("rm", "-rf", ETC, WAL, TABLESPACE)
        machine.run("install", "-d", "-o", "postgres", "-g", "postgres", DATA, REPOSITORY, "/srv/wal", "/srv/space")
        machine.run("install", "-d", "-o", "postgres", "-g", "postgres", "-m", "700", WAL, TABLESPACE)
        machine.run("pg_createcluster", VERSION, "main", "--", "--no-sync", f"--waldir={WAL}", f"--wal-segsize={SEGMENT_MEGABYTES}",
                    timeout=300)
        machine.run("sync", "--file-system", DATA, WAL)
        machine.run("tee", "--append", f"{ETC}/postgresql.conf", stdin=SETTINGS)
        machine.path(f"{ETC}/pg_hba.conf").write_text(ACCESS)
        machine.path("/etc/pgbackrest.conf").write_text(database_archive.CONFIGURATION)

    def _give_a_past(self, machine: Machine) -> None:
        machine.run("systemctl", "start", UNIT)
        pgbackrest(machine, "stanza-create")
        self.sql(machine, SCHEMA)
        pgbackrest(machine, "backup")
        machine.run("systemctl", "stop", UNIT)
        pgbackrest(machine, "--delta", "--type=immediate", "--target-action=promote", "restore")
        machine.run("systemctl", "start", UNIT)
        self.wait_for_end_of_recovery(machine)
        self.sql(machine, CREATE_SLOT + PREPARE)

    def wait_for_end_of_recovery(self, machine: Machine) -> None:
        wait_until(lambda: self.sql(machine, "select pg_is_in_recovery()", check=False) == "f", 180, "the end of the restore", every=0.2)

    def _service(self) -> str:
        options = {"cluster": f"{VERSION}/main", "hba_last": [JUDGE_MAY_CONNECT],
                   **({"settings": self.settings} if self.settings else {})}
        service = {"kind": "postgresql", "vip": "db", "ports": [5432], "postgresql": options}
        return SERVICE.format(vip=VIP, service=json.dumps(service))

    def apply(self, machine: Machine, has_service: bool = True) -> None:
        """Applies the present settings from this member, or removes the service with its VIP."""
        cluster = machine.path(FILE).read_text().split("vips:")[0]
        machine.path("/root/next.yaml").write_text(cluster + (self._service() if has_service else ""))
        machine.run("afloat", "apply", "--watch", "0", *([] if has_service else ["--force"]), "/root/next.yaml", timeout=120)

    def replace_access(self, machine: Machine) -> None:
        machine.path(f"{ETC}/pg_hba.conf").write_text(ACCESS)
        machine.run("systemctl", "reload", UNIT)

    # The state of the cluster

    def sql(self, machine: Machine, text: str, check: bool = True) -> str:
        """At an isolation level that a replica accepts."""
        return super().sql(machine, f"set default_transaction_isolation = 'read committed'; {text}", check)

    def calm(self) -> Machine | None:
        """The leader, once all other members stream and could take over. The consumer's connection does not count."""
        holder = self.holder()
        if not holder:
            return None
        streaming = "select count(*) from pg_stat_replication where state = 'streaming' and usename = 'afloat'"
        streaming += " and application_name <> 'afloat-copy'"
        return holder if self.sql(holder, streaming, check=False) == str(len(self.machines) - 1) and self.ready(holder) else None

    def status(self, machine: Machine) -> str:
        return machine.run("afloat", "status", check=False).stdout

    def is_ok(self, machine: Machine) -> bool:
        return self.status(machine).startswith("OK")

    def logs(self) -> str:
        """Status, events and PostgreSQL's log of every member. Of a machine without power only the log is left."""
        parts = []
        for machine in self.machines:
            parts.append(f"--- {machine.name} {machine.host.addresses() if machine.running() else 'is off'} ---")
            commands = ["afloat status", "afloat services db", "afloat events --limit 40", "ss --listening --tcp --numeric"]
            for command in commands if machine.running() else ():
                with contextlib.suppress(subprocess.TimeoutExpired):
                    done = machine.run(*command.split(), check=False, timeout=10)
                    parts.append(done.stdout + done.stderr)
            for log in filter(Path.is_file, Path(machine.host.directory).glob("disk/changes/var/log/postgresql/*.log")):
                parts += _without_repeats(log.read_text(errors="replace").splitlines())[-LOG_LINES:]
        return "\n".join(parts)


def _without_repeats(lines: list[str]) -> list[str]:
    """Drops a message that one of the last few lines has too, because a retry loop would push its cause out of the report."""
    kept: list[str] = []
    for line in lines:
        if not any(earlier.endswith(line.split("] ", 1)[-1]) for earlier in kept[-6:]):
            kept.append(line)
    return kept
