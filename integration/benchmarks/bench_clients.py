#!/usr/bin/python3
"""The cost of watching clients' handshakes: requests, new connections and a flood of SYNs, in turns with a pair that does not watch."""

import argparse
import contextlib
import re
import resource
import statistics
import subprocess
from concurrent.futures import ThreadPoolExecutor

from lab import Backend, Cluster, Lan, usage
from support.floods import forge_syns

LOADS = {"request": [], "new connection": ["-H", "Connection: close"]}
SECONDS, FLOOD_SECONDS = 2, 20


def start(stack: contextlib.ExitStack, paths: str, programs: str | None = None) -> Cluster:
    lan = stack.enter_context(Lan(nodes=2, backends=1))
    cluster = Cluster(lan, [Backend(lan.backends[0]).start()], heartbeat="100ms", cluster={"paths": paths},
                      extra=["balancer: {threads: 1}"])
    for agent in cluster.agents:
        agent.programs = programs or agent.programs
    stack.callback(cluster.stop)
    cluster.start().wait_for_service()
    return cluster


def microseconds(cluster: Cluster, options: list[str]) -> float:
    """The sender's core does the kernel's work for an arriving packet, so the client's CPU time counts too."""
    holder, before = cluster.holder(), sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    load = cluster.lan.client.start("wrk", "-t1", "-c32", f"-d{SECONDS}s", *options, f"http://{cluster.vip}/",
                                    stdout=subprocess.PIPE, text=True)
    share = usage.Usage.total(usage.measure([holder], SECONDS + 0.3)[holder.name].values()).cpu / 100
    (count,) = re.findall(r"(\d+) requests in", load.communicate()[0])
    return float(share * (SECONDS + 0.3) + sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before) / int(count) * 1e6


def flood(cluster: Cluster) -> str:
    def state() -> str:
        stall = next(one["worst_stall_ms"] for one in holder.query("members") if one["name"] == holder.name)
        return f"{usage.measure([holder], 0.1)[holder.name]['agent'].anonymous:.1f} MiB, worst stall {stall} ms"

    holder = cluster.holder()
    before = state()
    with ThreadPoolExecutor(1) as thread:
        sent = thread.submit(forge_syns, cluster.lan.client, "203.0.113", cluster.vip, 80, FLOOD_SECONDS, 0)
        cpu = usage.measure([holder], FLOOD_SECONDS)[holder.name]["agent"].cpu
    return (f"{sent.result() // FLOOD_SECONDS} SYNs/s, agent {cpu:.1f} %, the VIP {'stays' if cluster.holders() == [holder] else 'MOVES'}; "
            f"before {before}; after {state()}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--before", metavar="DIRECTORY", help="compare with these programs instead of `paths: off`")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        clusters = {"without": start(stack, "act" if options.before else "off", options.before), "watching": start(stack, "act")}
        for kind, words in LOADS.items():
            rounds = [[microseconds(cluster, words) for cluster in clusters.values()] for _ in range(options.rounds)]
            for name, costs in zip(clusters, zip(*rounds, strict=True), strict=True):
                print(f"{kind}, {name}: {statistics.median(costs):.1f} µs ({min(costs):.1f} to {max(costs):.1f})", flush=True)
        for name, cluster in [*clusters.items()] * 2:
            print(f"flood, {name}: {flood(cluster)}", flush=True)


if __name__ == "__main__":
    main()
