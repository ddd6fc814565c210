"""One cluster with a database, a zone, a second site, a certificate by ACME and alerts, on lab machines with Afloat's package.

The members are the LAN's nodes, and form the site berlin. Its backends are the zone's servers, and a standalone balancer at the site
helsinki. The client hosts the authority and the webhook.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from lab import Lan, Machine, wait_until
from lab.database import VIP, at_once
from lab.name_servers import ask as ask_dns
from lab.name_servers import values
from lab.package import dependencies
from lab.zone import APPLICATION_PORT, Application
from support.acme_authority import Authority
from support.alert_receivers import Webhook
from support.postgresql.database_afloat import package
from support.postgresql.database_upgradable import CONFIGURATION, Upgradable

WEB_VIP = "192.0.2.101"
PLAIN_PORT = 8000
NAME = "www.example.org"
AUTHORITY_FILE = "/etc/afloat/acme-ca.pem"
# Heartbeat and lease outlast the stalls of a busy machine. Clients reach the pool app only by the switches of `store_overrides`.
FILE = """
cluster:
  name: lab
  interface: eth0
  key: file:cluster.key
  heartbeat: 250ms
  members: {members}
vips:
  db: {{addresses: [{db}/24]}}
  web: {{addresses: [{web}/24]}}
services:
  db: {{kind: postgresql, vip: db, ports: [5432], lease: 1s}}
listeners:
  secure: {{bind: ["*:80", "*:443"], pool: former, tls: {tls}}}
  plain: {{bind: ["*:{plain}"], pool: former}}
pools:
  app: {{servers: {{members: {{label: app}}, port: {port}}}, check: {{http: /healthz}}}}
  former: {{servers: {{first: "{first}:{port}"}}, check: {{http: /healthz}}}}
alerts:
  - webhook: {webhook}
balancer: {{stop_timeout: 10s}}
"""
REMOTE_FILE = 'listeners:\n  plain: {bind: ["*:8000"], routes: [{respond: {body: helsinki}}]}\n'
SITE_NAME = "shop.ha.example.com"
SITES = """
sites: {{berlin: {berlin}, helsinki: {helsinki}}}
dns:
  site: {site}
  zone: ha.example.com
  key: file:sites.key
  dead_after: 3s
  names: {{shop: {{ttl: 1s, failback: never}}}}
"""


def ask(machine: Machine, *command: str) -> Any:
    """The JSON of a command of Afloat. `status` has it also when its exit status tells of a problem."""
    done = machine.run("afloat", *command, "--json", check=False)
    assert done.stdout, f"{machine.name}: afloat {' '.join(command)}: {done.stderr}"
    return json.loads(done.stdout)


class AllFeatures(Upgradable):
    """The servers are `weighted`, `failing` and `drained`, after their parts in a proof."""

    def __init__(self, lan: Lan, next_package: Path) -> None:
        needed = sorted({*dependencies(package()), *dependencies(next_package)})
        super().__init__(lan, packages=needed)
        *self.servers, self.remote = (Machine(host, needed) for host in lan.backends)
        self.sites = {"berlin": WEB_VIP, "helsinki": self.remote.host.address}
        self.weighted, self.failing, self.drained = self.servers
        self.applications: dict[Machine, Application] = {}
        self.webhook = Webhook(lan.client)
        self.authority = Authority(lan)
        self.authority.resolver.names[NAME] = [WEB_VIP]

    def install(self) -> None:
        super().install()
        at_once(self._prepare_server, [*self.servers, self.remote])
        self.applications = {server: Application(server.host) for server in self.servers}
        text = FILE.format(
            members=json.dumps({one.name: one.host.address for one in self.machines}), db=VIP, web=WEB_VIP, plain=PLAIN_PORT,
            tls=self.authority.tls(NAME).replace(self.authority.ca, AUTHORITY_FILE), port=APPLICATION_PORT,
            first=self.weighted.host.address, webhook=self.webhook.url)
        key = self.remote.run("afloat", "keygen").stdout
        for machine in (*self.machines, self.remote):
            own, site = (REMOTE_FILE, "helsinki") if machine is self.remote else (text, "berlin")
            machine.path(CONFIGURATION).write_text(own + SITES.format(site=site, **self.sites))
            machine.run("sh", "-c", "umask 077; cat > /etc/afloat/sites.key", stdin=key)
            machine.path(AUTHORITY_FILE).write_bytes(Path(self.authority.ca).read_bytes())
            machine.run("sh", "-c", "rm -f /etc/resolv.conf; cat > /etc/resolv.conf", stdin=f"nameserver {self.lan.client.address}\n")

    def _prepare_server(self, server: Machine) -> None:
        server.boot()
        server.run("dpkg", "--install", *self.upload(server, [package()]), timeout=300)

    def launch(self) -> None:
        super().launch()
        self.remote.run("systemctl", "start", "afloat")

    def start(self) -> None:
        """Returns when the servers have joined, and every member serves the certificate."""
        super().start()
        invitation = ask(self.machines[0], "invite", "--label", "app")
        at_once(lambda server: server.run("afloat", "join", ",".join(invitation["core"]), invitation["invitation"]), self.servers)
        wait_until(lambda: all(self.authority.served(one.host.address, NAME) for one in self.machines), 90, "the certificate", every=0.5)

    def store_overrides(self) -> None:
        """One of each kind: switches of routes, a weight, and the drain of a server."""
        member = self.machines[0]
        for listener in ("secure", "plain"):
            member.run("afloat", "switch", f"{listener}/default", "app")
        member.run("afloat", "server", f"app/{self.weighted.name}", "weight", "50")
        member.run("afloat", "drain", self.drained.name, "--reason", "new disk")

    def web_holder(self) -> Machine | None:
        """The holder that all members name. The address does not tell, because a previous holder keeps it for old connections."""
        names = {vip.get("holder") for member in self.machines for vip in ask(member, "vips") if vip["name"] == "web"}
        return next((member for member in self.machines if names == {member.name}), None)

    def answers(self) -> dict[str, list[str]]:
        """The addresses that each site's name server gives for the name."""
        return {site: values(ask_dns(self.lan.client, address, SITE_NAME)) for site, address in self.sites.items()}

    def logs(self) -> str:
        servers = [one.run("journalctl", "--no-pager", "--unit=afloat", "--lines=15", check=False).stdout
                   for one in (*self.servers, self.remote) if one.running()]
        return "\n".join([super().logs(), *servers])

    def close(self) -> None:
        self.webhook.close()
        self.authority.close()
