#!/usr/bin/python3
"""At ten times the usual size, each command and API route takes at most twelve times the CPU time and the memory.

    prove_scale.py [--part limits|files|reads|orders|changes] [--only REGEX] [--rounds 3]

A cluster of two runs once at each size. A case counts its command and all processes of both members, and its cheapest round counts.
A slow case gets further rounds only while it misses. A miss gets twice the rounds, within a limited time.
Input beyond a limit must be refused within a second of CPU time, in an address space of 1 GiB.
Every command and route must be in scale_cases.py. --only selects cases by their printed names.
The part `files` starts no cluster. Exits with 1 after any miss.
"""

import argparse
import contextlib
import ctypes
import functools
import http.client
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

from cli.scale import scale_cases as cases
from cli.scale import scale_inputs as inputs
from lab import Agent, Host, Lan, executables, local_api, pki, sweep, wait_until
from lab.agent import ROOT, keygen
from lab.lan import become_root

FACTOR, LARGEST_RATIO = 10, 12
REFUSAL_SECONDS, CAP = 1, 1 << 30
# At the large size, a narrow command of HAProxy's socket may cost this share of all statistics.
NARROW_SHARE = 0.05
# A case that has run this long gets no further round, unless it misses.
CASE_SECONDS = 1.5
# After this long, a miss stands.
MISS_SECONDS = 15
# A command, a request or a step of the start fails after this long.
TIMEOUT = 60
# The kernel adds a thread's CPU time to its process only when that thread stops, or at a tick. It stops just after its response.
ACCOUNTING_SECONDS = 0.002
# Without a pause, all rounds of a short case could fall into one run of the members' periodic work.
PAUSE_SECONDS = 0.03
PARTS = ("limits", "files", "reads", "orders", "changes")
# A child starts with the peak memory of its parent, so a small process starts the command.
LAUNCHER = """import os, resource, signal, sys
resource.setrlimit(resource.RLIMIT_AS, (int(sys.argv[1]),) * 2)
child = os.spawnv(os.P_NOWAIT, sys.argv[3], sys.argv[3:])
signal.signal(signal.SIGALRM, lambda *_: os.kill(child, signal.SIGKILL))
signal.alarm(int(sys.argv[2]))
_, status, usage = os.wait4(child, 0)
print(f"\\n{os.waitstatus_to_exitcode(status)} {usage.ru_utime + usage.ru_stime} {usage.ru_maxrss << 10}")
"""


class Cost(NamedTuple):
    seconds: float = 0
    peak_bytes: int = 0


class Case(NamedTuple):
    name: str
    part: str
    measure: Callable[["Site", str], Cost]
    text: str


def part_of(command: str) -> str:
    if command.startswith(("import", "check", "agent")):
        return "files"
    return "changes" if command.startswith(("EDIT", "config rollback")) else "orders"


def run(host: Host, words: list[str], directory: str | Path, agent: Agent | None = None) -> tuple[int, str, Cost]:
    """Runs a command under the cap. Returns its exit status, its output and its own cost."""
    environment = dict(os.environ, AFLOAT_SOCKET=agent.socket if agent else f"{directory}/absent.sock")
    done = host.run(sys.executable, "-SIc", LAUNCHER, str(CAP), str(TIMEOUT), f"{executables()}/afloat", *words,
                    cwd=directory, env=environment, timeout=2 * TIMEOUT)
    output, figures = done.stdout.rstrip("\n").rsplit("\n", 1)
    status, seconds, peak = figures.split()
    return int(status), output + done.stderr, Cost(float(seconds), int(peak))


@contextlib.contextmanager
def stage(name: str) -> Iterator[None]:
    print(f"{name}: ", end="", flush=True)
    started = time.monotonic()
    try:
        yield
    finally:
        print(f"{time.monotonic() - started:.1f} s", flush=True)


def cpu_seconds(pid: int) -> float:
    clock = ctypes.c_int()
    assert ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) == 0, f"process {pid} has ended"
    return time.clock_gettime(clock.value)


def peak_bytes(pid: int) -> int:
    return int(Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0]) << 10


