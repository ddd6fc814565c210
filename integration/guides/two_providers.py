"""The agency's lab as the guide has it: the applications run on both servers, and a DNS provider hosts three domains."""

import re
import signal
from typing import Any

import psycopg2

from guides.world import World
from lab.name_servers import ROOT_NAME, NameServer
from lab.sites import PARENT, Site
from support.postgresql.database_agency import Agency, Shop

DOMAINS = (PARENT, "example.org", "example.net")
PASSWORD = "swordfish"


class LocalShop(Shop):
    """It runs on the site's server, and keeps each connection to the database until that connection fails."""

    def __init__(self, site: Site, database: str) -> None:
        super().__init__(site)
        self.host, self.address = site.hosts[0], "127.0.0.1"
        self.database = f"{database} user=shop password={PASSWORD} dbname=postgres connect_timeout=3"
        self.idle: list[Any] = []

    def commit(self, number: int) -> None:
        try:
            connection = self.idle.pop()
        except IndexError:
            connection = psycopg2.connect(self.database)
        with connection:
            connection.cursor().execute("insert into orders values (%s)", (number,))
        self.idle.append(connection)


class Provider:
    """The name server of all DOMAINS, and the root above it."""

    def __init__(self, agency: Agency) -> None:
        self.own = [f"ns.{PARENT}. A {agency.parent_host.address}", f"{ROOT_NAME} A {agency.root_host.address}"]
        NameServer("knot", agency.root_host, ROOT_NAME, {".": [*self.own, *(f"{domain}. NS ns.{PARENT}." for domain in DOMAINS)]}).start()
        self.server = NameServer("knot", agency.parent_host, f"ns.{PARENT}.", self._zones([])).start()

    def enter(self, printed: str) -> None:
        """Publishes the records in the output of `afloat dns setup`. A restart would make the resolvers avoid the server."""
        for domain, records in self._zones(re.findall(r"(?m)^\S+\. +\d+ +IN .*", printed)).items():
            self.server.write(domain, records)
        assert self.server.process
        self.server.process.send_signal(signal.SIGHUP)

    def _zones(self, records: list[str]) -> dict[str, list[str]]:
        return {domain: [one for one in [*self.own, *records] if one.split()[0].endswith(f"{domain}.")] for domain in DOMAINS}


def boot(world: World, database: str) -> tuple[Agency, Provider]:
    """`database` is the applications' connection string. Afloat has no configuration yet."""
    agency = world.lan = Agency()
    world.stage.lans.append(agency)
    agency.shops = {site: LocalShop(site, database) for site in agency.sites}
    agency.up().boot()
    provider = Provider(agency)
    agency.parent = provider.server
    agency.caches = agency.resolvers()
    for machine in agency.machines:
        world.machines[machine.name] = machine
        machine.path("/etc/resolv.conf").write_text(f"nameserver {agency.resolver_host.address}\n")
    for shop in agency.shops.values():
        shop.start()
    return agency, provider
