"""Small probes and changes of the lab's network, which the rows share."""

import contextlib
import errno
import socket
import subprocess
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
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


@contextlib.contextmanager
def filtering(namespace: str, family: str, hook: str, rules: Iterable[str]) -> Iterator[None]:
    nft = ["ip", "netns", "exec", namespace, "nft"]
    chain = "; ".join([f"type filter hook {hook} priority 0", *rules])
    subprocess.run([*nft, f"table {family} judge {{ chain judge {{ {chain}; }}; }}"], check=True)
    yield
    subprocess.run([*nft, f"delete table {family} judge"], check=True)
