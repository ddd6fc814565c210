#!/usr/bin/python3
"""VIPs with `reach: bgp`: the time that a route takes to follow each event, beside its acceptance bar.

    bench_bgp.py [--rounds 7] [--only bird frr bfd-10 bfd-20 bfd-50 hold-3]

Three nodes have separate links to a BIRD router, and the default heartbeat. A client sends an ICMP echo every 0.5 ms in each family,
and a result is its longest outage. Two events have other measures: see `freeze` and `pause`.
"""

import argparse
import os
import random
import signal
import statistics
import time
from collections.abc import Callable
from typing import Any

from lab import Probe, sweep, wait_until
from lab.routed import FAMILIES, VIP, VIP6, RoutedCluster, RoutedNetwork, frozen, processes
from lab.zone import succeeded

PAUSE_SECONDS = 1.2
Event = Callable[[RoutedCluster, Any, list[Probe]], list[float]]


def outage(cluster: RoutedCluster, holder: Any, probes: list[Probe]) -> list[float]:
    # Polling the router would compete with the failover for the processor.
    time.sleep(0.3)
    cluster.announcer(other_than=holder)
    for address in (VIP, VIP6):
        cluster.lan.client.run("ping", "-c", "1", "-w", "5", address)
    return [float(probe.outage_after(0, settle=0.3)) for probe in probes]


def answered_again(probe: Probe, since: float) -> float:
    """Milliseconds from `since` to the end of the last outage."""
    wait_until(lambda: probe.outages(since), 30, "the end of the outage")
    time.sleep(0.5)
    return float(probe.outages(since)[-1]["until"] - since) * 1000


def move(cluster: RoutedCluster, holder: Any, probes: list[Probe]) -> list[float]:
    succeeded(holder.afloat("move", "web", "n2"))
    return outage(cluster, holder, probes)


def kill_elector(cluster: RoutedCluster, holder: Any, probes: list[Probe]) -> list[float]:
    os.kill(holder.elector, signal.SIGKILL)
    return outage(cluster, holder, probes)


def freeze(cluster: RoutedCluster, holder: Any, probes: list[Probe]) -> list[float]:
    """From the freeze until the router has dropped the frozen node's route. Clients are back sooner if it prefers the successor's."""
    with frozen(processes(holder)):
        began = time.monotonic()
        names = [session.name for session in holder.host.sessions]
        times: dict[str, float] = {}

        def are_withdrawn() -> bool:
            for name in set(names) - {name for _, name in cluster.lan.routes()}:
                times.setdefault(name, (time.monotonic() - began) * 1000)
            return len(times) == len(names)

        wait_until(are_withdrawn, 30, "the withdrawal", every=0.01)
        return [times[name] for name in names]


def pause(cluster: RoutedCluster, holder: Any, probes: list[Probe]) -> list[float]:
    """From the end of the pause until the client gets responses."""
    electors = [agent.elector for agent in cluster.agents]
    with frozen([pid for agent in cluster.agents for pid in processes(agent)]):
        time.sleep(PAUSE_SECONDS)
        ended = time.time()
    result = [answered_again(probe, ended) for probe in probes]
    assert [agent.elector for agent in cluster.agents] == electors, "the pause killed an elector"
    return result


def silence(cluster: RoutedCluster, holder: Any, probes: list[Probe]) -> list[float]:
    cluster.lan.silence(holder.host)
    result = outage(cluster, holder, probes)
    cluster.lan.restore(holder.host)
    return result


# The daemon, the network's options, and the events with their bars in milliseconds.
SETUPS: dict[str, tuple[str, dict[str, int], dict[Event, int]]] = {
    "bird": ("bird", {}, {move: 10, freeze: 1200, pause: 200, kill_elector: 50}),
    "frr": ("frr", {}, {move: 150, kill_elector: 150}),
    **{f"bfd-{interval}": ("bird", {"bfd": interval}, {silence: 3 * interval + 30}) for interval in (10, 20, 50)},
    "hold-3": ("bird", {"hold": 3}, {silence: 3100}),
}


def measure(cluster: RoutedCluster, event: Event) -> list[float]:
    """Every event starts on n1. That is the worst case, because the router prefers n1's route for as long as it has it."""
    holder = cluster.agents[0]

    def is_prepared() -> bool:
        cluster.lan.wait_for_sessions()
        if cluster.roles()[0] is holder:
            return True
        # A stall of the machine can end a fast BFD session, and so undo this move.
        print(holder.afloat("move", "web", holder.name).stderr, end="")
        return False

    wait_until(is_prepared, 120, "the VIP on n1")
    with Probe(cluster.lan.client, VIP) as probe, Probe(cluster.lan.client, VIP6) as probe6:
        # The event must not be in phase with any timer.
        time.sleep(random.uniform(0.2, 1.2))
        return event(cluster, holder, [probe, probe6])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--only", nargs="+", choices=SETUPS, default=list(SETUPS))
    arguments = parser.parse_args()
    sweep()
    for name in arguments.only:
        daemon, options, bars = SETUPS[name]
        with RoutedNetwork(backends=0, **options) as network:
            cluster = RoutedCluster(network, daemon)
            cluster.start_daemons()
            cluster.start()
            for event, bar in bars.items():
                rounds = [measure(cluster, event) for _ in range(arguments.rounds)]
                for family, times in zip(FAMILIES, zip(*rounds, strict=True), strict=True):
                    median = statistics.median(times)
                    print(f"{name:8}{event.__name__:14}IPv{family} median {median:7.1f} ms, range {min(times):.1f}–{max(times):.1f}, "
                          f"bar {bar}: {'met' if median <= bar else 'MISSED'}", flush=True)


if __name__ == "__main__":
    main()
