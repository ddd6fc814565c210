#!/usr/bin/python3
"""Cells of the table of ejection with real programs: Afloat beside HAProxy's `observe layer7`, for 120 s of trouble each."""

import argparse
import asyncio
import random
import sys

from lab import Host, Lan
from proxy.pools import troubled_site
from proxy.pools.troubled_site import Cell, Site

# Each of these once kept a broken server in use.
FIXED = [Cell("hang", "cookie", is_patient=False), Cell("hang", "backup", is_patient=False), Cell("502", "backup", 1, 1),
         Cell("502", "backup", rate=20), Cell("pages", "plain")]
# The first server's start page has a bug, which is no reason for a backup.
BUGGY = Cell("start-page", "backup")
# One process makes all the requests, so more cells at once would delay them.
LARGEST_RATE = 400
# The search for each visitor's server uses many addresses, which Afloat counts as served clients for 8 s.
CALM_SECONDS = 10


def batches(cells: list[Cell]) -> list[list[Cell]]:
    found: list[list[Cell]] = [[]]
    for cell in cells:
        if sum(one.rate for one in found[-1]) + cell.rate > LARGEST_RATE:
            found.append([])
        found[-1].append(cell)
    return found


async def measure(host: Host, ours: list[Site], theirs: list[Site], seconds: int, ejected: dict[str, str]) -> None:
    async with troubled_site.behind_afloat(host, ours) as agent, troubled_site.behind_haproxy(host, theirs):
        await troubled_site.run_all(ours + theirs, seconds, CALM_SECONDS)
        events = await asyncio.to_thread(agent.query, "events", "--limit", "1000")
        ejected |= {one["subject"].split("/")[0]: one["cause"] for one in events if one["kind"] in ("outlier_ejected", "server_down")}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--cells", type=int, default=40, help="seeded cells with a fault (default: %(default)s)")
    parser.add_argument("--look-alikes", type=int, default=10)
    parser.add_argument("--seconds", type=int, default=120)
    arguments = parser.parse_args()
    chance, wrong = random.Random(arguments.seed), 0
    cells = FIXED + chance.sample(troubled_site.cells(troubled_site.FAULTS), arguments.cells)
    cells += [BUGGY, *chance.sample(troubled_site.cells(troubled_site.LOOK_ALIKES), arguments.look_alikes)]
    print("Afloat  HAProxy  requests  cell")
    for batch in batches(cells):
        ours, theirs, ejected = list(map(Site, batch)), list(map(Site, batch)), dict[str, str]()
        with Lan(1, 0) as lan:
            # Closed connections would fill the range of ports, and each bind would then stall all cells.
            lan.nodes[0].run("sysctl", "net.ipv4.tcp_max_tw_buckets=0")
            troubled_site.run_on(lan.nodes[0], measure(lan.nodes[0], ours, theirs, arguments.seconds, ejected))
        for number, (own, peer) in enumerate(zip(ours, theirs, strict=True)):
            holds, remark = own.failed <= 1.2 * peer.failed + 10, ""
            if own.cell.trouble not in troubled_site.FAULTS:
                cause = ejected.get(f"p{number}") or ejected.get(f"stable{number}")
                holds = not own.failed and not own.moved and not cause
                remark = f" ({own.moved} visitors moved; ejection: {cause or 'none'})"
            wrong += not holds
            print(f"{own.failed:6}  {peer.failed:7}  {own.total:8}  {own.cell}{'' if holds else '  WRONG' + remark}", flush=True)
    print(f"{len(cells) - wrong} passed, {wrong} failed")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
