"""A lab for `serve: all` and direct mode: members, servers, and a client with many addresses behind a router.

The members share a switch, or each has its own link to a router with ECMP. They have strict rp_filter and a closed firewall.
"""

import contextlib
import itertools
import json
import os
import resource
import signal
import socket
import threading
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from . import routed
from .agent import VIP, Agent, Cluster, wait_until
from .lan import Host, Lan, _ip, enter
from .measure import TOOLS

VIP6 = "2001:db8::100"
# DIRECT is for TCP and UDP, and SESSIONLESS for UDP with `session: none`.
DIRECT, PROXIED, SESSIONLESS = 7000, 7001, 7002
TUNNEL_PORT, TUNNEL_DEVICE = 7079, "afloat-vxlan"
NETWORKS = ("198.51.100.0/24", "203.0.113.0/24", "2001:db8:8000::/36")
SOURCES4 = [one for prefix in ("198.51.100", "203.0.113") for n in range(1, 255) if (one := f"{prefix}.{n}") != routed.VIP][:500]
SOURCES6 = [f"2001:db8:8000:{n:x}::1" for n in range(1, 1001)]
FIREWALL = f"""table inet lab {{
  set blocked {{ type inet_service; }}
  chain input {{
    type filter hook input priority 0; policy drop;
    udp dport @blocked drop
    iif lo accept
    ct state vmap {{ established: accept, related: accept, invalid: drop }}
    iifname eth0 meta l4proto {{ icmp, igmp, icmpv6 }} accept
    iifname eth0 meta l4proto {{ tcp, udp }} th dport {{ {DIRECT}, {PROXIED}, {SESSIONLESS}, 7076, {TUNNEL_PORT} }} accept
  }}
  chain forward {{ type filter hook forward priority 0; policy drop; }}
}}
"""


def endpoint(address: str, port: int) -> str:
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def cut_power(agent: Agent) -> None:
    """The member disappears without a last packet."""
    pids = routed.processes(agent)
    agent.host.lan.pull_cable(agent.host)
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    wait_until(lambda: not agent.running(), 10, "the end of the agent", every=0.001)


def ready_members(agent: Agent, vip: str = "web") -> set[str]:
    shares = next((one.get("shares") for one in agent.query("vips") or [] if one["name"] == vip), None)
    return {share["node"] for share in shares or [] if share["ready"]}


@dataclass(eq=False)
class Flow:
    """`member` has the flow in its balancer, and is empty for a direct flow. `peer` is the address that the server sees."""

    channel: socket.socket
    source: str
    server: str
    peer: str
    member: str


def lost(flows: list[Flow], size: int = 1, timeout: float = 10) -> list[Flow]:
    """Sends `size` bytes on every flow. Returns the flows whose own server did not confirm them."""
    for flow in flows:
        with contextlib.suppress(OSError):
            flow.channel.settimeout(timeout)
            flow.channel.sendall(b"\n".rjust(size))
    deadline = time.monotonic() + timeout

    def is_confirmed(flow: Flow) -> bool:
        try:
            flow.channel.settimeout(max(0.001, deadline - time.monotonic()))
            return flow.channel.recv(200).decode() == f"{flow.server} {flow.peer} {size}\n"
        except OSError:
            return False

    return [flow for flow in flows if not is_confirmed(flow)]


def close(flows: list[Flow]) -> None:
    for flow in flows:
        flow.channel.close()


def members_of(flows: list[Flow]) -> set[str]:
    return {flow.member for flow in flows}


def servers_of(flows: list[Flow]) -> set[str]:
    return {flow.server for flow in flows}


