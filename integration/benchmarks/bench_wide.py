#!/usr/bin/python3
"""CPU time of every feature of the balancer beside HAProxy and nginx, sorted by Afloat's ratio to the cheapest peer.

    bench_wide.py [--only NAME …] [--rounds 5] [--seconds 0.25] [--nginx PATH] [--older DIR] [--json FILE] [--profile NAME] [--list]

Each proxy has one thread on core 0. The client (load_client.c) shares core 1 with the server (origin.c). An operation is a request,
a connection, an event, or a message with its echo. A ratio is the median of the rounds' ratios, and the worst peer's ratio counts.
The status is 1 if a workload fails or exceeds its limit, or if the median of the whole table exceeds 0.8.
"""

import argparse
import fnmatch
import json
import os
import shutil
import statistics
import subprocess
import sys
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from benchmarks import wide_connections, wide_http, wide_routes, wide_streams
from benchmarks.bench_tls import Proxy
from benchmarks.wide_model import Setup, Workload
from benchmarks.wide_stage import Stage
from lab import Lan, sweep
from support.proxy.proxy_stage import Run, cost, interleave, peer_versions, raise_descriptor_limit

WORKLOADS = {workload.name: workload for part in (wide_http, wide_connections, wide_streams, wide_routes) for workload in part.WORKLOADS}
MEDIAN_LIMIT = 0.8
# The warm-up must open a connection to every server. Both are shares of a run.
WARM_UP, LARGE_POOL_WARM_UP = 0.5, 4
PROFILE_SECONDS = 3
PROFILE_SYMBOLS = 40


@dataclass(frozen=True)
class Result:
    workload: Workload
    runs: dict[str, list[Run]]

    @property
    def microseconds(self) -> float:
        return statistics.median(cost(run, per_gib=False) for run in self.runs["afloat"])

    @property
    def ratios(self) -> dict[str, float]:
        return {system: statistics.median(cost(ours, False) / cost(theirs, False)
                                          for ours, theirs in zip(self.runs["afloat"], runs, strict=True))
                for system, runs in self.runs.items() if system != "afloat"}

    @property
    def ratio(self) -> float:
        """The ratio to the cheapest peer."""
        return max(ratio for system, ratio in self.ratios.items() if system != "older")

    @property
    def is_missed(self) -> bool:
        return self.workload.limit is not None and self.ratio > self.workload.limit


def measure(stage: Stage, workload: Workload, proxies: dict[str, Proxy], rounds: int, seconds: float) -> Result:
    for system, proxy in proxies.items():
        stage.run(workload, system, proxy, seconds * (LARGE_POOL_WARM_UP if workload.setup.servers > Setup.servers else WARM_UP))
        stage.verify_refusal(workload, system, proxy)
    return Result(workload, interleave(list(proxies), rounds, lambda system: stage.run(workload, system, proxies[system], seconds)))


def measure_all(stage: Stage, workloads: list[Workload], rounds: int, seconds: float) -> tuple[list[Result], dict[str, str]]:
    """The results, and the errors of the failed workloads by name. A failure may damage a proxy, so the next workload gets new ones."""
    groups: dict[Setup, list[Workload]] = {}
    for workload in workloads:
        groups.setdefault(workload.setup, []).append(workload)
    results: list[Result] = []
    errors: dict[str, str] = {}

    def report(text: str) -> None:
        print(f"{len(results) + len(errors)}/{len(workloads)} {text}", file=sys.stderr, flush=True)

    for setup, waiting in groups.items():
        while waiting:
            workload = waiting.pop(0)
            try:
                with stage.proxies(setup) as proxies:
                    while True:
                        results.append(measure(stage, workload, proxies, rounds, seconds))
                        report(f"{workload.name} {results[-1].ratio:.2f}")
                        if not waiting:
                            break
                        workload = waiting.pop(0)
            # The lab's `wait_until` raises AssertionError.
            except (RuntimeError, AssertionError, subprocess.TimeoutExpired) as error:
                errors[workload.name] = str(error)
                report(f"{workload.name} FAILED: {error}")
    return sorted(results, key=lambda result: -result.ratio), errors


def print_table(results: list[Result]) -> None:
    systems = [system for system in ("haproxy", "nginx", "nginx2", "older") if any(system in result.runs for result in results)]
    print(f"\n{'name':22}{'workload':44}{'µs':>8}{'cheapest':>10}" + "".join(f"{system:>9}" for system in systems))
    for result in results:
        cells = "".join(f"{result.ratios[system]:9.2f}" if system in result.runs else f"{'–':>9}" for system in systems)
        verdict = "  MISSED" if result.is_missed else "  exempt" if result.workload.limit is None else ""
        print(f"{result.workload.name:22}{result.workload.title:44}{result.microseconds:8.1f}{result.ratio:10.2f}{cells}{verdict}")


