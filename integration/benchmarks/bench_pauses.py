#!/usr/bin/python3
"""What the pauses of a virtual machine cost its open connections, and what a power cut costs new clients with the same settings.

    bench_pauses.py [--pauses 200] [--cuts 5] [--only vm none vm-fast] [--seed 1]

The holder is paused for 30 to 300 ms at a time, under each profile.
"""

import argparse
import contextlib
import random
import statistics
import time
from collections.abc import Iterator

from lab import sweep
from lab.pauses import broken_by_pause
from lab.steered import Steered, close

PROFILES = ("vm", "none", "vm-fast")


@contextlib.contextmanager
def running(name: str) -> Iterator[Steered]:
    lab = Steered(members=3, serve="holder", heartbeat=None, parts={"cluster": {"profile": name}})
    try:
        lab.up()
        lab.start()
        yield lab
    finally:
        lab.down()


def outage_of_power_cut(lab: Steered) -> float:
    """Milliseconds until a client of the holder gets a new connection. It tries every 5 ms."""
    holder = lab.holder()
    flows = lab.flows(40)
    close(flows)
    source = next(flow.source for flow in flows if flow.member == holder.name)
    lab.lan.pull_cable(holder.host)
    began = time.monotonic()
    while time.monotonic() < began + 10:
        with contextlib.suppress(ConnectionError):
            close([lab.flow(source, timeout=0.005)])
            return (time.monotonic() - began) * 1000
    raise AssertionError("no member served the client within 10 s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pauses", type=int, default=200)
    parser.add_argument("--cuts", type=int, default=5)
    parser.add_argument("--only", nargs="+", choices=PROFILES, default=PROFILES)
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    sweep()
    for name in options.only:
        lengths = random.Random(options.seed)
        with running(name) as lab:
            counts = [broken_by_pause(lab, lengths.uniform(0.03, 0.3)) for _ in range(options.pauses)]
        print(f"{name}: {sum(broken > 0 for broken, _ in counts)} of {len(counts)} pauses broke "
              f"{sum(broken for broken, _ in counts)} of {sum(total for _, total in counts)} connections", flush=True)
        assert name == "none" or not any(broken for broken, _ in counts), f"{name} must break no connection"
        outages = []
        for _ in range(options.cuts):
            with running(name) as lab:
                outages.append(outage_of_power_cut(lab))
        if outages:
            print(f"{name}: a power cut cost new clients {statistics.median(outages):.0f} ms (worst {max(outages):.0f})", flush=True)


if __name__ == "__main__":
    main()
