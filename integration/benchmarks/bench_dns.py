#!/usr/bin/python3
"""The name server's answers per second beside Debian's gdnsd, and the cost of a killed site to clients behind real resolvers.

    bench_dns.py [--only answers killed] [--rounds 5] [--seconds 3] [--known 4] [--ipv6] [--json FILE]

answers: each server has one thread on core 0, and dnsperf has core 1, on one namespace's loopback. gdnsd answers from its failover
plugin. dnsperf may be the slower side, so the CPU per answer is the better comparison.

killed: every client has a resolver of its own, which knows the delegation and has not yet met the dead site. A time runs from the
client's first question to its first page, and leaves out a browser's patience with a dead address. A client repeats its question
each second. The clients with a cached answer got it just before the kill. Each resolver has asked `--known` questions in the zone
before, and takes its time-outs from them. The same run has an ideal pair of name servers: Debian's Knot at both sites, and the
survivor is told before the kill. Its times are the resolvers' own, which no name server can beat.

The exit status is 0 only if Afloat meets every bar.
"""

import argparse
import json
import os
import re
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import dns.tsigkeyring
import dns.update

from lab import sweep, wait_until
from lab.name_servers import KEY_NAME, RESOLVERS, NameServer, ask, exchange, status, values
from lab.site_watch import recover
from lab.sites import ZONE, SiteLab
from support.proxy.proxy_stage import Run, cpu_nanoseconds, interleave

ANSWERS_BAR = 50_000
UNCACHED_BAR = 2.0
# Knot Resolver keeps every record for at least 5 s.
TTL = 5
# `dead_after`, and with majority the pause between two active sites.
DETECTION = {"serve": 1.0, "majority": 1.4}
IDEAL = "ideal"
# Seconds from the kill to a client's first question.
MOMENTS = (0.0, 0.2, 0.5, 1.0, 2.0)
LIMIT = 20.0
GDNSD_PORT = 5353
GDNSD = """options => {{
  listen => [ {address}:{port} ], udp_threads => 1, tcp_threads => 1, run_dir => {folder}/run, state_dir => {folder}/state
}}
plugins => {{ simplefo => {{ www => {{ service_types => up, primary => {address}, secondary => {other} }} }} }}
"""
GDNSD_ZONE = """$TTL 3600
@ SOA ns-berlin hostmaster 1 3600 600 86400 5
@ NS ns-berlin
@ NS ns-helsinki
ns-berlin A {address}
ns-helsinki A {other}
www 5 DYNA simplefo!www
"""


def pin(pid: int, core: int) -> None:
    for task in os.listdir(f"/proc/{pid}/task"):
        os.sched_setaffinity(int(task), {core})


def start_gdnsd(lab: SiteLab) -> int:
    host = lab.berlin.agent.host
    folder = Path(host.directory, "gdnsd")
    (folder / "zones").mkdir(parents=True)
    words = {"folder": folder, "address": lab.berlin.address, "other": lab.helsinki.address, "port": GDNSD_PORT}
    (folder / "config").write_text(GDNSD.format(**words))
    (folder / "zones" / ZONE).write_text(GDNSD_ZONE.format(**words))
    process = host.start("gdnsd", "-c", str(folder), "start", log="gdnsd.log")
    wait_until(lambda: values(ask(host, lab.berlin.address, f"www.{ZONE}", port=GDNSD_PORT)) == [lab.berlin.address], 10, "gdnsd's answer")
    return int(process.pid)


def answers(rounds: int, seconds: float) -> tuple[bool, dict[str, list[Run]]]:
    with SiteLab(changes={"dns": {"rate_limit": "none"}}) as lab:
        host = lab.start().berlin.agent.host
        servers = {"afloat": (lab.berlin.agent.balancer, 53), "gdnsd": (start_gdnsd(lab), GDNSD_PORT)}
        questions = Path(host.directory, "questions")
        questions.write_text(f"www.{ZONE} A\n")
        for pid, _ in servers.values():
            pin(pid, 0)

        def run(name: str, seconds: float = seconds) -> Run:
            pid, port = servers[name]
            before = cpu_nanoseconds(pid)
            text = host.run("taskset", "-c", "1", "dnsperf", "-s", lab.berlin.address, "-p", str(port), "-d", str(questions), "-e",
                            "-l", str(seconds), "-t", "1", "-q", "100", timeout=seconds + 30).stdout
            spent = cpu_nanoseconds(pid) - before

            def figure(label: str) -> float:
                found = re.search(rf"{label}\s+([\d.]+)", text)
                return float(found[1]) if found else 0

            good = figure("NOERROR")
            if not good:
                raise RuntimeError(f"{name} gave no good answer: {text}")
            return {"per_second": good / figure(r"Run time \(s\):"), "cpu_us": spent / 1000 / good, "bad": figure("Queries sent:") - good}

        for name in servers:
            run(name, 0.5)
        runs = interleave(list(servers), rounds, run)
    print(f"Answers over UDP on one core: median (least to most) of {rounds} rounds of {seconds:g} s")
    for name, own in runs.items():
        rates, costs = sorted(one["per_second"] for one in own), sorted(one["cpu_us"] for one in own)
        print(f"  {name:7}{statistics.median(rates):9,.0f}/s ({rates[0]:,.0f} to {rates[-1]:,.0f})   "
              f"{statistics.median(costs):.2f} µs of CPU each ({costs[0]:.2f} to {costs[-1]:.2f})   "
              f"{sum(one['bad'] for one in own):.0f} lost or failed")
    ratio = statistics.median(ours["cpu_us"] / theirs["cpu_us"] for ours, theirs in zip(runs["afloat"], runs["gdnsd"], strict=True))
    met = statistics.median(one["per_second"] for one in runs["afloat"]) >= ANSWERS_BAR
    print(f"  CPU per answer is {ratio:.2f} times gdnsd's; the bar of {ANSWERS_BAR:,}/s is {'met' if met else 'MISSED'}", flush=True)
    return met, runs


