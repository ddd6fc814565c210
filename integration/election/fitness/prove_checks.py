#!/usr/bin/python3
"""Replays histories of `afloat-sim --checks` with the real programs, and compares the outcomes. So the simulated world is known to be
true. A history takes over a minute. Those with a quiet hour are skipped."""

import argparse
import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from lab import Agent, Cluster, Host, Lan, wait_until
from lab.agent import executables
from lab.lan import _ip

Story = dict[str, Any]
GATEWAY, SECOND_GATEWAY = "192.0.2.1", "198.51.100.1"
PORTS = {"web": ("tcp", 8080), "helper": ("tcp", 8404), "udp": ("udp", 5353)}
CLIENTS = [f"203.0.113.{number}" for number in range(1, 6)]
SCANNERS = [f"203.0.113.{number}" for number in range(201, 204)]
SOURCES = {"all": "", "clients": "203.0.113.0/24", "firstClient": CLIENTS[0], "members": "192.0.2.0/24"}
# The simulator's times, with a margin for a loaded machine.
HEALTHY_SECONDS, OUTAGE_DELAY, MARGIN = 15, 12, 10


def stories(first: int, count: int) -> list[Story]:
    command = [os.path.join(executables(), "afloat-sim"), "--checks", "--stories", "--seed", str(first), "--seeds", str(count * 3)]
    lines = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
    found = [json.loads(line) for line in lines if line.startswith("{")]
    return [story for story in found if story["interlude"] != "quietHour"][:count]


