"""An agency on the lab's internet: one cluster over two sites and a witness, from the package, with names that follow PostgreSQL."""

from __future__ import annotations

import contextlib
import itertools
import os
import socketserver
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import psycopg2

from lab import Machine, invariant, wait_until
from lab.agent import keygen
from lab.database import DATA, PACKAGES, System, at_once, fill_cluster
from lab.delay import delay
from lab.lan import enter
from lab.name_servers import Resolver, values
from lab.site_web import PORT, fetch
from lab.sites import Site, SiteLab
from lab.volumes import Volume
from support.postgresql.database_afloat import package

NAMES = [f"shop{number}" for number in range(100)]
FILE = "/etc/afloat/afloat.yaml"
TTL = 5
# Milliseconds on each member's link. A round trip between two members takes four times as long.
DELAY = int(os.environ.get("AFLOAT_AGENCY_DELAY", "0"))
NAME = f"{{follows: db, requires: [{{pool: web}}], ttl: {TTL}s}}"
CONFIGURATION = """
cluster:
  name: agency
  interface: eth0
  key: file:cluster.key
  apply: yes
  members:
    berlin1: {address: 203.0.113.10, site: berlin}
    helsinki1: {address: 198.51.100.10, site: helsinki}
    witness: {address: 192.0.2.30, role: witness}
services:
  db:
    kind: postgresql
    postgresql: {hba: ["hostssl postgres shop all trust"]}
balancer: {threads: 1}
listeners:
  web: {bind: "*:80", pool: web}
  db: {bind: "*:6432", mode: tcp, pool: db}
pools:
  web:
    servers:
      b: {address: "203.0.113.21:8080", site: berlin}
      h: {address: "198.51.100.21:8080", site: helsinki}
    check: {http: /, every: 500ms, timeout: 3s, down: 500ms}
  db: {servers: {service: db, role: leader}}
sites: {berlin: 203.0.113.10, helsinki: 198.51.100.10}
dns:
  zone: ha.example.com
  key: file:sites.key
  dead_after: 3s
  names:
""" + "".join(f"    {name}: {NAME}\n" for name in NAMES)


class Shop:
    """A site's web server. It commits the number in a POST's path through the site's pool, and responds with the site's name."""

    def __init__(self, site: Site) -> None:
        self.site = site
        self.host, self.address = site.inside, site.inside.address
        self.server: ThreadingHTTPServer | None = None

    def commit(self, number: int) -> None:
        place = f"host={self.site.address} port=6432 user=shop dbname=postgres sslmode=require connect_timeout=3"
        with contextlib.closing(psycopg2.connect(place)) as connection, connection:
            connection.cursor().execute("insert into orders values (%s)", (number,))

    def start(self) -> None:
        site, commit = self.site, self.commit

        class Handler(BaseHTTPRequestHandler):
            timeout = 10

            def handle(self) -> None:
                with contextlib.suppress(OSError):
                    super().handle()

            def do_GET(self, status: int = 200) -> None:
                self.send_response(status)
                self.end_headers()
                self.wfile.write(site.name.encode())

            def do_POST(self) -> None:
                try:
                    commit(int(self.path[1:]))
                except psycopg2.Error:
                    self.do_GET(409)
                else:
                    self.do_GET()

            def log_message(self, *_: Any) -> None:
                pass

        class Server(ThreadingHTTPServer):
            def server_bind(self) -> None:
                """The usual one looks up the host's name."""
                socketserver.TCPServer.server_bind(self)

        def serve() -> None:
            # The handlers' threads inherit the namespace.
            enter(self.host.namespace)
            self.server = Server((self.address, PORT), Handler)
            self.server.serve_forever(0.1)

        threading.Thread(target=serve, daemon=True).start()
        wait_until(lambda: self.server, 20, "the web server")

    def stop(self) -> None:
        if self.server:
            self.server.shutdown()
            self.server.server_close()
            self.server = None