@dataclass
class Sample:
    """`moment` is None for a client with a cached answer."""

    mode: str
    resolver: str
    moment: float | None
    seconds: float
    misled: bool
    stale: float


def start_ideal_servers(lab: SiteLab) -> NameServer:
    """Returns the survivor's. The agents only serve the pages."""
    records = [*(line for line in lab.delegation() if " CNAME " not in line), f"www {TTL} A {lab.berlin.address}"]
    servers = [NameServer("knot", site.agent.host, f"ns-berlin.{ZONE}.", {ZONE: records}) for site in lab.sites]
    for site, server in zip(lab.sites, servers, strict=True):
        server.start(*([site.address6] if isinstance(lab.settings["sites"][site.name], list) else []))
    return servers[1]


def tell_survivor(lab: SiteLab, server: NameServer) -> None:
    update = dns.update.UpdateMessage(ZONE, keyring=dns.tsigkeyring.from_text({KEY_NAME: server.secret}))
    update.replace("www", TTL, "A", lab.helsinki.address)
    exchange(lab.client, server.address, update.to_wire())
    assert lab.helsinki.says() == "helsinki"


def kill_once(mode: str, known: int, ipv6: bool) -> list[Sample]:
    changes = {"dns": {"port": "none"}} if mode == IDEAL else {}
    with SiteLab(when_split="serve" if mode == IDEAL else mode, names={"www": {"ttl": f"{TTL}s"}}, changes=changes, ipv6=ipv6) as lab:
        lab.start(wait=False)
        ideal = start_ideal_servers(lab) if mode == IDEAL else None
        clients = [(moment, resolver) for moment in (*MOMENTS, None) for resolver in lab.resolvers()]
        lab.start()
        for _, resolver in clients:
            for number in range(known):
                assert status(resolver.resolve(lab.client, f"absent{number}.{ZONE}")) == "NXDOMAIN", resolver.title
        for moment, resolver in clients:
            assert moment is not None or values(resolver.resolve(lab.client, "www.example.com")) == [lab.berlin.address]
        if ideal:
            tell_survivor(lab, ideal)
        # The site is dead to the world with this cut. Ending its processes takes longer, so the clients start before that.
        lab.isolate("berlin")
        killed = time.monotonic()
        with ThreadPoolExecutor(len(clients)) as pool:
            visits = [pool.submit(recover, lab, resolver, lab.berlin, killed + (moment or 0), limit=LIMIT) for moment, resolver in clients]
            lab.berlin.kill()
        return [Sample(mode, resolver.kind, moment, visit.result().seconds or LIMIT, visit.result().misled, visit.result().stale)
                for (moment, resolver), visit in zip(clients, visits, strict=True)]


def killed(rounds: int, known: int, ipv6: bool) -> tuple[bool, list[Sample]]:
    detections = {**DETECTION, IDEAL: DETECTION["serve"]}
    samples = [sample for _ in range(rounds) for mode in detections for sample in kill_once(mode, known, ipv6)]
    met = True
    for mode, detection in detections.items():
        title = "ideal name servers" if mode == IDEAL else f"when_split: {mode}"
        print(f"\nA killed site with {title}, TTL {TTL} s: seconds until a page, median and worst of {rounds} rounds")
        print(f"  {'client':28}" + "".join(f"{kind:>14}" for kind in RESOLVERS) + "   got the dead address   over the bar")
        for moment in (*MOMENTS, None):
            row = [one for one in samples if (one.mode, one.moment) == (mode, moment)]
            over = sum(one.seconds > (detection + TTL if moment is None else UNCACHED_BAR) for one in row)
            met &= mode == IDEAL or not over
            times = [[one.seconds for one in row if one.resolver == kind] for kind in RESOLVERS]
            print(f"  {'cached at the kill' if moment is None else f'asks {moment:.1f} s after the kill':28}"
                  + "".join(f"{statistics.median(own):8.2f}{max(own):6.2f}" for own in times)
                  + f"{f'{sum(one.misled for one in row)} of {len(row)}':>23}   {over}{'  MISSED' if over else ''}")
        cached = [one for one in samples if (one.mode, one.moment) == (mode, None)]
        late = sum(one.seconds > detection + TTL for one in cached)
        print(f"  caches gave the dead address for at most {max(one.stale for one in cached):.2f} s; "
              f"{late} of {len(cached)} pages came later than detection plus TTL, {detection + TTL:g} s")
    return met, samples


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=["answers", "killed"], default=["answers", "killed"])
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=3)
    parser.add_argument("--known", type=int, default=4)
    parser.add_argument("--ipv6", action="store_true", help="each site has an address of both families")
    parser.add_argument("--json", type=Path)
    options = parser.parse_args()
    sweep()
    verdicts: dict[str, bool] = {}
    results: dict[str, Any] = {}
    if "answers" in options.only:
        verdicts["answers"], results["answers"] = answers(options.rounds, options.seconds)
    if "killed" in options.only:
        verdicts["killed"], samples = killed(options.rounds, options.known, options.ipv6)
        results["killed"] = [asdict(sample) for sample in samples]
    if options.json:
        options.json.write_text(json.dumps(results, indent=1) + "\n")
    return 0 if all(verdicts.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
