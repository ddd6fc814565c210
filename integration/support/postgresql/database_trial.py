"""One fault on a database that clients write to and read from: strike, wait for service, mend, judge."""

from __future__ import annotations

import json
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab import wait_until
from lab.database import VIP, System
from support.postgresql.database_faults import FAULTS
from support.postgresql.database_judge import RANGE, Read, Verdict, Write, judge, longest_gap

PROGRAM = Path(__file__).with_name("database_client.py")


class ClientHost:
    """Writers and a reader on one host of the lab. On a member, they prefer that member's own database."""

    def __init__(self, host: Any, first: int, is_member: bool = False) -> None:
        self.host = host
        self._told = Path(host.directory) / f"judged-{first}.jsonl"
        with open(self._told, "wb") as told:
            self._process = host.start("/usr/bin/python3", str(PROGRAM), VIP, str(first), *[host.address] * is_member, stdout=told)
        self._read_until = 0
        self.writes: list[Write] = []
        self.reads: list[Read] = []
        # When it was held up by other work on the lab's machine, and for how many seconds.
        self.delays: list[tuple[float, float]] = []

    def listen(self) -> None:
        """Takes in what the program has told since the last time."""
        with open(self._told, "rb") as told:
            told.seek(self._read_until)
            for line in told:
                if not line.endswith(b"\n"):
                    break
                self._read_until += len(line)
                one = json.loads(line)
                if "write" in one:
                    self.writes.append(Write(number=one.pop("write"), **one))
                elif "late" in one:
                    self.delays.append((one["ended"], one["late"]))
                else:
                    self.reads.append(Read(frozenset(one.pop("read")), **one))

    def served_within(self, seconds: float) -> bool:
        """Whether a write was acknowledged in the last `seconds`."""
        self.listen()
        newest = max((write.ended for write in self.writes[-100:] if write.result == "acknowledged"), default=0.0)
        return time.time() - newest < seconds

    def stop(self) -> None:
        self._process.terminate()
        self._process.wait(10)
        self.listen()


@dataclass
class Outcome:
    """Times are in seconds."""

    fault: str
    # The longest time without an acknowledged write before anything was mended, or with it where nothing else helped.
    outage: float
    needed_mending: bool
    # The longest such time while the cluster became whole again.
    at_return: float
    # The longest time for which the client was held up by other work on the lab's machine.
    held_up: float
    moved: bool
    verdict: Verdict


class Trials:
    """Fault after fault on one system. What was acknowledged in one trial has to be there after the later ones too."""

    def __init__(self, system: System) -> None:
        self.system = system
        self._writes: list[Write] = []
        self._count = 0

    def run(self, fault: str) -> Outcome:
        system = self.system
        leader = system.wait_until_calm()
        clients = [ClientHost(host, (self._count + place + 1) * RANGE) for place, host in enumerate(system.lan.clients)]
        self._count += len(clients)
        judged = clients[0]
        try:
            wait_until(lambda: all(client.served_within(0.5) for client in clients), 20, "writes before the fault")
            time.sleep(1)
            struck = time.time()
            mend = FAULTS[fault][1](system, leader)
            try:
                served = self._wait_for_service(judged, struck)
                mending = time.time()
            finally:
                mend()
            successor = system.wait_until_calm()
            wait_until(lambda: judged.served_within(0.5), 60, "writes after all was mended")
        finally:
            for client in clients:
                client.stop()
        end = time.time()
        return Outcome(
            fault=fault,
            outage=longest_gap(judged.writes, struck, mending if served else end),
            needed_mending=not served,
            at_return=longest_gap(judged.writes, mending, end) if served else 0.0,
            held_up=max((late for ended, late in judged.delays if ended > struck), default=0.0),
            moved=successor is not leader,
            verdict=self._judge(clients, successor))

    def _wait_for_service(self, client: ClientHost, struck: float) -> bool:
        """Until every consequence must have shown, and writes are acknowledged. Whether they are."""
        noticed = struck + self.system.notices_within
        limit = max(noticed, time.time()) + 45
        while time.time() < limit:
            if time.time() > noticed and client.served_within(0.5):
                return True
            time.sleep(0.1)
        return False

    def _judge(self, clients: list[ClientHost], leader: Any) -> Verdict:
        rows = [int(row) for row in self.system.sql(leader, "select number from judged").split()]
        earlier = judge(self._writes, [], rows)
        fresh = [write for client in clients for write in client.writes]
        verdict = judge(fresh, [read for client in clients for read in client.reads], rows)
        verdict.lost += earlier.lost
        # Each lost write is counted once.
        there = set(rows)
        self._writes = [write for write in [*self._writes, *fresh] if write.number in there]
        return verdict
