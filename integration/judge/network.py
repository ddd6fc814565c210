"""Small probes and changes of the lab's network, which the rows share."""

import contextlib
import errno
import socket
import struct
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random
from typing import TypeVar

from lab import Host
from lab.lan import _ip, enter

Value = TypeVar("Value")
# The payload of an IPv4 echo that fills an Ethernet frame.
FULL_SIZE = 1472


def ip(host: Host, *commands: str) -> None:
    _ip(commands, host.namespace)


def inside(host: Host, work: Callable[[], Value]) -> Value:
    with ThreadPoolExecutor(1, initializer=enter, initargs=(host.namespace,)) as thread:
        return thread.submit(work).result()


def pings(host: Host, address: str, count: int = 1, size: int = 56) -> int:
    """The number of echoes that return."""
    inside(host, lambda: Path("/proc/sys/net/ipv4/ping_group_range").write_text("0 0"))
    family, protocol, request = (socket.AF_INET6, socket.IPPROTO_ICMPV6, 128) if ":" in address else (socket.AF_INET, 1, 8)
    echoes = 0
    with host.socket(socket.SOCK_DGRAM, family, protocol) as probe, contextlib.suppress(OSError):
        probe.settimeout(1)
        for _ in range(count):
            probe.sendto(bytes([request]) + bytes(7 + size), (address, 0))
        while echoes < count and probe.recv(2000):
            echoes += 1
    return echoes


def is_filtered(host: Host, address: str, port: int) -> bool:
    """Whether a firewall drops or rejects connections. A port without a listener responds with a reset instead."""
    with host.socket() as probe:
        probe.settimeout(1)
        return probe.connect_ex((address, port)) in (errno.EAGAIN, errno.EHOSTUNREACH)


def forge_syns(host: Host, network: str, address: str, port: int, seconds: float, rate: int = 500) -> int:
    """Sends SYNs from the lower half of a /24, where no host responds, and returns their number. A rate of 0 has no limit."""
    random, target = Random(1), socket.inet_aton(address)

    def packet() -> bytes:
        source = socket.inet_aton(f"{network}.{random.randrange(32, 128)}")
        segment = struct.pack("!HHIIBBH", random.randrange(1024, 65536), port, 1, 0, 0x50, 2, 512)
        total = sum(struct.unpack("!14H", source + target + struct.pack("!HH", 6, 20) + segment))
        return struct.pack("!BBHHHBBH4s4s", 0x45, 0, 40, 0, 0, 64, 6, 0, source, target) + segment + struct.pack("!HH", -total % 0xFFFF, 0)

    packets, sent = [packet() for _ in range(int(seconds * rate) or 50_000)], 0
    with host.socket(socket.SOCK_RAW, socket.AF_INET, socket.IPPROTO_RAW) as raw:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            sent += bool(raw.sendto(packets[sent % len(packets)], (address, 0)))
            if rate:
                time.sleep(1 / rate)
    return sent


@contextlib.contextmanager
def filtering(namespace: str, family: str, hook: str, rules: Iterable[str]) -> Iterator[None]:
    nft = ["ip", "netns", "exec", namespace, "nft"]
    chain = "; ".join([f"type filter hook {hook} priority 0", *rules])
    subprocess.run([*nft, f"table {family} judge {{ chain judge {{ {chain}; }}; }}"], check=True)
    yield
    subprocess.run([*nft, f"delete table {family} judge"], check=True)