class Site:
    """A running cluster with everything at one size."""

    def __init__(self, lan: Lan, factor: int) -> None:
        self.factor, self.edition = factor, 0
        key, apply_key = keygen(), keygen()
        self.agents = [Agent(node, inputs.configuration(factor), key=key) for node in lan.nodes]
        self.first = self.agents[0]
        self.pids: list[int] = []
        self.imports = Path(lan.client.directory)
        for name, text in inputs.imports(factor).items():
            (self.imports / name).write_text(text)
        inputs.write_named_files([Path(agent.directory) for agent in self.agents], factor)
        for agent in self.agents:
            pki.replace(Path(agent.directory, "apply.key"), apply_key.encode(), 0o600)

    def start(self) -> None:
        with stage(f"size {self.factor}: starting the members"):
            for agent in self.agents:
                agent.start()
            wait_until(self.is_ready, TIMEOUT, "holders of all VIPs", every=0.5)
            self.pids = [pid for agent in self.agents for pid in (agent.pid, agent.balancer, agent.elector)]
            # This is refused if n1 is the holder already.
            self.request("POST", "/v1/move", json.dumps({"vip": "v0", "to": "n1"}))
        with stage(f"size {self.factor}: setting the overrides"):
            self.set_overrides()
        # `config diff` and `config rollback` need two configurations.
        with stage(f"size {self.factor}: loading a second configuration"):
            self.command("EDIT reload --all")

    def set_overrides(self) -> None:
        """The overrides also make the events, and pools without a usable server."""
        def is_confirmed(order: tuple[str, dict[str, Any]]) -> bool:
            status, body = self.request("POST", order[0], json.dumps(order[1]))
            assert status == 200, body
            return not json.loads(body)["pending"]

        orders: list[tuple[str, dict[str, Any]]] = [
            ("/v1/server", {"pool": f"p{10 + pool}", "server": f"s{server}", "state": "maint", "force": True})
            for pool in range(inputs.CLOSED_POOLS * self.factor) for server in range(inputs.SMALL_POOL)]
        orders += [("/v1/switch", {"route": f"r{route}", "pool": "large"}) for route in range(inputs.SWITCHES * self.factor)]
        # The first member takes orders that arrive together in one step.
        with ThreadPoolExecutor(25) as senders:
            confirmations = list(senders.map(is_confirmed, orders))
        # The second member takes them one by one, and every later message waits behind them.
        if not all(confirmations):
            wait_until(lambda: is_confirmed(orders[0]), TIMEOUT, "the overrides on the second member", every=1)

    def is_ready(self) -> bool:
        for agent in self.agents:
            assert agent.running(), Path(agent.log).read_text()
        states = [local_api.get(agent.socket, "status") for agent in self.agents]
        return all(state and all(vip.get("holder") and len(vip["eligible"]) == 2 for vip in state["vips"]) for state in states)

    def request(self, method: str, path: str, body: str | None = None) -> tuple[int, bytes]:
        with socket.socket(socket.AF_UNIX) as link:
            link.settimeout(TIMEOUT)
            link.connect(self.first.socket)
            connection = http.client.HTTPConnection("localhost")
            connection.sock = link
            # The agent may refuse a long body before it has all of it.
            with contextlib.suppress(BrokenPipeError):
                connection.request(method, path, body, {"Content-Type": "application/json"})
            response = connection.getresponse()
            return response.status, response.read()

    def measure(self, work: Callable[[], Cost | None]) -> Cost:
        """Adds the members' cost to that of the work."""
        time.sleep(PAUSE_SECONDS)
        for pid in self.pids:
            Path(f"/proc/{pid}/clear_refs").write_text("5")
        before = sum(map(cpu_seconds, self.pids))
        own = work() or Cost()
        time.sleep(ACCOUNTING_SECONDS)
        return Cost(own.seconds + sum(map(cpu_seconds, self.pids)) - before, own.peak_bytes + sum(map(peak_bytes, self.pids)))

    def command(self, text: str) -> Cost:
        if text.startswith("EDIT "):
            self.edition += 1
            for agent in self.agents[:1] if "apply" in text else self.agents:
                agent.write(inputs.configuration(self.factor, self.edition))

        def work() -> Cost:
            costs = []
            for line in text.removeprefix("EDIT ").split(";"):
                words = line.replace("FILE", self.first.configuration).split()
                status, output, cost = run(self.first.host, words, self.imports, self.first)
                assert status in cases.EXIT_STATUSES.get(words[0], {0}) and "CLOSED" not in output, f"exit {status}: {output[-600:]}"
                # `status` and `doctor` exit with 2 both for a finding and for an agent that does not respond.
                assert not (self.pids and re.search("no agent (answers|responded)", output)), output[-600:]
                costs.append(cost)
            return Cost(sum(cost.seconds for cost in costs), max(cost.peak_bytes for cost in costs))

        # The members' memory would hide that of a command which needs none of them.
        return work() if part_of(text) == "files" else self.measure(work)

    def read(self, path: str) -> Cost:
        def work() -> None:
            status, body = self.request("GET", path)
            assert status == 200 or (path, status) == ("/healthz", 503), f"status {status}: {body[:300]!r}"

        return self.measure(work)

    def ask_socket(self, line: str) -> Cost:
        with contextlib.closing(self.first.host.connect("127.0.0.1", inputs.SOCKET_PORT, timeout=TIMEOUT)) as link:
            def work() -> None:
                link.sendall(line.encode() + b"\n")
                response = link.makefile().read()
                assert any(sign in response for sign in ("Version:", "(initial", "s6")), response[:300]

            return self.measure(work)

    def refuse_body(self) -> Cost:
        def work() -> None:
            assert self.request("POST", "/v1/server", " " * (1 << 20))[0] == 413

        return self.measure(work)

    def refuse_reload(self) -> Cost:
        def work() -> None:
            status, body = self.request("POST", "/v1/reload", "{}")
            assert status != 200 and b"more than 16 MiB" in body, body[:300]

        self.first.write(inputs.excesses()["aliases of a long text"][0]["afloat.yaml"])
        return self.measure(work)


