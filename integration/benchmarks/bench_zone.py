#!/usr/bin/python3
"""Measures a full zone, and judges each figure by its bar. The exit status is 1 if a bar is missed.

With a crowd of simulated servers and one real one:
  cost      CPU and memory of core members and of a server's agent
  members   the time of `afloat members`
  dead      the time until a dead server is shown
  join      the time from `afloat join` to the first request
  pause     failed requests while a core member stands still for 5 s
  return    failed requests while all servers fall silent and return at once
With real agents:
  failover  heartbeats and failover, without servers before and after
  rolling   a rolling restart under load, and one with a server that does not come back
By integration/features/zone/test_rights.py:
  rights    a server sends every message in others' names
"""

import argparse
import contextlib
import os
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

from lab import Agent, Probe, wait_until
from lab.crowd import Crowd
from lab.usage import Usage, measure
from lab.zone import Server, Zone, ask, pool, succeeded
from support import ROOT

CROWD_PARTS = ["cost", "members", "dead", "join", "pause", "return"]
AGENT_PARTS = ["failover", "rolling"]
PAUSE = 5
# A client that waits out a pause has not failed. The longest wait is printed beside each count.
CLIENT_PATIENCE_MS = 10_000
PARALLEL = 10


class Bench:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.missed: list[str] = []

    def judge(self, title: str, value: float, bar: float, unit: str = "", note: str = "") -> None:
        if value > bar:
            self.missed.append(title)
        print(f"{'MISSED' if value > bar else 'ok':7}{title}: {round(value, 2):g}{unit} (at most {round(bar, 2):g})  {note}", flush=True)

    def judge_worst(self, title: str, values: list[float], bar: float, unit: str) -> None:
        self.judge(title, max(values), bar, unit, f"worst of {len(values)}, median {statistics.median(values):.2f}")

    def run(self, name: str, part: Callable[[], None]) -> None:
        """A part that breaks off counts as missed, and the others still run."""
        if name in self.options.only:
            print(f"\n== {name} ({time.strftime('%T')})", flush=True)
            try:
                part()
            except (AssertionError, subprocess.TimeoutExpired) as error:
                self.judge(f"{name} broke off", 1, 0, note=str(error))

    @contextlib.contextmanager
    def load(self, zone: Zone, title: str, ports: dict[str, int]) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            loads = {name: stack.enter_context(zone.traffic(port, self.options.rate, timeout=CLIENT_PATIENCE_MS))
                     for name, port in ports.items()}
            time.sleep(0.5)
            yield
            for name, load in loads.items():
                seen = load.stop()
                assert seen["requests"], f"{title}: no request was answered"
                self.judge(f"{title}, {name}", seen["failed"], 0, " failed",
                           f"of {seen['requests']}, {seen['retried']} sent again, slowest {seen['worst_ms']} ms {seen['failures'] or ''}")

    def judge_server(self, title: str, usage: dict[str, Usage]) -> None:
        total = Usage.total(usage.values())
        self.judge(f"server's CPU, {title}", total.cpu, 0.5, " %", f"processes: {', '.join(usage)}")
        self.judge(f"server's RSS, {title}", total.rss, 25, " MiB", f"PSS {total.pss:.1f}, anonymous {total.anonymous:.1f}")

    def rights(self) -> None:
        command = [sys.executable, "-m", "pytest", "-q", "--tb=short", "-p", "no:cacheprovider", "integration/features/zone/test_rights.py"]
        self.judge("exit status of the tests of a server's rights", abs(subprocess.run(command, cwd=ROOT).returncode), 0)


