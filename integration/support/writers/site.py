"""Three members with a database each, pooled clients on every member and on the VIP, and the faults that they must survive."""

import contextlib
import itertools
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from lab import Agent, Cluster, Violation, wait_until
from lab.agent import keygen
from support.writers.databases import Galera, Redis
from support.writers.witnesses import POOLED, Client, Wire

HAPROXY_PORT = 7000
# The lease outlasts a stall of a shared test machine.
QUORUM = {"quorum": "majority", "lease": "1s"}
# Galera applies the former writer's last transactions for a moment after a change.
CONFLICT_GRACE = 2


def start_members(stage: Any) -> Cluster:
    """Three members with a VIP, which accept `afloat apply`."""
    cluster: Cluster = stage.cluster(cluster={"apply": "yes"}, vip_options=QUORUM, start=False)
    key = keygen()
    for agent in cluster.agents:
        (file := Path(agent.directory, "apply.key")).write_text(key)
        file.chmod(0o600)
    cluster.start().wait_for_holder()
    cluster.give_time_to_settle()
    return cluster


def writer_of(agents: list[Agent], pool: str) -> str | None:
    """The writer, once all these agents have the voters' lease for the same one."""
    shown = [next((one.get("writer") for one in (agent.query("status") or {}).get("pools", []) if one["name"] == pool), None)
             for agent in agents]
    names = {one["server"] if one and one["confirmed"] else None for one in shown}
    return names.pop() if len(names) == 1 else None


@dataclass
class Episode:
    fault: str
    node: str
    hits_writer: bool
    began: float
    # The clients of the other members write again.
    recovered: float = 0