class Agency(SiteLab):
    """The agents run on machines, so those of `SiteLab` are never started."""

    def __init__(self) -> None:
        super().__init__(names={name: {} for name in NAMES})
        self.member_hosts = [self.berlin.hosts[0], self.helsinki.hosts[0], self.add("witness", "witness", 30)]
        self.shops = {site: Shop(site) for site in self.sites}
        self.machines: list[Machine] = []
        self.caches: list[Resolver] = []
        self.numbers = itertools.count()
        # The time of each acknowledged number.
        self.acknowledged: dict[int, float] = {}

    def boot(self, milliseconds: int = DELAY) -> None:
        """Three machines with the package, and this delay on each one's link. Both servers have a new database."""
        for host in self.member_hosts if milliseconds else []:
            delay(self, host.network, milliseconds)
        self.machines = [Machine(host, PACKAGES, [Volume(Path(host.directory) / "data.img", DATA)], package())
                         for host in self.member_hosts]

        def install(machine: Machine) -> None:
            machine.boot()
            if machine.name == "witness":
                machine.run("pg_dropcluster", "--stop", "15", "main", check=False)
            else:
                fill_cluster(machine)

        at_once(install, self.machines)

    def open(self) -> None:
        files = {"cluster.key": keygen(), "sites.key": self.key, "apply.key": keygen(), "afloat.yaml": CONFIGURATION}

        def configure(machine: Machine) -> None:
            for name, text in files.items():
                machine.run("sh", "-c", f"umask 077; cat > /etc/afloat/{name}", stdin=text)

        at_once(configure, self.machines)
        for shop in self.shops.values():
            shop.start()
        at_once(lambda machine: machine.run("systemctl", "enable", "--now", "afloat"), self.machines[:2])
        witness, public = self.machines[2], self.machines[0].path("/etc/afloat/apply.pub")
        wait_until(public.exists, 30, "apply.pub")
        witness.run("sh", "-ec", "cd /etc/afloat; rm apply.key; cat > apply.pub; systemctl enable --now afloat", stdin=public.read_text())
        self.caches = self.resolvers()
        leader, _ = self.calm()
        self.sql(leader, "create role shop login; create table orders (number int); grant all on orders to shop")

    def down(self) -> None:
        for shop in self.shops.values():
            shop.stop()
        super().down()

    def machine(self, site: Site) -> Machine:
        return self.machines[self.sites.index(site)]

    def sql(self, site: Site, text: str, check: bool = True) -> str:
        return self.machine(site).run("runuser", "-u", "postgres", "--", System.psql, "-qtAX", "-c", text, check=check).stdout.strip()

    @staticmethod
    def status(machine: Machine) -> str:
        return " ".join(machine.run("afloat", "status", check=False).stdout.split())

    def wait(self, condition: Callable[[], Any], what: str) -> None:
        try:
            wait_until(condition, 120, what, every=0.5)
        except AssertionError as error:
            script = "afloat status | head -n 30; afloat services; journalctl -u afloat -o cat | grep -v shop[1-9] | tail -n 25"
            said = [f"--- {one.name}\n{one.run('sh', '-c', script, check=False).stdout}" for one in self.machines if one.running()]
            raise AssertionError("\n".join([str(error), *said])) from None

    def calm(self) -> tuple[Site, Site]:
        """Waits for OK on all members. Returns the leader's site and the other one."""
        self.wait(lambda: all(self.status(one).startswith("OK") for one in self.machines), "status OK")
        is_berlin = self.sql(self.berlin, "select pg_is_in_recovery()") == "f"
        return (self.berlin, self.helsinki) if is_berlin else (self.helsinki, self.berlin)

    def resolve(self, cache: Resolver, name: str) -> list[str]:
        return values(cache.resolve(self.client, f"{name}.example.com", timeout=2))

    def wait_for_names(self, site: Site, names: Sequence[str] = NAMES) -> None:
        """Until each resolver has given the site's address for each name."""
        left = list(itertools.product(names, self.caches))

        def are_there() -> bool:
            while left and self.resolve(left[-1][1], left[-1][0]) == [site.address]:
                left.pop()
            return not left

        self.wait(are_there, f"all names at {site.name}")

    def wait_for_writes(self) -> None:
        wanted = len(self.acknowledged) + 10
        self.wait(lambda: len(self.acknowledged) >= wanted, "acknowledged writes")

    @contextlib.contextmanager
    def customers(self) -> Iterator[None]:
        """One writes through each resolver, and one keeps to each site whatever DNS says. At the end, no acknowledged write is lost."""
        done = threading.Event()

        def write(way: Resolver | Site) -> None:
            while not done.wait(0.2):
                number = next(self.numbers)
                client = way.inside if isinstance(way, Site) else self.client
                for address in [way.address] if isinstance(way, Site) else self.resolve(way, NAMES[number % len(NAMES)]):
                    if fetch(client, address, f"/{number}", body="").status == 200:
                        self.acknowledged[number] = time.monotonic()

        threads = [threading.Thread(target=write, args=(way,), daemon=True) for way in (*self.caches, *self.sites)]
        began = time.monotonic()
        for thread in threads:
            thread.start()
        try:
            self.wait_for_writes()
            yield
            self.wait_for_writes()
        finally:
            done.set()
            for thread in threads:
                thread.join(30)
        stored = {int(line) for line in self.sql(self.calm()[0], "select number from orders").split()}
        with invariant():
            assert set(self.acknowledged) <= stored
        times = sorted(at for at in self.acknowledged.values() if at > began)
        print(f"{len(times)} writes, none lost, longest pause {max(b - a for a, b in itertools.pairwise(times)):.1f} s")

    @contextlib.contextmanager
    def without_shop(self, site: Site) -> Iterator[None]:
        self.shops[site].stop()
        try:
            self.wait(lambda: all(f"site {site.name} is unhealthy" in self.status(one) for one in self.machines[:2]), "the failed checks")
            yield
        finally:
            self.shops[site].start()

    def assert_one_leader(self, leader: Site, other: Site) -> None:
        """During a cut between the sites: once the other site is promoted, the former leader acknowledges no write."""
        if self.sql(other, "select pg_is_in_recovery()", check=False) == "f":
            page = fetch(leader.inside, leader.address, f"/{next(self.numbers)}", body="")
            with invariant():
                assert (page.status, page.text) != (200, leader.name), "both sites have a primary that accepts writes"

    def stays_through(self, leader: Site, other: Site, *command: str, is_manual: bool = False) -> None:
        """Runs a command on the leader, and checks that the other site is never promoted. With manual failover no stall excuses that."""
        def promotions() -> int:
            return self.machine(other).run("journalctl", "-u", "afloat", "-o", "cat").stdout.count("this node is now the leader")

        before = promotions()
        self.machine(leader).run(*command, timeout=180)
        self.wait_for_writes()
        with invariant() if is_manual else contextlib.nullcontext():
            assert self.sql(other, "select pg_is_in_recovery()") == "t" and promotions() == before
        self.wait_for(leader.name, NAMES[0])

    # Events at the leader's site. Each method returns when the other site has taken over and the fault has ended.

    def move(self, leader: Site, other: Site) -> None:
        self.wait_for_names(leader)
        began = time.monotonic()
        said = self.machine(leader).run("afloat", "move", "db", self.machine(other).name, timeout=120).stdout.strip()
        moved = time.monotonic()
        self.wait_for_names(other)
        print(f"{said}; the command took {moved - began:.1f} s, and all resolvers had all names after {time.monotonic() - began:.1f} s")
        self.wait(lambda: leader.fetch().text == other.name, "the forwarding of a client with an old answer")

    def cut_power(self, leader: Site, other: Site) -> None:
        self.isolate(leader.name)
        self.machine(leader).cut_power()
        self.wait_for_names(other, NAMES[::20])
        self.wait_for_writes()
        self.heal()
        self.machine(leader).boot()
        said: list[str] = []

        def knows() -> bool:
            said.append(leader.says(NAMES[0]))
            return said[-1] == other.name

        self.wait(knows, "an answer of the restarted site")
        assert leader.name not in said

    def cut_off(self, leader: Site, other: Site) -> None:
        """Resolvers and clients still reach both sites."""
        self.cut_between(leader.name, other.name, "witness")
        self.wait(lambda: leader.says(NAMES[0]) == "SERVFAIL" and leader.fetch().status == 503, "the refusals of the cut-off site")
        self.wait_for_names(other)
        self.wait_for_writes()
        self.heal()


@contextlib.contextmanager
def opened(milliseconds: int = DELAY) -> Iterator[Agency]:
    """A running agency, with this delay on each member's link."""
    with Agency() as lab:
        lab.boot(milliseconds)
        lab.open()
        # The first connection also waits for ARP.
        lab.berlin.inside.connect(lab.helsinki.address, 80).close()
        began = time.monotonic()
        lab.berlin.inside.connect(lab.helsinki.address, 80).close()
        round_trip = (time.monotonic() - began) * 1000
        print(f"round trip {round_trip:.0f} ms")
        assert round_trip > 3 * milliseconds
        yield lab