@contextlib.contextmanager
def running(factor: int, needs_members: bool = True) -> Iterator[Site]:
    """The LAN ends the members without waiting for a handover of their VIPs."""
    with Lan(nodes=2) as lan:
        site = Site(lan, factor)
        if needs_members:
            site.start()
        yield site


def unlisted() -> list[str]:
    """The differences between scale_cases.py and the commands and routes that exist."""
    def names(command: dict[str, Any], lead: str) -> Iterator[str]:
        for child in command.get("subcommands", []):
            yield lead + child["commandName"]
            yield from names(child, lead + child["commandName"] + " ")

    dump = subprocess.run([f"{executables()}/afloat", "--experimental-dump-help"], capture_output=True, check=True).stdout
    paths = json.loads(Path(ROOT, "Sources/Agent/API/Static/openapi.json").read_text())["paths"]
    existing = set(names(json.loads(dump)["command"], ""))
    existing |= {f"{method.upper()} {path}" for path, methods in paths.items() for method in methods if method != "parameters"}
    listed = set(cases.COMMANDS) | {"GET " + path.split("?")[0] for path in cases.READ_ROUTES}
    listed |= {route for route, command in cases.ROUTES_OF_COMMANDS.items() if command in cases.COMMANDS}
    listed |= {name for excused in cases.EXCUSED.values() for name in excused}
    return [f"{name} is neither measured nor excused" for name in sorted(existing - listed)] + [
        f"{name} is listed, but does not exist" for name in sorted(listed - existing)]


def all_cases() -> list[Case]:
    table = [Case(f"GET {path}", "reads", Site.read, path) for path in cases.READ_ROUTES]
    table += [Case(f"socket: {line}", "reads", Site.ask_socket, line) for line in (cases.WHOLE_STATISTICS, *cases.NARROW_STATISTICS)]
    lines = [line for lines in cases.COMMANDS.values() for line in lines]
    table += [Case("afloat " + line.removeprefix("EDIT "), part_of(line), Site.command, line) for line in lines]
    # Changes come last, because they lengthen the history that other cases read.
    return sorted(table, key=lambda case: PARTS.index(case.part))


def ratios(usual: Cost, large: Cost) -> tuple[float, float]:
    return large.seconds / usual.seconds, large.peak_bytes / usual.peak_bytes


