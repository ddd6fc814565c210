#!/usr/bin/python3
"""The cost of TLS to clients: afloat-balancer, HAProxy, nginx and the floor, turn by turn. A whole run takes about five minutes.

    bench_tls.py [--cases NAME …] [--systems NAME …] [--rounds 5] [--seconds 1.5] [--older DIR] [--nginx PATH] [--json FILE] [--list]

The stage is that of bench_http.py: each proxy has one thread on core 0, and the client (load_client.c) shares core 1 with the backends.
All speak TLS 1.3 with AES-128-GCM and X25519, show one certificate without intermediates, and reach the backends in plain HTTP.
The floor (tls_shuttle.c) terminates TLS and passes bytes on without a look at them. Ratios are taken within a round.

Memory is the growth of a fresh process's resident size, without the kernel's socket buffers. The storm uses RSA, because only then
does a handshake cost the proxy more than the client, so that one client can fill the proxy's core.
"""

import argparse
import itertools
import json
import os
import statistics
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from lab import Host, Lan, pki, sweep
from support.proxy.proxy_stage import BACKEND_PORTS, ProxyStage, Run, cost, interleave, peer_versions, raise_descriptor_limit, resident_mb

NAME = "www.example.org"
SYSTEMS = ["afloat", "floor", "haproxy", "nginx"]
STORM_CONNECTIONS = 128
WARM_UP_SECONDS = 0.2
HAPROXY = """
global
  nbthread 1
  maxconn 6000
defaults
  mode http
  option forwardfor
  http-reuse always
  timeout connect 3s
  timeout client 60s
  timeout server 60s
listen web
  bind 127.0.0.1:{port} ssl crt {pem}
  balance roundrobin
  server s1 127.0.0.1:9001
  server s2 127.0.0.1:9002
"""
AFLOAT = """balancer: {{threads: 1}}
listeners:
  web: {{bind: ["127.0.0.1:{port}"], pool: app, tls: {{certificates: [{pem}], ports: [{port}]}}}}
pools:
  app:
    servers: {{s1: 127.0.0.1:9001, s2: 127.0.0.1:9002}}
    check: {{http: /}}
"""


@dataclass(frozen=True)
class Case:
    title: str
    unit: str
    # The mode of load_client.c.
    mode: str
    connections: int
    # The most that Afloat's figure may be, as a share of another system's.
    bars: dict[str, float] = field(default_factory=dict)
    path: str = "/"
    key: pki.Kind = "ecdsa"


CASES = {
    "kept-32": Case("CPU of a keep-alive request", "µs", "kept", 32, {"haproxy": 0.83, "nginx": 0.80}),
    "kept-256": Case("CPU of a keep-alive request", "µs", "kept", 256, {"haproxy": 0.70, "nginx": 0.75}),
    "bodies": Case("CPU of bodies of 1 MiB", "s/GiB", "kept", 16, {"haproxy": 0.65, "nginx": 0.83}, path="/files/1m"),
    "ecdsa": Case("CPU of a full handshake with a request, ECDSA P-256", "µs", "full", 16, {"haproxy": 0.95, "nginx": 1.04}),
    "rsa": Case("CPU of a full handshake with a request, RSA-2048", "µs", "full", 16, {"haproxy": 1.02, "nginx": 1.09}, key="rsa"),
    "resumed": Case("CPU of a resumed handshake with a request", "µs", "resumed", 16, {"haproxy": 0.92, "nginx": 1.03}),
    "idle": Case("memory of an idle connection", "KiB", "idle", 2000, {"haproxy": 1.04, "nginx": 1.06}),
    "storm": Case(f"p99 of kept connections beside {STORM_CONNECTIONS} RSA handshakes at a time", "ms", "paced", 32, key="rsa"),
}


@dataclass(frozen=True)
class Proxy:
    pid: int
    port: int


