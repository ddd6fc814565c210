"""Debian's keepalived on nodes of the lab, and the client's view of its addresses."""

import contextlib
import itertools
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from lab import invariant
from lab.measure import AnswerWatch, Probe

WEB, MAIL, WEB6 = "192.0.2.100", "192.0.2.101", "2001:db8::100"
# The probe asks twice a millisecond. Lost probes are counted, since a busy machine loses none while an address stays on its node.
# A move between nodes loses them until the successor runs, so a test with a move needs a quiet machine.
PROBES_IN_10_MS = 20


def instance(number: int, address: str, priority: int, more: str = "") -> str:
    return (f"vrrp_instance i{number} {{\n interface eth0\n version 3\n advert_int 0.4\n virtual_router_id {number}\n"
            f" priority {priority}\n {more}\n virtual_ipaddress {{\n  {address}\n }}\n}}\n")


def start_keepalived(host: Any, text: str) -> Any:
    base = Path(host.directory, "keepalived")
    base.with_suffix(".conf").write_text(text)
    return host.start("keepalived", "-P", "-n", "-l", "-f", f"{base}.conf", "-p", f"{base}.pid", "-r", f"{base}.vrrp",
                      log="keepalived.log")


def copies(host: Any, address: str) -> list[str]:
    """The lines of `ip address` for this address, on any interface."""
    return list(host.run("ip", "-o", "address", "show", "to", address).stdout.splitlines())


@contextlib.contextmanager
def served(lan: Any, holders: dict[str, Sequence[Any]], exclusive: Sequence[str] = ()) -> Iterator[None]:
    """Meanwhile each address is answered without a gap, by these hosts in this order and by no other.

    A VIP with a quorum is `exclusive`: an answer of another host is a violation.
    """
    with contextlib.ExitStack() as stack:
        probes = {one: stack.enter_context(Probe(lan.client, one)) for one in holders}
        watches = {one: stack.enter_context(AnswerWatch(lan.client, one, lan.nodes, 0.004)) for one in holders if "." in one}
        time.sleep(0.3)
        yield
        time.sleep(0.3)
        for address, probe in probes.items():
            summary = probe.stop()
            print(address, probe.lines)
            assert summary["lost"] < PROBES_IN_10_MS, (address, probe.lines)
        for address, watch in watches.items():
            watch.stop()
            turns = [mac for mac, _ in itertools.groupby(answer[1] for answer in watch.answers())]
            with invariant():
                assert address not in exclusive or set(turns) <= {host.mac() for host in holders[address]}, address
            assert turns == [host.mac() for host in holders[address]], address
