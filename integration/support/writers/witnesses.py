"""Clients that note their acknowledged writes, and a capture of the packets that reach the servers."""

import itertools
import struct
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from lab import Host, wait_until
from lab.lan import enter
from support.writers.databases import Galera, Redis, Write

# The kind of the clients that go through Afloat. Their keys begin with it, which tells their packets from all others.
POOLED = "pooled"
PAUSE = 0.05


class Client(threading.Thread):
    """Keeps one connection for as long as it works, as an application's pool does."""

    def __init__(self, host: Host, kind: str, via: str, database: Galera | Redis, connect: Callable[[], Write]) -> None:
        super().__init__(daemon=True)
        self.host, self.kind, self.via, self.database, self.connect = host, kind, via, database, connect
        self.acknowledged: list[tuple[float, str]] = []
        # When the write was sent, and when it failed.
        self.conflicts: list[tuple[float, float]] = []
        self.stopping = threading.Event()
        self.start()

    def run(self) -> None:
        enter(self.host.namespace)
        write, numbers = None, itertools.count()
        while not self.stopping.wait(PAUSE):
            key, sent = f"{self.kind}-{self.via}-{next(numbers)}", time.time()
            try:
                write = write or self.connect()
                sent = time.time()
                write(key)
                self.acknowledged.append((time.time(), key))
            except self.database.errors as error:
                if self.database.is_conflict(error):
                    self.conflicts.append((sent, time.time()))
                else:
                    write = None

    def has_written_since(self, moment: float) -> bool:
        return bool(self.acknowledged) and self.acknowledged[-1][0] > moment

    def longest_gap(self, began: float, ended: float) -> float:
        times = [began, *(at for at, _ in self.acknowledged if began < at < ended), ended]
        return max(later - earlier for earlier, later in itertools.pairwise(times))


@dataclass
class Flow:
    """One connection to a server, from its first write to its last."""

    server: str
    first: float
    last: float


class Wire:
    def __init__(self, hosts: list[Host], port: int) -> None:
        self.hosts = hosts
        self.captures = [
            host.start("tcpdump", "-i", "any", "-y", "LINUX_SLL", "-s", "256", "-Z", "root", "--immediate-mode", "-U",
                       "-w", str(self._file(host)), f"dst host {host.address} and tcp dst port {port} and tcp[13] & 8 != 0",
                       log="tcpdump.log") for host in hosts]
        wait_until(lambda: all(self._file(host).exists() for host in hosts), 20, "the captures")

    def _file(self, host: Host) -> Path:
        return Path(host.directory, "writes.pcap")

    def _packets(self, host: Host) -> Iterator[tuple[float, bytes]]:
        data, place = self._file(host).read_bytes(), 24
        while place + 16 <= len(data):
            seconds, microseconds, count, _ = struct.unpack_from("=IIII", data, place)
            yield seconds + microseconds / 1e6, data[place + 32 : place + 16 + count]
            place += 16 + count

    def flows(self) -> list[Flow]:
        """Of the clients that go through Afloat, by their beginning."""
        assert all(capture.poll() is None for capture in self.captures), "a capture has ended"
        flows: list[Flow] = []
        for host in self.hosts:
            # By source address and port, with the sequence number of the last segment.
            known: dict[bytes, tuple[Flow, int]] = {}
            for at, packet in self._packets(host):
                if POOLED.encode() not in packet:
                    continue
                source, sequence = packet[12:16] + packet[20:22], int.from_bytes(packet[24:28])
                flow, earlier = known.get(source, (None, 0))
                # A later connection may have the same port, but its sequence numbers are far off.
                if flow is None or (sequence - earlier) % 2**32 > 2**16:
                    flows.append(flow := Flow(host.name, at, at))
                flow.last, known[source] = at, (flow, sequence)
        return sorted(flows, key=lambda flow: flow.first)
