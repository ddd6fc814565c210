"""Two servers of which the first gets into trouble, and their visitors. The same cell runs behind Afloat or HAProxy."""

import asyncio
import contextlib
import itertools
import random
import time
from collections.abc import AsyncIterator, Coroutine, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from lab import Agent, Host, wait_until
from lab.lan import enter

FAULTS = ("500", "502", "hang", "closed", "pages")
LOOK_ALIKES = ("stranger", "shared-page", "slow-reports", "long-polls", "cancelled-downloads")
POOLS = ("plain", "cookie", "source", "backup", "canary")
# The visitors, and their addresses.
CLIENTS = ((1, 1), (3, 3), (20, 20), (20, 1))
RESPONSE_TIMEOUT, SLOW, IMPATIENCE = 10, 8, 2
# Visitors come from these loopback addresses.
SOURCES = [f"127.1.{number}.{number}" for number in range(1, 60)]
MONITOR, STRANGER = "127.2.0.1", "127.3.0.1"


@dataclass(frozen=True)
class Cell:
    trouble: str
    pool: str
    visitors: int = 20
    addresses: int = 20
    rate: int = 6
    has_monitor: bool = False
    is_patient: bool = True

    def __str__(self) -> str:
        return (f"{self.trouble}, {self.pool}, {self.visitors} visitors at {self.addresses}, {self.rate}/s"
                f"{', monitor' * self.has_monitor}{', impatient' * (not self.is_patient)}")


def cells(troubles: tuple[str, ...]) -> list[Cell]:
    return [Cell(trouble, pool, *clients, rate, has_monitor, is_patient) for trouble, pool, clients, rate, has_monitor, is_patient
            in itertools.product(troubles, POOLS, CLIENTS, (1, 6, 50), (False, True), (False, True))]