class Stage(ProxyStage):
    """Each run returns the client's figures, and under `figure` the one that its case is about."""

    def __init__(self, host: Host, older: str | None, nginx: str | None) -> None:
        super().__init__(host)
        self.older, self.nginx = older, nginx
        self.client = self.compile("load_client", "-lssl", "-lcrypto", "-lnghttp2")
        self.floor = self.compile("tls_shuttle", "-lssl", "-lcrypto")
        self.ports = itertools.count(10001)
        kinds = {case.key for case in CASES.values()}
        self.pems = {kind: pki.self_signed(NAME, key=kind).write(Path(host.directory, f"{kind}.pem")) for kind in kinds}

    def measure(self, case: Case, systems: list[str], rounds: int, seconds: float) -> dict[str, list[Run]]:
        if case.mode == "idle":
            return interleave(systems, rounds, lambda system: self._memory(system, case))
        with self._fresh(systems, case) as proxies:
            for proxy in proxies.values():
                self._cpu(proxy, case, WARM_UP_SECONDS)
            run = self._storm if case.mode == "paced" else self._cpu
            return interleave(systems, rounds, lambda system: run(proxies[system], case, seconds))

    @contextmanager
    def _fresh(self, systems: list[str], case: Case) -> Iterator[dict[str, Proxy]]:
        """New proxies. They end with the block, and so do the clients that it started."""
        earlier = len(self.host.processes)
        yield {system: self._start(system, self.pems[case.key]) for system in systems}
        for process in reversed(self.host.processes[earlier:]):
            process.terminate()
            process.wait(30)

    def _start(self, system: str, pem: str) -> Proxy:
        port = next(self.ports)
        match system:
            case "floor":
                pid = self.start_proxy(system, self.floor, pem, str(port), *BACKEND_PORTS)
            case "haproxy":
                pid = self.start_haproxy(system, HAPROXY.format(port=port, pem=pem))
            case "nginx":
                pid = self.start_nginx(port, pem)
            case "nginx2" if self.nginx:
                pid = self.start_nginx(port, pem, program=self.nginx)
            case _:
                pid = self.start_afloat(AFLOAT, self.older if system == "older" else None, port=port, pem=pem)
        self.wait_for(f"https://127.0.0.1:{port}/")
        return Proxy(pid, port)

    def _load(self, proxy: Proxy, mode: str, connections: int, seconds: float, path: str = "/", nice: int = 0) -> subprocess.Popen[bytes]:
        """Starts a client and waits until each of its connections has had an answer."""
        command = ["nice", "-n", nice, self.client, mode, proxy.port, NAME, path, connections, seconds, proxy.pid]
        client: subprocess.Popen[bytes] = self.host.start(*self.others, *map(str, command), stdout=subprocess.PIPE, bufsize=0)
        if not client.stdout or client.stdout.readline() != b"ready\n":
            raise RuntimeError(f"the client could not open its connections (see above): {client.args!r}")
        return client

    def _cpu(self, proxy: Proxy, case: Case, seconds: float) -> Run:
        run = figures(self._load(proxy, case.mode, case.connections, seconds, case.path))
        return run | {"figure": cost(run, per_gib=case.unit == "s/GiB")}

    def _storm(self, proxy: Proxy, case: Case, seconds: float) -> Run:
        kept = self._load(proxy, case.mode, case.connections, seconds + WARM_UP_SECONDS)
        # The storm's client gives way on core 1, so the latencies are the proxy's.
        storm = figures(self._load(proxy, "full", STORM_CONNECTIONS, seconds, nice=19))
        run = figures(kept)
        return run | {"figure": run["p99_ms"], "per_second": storm["per_second"]}

    def _memory(self, system: str, case: Case) -> Run:
        with self._fresh([system], case) as proxies:
            proxy = proxies[system]
            # The first connections pay for code and buffers that all share. They stay open, so that no later one reuses their memory.
            self._load(proxy, case.mode, 100, 60)
            before = resident_mb(proxy.pid)
            self._load(proxy, case.mode, case.connections, 60)
            return {"figure": (resident_mb(proxy.pid) - before) * 1024 / case.connections}


def figures(client: subprocess.Popen[bytes]) -> Run:
    output, _ = client.communicate()
    if client.returncode != 0:
        raise RuntimeError(f"the client failed (see above): {client.args!r}")
    return dict(json.loads(output))


def spread(values: list[float], digits: int) -> str:
    return f"{statistics.median(values):.{digits}f} ({min(values):.{digits}f}–{max(values):.{digits}f})"


def report(name: str, runs: dict[str, list[Run]]) -> None:
    case = CASES[name]
    print(f"\n{name}: {case.title}, {case.connections} connections: median (least–most)")
    for system, own in runs.items():
        figure = spread([run["figure"] for run in own], 1 if case.unit == "µs" else 2)
        line = f"  {system:8} {figure:>24} {case.unit:5}"
        if "per_second" in own[0]:
            rate = statistics.median(run["per_second"] for run in own)
            line += f" {rate:8,.0f} {'requests' if case.mode == 'kept' else 'handshakes'}/s"
        if system != "afloat" and "afloat" in runs:
            ratios = [ours["figure"] / theirs["figure"] for ours, theirs in zip(runs["afloat"], own, strict=True)]
            line += f"   Afloat's ratio {spread(ratios, 3)}"
            if bar := case.bars.get(system):
                line += f"   bar {bar:.2f}: {'holds' if statistics.median(ratios) <= bar else 'MISSED'}"
        print(line, flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cases", nargs="+", choices=list(CASES), default=list(CASES))
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=SYSTEMS)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=1.5)
    parser.add_argument("--older", metavar="DIR", type=os.path.abspath, help="another build of Afloat in the same rounds")
    parser.add_argument("--nginx", metavar="PATH", help="another nginx in the same rounds, as `nginx2`")
    parser.add_argument("--json", type=Path)
    parser.add_argument("--list", action="store_true", help="name the cases and end")
    options = parser.parse_args()
    if options.list:
        for name, case in CASES.items():
            print(f"{name:10} {case.title}, {case.connections} connections")
        return
    if (os.cpu_count() or 1) < 2:
        sys.exit("the comparison needs two cores")
    raise_descriptor_limit()
    sweep()
    versions = peer_versions(options.nginx)
    print(f"{', '.join(versions)}; {options.seconds} s a run, {options.rounds} interleaved rounds; a ratio below 1: Afloat needs less")
    systems = options.systems + (["nginx2"] if options.nginx else []) + (["older"] if options.older else [])
    seen = {}
    with Lan(nodes=1, clients=0) as lan:
        stage = Stage(lan.nodes[0], options.older, options.nginx)
        for name in options.cases:
            seen[name] = stage.measure(CASES[name], systems, options.rounds, options.seconds)
            report(name, seen[name])
    if options.json:
        options.json.write_text(json.dumps({"versions": versions, "runs": seen}, indent=1), encoding="utf-8")


if __name__ == "__main__":
    main()
