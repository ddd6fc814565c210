"""Steps that the tests and the proof of BGP share."""

import contextlib
import os
from typing import Any

from lab import wait_until
from lab.routed import DAEMONS, VIP, VIP6


def daemons(usual: str) -> list[str]:
    """`make test-all` has time for one daemon in some tests, and `make prove` runs both."""
    return list(DAEMONS) if os.environ.get("AFLOAT_ALL_DAEMONS") else [usual]


def is_served(network: Any, address: str, timeout: float = 1) -> bool:
    with contextlib.suppress(OSError), network.client.connect(address, 80, timeout=timeout) as connection:
        connection.sendall(b"GET / HTTP/1.1\r\nHost: lab\r\n\r\n")
        return bool(connection.recv(4096).startswith(b"HTTP/1.1 200"))
    return False


def wait_for_service(network: Any) -> None:
    wait_until(lambda: is_served(network, VIP), 30, "a response over IPv4", every=0.1)
    wait_until(lambda: is_served(network, VIP6), 30, "a response over IPv6", every=0.1)


def conditions(agent: Any) -> list[Any]:
    return list((agent.query("status") or {}).get("conditions", []))


def condition(agent: Any, code: str, containing: str = "") -> Any:
    def found() -> Any:
        return next((one for one in conditions(agent) if one["code"] == code and containing in one["message"]), None)

    with contextlib.suppress(AssertionError):
        return wait_until(found, 30, every=0.2)
    raise AssertionError(f"no {code} {containing} in:\n{agent.afloat('status').stdout}")


def wait_for_ok(agent: Any) -> None:
    with contextlib.suppress(AssertionError):
        wait_until(lambda: agent.afloat("status").returncode == 0, 30, every=0.2)
        return
    raise AssertionError(agent.afloat("status").stdout)