def profile(stage: Stage, workload: Workload, seconds: float) -> None:
    data = str(stage.directory / "perf.data")
    with stage.proxies(workload.setup) as proxies:
        proxy = proxies["afloat"]
        stage.run(workload, "afloat", proxy, seconds * WARM_UP)
        # perf records for as long as its command runs: from the empty line until the end of the input.
        perf = stage.host.start("perf", "record", "-q", "-N", "-e", "cpu-clock", "-o", data, "-p", str(proxy.pid), "sh", "-c", "echo; cat",
                                stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        if not perf.stdout.readline():
            raise RuntimeError("perf could not record the balancer (see above)")
        run = stage.run(workload, "afloat", proxy, seconds)
        perf.communicate(timeout=60)
    report = subprocess.run(["perf", "report", "-q", "-i", data, "--stdio", "--sort", "dso,symbol", "-F", "sample,dso,symbol", "-t", "\t"],
                            stdout=subprocess.PIPE, text=True, check=True).stdout
    if shutil.which("swift"):
        report = subprocess.run(["swift", "demangle", "--simplified"], input=report, stdout=subprocess.PIPE, text=True, check=True).stdout
    rows = [[cell.strip() for cell in line.split("\t")[:3]] for line in report.splitlines() if line.count("\t") >= 2]
    symbols = Counter({(file, symbol[4:]): int(samples) for samples, file, symbol in rows})
    parts: Counter[str] = Counter()
    for (file, _), samples in symbols.items():
        parts["kernel" if file.startswith("[kernel") else "own code" if file.startswith("afloat") else file] += samples
    print(f"\n{workload.title}: {cost(run, per_gib=False):.1f} µs")
    print(", ".join(f"{part} {samples / parts.total():.1%}" for part, samples in parts.most_common()))
    for (file, symbol), samples in symbols.most_common(PROFILE_SYMBOLS):
        print(f"{samples / parts.total():6.1%}  {file:24} {symbol[:100]}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", metavar="NAME", default=["*"], help="names from --list, or patterns such as 'grpc-*'")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, help=f"of each run: 0.25, or {PROFILE_SECONDS} with --profile")
    parser.add_argument("--nginx", metavar="PATH", type=os.path.abspath, help="another nginx in the same rounds, as `nginx2`")
    parser.add_argument("--older", metavar="DIR", type=os.path.abspath, help="another build of Afloat in the same rounds; it is no peer")
    parser.add_argument("--json", metavar="FILE", type=Path)
    parser.add_argument("--profile", metavar="NAME", choices=list(WORKLOADS), help="show where Afloat spends its time in one workload")
    parser.add_argument("--list", action="store_true", help="name the workloads and end")
    options = parser.parse_args()
    if unknown := [pattern for pattern in options.only if not fnmatch.filter(WORKLOADS, pattern)]:
        parser.error(f"no workload is called {', '.join(unknown)}; --list names them")
    if options.rounds < 1 or (options.seconds is not None and options.seconds <= 0):
        parser.error("--rounds and --seconds must be above 0")
    workloads = [workload for name, workload in WORKLOADS.items() if any(fnmatch.fnmatch(name, pattern) for pattern in options.only)]
    if options.list:
        print("\n".join(f"{workload.name:22}{workload.title}" for workload in workloads))
        return 0
    if (os.cpu_count() or 1) < 2:
        sys.exit("the comparison needs two cores")
    raise_descriptor_limit()
    sweep()
    versions, seconds = peer_versions(options.nginx), options.seconds or 0.25
    with Lan(nodes=1, clients=0) as lan:
        stage = Stage(lan.nodes[0], options.older, options.nginx)
        if options.profile:
            profile(stage, WORKLOADS[options.profile], options.seconds or PROFILE_SECONDS)
            return 0
        print(f"{', '.join(versions)}; {seconds} s a run, {options.rounds} interleaved rounds; below 1: Afloat needs less", flush=True)
        results, errors = measure_all(stage, workloads, options.rounds, seconds)
    print_table(results)
    median, missed = statistics.median([result.ratio for result in results] or [0.0]), sum(result.is_missed for result in results)
    is_median_missed = len(results) == len(WORKLOADS) and median > MEDIAN_LIMIT
    print(f"\nmedian of {len(results)}: {median:.2f}{f', MISSED {MEDIAN_LIMIT}' if is_median_missed else ''}; {missed} above their limit")
    if errors:
        print(f"FAILED: {', '.join(errors)}")
    if options.json:
        rows = {result.workload.name: {"title": result.workload.title, "ratio": result.ratio, "limit": result.workload.limit,
                                       "ratios": result.ratios, "runs": result.runs} for result in results}
        summary = {"versions": versions, "median": median, "workloads": rows, "failed": errors}
        options.json.write_text(json.dumps(summary, indent=1), encoding="utf-8")
    return int(missed > 0 or is_median_missed or bool(errors))


if __name__ == "__main__":
    sys.exit(main())