class CrowdParts:
    """The real server has a pool of its own on port 80. The crowd's pools follow on 81 and 82."""

    def __init__(self, bench: Bench, zone: Zone) -> None:
        self.bench, self.zone, self.options = bench, zone, bench.options
        self.ports = {"with checks": 81, "without checks": 82}
        (self.server,) = zone.add(1, ["real"])
        self.before = self.usage("with one server") if "cost" in self.options.only else {}
        began = time.monotonic()
        self.crowd = Crowd(zone, self.options.crowd - 1)
        self.settle()
        print(f"\n{len(self.crowd.names)} simulated servers have joined and are heard after {time.monotonic() - began:.1f} s")

    def run(self) -> None:
        self.bench.run("cost", self.cost)
        self.take_pools(app=pool(check=None), unchecked=pool(check="none"))
        for name, part in zip(CROWD_PARTS[1:], (self.members, self.dead, self.join, self.pause, self.come_back), strict=True):
            self.bench.run(name, part)

    def settle(self) -> None:
        self.zone.wait_for_core()
        self.zone.wait_until_serving([*self.crowd.names, self.server.name])

    def take_pools(self, **pools: str) -> None:
        self.zone.reload(pools={**self.zone.parts["pools"], **pools})
        self.settle()

    def usage(self, title: str) -> dict[str, dict[str, Usage]]:
        time.sleep(self.options.seconds / 3)
        usage = measure([*self.zone.agents, self.server], self.options.seconds)
        print(f"\n{title}")
        for node, processes in usage.items():
            for name, one in processes.items():
                print(f"       {node} {name:9}{one}")
        self.bench.judge_server(title, usage.pop(self.server.name))
        return usage

    def cost(self) -> None:
        for words, pools in (("in no pool", {}), ("in a pool with default checks", {"app": pool(check=None)})):
            if pools:
                self.take_pools(**pools)
            title = f"with {self.options.crowd} servers {words}"
            pairs = [(Usage.total(self.before[node].values()), Usage.total(now.values())) for node, now in self.usage(title).items()]
            added = [new.cpu - old.cpu for old, new in pairs]
            if pools:
                # Checks cost the same for servers in the file, so the bar on the servers' own traffic does not cover them.
                print(f"       core member's added CPU, {title}: {max(added):.2f} %")
            else:
                self.bench.judge_worst(f"core member's added CPU, {title}", added, 3, " %")
            self.bench.judge_worst(f"core member's added RSS, {title}", [new.rss - old.rss for old, new in pairs], 60, " MiB")

    def members(self) -> None:
        for options in ([], ["--all"], ["--all", "--json"]):
            times = []
            for agent in self.zone.agents * self.options.rounds:
                began = time.monotonic()
                subprocess.run([f"{agent.programs}/afloat", "members", *options, "--socket", agent.socket], capture_output=True, check=True)
                times.append(1000 * (time.monotonic() - began))
            self.bench.judge_worst(" ".join(["afloat members", *options]), times, 200, " ms")

    def dead(self) -> None:
        def row(agent: Agent) -> Any:
            return ask(agent, f"zone?name={self.server.name}")["servers"][0]

        times = []
        for _ in range(self.options.rounds):
            # The worst moment to die is right after a report.
            wait_until(lambda: row(self.zone["n1"])["last_heard_ms"] < 60, 20, "a fresh report")
            began = time.monotonic()
            self.zone.lan.silence(self.server.host)
            wait_until(lambda: all(row(agent)["state"] == "silent" for agent in self.zone.agents), 20, "a silent server", every=0.03)
            times.append(time.monotonic() - began)
            self.zone.lan.restore(self.server.host)
            wait_until(lambda: all(row(agent)["heard"] for agent in self.zone.agents), 30, "its return", every=0.1)
        self.bench.judge_worst("a dead server is shown on every core member", times, 3, " s")

    def join(self) -> None:
        invitation, times = self.zone.invite("real"), []
        for _ in range(self.options.rounds):
            self.server.kill()
            succeeded(self.zone["n1"].afloat("forget", self.server.name))
            self.server = self.zone.server()
            began = time.monotonic()
            succeeded(self.server.join(invitation))
            self.server.start()
            self.zone.wait_for_answers([self.server])
            times.append(time.monotonic() - began)
        self.bench.judge_worst("from join to the first request, default checks", times, 5, " s")

    def pause(self) -> None:
        for title, holds, whole in (("the holder's agent", True, False), ("all of another member", False, True),
                                    ("all of the holder", True, True)):
            self.settle()
            holder = self.zone.wait_for_holder()
            agent = next(one for one in self.zone.agents if (one is holder) == holds)
            pids = [agent.pid, agent.elector, agent.balancer] if whole else [agent.pid]
            with self.bench.load(self.zone, f"{title} stands still for {PAUSE} s", self.ports):
                try:
                    for pid in pids:
                        os.kill(pid, signal.SIGSTOP)
                    time.sleep(PAUSE)
                finally:
                    for pid in pids:
                        with contextlib.suppress(ProcessLookupError):
                            os.kill(pid, signal.SIGCONT)
                # A request that the pause has stranded must have time to count as failed.
                time.sleep(CLIENT_PATIENCE_MS / 1000 - PAUSE + 1)

    def come_back(self) -> None:
        for title, spread in (("dial within 2 s as agents do", 2), ("dial in one instant", 0)):
            self.settle()
            with self.bench.load(self.zone, f"all servers return and {title}", self.ports):
                self.crowd.vanish()
                time.sleep(PAUSE)
                began = time.monotonic()
                self.crowd.come_back(spread)
                self.settle()
                print(f"       every core member hears all after {time.monotonic() - began:.1f} s")
                time.sleep(2)


