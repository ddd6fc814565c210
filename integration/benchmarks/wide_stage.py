"""Starts the proxies of a set-up of bench_wide.py, puts a load on them, and verifies that they did the work."""

import itertools
import json
import os
import re
import struct
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from benchmarks import wide_configurations
from benchmarks.bench_tls import Proxy
from benchmarks.wide_http import STATIC_SIZES
from benchmarks.wide_model import NAME, Load, Origin, Setup, Workload
from lab import Host, pki, wait_until
from support.proxy.proxy_stage import HAPROXY_PROGRAM, ProxyStage, Run

LIBRARIES = ("-lssl", "-lcrypto", "-lnghttp2")
COUNTERS = struct.Struct("ll")
START_SECONDS = 120
SHOWN_CHARACTERS = 2000
# An error of the client that means a refusal: a status, or the end of a TLS connection.
REFUSAL = re.compile(r"HTTP/1.1 (40[0134]|503)|alert")


def stream_module(nginx: str) -> str | None:
    """The directive that gives this nginx its mode tcp, or None if it was built without."""
    built = subprocess.run([nginx, "-V"], capture_output=True, text=True, check=True).stderr
    if "--with-stream=dynamic" in built and (modules := re.search(r"--modules-path=(\S+)", built)):
        return f"load_module {modules[1]}/ngx_stream_module.so;"
    return "" if "--with-stream" in built.split() else None