@dataclass
class Site:
    cell: Cell
    port: int = 0
    server_ports: list[int] = field(default_factory=list)
    is_troubled: bool = False
    # Of the visitors' pages in the trouble.
    failed: int = 0
    total: int = 0
    # Visitors whose page came from another server than the one before.
    moved: int = 0
    # The heads of the balancer's own requests, by server.
    controls: tuple[list[str], list[str]] = field(default_factory=lambda: ([], []))
    _cookies: dict[int, str] = field(default_factory=dict)
    _homes: dict[int, bytes] = field(default_factory=dict)
    _sources: list[str] = field(default_factory=list)

    async def start_servers(self) -> list[asyncio.Server]:
        servers = [await asyncio.start_server(lambda reader, writer, n=n: self._serve(n, reader, writer),  # type: ignore[misc]
                                              "127.0.0.1", backlog=1024) for n in (0, 1)]
        self.server_ports = [one.sockets[0].getsockname()[1] for one in servers]
        return servers

    async def _serve(self, number: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError, EOFError, asyncio.CancelledError), contextlib.closing(writer):
            while head := (await reader.readuntil(b"\r\n\r\n")).decode():
                if "afloat-check" in head:
                    self.controls[number].append(head)
                target, trouble = head.split()[1], self.cell.trouble if self.is_troubled and number == 0 else ""
                if trouble == "closed":
                    return
                await asyncio.sleep(3 * RESPONSE_TIMEOUT if trouble == "hang" else SLOW if target == "/slow" else 0)
                is_bad = trouble in ("500", "502") or "fail=yes" in head or target == "/broken"
                is_bad |= (trouble == "pages" and not target.startswith("/file")) or (trouble == "sessions" and "session=" in head)
                is_bad |= (trouble == "other-paths" and target != "/") or (trouble == "start-page" and target == "/")
                status = 200 if not is_bad else 502 if trouble in ("502", "pages") else 500
                writer.write(f"HTTP/1.1 {status} X\r\nContent-Length: {1000 if target == '/download' else 1}\r\n\r\n{number}".encode())

    async def ask(self, target: str, source: str, cookie: str = "", seconds: float = 2 * RESPONSE_TIMEOUT) -> tuple[str, bytes]:
        """The head and the server's number; both are empty after a failure."""
        with contextlib.suppress(OSError, EOFError, TimeoutError):
            async with asyncio.timeout(seconds):
                reader, writer = await asyncio.open_connection("127.0.0.1", self.port, local_addr=(source, 0))
                with contextlib.closing(writer):
                    writer.write(f"GET {target} HTTP/1.1\r\nHost: shop.example\r\nCookie: session=1; {cookie}\r\n\r\n".encode())
                    return (await reader.readuntil(b"\r\n\r\n")).decode(), await reader.readexactly(1)
        return "", b""

    async def _visit(self, visitor: int, target: str) -> None:
        source, counts = self._sources[visitor % self.cell.addresses], self.is_troubled and target == "/page"
        seconds = 2 * RESPONSE_TIMEOUT if self.cell.is_patient else IMPATIENCE
        head, server = await self.ask(target, source, self._cookies.get(visitor, ""), seconds)
        for line in head.split("\r\n"):
            if line.lower().startswith("set-cookie:"):
                self._cookies[visitor] = line.split()[1].rstrip(";")
        is_good = head.startswith("HTTP/1.1 200")
        self.total += counts
        self.failed += counts and not is_good
        if is_good:
            self.moved += self.cell.pool != "plain" and self._homes.setdefault(visitor, server) != server
            self._homes[visitor] = server
        for _ in range(2 * (is_good and self.cell.trouble == "pages")):
            await self.ask("/file", source, self._cookies.get(visitor, ""))

    async def place_visitors(self) -> None:
        """The first visitor uses the first server. A quarter of a canary's addresses do, and otherwise half of them."""
        homes: dict[bytes, list[str]] = {b"0": [], b"1": []}
        for source in SOURCES:
            homes[(await self.ask("/page", source))[1]].append(source)
        every = 4 if self.cell.pool == "canary" else 2
        for number in range(self.cell.addresses):
            self._sources.append((homes[b"1" if number % every else b"0"] or homes[b"0"] or homes[b"1"]).pop())
        for visitor in range(self.cell.visitors):
            for _ in range(4):
                self._cookies.pop(visitor, None)
                self._homes.pop(visitor, None)
                await self._visit(visitor, "/page")
                if self._homes[visitor] == b"01"[visitor % 2:][:1]:
                    break

    def _targets(self, chance: random.Random) -> Iterator[str]:
        target, share = {"shared-page": ("/broken", 0.1), "slow-reports": ("/slow", 0.1), "long-polls": ("/slow", 0.33),
                         "cancelled-downloads": ("/download", 0.5), "start-page": ("/", 0.2)}.get(self.cell.trouble, ("", 0))
        while True:
            yield target if self.is_troubled and chance.random() < share else "/page"

    async def run(self, seconds: float, calm: float) -> None:
        """Visitors arrive at a steady rate, whether or not earlier ones still wait."""
        chance, began, cell = random.Random(str(self.cell)), time.monotonic(), self.cell
        async with asyncio.TaskGroup() as tasks:
            for step, target in zip(range(int((calm + seconds) * cell.rate)), self._targets(chance), strict=False):
                await asyncio.sleep(began + step / cell.rate - time.monotonic())
                self.is_troubled = step >= calm * cell.rate
                tasks.create_task(self._visit(chance.randrange(cell.visitors), target))
                if cell.has_monitor and step % cell.rate == 0:
                    tasks.create_task(self.ask("/file/healthz", MONITOR, seconds=IMPATIENCE))
                if cell.trouble == "stranger" and self.is_troubled:
                    source = STRANGER if cell.addresses == cell.visitors else self._sources[0]
                    tasks.create_task(self.ask("/page", source, f"{self._cookies.get(0, '')}; fail=yes"))