class AgentParts:
    """All servers are in the pool on port 80. Those with the label app are also in the one on 81, and get the rolling restart."""

    def __init__(self, bench: Bench, zone: Zone) -> None:
        self.bench, self.zone, self.options = bench, zone, bench.options
        self.labelled: list[Server] = []
        self.without: dict[str, list[float]] = {}
        self.beside: dict[str, list[float]] = {}

    def run(self) -> None:
        self.bench.run("failover", lambda: self.sample(self.without, self.options.rounds))
        self.labelled = self.zone.add(self.options.agents // 2, ["app", "real"])
        self.zone.add(self.options.agents - len(self.labelled), ["real"])
        self.bench.run("failover", lambda: self.sample(self.beside, 2 * self.options.rounds))
        self.bench.run("rolling", self.rolling)
        self.bench.run("failover", self.compare)

    def sample(self, figures: dict[str, list[float]], rounds: int) -> None:
        zone = self.zone
        for _ in range(rounds):
            zone.wait_for_core()
            zone.give_time_to_settle()
            time.sleep(2)
            others = [one for agent in zone.agents for one in ask(agent, "members") if not one["self"]]
            for title, field in (("heartbeats' round trip", "rtt_ms"), ("detection time", "detection_ms")):
                figures.setdefault(title, []).extend(one[field] for one in others if one[field] is not None)
            holder = zone.wait_for_holder()
            with Probe(zone.lan.client, zone.vip) as probe:
                time.sleep(0.2)
                began = time.time()
                zone.lan.silence(holder.host)
                try:
                    wait_until(lambda began=began: probe.outages(began), 10, "a failover")
                    figures.setdefault("failover", []).append(probe.outage_after(began, settle=0.2))
                finally:
                    zone.lan.restore(holder.host)
        print(f"       ms without an answer, with {len(zone.rows())} servers: {figures['failover'][-rounds:]}")

    def compare(self) -> None:
        for server in self.zone.servers:
            server.kill()
        succeeded(self.zone["n1"].afloat("forget", *self.zone.rows()))
        self.sample(self.without, self.options.rounds)
        # A fault falls anywhere between two heartbeats, so medians of a few failovers differ by up to half an interval.
        for title, values in self.beside.items():
            usual, noise = statistics.median(self.without[title]), self.options.heartbeat * (0.5 if title == "failover" else 0.01)
            self.bench.judge(f"median {title} with {self.options.agents} agents", statistics.median(values),
                             usual + max(noise, usual / 10), " ms", f"without: {usual:.2f}; the bar adds {noise:g} ms or 10 % for noise")

    def roll(self, title: str, timeout: str) -> Any:
        with self.bench.load(self.zone, title, {"default checks": 81}):
            began = time.monotonic()
            done = self.zone["n1"].afloat("rolling", "--label", "app", "--parallel", str(self.parallel), "--timeout", timeout,
                                          "--", *self.zone.restart_command(), timeout=240)
            print(f"       exit status {done.returncode} after {time.monotonic() - began:.0f} s")
        return done

    @property
    def parallel(self) -> int:
        return max(1, min(PARALLEL, len(self.labelled) // 4))

    def rolling(self) -> None:
        self.zone.wait_for_core()
        self.zone.wait_until_serving(server.name for server in self.labelled)
        succeeded(self.roll(f"rolling restart of {len(self.labelled)}, {self.parallel} at once", "60s"))
        restarts = [server.application.restarts() for server in self.labelled]
        self.bench.judge("servers not restarted exactly once", sum(len(own) != 1 for own in restarts), 0)
        # The balancer repeats a refused request elsewhere, so clients alone would not reveal a missing drain.
        self.bench.judge("restarts within 0.1 s of a request", sum(quiet < 0.1 for own in restarts for _, quiet in own), 0)
        planted = sorted(self.labelled, key=lambda server: server.application.restarts())[self.parallel]
        planted.application.break_at_restart()
        done = self.roll(f"the same while {planted.name} does not come back", "12s")
        ended = time.time()
        time.sleep(3)
        times = [own[1][0] for server in self.labelled if len(own := server.application.restarts()) > 1]
        assert done.returncode != 0 and planted.name in done.stdout + done.stderr, f"it has not stopped: {done.stdout}{done.stderr}"
        assert self.zone.rows()[planted.name]["state"] == "drained", f"{planted.name} has not kept its drain"
        self.bench.judge("restarts after the stop", sum(at > ended for at in times), 0)
        self.bench.judge("servers restarted before the stop", len(times), len(self.labelled) - 1)
        succeeded(self.zone["n1"].afloat("rolling", "--cancel"))


def main() -> int:
    parts = [*CROWD_PARTS, *AGENT_PARTS, "rights"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=parts, default=parts, metavar="PART")
    for name, default, words in (
            ("crowd", 1000, "servers of the zone with the crowd"), ("agents", 200, "real agents; half of them are restarted"),
            ("seconds", 12, "length of each measurement of CPU"), ("rounds", 4, "repetitions of each timing"),
            ("rate", 500, "requests a second to each pool"), ("heartbeat", 10, "the core's interval in ms")):
        parser.add_argument(f"--{name}", type=int, default=default, help=f"{words} ({default})")
    options = parser.parse_args()
    bench, began = Bench(options), time.monotonic()
    heartbeat, pools = f"{options.heartbeat}ms", {"real": pool("real", check=None)}
    if set(options.only) & set(CROWD_PARTS):
        with Zone(ipv6=True, heartbeat=heartbeat, pools=pools) as zone:
            CrowdParts(bench, zone.start()).run()
    if set(options.only) & set(AGENT_PARTS):
        with Zone(heartbeat=heartbeat, pools={**pools, "app": pool(check=None)}, cluster={"max_draining": f"{{app: {PARALLEL}}}"}) as zone:
            AgentParts(bench, zone.start()).run()
    bench.run("rights", bench.rights)
    print(f"\n{time.monotonic() - began:.0f} s; bars missed: {len(bench.missed)}", *bench.missed, sep="\n  ")
    return int(bool(bench.missed))


if __name__ == "__main__":
    sys.exit(main())
