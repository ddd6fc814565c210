"""A crowd: one process that speaks the zone's protocol for up to 1,000 servers, each from its own address and with an agent's times.

IPv4 has too few documentation addresses, so a crowd needs `Zone(ipv6=True)`. Its addresses are routed to one host, where one
application answers on all of them. The process takes orders as lines on its input, and confirms each with a line.
"""

import heapq
import os
import random
import select
import socket
import subprocess
import sys
import time
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .lan import _ip
from .zone import PORT, Application, Zone
from .zone_wire import ALIVE, PATIENCE, Key, Line

NETWORK = "2001:db8:2::"
IP_FREEBIND = 15
JOINS_AT_ONCE = 48
# One process does the handshakes of all servers. With more at once, it would miss the deadline of each.
DIALS_PER_PASS = 48
# The seconds of ZoneTiming.swift.
REPORT, GREETING, CONNECTION_SILENCE, DIAL_SPREAD = 1, 5, 12, 2


def _name(number: int) -> str:
    return f"web-{number:04}"


class Crowd:
    """The servers web-0001 and so on. They have joined when this returns. A zone has room for one crowd."""

    def __init__(self, zone: Zone, count: int = 1000, labels: tuple[str, ...] = ("app",)) -> None:
        assert zone.lan.ipv6, "a crowd needs Zone(ipv6=True)"
        self.names = [_name(number + 1) for number in range(count)]
        self.host = zone.host("crowd")
        _ip([f"route add local {NETWORK}/64 dev lo"], self.host.namespace)
        _ip([f"route add {NETWORK}/64 via {self.host.address6}"], zone.lan.switch)
        self.application = Application(self.host)
        _, token = zone.invite(*labels)
        self.process = self.host.start(
            sys.executable, "-m", "lab.crowd", str(count), token, *map(zone.address, zone.lan.nodes),
            cwd=Path(__file__).parent.parent, log="crowd.log", stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        self.come_back()

    def vanish(self, count: int | None = None) -> None:
        """The agents of the first `count` servers end, or those of all. The application goes on."""
        self._order(f"vanish {count or len(self.names)}")

    def come_back(self, spread: float = DIAL_SPREAD) -> None:
        """The missing agents start. Each of their connections begins within `spread` seconds."""
        self._order(f"start {spread}")

    def _order(self, words: str) -> None:
        self.process.stdin.write(f"{words}\n".encode())
        assert self.process.stdout.readline(), "the crowd has ended: " + Path(self.host.directory, "crowd.log").read_text()


def _socket(number: int) -> socket.socket:
    made = socket.socket(socket.AF_INET6)
    made.setsockopt(socket.IPPROTO_IP, IP_FREEBIND, 1)
    made.bind((f"{NETWORK}{number}", 0))
    return made


class _Link:
    """One server's connection to one core member."""

    def __init__(self, loop: "_Loop", number: int, key: Key, member: str) -> None:
        self.loop, self.number, self.key, self.member = loop, number, key, member
        self.line: Line | None = None
        self.is_wanted = self.has_greeted = self.is_open = False
        self.deadline = self.due = 0.0
        # The clocks of machines differ, so their reports are spread over the second.
        self.phase = random.Random(number).random()

    def plan(self, due: float) -> None:
        self.due = due
        heapq.heappush(self.loop.timers, (due, id(self), self))

    def keep_time(self, now: float) -> None:
        if self.line is None:
            connection = _socket(self.number)
            self.line = Line(connection, self.key)
            connection.connect_ex((self.member, PORT))
            self.loop.by_descriptor[connection.fileno()] = self
            self.loop.poller.register(connection, select.EPOLLIN | select.EPOLLOUT | select.EPOLLET)
            self.deadline = now + GREETING
        elif now >= self.deadline:
            raise TimeoutError
        elif self.is_open:
            self.line.send(ALIVE)
        self.plan(min(self.deadline, now + REPORT - (now - self.phase) % REPORT))

    def advance(self, now: float) -> None:
        assert self.line
        if not self.has_greeted:
            if not self.line.advance_handshake():
                return
            self.has_greeted = True
            self.line.send(self.key.hello)
        while self.line.take() is not None:
            self.is_open = True
            self.deadline = now + CONNECTION_SILENCE

    def close(self, spread: float = DIAL_SPREAD) -> None:
        if self.line:
            self.line.close()
        self.line = None
        self.has_greeted = self.is_open = False
        self.plan(time.monotonic() + random.uniform(0, spread))


class _Loop:
    """The crowd's process."""

    def __init__(self, count: int, token: str, core: list[str]) -> None:
        def join(number: int) -> Key:
            connection = _socket(number)
            connection.settimeout(PATIENCE)
            connection.connect((core[number % len(core)], PORT))
            with Line(connection, Key.of_token(token)) as line:
                return line.join(_name(number))

        with ThreadPoolExecutor(JOINS_AT_ONCE) as threads:
            keys = list(threads.map(join, range(1, count + 1)))
        self.links = [_Link(self, number, key, member) for number, key in enumerate(keys, 1) for member in core]
        self.timers: list[tuple[float, int, _Link]] = []
        self.dials: deque[_Link] = deque()
        self.by_descriptor: dict[int, _Link] = {}
        self.poller = select.epoll()
        self.poller.register(0, select.EPOLLIN)

    def run(self) -> None:
        while True:
            patience = max(0, self.timers[0][0] - time.monotonic()) if self.timers else -1
            ready = dict(self.poller.poll(0 if self.dials else patience))
            work = [(self.by_descriptor[descriptor], _Link.advance) for descriptor in ready if descriptor != 0]
            while self.timers and self.timers[0][0] <= time.monotonic():
                due, _, link = heapq.heappop(self.timers)
                if link.is_wanted and due == link.due:
                    if link.line:
                        work.append((link, _Link.keep_time))
                    else:
                        self.dials.append(link)
            dials = [self.dials.popleft() for _ in range(min(DIALS_PER_PASS, len(self.dials)))]
            work += [(link, _Link.keep_time) for link in dials if link.is_wanted]
            for link, step in work:
                try:
                    step(link, time.monotonic())
                except OSError:
                    link.close()
            if 0 in ready:
                if not (words := os.read(0, 100).decode().split()):
                    return
                self.obey(words[0], float(words[1]))

    def obey(self, order: str, amount: float) -> None:
        for link in self.links:
            if order == "vanish" and link.number <= amount:
                link.is_wanted = False
                link.close()
            elif order == "start" and not link.is_wanted:
                link.is_wanted = True
                link.close(spread=amount)
        print("done", flush=True)


if __name__ == "__main__":
    _Loop(int(sys.argv[1]), sys.argv[2], sys.argv[3:]).run()
