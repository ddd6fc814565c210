#!/usr/bin/python3
"""The cost of an idle node of three: Afloat beside keepalived with HAProxy, at the same time and the same intervals.

    bench_idle.py [--seconds 20] [--rounds 3] [--settle 40] [--older DIR]

Afloat runs the README's cluster. Both systems send a heartbeat every 10 ms, and check one server on each node every 2 s.
Prints the CPU time and the wake-ups of each thread, as the mean of the nodes and the median of the rounds.
Exits with 1 if Afloat costs more than three times as much. --older adds a cluster of the programs in DIR.
"""

import argparse
import contextlib
import statistics
import sys
import time
from collections import defaultdict
from pathlib import Path

from bench_failover import KEEPALIVED
from lab import Backend, Cluster, Lan, executables, pki, sweep, wait_until
from lab.agent import VIP, keygen
from lab.lan import become_root
from support.idle_cost import Cost, measure

LARGEST_RATIO = 3
PEER = "keepalived with HAProxy"
README = ["listeners:", '  web: {bind: ["*:80"], pool: app}', "pools:", "  app:", "    servers: {members: yes, port: 8080}"]
HAPROXY = """
defaults
  mode http
  timeout connect 3s
  timeout client 30s
  timeout server 30s
listen web
  bind *:80
"""
# By node and program.
Processes = dict[tuple[str, str], int]


def start_afloat(lan: Lan, programs: str, stack: contextlib.ExitStack) -> Processes:
    cluster = Cluster(lan, cluster={"apply": "yes"}, extra=README)
    apply_key = keygen().encode()
    for agent in cluster.agents:
        agent.programs = programs
        pki.replace(Path(agent.directory, "apply.key"), apply_key, 0o600)
    stack.callback(cluster.stop)
    cluster.start().wait_for_service(timeout=60)
    wait_until(lambda: all(agent.elector and agent.balancer for agent in cluster.agents), 30, "the agents' children")
    return {(agent.name, name): pid for agent in cluster.agents
            for name, pid in (("agent", agent.pid), ("elector", agent.elector), ("balancer", agent.balancer))}


def start_peer(lan: Lan) -> Processes:
    found: Processes = {}
    servers = "".join(f"  server {node.name} {node.address}:8080 check inter 2s\n" for node in lan.nodes)
    for index, node in enumerate(lan.nodes):
        vrrp, proxy, pid = (Path(node.directory, name) for name in ("keepalived.conf", "haproxy.cfg", "keepalived.pid"))
        vrrp.write_text(KEEPALIVED.format(name=node.name, priority=150 - 20 * index, vip=VIP))
        proxy.write_text(HAPROXY + servers)
        found[node.name, "haproxy"] = node.start("haproxy", "-db", "-f", str(proxy), log="haproxy.log").pid
        command = ["keepalived", "-P", "-n", "-l", "-f", str(vrrp), "-p", str(pid), "-r", f"{pid}.vrrp"]
        found[node.name, "keepalived"] = node.start(*command, log="keepalived.log").pid
    wait_until(lambda: sum(node.has(VIP) for node in lan.nodes) == 1, 30, "a holder")
    for node in lan.nodes:
        child = Path(node.directory, "keepalived.pid.vrrp")
        found[node.name, "keepalived's VRRP"] = int(wait_until(lambda child=child: child.exists() and child.read_text(), 30, "VRRP"))
    return found


def report(system: str, rounds: list[dict[str, Cost]]) -> None:
    print(f"\n{system:40}{'% of a core':>12}{'wake-ups/s':>12}")
    for name in sorted({name for one in rounds for name in one}, key=lambda name: (name == "total", name)):
        costs = [one.get(name, Cost()) for one in rounds]
        cpu, wake_ups = statistics.median(cost.cpu for cost in costs), statistics.median(cost.wake_ups for cost in costs)
        if wake_ups:
            print(f"  {name:38}{cpu:12.3f}{wake_ups:12.1f}")


def play_round(systems: dict[str, Processes], seconds: float) -> dict[str, dict[str, Cost]]:
    """The mean of the nodes, by system and thread."""
    pids = {(system, node, program): pid for system, own in systems.items() for (node, program), pid in own.items()}
    means: dict[str, dict[str, Cost]] = {system: defaultdict(Cost) for system in systems}
    for (system, _, program), threads in measure(pids, seconds).items():
        for thread, cost in threads.items():
            for name in (f"{program}: {thread}", "total"):
                means[system][name] += Cost(cost.cpu / 3, cost.wake_ups / 3)
    return means


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=20)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--settle", type=float, default=40, help="seconds between the start and the first round")
    parser.add_argument("--older", metavar="DIR", help="the directory of earlier programs")
    options = parser.parse_args()
    become_root()
    sweep()
    programs = {"Afloat": executables()} | ({"older Afloat": str(Path(options.older).resolve())} if options.older else {})
    with contextlib.ExitStack() as stack:
        systems = {}
        for system in (*programs, PEER):
            lan = stack.enter_context(Lan(nodes=3))
            for node in lan.nodes:
                Backend(node).start()
            systems[system] = start_peer(lan) if system == PEER else start_afloat(lan, programs[system], stack)
        time.sleep(options.settle)
        rounds = [play_round(systems, options.seconds) for _ in range(options.rounds)]
    for system in systems:
        report(system, [one[system] for one in rounds])
    ratios = {system: [one[system]["total"].cpu / one[PEER]["total"].cpu for one in rounds] for system in programs}
    for system, own in ratios.items():
        print(f"\n{system} costs {statistics.median(own):.2f} times as much as {PEER} ({min(own):.2f} to {max(own):.2f})")
    if statistics.median(ratios["Afloat"]) > LARGEST_RATIO:
        sys.exit(f"an idle node must cost at most {LARGEST_RATIO} times as much")


if __name__ == "__main__":
    main()