class Site:
    def __init__(self, cluster: Cluster, database: Galera | Redis) -> None:
        self.cluster, self.lan, self.database = cluster, cluster.lan, database
        self.clients: list[Client] = []
        self.episodes: list[Episode] = []
        self.haproxies: dict[str, subprocess.Popen[bytes]] = {}
        self.wire = Wire(self.lan.nodes, database.port)
        for host in self.lan.nodes:
            # The kernel outlives a power cut here, and must forget the killed programs' unsent bytes as a real one does.
            host.run("sysctl", "-qw", "net.ipv4.tcp_orphan_retries=1")

    @contextlib.contextmanager
    def load(self, *, with_haproxy: bool = False) -> Iterator[None]:
        ways = {"vip": self.cluster.vip} | {host.name: host.address for host in self.lan.nodes}
        for via, address in ways.items():
            self._add(POOLED, via, partial(self.database.connect, address, self.database.listener))
            if isinstance(self.database, Redis):
                self._add("sentinel", via, self.database.connect_by_sentinels)
        for agent in self.cluster.agents if with_haproxy else []:
            self._start_haproxy(agent)
            self._add("haproxy", agent.name, partial(self.database.connect, agent.host.address, HAPROXY_PORT))
        try:
            self.settle()
            yield
        finally:
            for client in self.clients:
                client.stopping.set()
            for client in self.clients:
                client.join(30)

    def _add(self, kind: str, via: str, connect: Any) -> None:
        self.clients.append(Client(self.lan.client, kind, via, self.database, connect))

    def _start_haproxy(self, agent: Agent) -> None:
        file = Path(agent.directory, "haproxy.cfg")
        file.write_text(
            f"global\n  maxconn 100\n  nbthread 1\nlisten db\n  mode tcp\n  bind :{HAPROXY_PORT}\n  timeout connect 3s\n"
            f"  timeout client 1h\n  timeout server 1h\n  {self.database.haproxy_check}\n"
            + "".join(f"  server {one.name} {one.address}:{self.database.port} {self.database.haproxy_server}\n" for one in self.lan.nodes))
        self.haproxies[agent.name] = agent.host.start("/usr/sbin/haproxy", "-db", "-f", str(file), log="haproxy.log")

    def writer(self, other_than: Agent | None = None, without: Agent | None = None) -> Agent:
        agents = [agent for agent in self.cluster.agents if agent is not without]

        def find() -> str | None:
            name = writer_of(agents, self.database.pool)
            return None if other_than and name == other_than.name else name

        agent: Agent = self.cluster[wait_until(find, 90, f"a writer other than {other_than}", every=0.1)]
        return agent

    def _await_writes(self, without: Agent | None = None) -> None:
        now = time.time()
        clients = [one for one in self.clients if not without or (one.via not in (without.name, "vip") and one.kind != "sentinel")]
        wait_until(lambda: all(one.has_written_since(now) for one in clients), 90, "a write of every client", every=0.1)

    def settle(self) -> None:
        wait_until(self.database.is_whole, 120, "a whole database", every=0.3)
        for agent in self.cluster.agents:
            try:
                wait_until(partial(self._is_well, agent), 60, f"the status OK on {agent.name}", every=0.3)
            except AssertionError as error:
                error.add_note(agent.afloat("status").stdout)
                raise
        self._await_writes()

    def _is_well(self, agent: Agent) -> bool:
        return bool((agent.query("status") or {}).get("verdict") == "OK")

    @contextlib.contextmanager
    def _episode(self, fault: str, agent: Agent) -> Iterator[Episode]:
        self.episodes.append(episode := Episode(fault, agent.name, agent is self.writer(), time.time()))
        yield episode
        self.settle()

    def _recover(self, episode: Episode, agent: Agent, *, is_gone: bool) -> None:
        self.writer(other_than=agent, without=agent if is_gone else None)
        self._await_writes(without=agent if is_gone else None)
        episode.recovered = time.time()

    def _command(self, agent: Agent, *words: str) -> None:
        done = agent.afloat(*words, timeout=120)
        assert done.returncode == 0, f"afloat {' '.join(words)}: {done.stdout}{done.stderr}"

    def _repeat(self, agent: Agent, *words: str, statuses: tuple[int, ...] = (0,)) -> None:
        """The preflight may refuse for a moment after the last fault."""
        def is_done() -> bool:
            done = agent.afloat(*words, timeout=120)
            if done.returncode not in statuses:
                print(f"afloat {' '.join(words)}: {done.stderr.strip()}", flush=True)
            return done.returncode in statuses

        wait_until(is_done, 60, f"afloat {' '.join(words)}", every=1)

    # The faults. Each takes the node that it hits, and ends with a whole cluster.

    def power_cut(self, agent: Agent) -> None:
        """A former master boots with its old role."""
        with self._episode("power_cut", agent) as episode:
            haproxy = self.haproxies.get(agent.name)
            pids = [agent.balancer, agent.elector, agent.pid, haproxy and haproxy.pid]
            self.lan.silence(agent.host)
            for number in (signal.SIGSTOP, signal.SIGKILL):
                for pid in filter(None, pids):
                    os.kill(pid, number)
            agent.kill()
            if haproxy:
                haproxy.wait(10)
            self.database.kill(agent.host)
            agent.host.lose_network()
            # The outage outlasts the orphaned sockets, and Galera's wait for a missing node.
            time.sleep(8 if isinstance(self.database, Galera) else 2)
            self._recover(episode, agent, is_gone=True)
            # The switch's port forwards again with its carrier.
            agent.host.bring_up_network()
            self.database.boot(agent.host)
            agent.start()
            if haproxy:
                self._start_haproxy(agent)

    def partition(self, agent: Agent) -> None:
        """The clients still reach both sides."""
        with self._episode("partition", agent) as episode:
            self.lan.partition([agent.host], [host for host in self.lan.nodes if host is not agent.host])
            wait_until(lambda: not writer_of([agent], self.database.pool), 30, "the end of the minority's lease", every=0.1)
            self._recover(episode, agent, is_gone=True)
            self.lan.heal()

    def move_writer(self, agent: Agent) -> None:
        """Away from the present writer. The Sentinels choose the next one themselves."""
        former = self.writer()
        with self._episode("move_writer", former) as episode:
            if isinstance(self.database, Redis):
                self.database.fail_over(agent.host)
            else:
                target = agent if agent is not former else next(one for one in self.cluster.agents if one is not former)
                self._command(agent, "move", f"pool/{self.database.pool}", target.name)
            self._recover(episode, former, is_gone=False)

    def drain(self, agent: Agent) -> None:
        if isinstance(self.database, Redis) and agent is self.writer():
            self.move_writer(agent)
        with self._episode("drain", agent) as episode:
            # The VIP's client never leaves by itself, so the drain may end with status 4.
            self._repeat(agent, "drain", agent.name, "--deadline", "2s", statuses=(0, 4))
            wait_until(lambda: agent.server_states(self.database.pool).get(agent.name) == "drain", 30, "the drained server", every=0.1)
            self._recover(episode, agent, is_gone=False)
            self._command(agent, "undrain", agent.name)

    def move_vip(self, agent: Agent) -> None:
        with self._episode("move_vip", agent) as episode:
            former, holder = self.writer(), self.cluster.wait_for_holder()
            target = agent if agent is not holder else next(one for one in self.cluster.agents if one is not holder)
            self._repeat(agent, "move", "web", target.name)
            self._await_writes()
            episode.recovered = time.time()
            assert self.writer() is former

    # The verdict, once the load has ended

    def lost(self, kind: str) -> int:
        stored = self.database.keys()
        return sum(key not in stored for client in self.clients if client.kind == kind for _, key in client.acknowledged)

    def gap(self, episode: Episode, kind: str) -> float:
        """The longest pause of a client at a member that the fault has spared."""
        return max(one.longest_gap(episode.began, episode.recovered) for one in self.clients
                   if one.kind == kind and one.via not in (episode.node, "vip"))

    def assert_sound(self) -> None:
        flows = self.wire.flows()
        changes = [later.first for earlier, later in itertools.pairwise(flows) if earlier.server != later.server]
        assert len(changes) >= sum(one.hits_writer and one.fault != "move_vip" for one in self.episodes), "the capture misses writes"
        for earlier, later in itertools.combinations(flows, 2):
            if earlier.server != later.server and earlier.last > later.first:
                raise Violation(f"{earlier.server} got a write {earlier.last - later.first:.3f} s after the first one of {later.server}")
        conflicts = [(client.via, *times) for client in self.clients if client.kind == POOLED for times in client.conflicts]
        for via, sent, at in conflicts:
            episode = next(one for one in reversed(self.episodes) if one.began < at)
            change = min(changes, key=lambda change: abs(change - at))
            print(f"a conflict through {via}, {at - episode.began:.2f} s into a {episode.fault} of {episode.node}: "
                  f"sent {sent - change:+.2f} s and failed {at - change:+.2f} s from the next writer's first write")
        if late := [at for _, _, at in conflicts if not any(0 <= at - change <= CONFLICT_GRACE for change in changes)]:
            raise Violation(f"{len(late)} certification conflicts are not within {CONFLICT_GRACE} s after a change of the writer")
        allowed = self.lost("sentinel")
        if (lost := self.lost(POOLED)) > allowed:
            raise Violation(f"{lost} acknowledged writes are lost, and {allowed} of the clients that ask the Sentinels")