class Stage(ProxyStage):
    def __init__(self, host: Host, older: str | None, nginx: str | None) -> None:
        # A system's configuration may prefer P-384, which makes TLS to servers four times dearer for every proxy.
        os.environ["OPENSSL_CONF"] = os.devnull
        super().__init__(host)
        self.directory = Path(host.directory)
        self.afloats = {"afloat": None} | ({"older": older} if older else {})
        self.nginxes = {"nginx": "/usr/sbin/nginx"} | ({"nginx2": nginx} if nginx else {})
        self.agent_logs: dict[str, Path] = {}
        self.ports = itertools.count(10001)
        self.client = self.compile("load_client", *LIBRARIES)
        # Otherwise each run would pay for a search among the ports that earlier runs have left in TIME_WAIT.
        host.run("sysctl", "-qw", "net.ipv4.tcp_max_tw_buckets=0")
        authority = pki.authority()
        authority.write_certificate(self.directory / "ca.crt")
        authority.client("alice").write(self.directory / "client.pem")
        pki.self_signed(NAME).write(self.directory / "www.pem")
        for size in STATIC_SIZES:
            pki.replace(self.directory / "static" / f"{size}.bin", os.urandom(size))
        self.counters = Path(pki.replace(self.directory / "counters", bytes(COUNTERS.size)))
        pem = authority.issue(NAME).write(self.directory / "origin.pem")
        self.origin_command = [*self.others, self.compile("origin", *LIBRARIES), str(Origin.PLAIN.value), pem, str(self.counters)]
        self._start_origin()

    @contextmanager
    def proxies(self, setup: Setup) -> Iterator[dict[str, Proxy]]:
        """Every system that can do the job, Afloat first. They start side by side, and end with the block."""
        if self.origin.poll() is not None:
            self._start_origin()
        earlier = len(self.host.processes)
        try:
            yield self._start_proxies(setup)
        finally:
            for process in self.host.processes[earlier:]:
                process.terminate()
            for process in self.host.processes[earlier:]:
                process.wait(START_SECONDS)

    def _start_origin(self) -> None:
        self.origin = self.host.start(*self.origin_command, log="origin.log")
        self._wait_for_port("origin", self.origin.pid, max(Origin))

    def _start_proxies(self, setup: Setup) -> dict[str, Proxy]:
        for name, content in setup.files:
            self.write(name, content)
        ports = {system: next(self.ports) for system in (*self.afloats, "haproxy", *self.nginxes)}
        agents = {system: self.start_agent("{text}", programs, text=self._filled(wide_configurations.afloat(setup, ports[system]), system))
                  for system, programs in self.afloats.items()}
        self.agent_logs = {system: Path(agent.log) for system, agent in agents.items()}
        peers = self._start_peers(setup, ports)
        pids = {}
        for system, agent in agents.items():
            wait_until(lambda agent=agent: agent.balancer or not agent.running(), START_SECONDS, "a balancer")
            if not (balancer := agent.balancer):
                raise RuntimeError(f"{system} did not start:\n{Path(agent.log).read_text(encoding='utf-8')}")
            pids[system] = balancer
        pids |= peers
        for system, pid in pids.items():
            self._wait_for_port(system, pid, ports[system])
        return {system: Proxy(pid, ports[system]) for system, pid in pids.items()}

    def run(self, workload: Workload, system: str, proxy: Proxy, seconds: float) -> Run:
        """The client verifies each response and the origin each request. This compares their counts."""
        log = self.directory / f"{system}.access"
        if workload.logs:
            os.truncate(log, 0)
        before = COUNTERS.unpack(self.counters.read_bytes())
        done = self._load(workload.setup, workload.load, proxy, seconds)
        if done.returncode != 0 or self.origin.poll() is not None:
            raise RuntimeError(f"{workload.name} failed on {system}:\n{done.stderr[-SHOWN_CHARACTERS:]}{self._origin_state()}\n"
                               f"the log of {system} ends with:\n{self._errors(system)}")
        run: Run = json.loads(done.stdout.splitlines()[-1])
        requests, connections = (now - then for now, then in zip(COUNTERS.unpack(self.counters.read_bytes()), before, strict=True))
        if workload.load.mode not in ("echo", "events") and requests < workload.server_requests * run["requests"]:
            raise RuntimeError(f"{workload.name}: {system} passed on only {requests} requests for {run['requests']} responses")
        if not workload.setup.reuses_connections and connections < run["requests"]:
            raise RuntimeError(f"{workload.name}: {system} opened only {connections} connections for {run['requests']} requests")
        if workload.logs:
            wait_until(lambda: log.read_bytes().count(b"\n") >= run["requests"], 10, f"a line for each request in the log of {system}")
        return run | {"server_requests": requests, "server_connections": connections}

    def verify_refusal(self, workload: Workload, system: str, proxy: Proxy) -> None:
        if workload.refused and not REFUSAL.search(errors := self._load(workload.setup, workload.refused, proxy, 0).stderr):
            raise RuntimeError(f"{workload.name}: {system} did not refuse a request that its rules forbid. {errors}")

    def _load(self, setup: Setup, load: Load, proxy: Proxy, seconds: float) -> subprocess.CompletedProcess[str]:
        headers = "".join(f"{header}\r\n" for header in load.headers)
        heads = (f"{load.method} {path} HTTP/1.1\r\nhost: {host}\r\n{headers}\r\n" for host in load.hosts for path in load.paths)
        (self.directory / "body").write_bytes(load.body)
        options = ["-r", self.write("heads", "".join(heads)), "-b", self.directory / "body", "-s", load.size, *load.options]
        if load.streams:
            options += ["-m", load.streams]
        if not setup.tls and not (setup.tcp and setup.origin == Origin.TLS):
            options.append("-p")
        command = [self.client, *options, load.mode, proxy.port, NAME, "/", load.connections, seconds, proxy.pid]
        done: subprocess.CompletedProcess[str] = self.host.run(
            *self.others, *(self._filled(str(word)) for word in command), check=False, timeout=seconds + START_SECONDS)
        return done

    def _start_peers(self, setup: Setup, ports: dict[str, int]) -> dict[str, int]:
        pids = {}
        if setup.haproxy:
            path = self.write("haproxy.cfg", self._filled(wide_configurations.haproxy(setup, setup.haproxy, ports["haproxy"])))
            with open(self.directory / "haproxy.access", "ab") as log:
                pids["haproxy"] = self.host.start(*self.own, HAPROXY_PROGRAM, "-db", "-f", path, log="haproxy.log", stdout=log).pid
        for system, program in self.nginxes.items():
            if setup.nginx and (module := stream_module(program) if setup.tcp else "") is not None:
                text = module + self._filled(wide_configurations.nginx(setup, setup.nginx, ports[system]), system)
                pids[system] = self.start_proxy(system, program, "-p", str(self.directory), "-c", self.write(f"{system}.conf", text))
        return pids

    def _wait_for_port(self, system: str, pid: int, port: int) -> None:
        def listens() -> bool:
            try:
                return f":{port:04X} 00000000:0000 0A" in Path(f"/proc/{pid}/net/tcp").read_text(encoding="ascii")
            except OSError as error:
                raise RuntimeError(f"{system} has ended: {self._errors(system)}") from error

        wait_until(listens, START_SECONDS, f"the port of {system}")

    def _filled(self, text: str, system: str = "") -> str:
        return text.replace("@DIR@", str(self.directory)).replace("@SYSTEM@", system)

    def _origin_state(self) -> str:
        """A dying origin closes its sockets before it has a status, so the client may have ended first."""
        with suppress(subprocess.TimeoutExpired):
            return f"the origin has ended with status {self.origin.wait(1)}: {self._errors('origin')}"
        return "the origin still runs"

    def _errors(self, system: str) -> str:
        log = self.agent_logs.get(system, self.directory / f"{system}.log")
        with suppress(FileNotFoundError):
            return log.read_text(encoding="utf-8", errors="replace")[-SHOWN_CHARACTERS:]
        return ""
