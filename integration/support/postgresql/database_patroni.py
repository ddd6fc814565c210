"""Debian's Patroni with etcd on every machine, set up as its README.Debian says, and Debian's vip-manager for the VIP.

vip-manager asks the machine's own etcd who leads, so a killed or cut-off Patroni loses the VIP as well.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from lab import Machine, wait_until
from lab.database import JUDGE_MAY_CONNECT, NETWORK, VIP, System, at_once

CONFIGURATION = "/etc/patroni/15-main.yml"
UNITS = ("patroni@15-main", "vip-manager@15-main", "etcd")


@dataclass(frozen=True)
class Settings:
    """Seconds, but for the VIP's milliseconds. These are the defaults."""

    ttl: int = 30
    loop_wait: int = 10
    retry_timeout: int = 10
    primary_start_timeout: int = 300
    synchronous: bool = False
    vip_interval: int = 1000


DEFAULTS = Settings()
# The least that Patroni's documentation allows.
FASTEST = Settings(ttl=20, loop_wait=1, retry_timeout=3, primary_start_timeout=0, vip_interval=100)
# With the promise that Afloat gives: an acknowledged write is on two machines.
SYNCHRONOUS = Settings(ttl=20, loop_wait=1, retry_timeout=3, primary_start_timeout=0, vip_interval=100, synchronous=True)


class Patroni(System):
    """Patroni with some settings."""

    packages = ("patroni", "etcd-server", "etcd-client", "vip-manager")

    def __init__(self, lan: Any, settings: Settings = DEFAULTS, afloat: Path | None = None) -> None:
        super().__init__(lan, afloat)
        self.settings = settings
        self.notices_within = settings.ttl + settings.loop_wait + 5

    def set_up(self) -> None:
        at_once(self._start_etcd, self.machines)
        at_once(self._configure, self.machines)
        # The first one makes the database, the others copy it.
        first, *rest = self.machines
        for machines in ([first], rest):
            at_once(lambda machine: machine.run("systemctl", "enable", "--now", *UNITS[:2]), machines)
            wait_until(lambda: self.holder() is first, 60, "the first leader")

    def _start_etcd(self, machine: Machine) -> None:
        address = machine.host.address
        peers = ",".join(f"{one.name}=http://{one.host.address}:2380" for one in self.machines)
        machine.run("systemctl", "stop", "etcd")
        machine.run("sh", "-c", "rm -rf /var/lib/etcd/*")
        machine.path("/etc/default/etcd").write_text(
            f"ETCD_NAME={machine.name}\nETCD_INITIAL_CLUSTER={peers}\nETCD_INITIAL_CLUSTER_STATE=new\nETCD_ENABLE_V2=true\n"
            f"ETCD_INITIAL_ADVERTISE_PEER_URLS=http://{address}:2380\nETCD_LISTEN_PEER_URLS=http://{address}:2380\n"
            f"ETCD_ADVERTISE_CLIENT_URLS=http://{address}:2379\n"
            f"ETCD_LISTEN_CLIENT_URLS=http://{address}:2379,http://127.0.0.1:2379\n")
        machine.run("systemctl", "start", "etcd")

    def _configure(self, machine: Machine) -> None:
        etcd = ",".join(f"{one.host.address}:2379" for one in self.machines)
        machine.path("/etc/patroni/dcs.yml").write_text(f"etcd:\n  hosts: {etcd}\n")
        machine.run("pg_dropcluster", "--stop", "15", "main", check=False)
        machine.run("pg_createconfig_patroni", f"--hostip={machine.host.address}", f"--network={NETWORK}", "--port=5432", "15", "main")
        file = machine.path(CONFIGURATION)
        configuration = yaml.safe_load(file.read_text())
        ours = self.settings
        dcs = configuration["bootstrap"]["dcs"]
        dcs.update(ttl=ours.ttl, loop_wait=ours.loop_wait, retry_timeout=ours.retry_timeout,
                   primary_start_timeout=ours.primary_start_timeout, synchronous_mode=ours.synchronous)
        dcs["postgresql"]["pg_hba"] += [JUDGE_MAY_CONNECT, f"host all all {NETWORK} md5"]
        # Without this role a machine that left the common history never comes back.
        configuration["postgresql"]["authentication"]["rewind"] = {"username": "rewind", "password": "rewind-pass"}
        file.write_text(yaml.safe_dump(configuration))
        machine.path("/etc/patroni/15-main.vip").write_text(
            f"VIP_IP={VIP}\nVIP_MASK=24\nVIP_NETMASK=24\nVIP_IFACE=eth0\nVIP_INTERVAL={ours.vip_interval}\n"
            f"VIP_KEY=/postgresql-common/15-main/leader\nVIP_TRIGGER_KEY=/postgresql-common/15-main/leader\n"
            f"VIP_HOST={machine.name}\nVIP_TRIGGER_VALUE={machine.name}\nVIP_TYPE=etcd\n"
            "VIP_ENDPOINT=http://127.0.0.1:2379\nVIP_DCS_ENDPOINTS=http://127.0.0.1:2379\n")

    def ready(self, leader: Machine) -> bool:
        said = leader.run("curl", "-s", "-m", "2", f"http://{leader.host.address}:8008/cluster", check=False).stdout
        try:
            members = json.loads(said)["members"]
        except (ValueError, KeyError):
            return False
        roles = sorted(member["role"] for member in members if member["state"] in ("running", "streaming"))
        return roles == ["leader", "replica", "sync_standby" if self.settings.synchronous else "replica"]

    def move(self, leader: Machine, target: Machine) -> None:
        leader.run("patronictl", "-c", CONFIGURATION, "switchover", "--master", leader.name, "--candidate", target.name, "--force")

    def agent(self, machine: Machine) -> list[str]:
        return self._pids(machine, UNITS[:1])

    def manager(self, machine: Machine) -> list[str]:
        return self._pids(machine, UNITS)

    @staticmethod
    def _pids(machine: Machine, units: tuple[str, ...]) -> list[str]:
        return machine.run("systemctl", "show", "--property=MainPID", "--value", *units).stdout.split()

    def resume(self, machine: Machine) -> None:
        machine.run("systemctl", "start", *UNITS)

    def explain(self, machine: Machine) -> str:
        return machine.run("patronictl", "-c", CONFIGURATION, "list", check=False).stdout

    def version(self) -> str:
        ours = self.settings
        packages = self.machines[0].run("dpkg-query", "-W", "-f", "${Package} ${Version}, ", "patroni", "etcd-server", "vip-manager")
        return (f"{packages.stdout}ttl {ours.ttl} s, loop_wait {ours.loop_wait} s, retry_timeout {ours.retry_timeout} s, "
                f"primary_start_timeout {ours.primary_start_timeout} s, synchronous_mode {'on' if ours.synchronous else 'off'}, "
                f"VIP every {ours.vip_interval} ms")