class Replay:
    def __init__(self, story: Story, lan: Lan, cleanup: contextlib.ExitStack) -> None:
        self.story, self.lan, self.cleanup, self.router = story, lan, cleanup, lan.client
        self.vip = "198.51.100.100" if story["group"] else "192.0.2.100"
        self.ports = ["web", *["helper"] * story["helper"], *["udp"] * (story["datagrams"] != "none")]
        if story["gateway"]:
            # The members learn no UDP port but 53, so they see as little of this client as of a forwarded one.
            self.ports, self.story = ["udp"], story | {"clients": 0, "datagrams": "used"}
        self.over = threading.Event()
        cleanup.callback(self.over.set)
        # By port: the time of each attempt, and whether it was served.
        self.attempts: dict[str, list[tuple[float, bool]]] = {port: [] for port in PORTS}
        self.cluster = self.build_cluster()
        cleanup.callback(self.cluster.stop)

    def build_cluster(self) -> Cluster:
        _ip([f"addr add {GATEWAY}/24 dev eth0", *(f"addr add {one}/32 dev lo" for one in CLIENTS + SCANNERS)], self.router.namespace)
        for host in self.lan.nodes:
            _ip([f"route add default via {SECOND_GATEWAY if self.story['outer'] else GATEWAY}"], host.namespace)
            host.run("sysctl", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.default.rp_filter=0")
            for port in self.ports:
                self.serve(host, port)
        shared = {"prefer": str([host.name for host in self.lan.nodes])}
        options, others = dict(shared), []
        if self.story["named"]:
            options["requires"] = json.dumps([{"port": "{1}/{0}".format(*PORTS[port])} for port in self.ports])
        if self.story["group"]:
            name = self.router.name
            subprocess.run(["ip", "-n", self.lan.switch, "-batch", "-"], text=True, check=True,
                           input=f"link add {name}-b type veth peer name eth1 netns {self.router.namespace}\n"
                                 f"link set {name}-b master br1 up\n")
            _ip([f"addr add {SECOND_GATEWAY}/24 dev eth1", "link set eth1 up"], self.router.namespace)
            options |= {"interface": "eth1", "group": "both"}
            others = [f"  inner: {{addresses: [192.0.2.100/24], group: both, prefer: {shared['prefer']}}}"]
        return Cluster(self.lan, heartbeat="200ms", vip=self.vip, vip_options=options, vips=others, cluster={"transport": "unicast"})

    def repeat(self, work: Callable[[], object], pause: float) -> None:
        def run() -> None:
            while not self.over.wait(pause):
                with contextlib.suppress(OSError):
                    work()

        threading.Thread(target=run, daemon=True).start()

    def serve(self, host: Host, port: str) -> None:
        protocol, number = PORTS[port]
        server = self.cleanup.enter_context(host.socket(socket.SOCK_DGRAM if protocol == "udp" else socket.SOCK_STREAM))
        server.bind(("", number))
        server.settimeout(1)

        def respond() -> None:
            if protocol == "udp":
                server.sendto(b"ok", server.recvfrom(16)[1])
                return
            with server.accept()[0] as connection:
                connection.sendall(b"ok")

        if protocol == "tcp":
            server.listen(100)
        self.repeat(respond, 0)

    def visit(self, port: str, source: str) -> None:
        protocol, number = PORTS[port]
        response = b""
        with self.router.socket(socket.SOCK_DGRAM if protocol == "udp" else socket.SOCK_STREAM) as client, contextlib.suppress(OSError):
            client.bind((source, 0))
            client.settimeout(0.5 if protocol == "udp" else 2.5)
            if protocol == "udp":
                client.sendto(b"?", (self.vip, number))
            else:
                client.connect((self.vip, number))
            response = client.recv(16)
        self.attempts[port].append((time.monotonic(), response == b"ok"))

    def add_filter(self, member: int, place: str, port: str, source: str) -> None:
        host, (protocol, number) = self.lan.nodes[member], PORTS[port]
        side = ("daddr", "sport") if place == "output" else ("saddr", "dport")
        match = f"ip {side[0]} {SOURCES[source]} " * bool(SOURCES[source]) + f"{protocol} {side[1]} {number}"
        if place == "outside":
            self.drop(self.lan.switch, "bridge", "forward", f'oifname {{ "{host.name}", "{host.name}-b" }} {match}')
        elif place == "opaque":
            self.drop(host.namespace, "inet", "input", f"{match} meta length > 20")
        else:
            self.drop(host.namespace, "inet", place, match)

    @staticmethod
    def drop(namespace: str, family: str, hook: str, match: str) -> None:
        text = f"table {family} story {{ chain at_{hook} {{ type filter hook {hook} priority 1; {match} drop; }}; }}"
        subprocess.run(["ip", "netns", "exec", namespace, "nft", text], check=True)

    def cut_power(self, agent: Agent) -> None:
        self.lan.silence(agent.host)
        if self.story["group"]:
            self.lan.silence(agent.host, second=True)
        elector = agent.elector
        os.kill(agent.pid, signal.SIGSTOP)
        os.kill(elector, signal.SIGKILL)
        agent.kill()

    def strike(self) -> None:
        for rule in self.story["rules"]:
            self.add_filter(*rule)
        for source in SCANNERS * self.story["scanners"]:
            self.repeat(partial(self.visit, "helper", source), 1)
        if self.story["interlude"] == "boot":
            self.cluster.stop()
            self.cluster.start()
        if self.story["outage"]:
            kind, member, is_late = self.story["outage"]
            time.sleep(OUTAGE_DELAY * is_late)
            agent = self.cluster.agents[member]
            if kind == "powerCut":
                self.cut_power(agent)
            elif kind == "silent":
                self.lan.silence(agent.host)
            elif kind == "deaf":
                self.drop(self.lan.switch, "bridge", "forward", f'oifname "{agent.name}" udp dport 7076')
            else:
                self.drop(agent.host.namespace, "inet", "input", "")

    def outcome(self) -> Story:
        recent = [[served for at, served in list(self.attempts[port]) if at > time.monotonic() - 6] for port in ("web", "udp")]
        interface = "eth1" if self.story["group"] else "eth0"
        entry = self.router.run("ip", "neigh", "show", self.vip).stdout
        owners = [number for number, host in enumerate(self.lan.nodes)
                  if host.run("cat", f"/sys/class/net/{interface}/address").stdout.strip() in entry]
        return {"holder": owners[0] if owners else None, "fails": any(bool(port) and not any(port) for port in recent),
                "ok": all(agent.afloat("status").returncode == 0 for agent in self.cluster.agents if agent.running())}

    def play(self) -> Story:
        self.cluster.start()
        first = self.cluster.agents[0]
        wait_until(lambda: all(agent.holder() for agent in self.cluster.agents), 60, "a holder", every=0.5)
        wait_until(lambda: first.holder() == first.name or first.afloat("move", "web", first.name).returncode == 0, 30,
                   "the first holder", every=1)
        self.router.run("ping", "-c", "1", "-W", "1", self.vip, check=False)
        for source in CLIENTS[:self.story["clients"]]:
            self.repeat(partial(self.visit, "web", source), 1)
        if self.story["datagrams"] == "used":
            self.repeat(partial(self.visit, "udp", CLIENTS[-1]), 0.5)
        time.sleep(HEALTHY_SECONDS)
        self.strike()
        time.sleep(self.story["seconds"] + MARGIN)
        return self.outcome()


def replay(story: Story) -> bool:
    with Lan(nodes=story["members"], second=story["group"]) as lan, contextlib.ExitStack() as cleanup:
        lab = Replay(story, lan, cleanup)
        found = lab.play()
        is_same = all(story[key] == value for key, value in found.items())
        print(f"{'same' if is_same else f'DIFFERENT: the lab has {found}'}  {json.dumps(story)}", flush=True)
        if not is_same:
            print(lab.cluster.logs(15), *(agent.afloat("status").stdout for agent in lab.cluster.agents), flush=True)
    return is_same


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="the first seed")
    parser.add_argument("--seeds", type=int, default=20, help="the number of histories")
    parser.add_argument("--jobs", type=int, default=4, help="the number of labs at a time")
    options = parser.parse_args()
    chosen = stories(options.seed, options.seeds)
    if options.seeds == 1:
        return 0 if replay(chosen[0]) else 1

    def in_own_process(story: Story) -> bool:
        command = [sys.executable, str(Path(__file__).resolve()), "--seed", str(story["seed"]), "--seeds", "1"]
        return subprocess.run(command, check=False, timeout=600).returncode == 0

    with ThreadPoolExecutor(options.jobs) as pool:
        same = sum(pool.map(in_own_process, chosen))
    print(f"{same} of {len(chosen)} histories have the simulator's outcome")
    return 0 if same == options.seeds else 1


if __name__ == "__main__":
    sys.exit(main())