def afloat_configuration(sites: list[Site], passive: str = "") -> str:
    listeners, pools = ["listeners:"], ["pools:"]
    for number, site in enumerate(sites):
        first, second = (f"127.0.0.1:{port}" for port in site.server_ports)
        kind, keys = site.cell.pool, f"timeouts: {{response: {RESPONSE_TIMEOUT}s}}, passive: {{{passive}}}"
        target = f"routes: [{{split: {{p{number}: 25, stable{number}: 75}}}}]" if kind == "canary" else f"pool: p{number}"
        listeners.append(f'  l{number}: {{bind: ["127.0.0.1:{site.port}"], {target}}}')
        if kind == "canary":
            pools += [f"  p{number}: {{servers: {{s1: {first}}}, {keys}}}", f"  stable{number}: {{servers: {{s2: {second}}}, {keys}}}"]
        else:
            keys += f", affinity: {kind}" * (kind in ("cookie", "source"))
            pools.append(f"  p{number}: {{servers: {{s1: {first}, s2: {{address: {second}, backup: {kind == 'backup'}}}}}, {keys}}}")
    return "\n".join([*listeners, *pools, ""])


def haproxy_configuration(sites: list[Site]) -> str:
    text = (f"global\n nbthread 1\n maxconn 4000\ndefaults\n mode http\n timeout connect 3s\n timeout client 60s\n option redispatch\n"
            f" timeout server {RESPONSE_TIMEOUT}s\n default-server check rise 15 observe layer7 error-limit 5 on-error mark-down\n")
    for number, site in enumerate(sites):
        kind, (first, second) = site.cell.pool, site.server_ports
        line = {"cookie": "cookie S insert indirect", "source": "balance source", "canary": "balance source"}.get(kind, "")
        option = {"backup": "backup", "canary": "weight 3"}.get(kind, "")
        text += (f"listen l{number}\n bind 127.0.0.1:{site.port}\n {line}\n"
                 f" server s1 127.0.0.1:{first} cookie s1\n server s2 127.0.0.1:{second} cookie s2 {option}\n")
    return text


@contextlib.asynccontextmanager
async def behind_afloat(host: Host, sites: list[Site], passive: str = "") -> AsyncIterator[Agent]:
    """Call it in a thread of the host's namespace."""
    async with _serving(sites, 20_000):
        agent = Agent(host, f"node: {host.name}\nbalancer: {{threads: 1}}\n{afloat_configuration(sites, passive)}").start()

        def is_ready() -> bool:
            states = [server["state"] for pool in agent.query("pools") or [] for server in pool["servers"]]
            return bool(states) and set(states) <= {"up", "backup"}

        await asyncio.to_thread(wait_until, is_ready, 30, "the first checks")
        yield agent
        await asyncio.to_thread(agent.stop)


@contextlib.asynccontextmanager
async def behind_haproxy(host: Host, sites: list[Site]) -> AsyncIterator[None]:
    async with _serving(sites, 21_000):
        path = Path(host.directory, "haproxy.cfg")
        path.write_text(haproxy_configuration(sites))
        process = host.start("haproxy", "-db", "-f", str(path), log="haproxy.log")
        await asyncio.to_thread(wait_until, lambda: f":{sites[-1].port} " in host.run("ss", "-ltn").stdout, 30, "HAProxy")
        yield
        process.terminate()


@contextlib.asynccontextmanager
async def _serving(sites: list[Site], first_port: int) -> AsyncIterator[None]:
    servers = []
    for port, site in enumerate(sites, first_port):
        site.port = port
        servers += await site.start_servers()
    yield
    for server in servers:
        server.close()


async def run_all(sites: list[Site], seconds: float, calm: float = 3) -> None:
    for site in sites:
        await site.place_visitors()
    await asyncio.gather(*(site.run(seconds, calm) for site in sites))


def run_on(host: Host, work: Coroutine[None, None, None]) -> None:
    with ThreadPoolExecutor(1, initializer=enter, initargs=(host.namespace,)) as thread:
        thread.submit(asyncio.run, work).result()