class Proof:
    def __init__(self, parts: list[str], only: str, rounds: int) -> None:
        self.parts, self.only, self.rounds = parts, re.compile(only), rounds
        self.misses: list[str] = unlisted()

    def is_selected(self, part: str, name: str) -> bool:
        return part in self.parts and bool(self.only.search(name))

    def attempt(self, name: str, case: Callable[[], Cost], rounds: int, holds: Callable[[Cost], bool] = lambda _: True) -> Cost | None:
        costs: list[Cost] = []
        started = time.monotonic()
        # Other load can make the same work take half as long again, for several seconds. It never makes a round cheaper.
        for _ in range(2 * rounds):
            try:
                costs.append(case())
            except (AssertionError, OSError, http.client.HTTPException, subprocess.TimeoutExpired) as error:
                self.report(name, f"failed: {error}", holds=False)
                return None
            best = Cost(min(cost.seconds for cost in costs), min(cost.peak_bytes for cost in costs))
            elapsed = time.monotonic() - started
            if elapsed > MISS_SECONDS or (holds(best) and (elapsed > CASE_SECONDS or len(costs) >= rounds)):
                break
        return best

    def report(self, name: str, figures: str, holds: bool) -> None:
        print(f"{name:<50} {figures}{'' if holds else '  MISS'}", flush=True)
        if not holds:
            self.misses.append(f"{name}: {' '.join(figures.split())}")

    def measure(self, case: Case, site: Site, usual: Cost | None = None) -> Cost | None:
        # Short cases get more rounds, so that one of them falls between the members' periodic work.
        rounds = self.rounds * (3 if case.part == "reads" else 1)
        return self.attempt(case.name, functools.partial(case.measure, site, case.text), rounds,
                            lambda cost: usual is None or max(ratios(usual, cost)) <= LARGEST_RATIO)

    def measure_usual(self, case: Case, site: Site) -> Cost | None:
        if cost := self.measure(case, site):
            print(f"{case.name:<50} {cost.seconds * 1000:8.1f} ms {cost.peak_bytes >> 20:5} MiB at the usual size", flush=True)
        return cost

    def growth(self, table: list[Case], needs_members: bool) -> dict[str, Cost]:
        """Returns the costs at the large size."""
        table = [case for case in table if self.is_selected(case.part, case.name)]
        refusals = {name: case for name, case in (("limit: body of a request", Site.refuse_body), ("limit: reload", Site.refuse_reload))
                    if needs_members and self.is_selected("limits", name)}
        if not table and not refusals:
            return {}
        with running(1, needs_members) as site:
            usual = [self.measure_usual(case, site) for case in table]
            for name, refusal in refusals.items():
                self.judge_refusal(name, functools.partial(refusal, site))
        if not table:
            return {}
        large: dict[str, Cost] = {}
        with running(FACTOR, needs_members) as site:
            for case, small in zip(table, usual, strict=True):
                if small and (cost := self.measure(case, site, small)):
                    large[case.text] = cost
                    slower, larger = ratios(small, cost)
                    self.report(case.name, f"{small.seconds * 1000:8.1f} → {cost.seconds * 1000:8.1f} ms ×{slower:<5.1f}"
                                f"{small.peak_bytes >> 20:5} → {cost.peak_bytes >> 20:4} MiB ×{larger:.1f}",
                                max(slower, larger) <= LARGEST_RATIO)
        return large

    def judge_narrow_commands(self, large: dict[str, Cost]) -> None:
        for line in cases.NARROW_STATISTICS:
            if line in large and cases.WHOLE_STATISTICS in large:
                share = large[line].seconds / large[cases.WHOLE_STATISTICS].seconds
                self.report(f"socket: {line}", f"{share:8.2%} of all statistics", share <= NARROW_SHARE)

    def judge_refusal(self, name: str, case: Callable[[], Cost]) -> None:
        if cost := self.attempt(name, case, 1):
            self.report(name, f"{cost.seconds * 1000:8.1f} ms {cost.peak_bytes >> 20:5} MiB",
                        cost.seconds <= REFUSAL_SECONDS and cost.peak_bytes <= CAP)

    def limits(self) -> None:
        def refuse(host: Host, files: dict[str, str], refusal: str) -> Cost:
            with tempfile.TemporaryDirectory() as directory:
                for name, text in files.items():
                    Path(directory, name).write_text(text)
                first = next(iter(files))
                status, output, cost = run(host, ["check" if first.endswith(".yaml") else "import", first], directory)
            assert status in (2, 3) and refusal in output, f"exit {status}: {output[-600:]}"
            return cost

        with Lan(nodes=1) as lan:
            for name, (files, refusal) in inputs.excesses().items():
                if self.is_selected("limits", f"limit: {name}"):
                    self.judge_refusal(f"limit: {name}", functools.partial(refuse, lan.nodes[0], files, refusal))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--part", action="append", choices=PARTS, help="may be repeated; without it, all parts run")
    parser.add_argument("--only", default="")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    become_root()
    sweep()
    started, table = time.monotonic(), all_cases()
    proof = Proof(options.part or list(PARTS), options.only, options.rounds)
    if "limits" in proof.parts:
        proof.limits()
    proof.growth([case for case in table if case.part == "files"], needs_members=False)
    proof.judge_narrow_commands(proof.growth([case for case in table if case.part != "files"], needs_members=True))
    print(f"finished in {time.monotonic() - started:.0f} s")
    for miss in proof.misses:
        print("miss:", miss)
    return 1 if proof.misses else 0


if __name__ == "__main__":
    sys.exit(main())