class Steered:
    """The VIP `web` in both families. `network` is "bridged", "bird" or "frr". `direct` names the hosts in the direct pools.

    `reload` applies changes to `serve`, `direct` and `keys`. `parts` are further arguments of `Cluster`.
    """

    lan: Any

    def __init__(self, network: str = "bridged", *, members: int = 4, servers: int = 1, serve: str = "all", direct: Iterable[str] = (),
                 heartbeat: str | None = "100ms", ipv6_heartbeats: bool = False, parts: dict[str, Any] | None = None) -> None:
        self.is_routed, self.serve, self.direct, self.keys = network != "bridged", serve, list(direct), "file:cluster.key"
        self._members_serve_udp = not ipv6_heartbeats
        self.direct_pools = [f"{kind}{family}" for kind in ("tcp", "udp", "sessionless") for family in (4, 6)]
        self.vips = (routed.VIP, routed.VIP6) if self.is_routed else (VIP, VIP6)
        self.lan = routed.RoutedNetwork(members, servers) if self.is_routed else Lan(members, servers, clients=2, ipv6=True)
        self.client: Host = self.lan.client
        self.router: Host = self.lan.router if self.is_routed else self.lan.clients[1]
        parts = {"heartbeat": heartbeat, **(parts or {})}
        if ipv6_heartbeats:
            parts |= {"member": lambda node: f'"{node.address6}"', "cluster": {"transport": "unicast"}}
        self.cluster: Any = routed.RoutedCluster(self.lan, network, **parts) if self.is_routed else Cluster(self.lan, **parts)
        self.agents: list[Agent] = self.cluster.agents
        self.names = {agent.name for agent in self.agents}
        self._sources = itertools.cycle([source for pair in zip(SOURCES4, SOURCES6, strict=False) for source in pair])
        self._client_thread = ThreadPoolExecutor(1, initializer=enter, initargs=(self.client.namespace,))

    def up(self) -> None:
        """The network and the configuration files, without firewalls, servers or agents."""
        most_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
        self.lan.up()
        if self.is_routed:
            self._enable_ecmp()
        else:
            self._put_client_behind_router()
        _ip([f"route add local {source} dev lo" for source in (*SOURCES4, NETWORKS[2])], self.client.namespace)
        self.client.run("sysctl", "net.ipv6.ip_nonlocal_bind=1")
        for host in self.lan.nodes + self.lan.backends:
            host.run("sysctl", "net.ipv4.conf.all.rp_filter=1", "net.ipv4.conf.default.rp_filter=1", "net.ipv4.conf.eth0.rp_filter=1")
        for host in self.lan.backends if self.direct else []:
            host.run("sysctl", "net.ipv4.conf.all.arp_ignore=3", "net.ipv4.conf.all.arp_announce=2")
            _ip([f"addr add {VIP}/32 dev lo scope host", f"addr add {VIP6}/128 dev lo preferred_lft 0"], host.namespace)
        for agent in self.agents:
            agent.write(self.configuration())

    def _enable_ecmp(self) -> None:
        bird, client = self.lan.bird, self.client
        bird.file.write_text(bird.file.read_text().replace("protocol kernel {", "protocol kernel { merge paths on;"))
        bird.ask("configure")
        self.rehash(0)
        _ip([f"route add {one} via {client.address6 if ':' in one else client.address}" for one in NETWORKS], self.router.namespace)

    def _put_client_behind_router(self) -> None:
        client, router = self.client, self.router
        _ip(["link del eth0", f"link add eth0 up type veth peer name client netns {router.namespace}", "addr add fe80::2/64 dev eth0 nodad",
             *(f"route add {one} via inet6 fe80::1 dev eth0" for one in ("192.0.2.0/24", "2001:db8::/64"))], client.namespace)
        _ip(["link set client up", "addr add fe80::1/64 dev client nodad",
             *(f"route add {one} via inet6 fe80::2 dev client" for one in NETWORKS)], router.namespace)
        router.run("sysctl", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
        for host in self.lan.nodes + self.lan.backends:
            _ip([f"route add default via {address}" for address in (router.address, router.address6)], host.namespace)

    def start(self) -> None:
        for node in self.lan.nodes:
            node.run("nft", "-f", "-", input=FIREWALL)
        servers = self.lan.backends + [node for node in self.lan.nodes if node.name in self.direct]
        for host in servers:
            host.start("/usr/bin/python3", f"{TOOLS}/echo.py", host.name, *map(str, (DIRECT, DIRECT, SESSIONLESS)), log="echo.log")
        wait_until(lambda: all(f":{DIRECT} " in host.run("ss", "-ltn").stdout for host in servers), 30, "listening servers")
        if self.is_routed:
            self.cluster.start_daemons()
        self.cluster.start()
        self.settle()

    def down(self) -> None:
        self._client_thread.shutdown()
        for agent in self.running():
            agent.kill()
        self.lan.down()

    def configuration(self) -> str:
        timing = {"every": "1s", "timeout": "900ms"}
        listeners: dict[str, Any] = {"app": {"bind": [endpoint(vip, PROXIED) for vip in self.vips], "mode": "tcp", "pool": "app"}}
        pools: dict[str, Any] = {"app": {"servers": {"b1": endpoint(self.lan["b1"].address, DIRECT)}, "check": "none"}}
        hosts = [self.lan[name] for name in self.direct]
        for name in self.direct_pools if hosts else []:
            kind, family = name[:-1], int(name[-1])
            vip, port = self.vips[family == 6], SESSIONLESS if kind == "sessionless" else DIRECT
            listeners[name] = {"bind": [endpoint(vip, port) + ("" if kind == "tcp" else "/udp")], "mode": "direct", "pool": name}
            listeners[name] |= {"session": "none"} if port == SESSIONLESS else {}
            listed = [host for host in hosts if kind == "tcp" or self._members_serve_udp or host.name not in self.names]
            pools[name] = {"servers": {host.name: endpoint(host.address if family == 4 else host.address6, port) for host in listed},
                           "check": "tcp" if kind == "tcp" else {"udp": {"send": "ping", "expect": " 4"}, **timing}}
        options = self.cluster.parts.get("vip_options", {"addresses": json.dumps([f"{VIP}/24", f"{VIP6}/64"])})
        text = self.cluster.configuration(keys=self.keys, vip_options=options | ({"serve": "all"} if self.serve == "all" else {}))
        return f"{text}balancer: {{threads: 1}}\nlisteners: {json.dumps(listeners)}\npools: {json.dumps(pools)}\n"

    # The cluster

    def running(self) -> list[Agent]:
        return [agent for agent in self.agents if agent.running()]

    def holder(self) -> Agent:
        def agreed() -> Agent | None:
            named = {agent.holder() for agent in self.running()}
            return next((agent for agent in self.running() if named == {agent.name}), None)

        found: Agent = wait_until(agreed, 30, "an agreed holder")
        return found

    def standbys(self) -> list[Agent]:
        holder = self.holder()
        return [agent for agent in self.running() if agent is not holder]

    def settle(self, without: Iterable[Agent] = ()) -> None:
        """Until the running members, except for `without`, are ready and announced, and see their servers up."""
        agents = [agent for agent in self.running() if agent not in without]
        names = {agent.name for agent in agents}

        def is_settled(agent: Agent) -> bool:
            pools = agent.query("pools")
            if not pools or any(server["state"] != "up" for pool in pools for server in pool["servers"]):
                return False
            return ready_members(agent) == names if self.serve == "all" else set(agent.query("vips")[0]["eligible"]) >= names

        wait_until(lambda: all(map(is_settled, agents)), 40, f"readiness of {sorted(names)}", every=0.1)
        holder = self.holder()
        if self.is_routed:
            wanted = {f"{name}_v{family}" for name in (names if self.serve == "all" else [holder.name]) for family in (4, 6)}
            wait_until(lambda: {session for _, session in self.lan.routes()} == wanted, 30, f"routes from {sorted(wanted)}")

    def afloat(self, *arguments: str, on: Agent | None = None) -> None:
        done = (on or self.running()[0]).afloat(*arguments)
        assert done.returncode == 0, f"afloat {' '.join(arguments)}: {done.stdout}{done.stderr}"

    def move(self, to: Agent) -> None:
        """Repeats a refused move, since a member is not eligible right after its drain."""
        wait_until(lambda: to.holder() == to.name or to.afloat("move", "web", to.name).returncode == 0, 20, f"a move to {to.name}")

    def reload(self) -> None:
        """One member after another, so their files differ for a while."""
        for agent in self.running():
            agent.write(self.configuration())
            self.afloat("reload", on=agent)
        self.settle()

    def start_agent(self, agent: Agent) -> None:
        if self.is_routed:
            self.cluster.start_agent(agent)
        else:
            agent.start()

    def cut_power(self, agent: Agent) -> None:
        cut_power(agent)
        if self.is_routed:
            self.lan.set_sessions(agent.host.sessions, enabled=False)

    def rehash(self, variant: int) -> None:
        """The router hashes the source address and the fields in this mask of six bits."""
        settings = (f"fields={variant | 1}", "policy=3")
        self.router.run("sysctl", *(f"net.ipv{family}.fib_multipath_hash_{one}" for family in (4, 6) for one in settings))

    def counter(self, *names: str) -> int:
        """The sum of these kernel counters over all members."""
        counters = (json.loads(node.run("nstat", "-asjz", *names).stdout)["kernel"] for node in self.lan.nodes)
        return sum(int(one[name]) for one in counters for name in names)

    def write_key(self, name: str, key: str) -> None:
        for agent in self.agents:
            Path(agent.directory, name).touch(0o600)
            Path(agent.directory, name).write_text(key)

    # The client

    def flow(self, source: str, port: int = PROXIED, udp: bool = False, timeout: float = 10) -> Flow:
        family = socket.AF_INET6 if ":" in source else socket.AF_INET
        channel = self._client_thread.submit(socket.socket, family, socket.SOCK_DGRAM if udp else socket.SOCK_STREAM).result()
        try:
            channel.settimeout(timeout)
            channel.bind((source, 0))
            channel.connect((self.vips[":" in source], port))
            channel.sendall(b"\n")
            server, peer, _ = channel.recv(200).decode().split()
        except (OSError, ValueError) as error:
            channel.close()
            raise ConnectionError(f"from {source} to port {port}: {error!r}") from error
        return Flow(channel, source, server, peer, next((node.name for node in self.lan.nodes if node.address == peer), ""))

    def flows(self, count: int, port: int = PROXIED, udp: bool = False) -> list[Flow]:
        """From the next sources, half of each family."""
        return [self.flow(next(self._sources), port, udp) for _ in range(count)]

    @contextlib.contextmanager
    def load(self, port: int = PROXIED, udp: bool = False) -> Iterator[None]:
        """Short connections without pause, none of which may fail."""
        results: Counter[str] = Counter()
        stop = threading.Event()

        def run() -> None:
            while not stop.wait(0.005):
                try:
                    close(self.flows(1, port, udp))
                    results["served"] += 1
                except ConnectionError as error:
                    results[f"{time.strftime('%T')} {error}"] += 1

        with ThreadPoolExecutor(1) as pool:
            work = pool.submit(run)
            try:
                yield
            finally:
                stop.set()
            work.result()
        print(f"new connections meanwhile: {results.total() - results['served']} of {results.total()} failed")
        assert set(results) == {"served"}, results
