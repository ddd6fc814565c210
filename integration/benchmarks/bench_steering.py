#!/usr/bin/python3
"""CPU that direct mode and the tunnel add, beside HAProxy and nftables DNAT, in interleaved rounds. Exits 1 if a bar is missed.

The kernel handles a packet in its sender's time. So a path costs the CPU of client, proxy and server, which share one core.
"Added" is the cost beyond the same traffic to a plain server's own address.

A path that slows only the client's sends makes the server preempt the client, and those context switches count as its cost.
--batch turns that preemption off for all paths, which leaves the cost of the packets alone. The bars apply without it.
"""

import argparse
import os
import random
import statistics
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from lab import Host, sweep, tool, wait_until
from lab.steered import DIRECT, Steered

# The members' own server. The VIP has no listener on this port, so the holder accepts its connections.
OWN = 7003
KINDS = {"ping": "µs per round trip", "up": "s per GiB uploaded", "down": "s per GiB downloaded"}
# As a fraction of the CPU that HAProxy adds.
BARS = {("ping", "direct"): 0.35, ("ping", "tunnel"): 0.6, ("up", "direct"): 0.2, ("down", "direct"): 0.2}
LOCAL, UNRELATED = "VIP on the holder", "holder's own address"


def pinned(host: Host, *command: object, **options: Any) -> Any:
    return host.start("taskset", "-c", str(max(os.sched_getaffinity(0))), *map(str, command), **options)


def listening(host: Host, *command: object) -> Any:
    process = pinned(host, *command)
    wait_until(lambda: host.run("ss", "-Hltn").stdout, 20, f"a server on {host.name}")
    return process


class Route:
    """Connections of each kind along one path. `serving` are the processes at its far end."""

    def __init__(self, client: Host, address: str, port: int, *serving: Any) -> None:
        self.serving = serving
        self.loads = {kind: pinned(client, tool("bursts"), kind, address, port, 32 if kind == "ping" else 1, 200,
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) for kind in KINDS}
        for kind in KINDS:
            self.cost(kind)

    def stop_preempting(self) -> None:
        for process in (*self.loads.values(), *self.serving):
            os.sched_setscheduler(process.pid, os.SCHED_BATCH, os.sched_param(0))

    def cost(self, kind: str) -> float:
        load = self.loads[kind]
        files = [file for one in (load, *self.serving) for file in Path(f"/proc/{one.pid}/task").glob("*/schedstat")]
        before = sum(int(file.read_text().split()[0]) for file in files)
        load.stdin.write(b"\n")
        amount = int(load.stdout.readline())
        time.sleep(0.02)
        spent = sum(int(file.read_text().split()[0]) for file in files) - before
        return spent / amount * (1e-3 if kind == "ping" else 2**30 / 1e9)


def routes(lab: Steered, ipv6: bool) -> dict[str, Route]:
    at = {host.name: host.address6 if ipv6 else host.address for host in lab.lan.nodes + lab.lan.backends}
    vip, family = lab.vips[ipv6], "ip6" if ipv6 else "ip"
    client, (n1, n2), (plain, proxy, nat) = lab.router, lab.lan.nodes, lab.lan.backends
    server, first, second = (listening(host, tool("bursts"), "serve", "::", DIRECT if host is plain else OWN)
                             for host in (plain, n1, n2))
    file = Path(proxy.directory, "haproxy.cfg")
    file.write_text("global\n nbthread 1\n maxconn 1000\n tune.bufsize 262144\n"
                    "listen tcp\n mode tcp\n timeout connect 3s\n timeout client 1h\n timeout server 1h\n"
                    f" bind {at[proxy.name]}:{DIRECT}\n server plain {at[plain.name]}:{DIRECT}\n")
    haproxy = listening(proxy, "/usr/sbin/haproxy", "-db", "-f", file)
    nat.run("sysctl", "net.ipv4.ip_forward=1", "net.ipv4.conf.all.send_redirects=0", "net.ipv4.conf.eth0.send_redirects=0")
    nat.run("sysctl", "net.ipv6.conf.all.forwarding=1")
    nat.run("nft", "table ip6 quiet { chain out { type filter hook output priority 0; icmpv6 type nd-redirect drop; }; }")
    nat.run("nft", f"table {family} lab {{ chain before {{ type nat hook prerouting priority -100; tcp dport {DIRECT}"
                   f" dnat to {at[plain.name]}; }}; chain after {{ type nat hook postrouting priority 100; masquerade; }}; }}")
    lab.cluster.start()
    lab.settle()
    # After the second move, every segment of these connections is offered to n2.
    lab.move(lab.cluster["n2"])
    tunnel = Route(client, vip, OWN, second)
    lab.move(lab.cluster["n1"])
    return {"plain": Route(client, at[plain.name], DIRECT, server), "direct": Route(client, vip, DIRECT, server), "tunnel": tunnel,
            "nftables DNAT": Route(client, at[nat.name], DIRECT, server), "HAProxy": Route(client, at[proxy.name], DIRECT, server, haproxy),
            LOCAL: Route(client, vip, OWN, first), UNRELATED: Route(client, at[n1.name], OWN, first)}


def compare(paths: dict[str, Route], kind: str, count: int) -> bool:
    rounds = [{name: paths[name].cost(kind) for name in random.sample(list(paths), len(paths))} for _ in range(count)]
    added = {name: statistics.quantiles(one[name] - one["plain"] for one in rounds) for name in paths if name != "plain"}
    print(f"{KINDS[kind]}: plain {statistics.median(one['plain'] for one in rounds):.3f}; added, as median and quartiles:")
    assert added["HAProxy"][1] > 0, "the machine is too busy for this measurement"
    is_met = True
    for name, (low, median, high) in added.items():
        ratio, note = median / added["HAProxy"][1], ""
        if bar := BARS.get((kind, name)):
            is_met &= ratio <= bar
            note = f"; bar {bar}: {'met' if ratio <= bar else 'MISSED'}"
        elif kind == "ping" and name in (LOCAL, UNRELATED):
            note = f"; {1000 * median / 2:.0f} ns per packet"
        print(f"  {name:22}{median:7.3f} ({low:6.3f} to {high:6.3f})  {ratio:5.2f} of HAProxy's{note}", flush=True)
    return is_met


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=21)
    parser.add_argument("--ipv6", action="store_true", help="of the clients; the tunnel runs over IPv4")
    parser.add_argument("--batch", action="store_true", help="run clients, servers and HAProxy with SCHED_BATCH")
    options = parser.parse_args()
    sweep()
    lab = Steered(members=2, servers=3, direct=["b1"], heartbeat="200ms")
    lab.direct_pools = ["tcp6" if options.ipv6 else "tcp4"]
    try:
        lab.up()
        paths = routes(lab, options.ipv6)
        for path in paths.values() if options.batch else []:
            path.stop_preempting()
        results = [compare(paths, kind, options.rounds) for kind in KINDS]
        assert lab.holder().name == "n1", "the VIP moved during the measurement"
    finally:
        lab.down()
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
