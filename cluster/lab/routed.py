"""A routed network: every host has its own link to one BIRD router, and the nodes announce their VIP by BGP.

Each link is a bridge with two ports, so the cable faults of `Lan` apply. Each uplink of a node has one session for each family.
The nodes' daemons load the output of `afloat bgp setup` unchanged.
"""

import contextlib
import json
import os
import re
import signal
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .agent import Agent, Cluster, wait_until
from .lan import Host, Lan, _ip, _standing

VIP, VIP6 = "203.0.113.10", "2001:db8:ffff::10"
ROUTER_AS, NODE_AS = 64496, 64497
FAMILIES = (4, 6)


@dataclass(frozen=True)
class Session:
    """One family on one link. `port` names the link at the switch and at the router, and `interface` at the host."""

    port: str
    interface: str
    family: int
    router: str
    host: str

    @property
    def name(self) -> str:
        return f"{self.port.replace('-', '_')}_v{self.family}"

    def assignment(self, address: str, device: str) -> str:
        return f"addr add {address}/30 dev {device}" if self.family == 4 else f"addr add {address}/64 dev {device} nodad"


class RoutedHost(Host):
    def __init__(self, lan: Lan, name: str, link: int, uplinks: int) -> None:
        super().__init__(lan, name, 4 * link + 2)
        os.makedirs(self.directory, exist_ok=True)
        self.sessions: list[Session] = []
        for index, (port, prefix) in enumerate([(name, "192.0.2"), (f"{name}-b", "198.51.100")][:uplinks]):
            prefix6 = f"2001:db8:{link}:{index + 1}::"
            self.sessions += [Session(port, f"eth{index}", 4, f"{prefix}.{4 * link + 1}", f"{prefix}.{4 * link + 2}"),
                              Session(port, f"eth{index}", 6, f"{prefix6}1", f"{prefix6}2")]
        self.address6 = f"2001:db8:{link}:1::2"
        self.loopbacks = {4: f"192.0.2.{200 + link}", 6: f"2001:db8:eeee::{link}"}

    def bring_up_network(self) -> None:
        steps = ["link set lo up"]
        for metric, one in enumerate(self.sessions, 100):
            steps += [f"link set {one.interface} up", one.assignment(one.host, one.interface),
                      f"route add default via {one.router} metric {metric}"]
        _ip(steps, self.namespace)


class RoutedNetwork(Lan):
    """`bfd` is an interval in milliseconds, of which three may be missed. `hold` is the hold time in seconds."""

    def __init__(self, nodes: int = 3, backends: int = 1, uplinks: int = 1, bfd: int | None = None, hold: int = 90) -> None:
        self._links, self._uplinks = 0, uplinks
        super().__init__(nodes=nodes, backends=backends, ipv6=True, second=uplinks == 2)
        self.bfd, self.hold = bfd, hold
        self.router = RoutedHost(self, "router", 0, uplinks=0)
        self.hosts.append(self.router)
        self.bird = Bird(self.router)

    def _host(self, name: str, number: int) -> RoutedHost:
        self._links += 1
        return RoutedHost(self, name, self._links, self._uplinks if name.startswith("n") else 1)

    def up(self) -> "RoutedNetwork":
        _standing.append(self)
        _ip([f"netns add {self.switch}", *(f"netns add {host.namespace}" for host in self.hosts)])
        cables, addresses = [], []
        for host in self.hosts:
            host.run("sysctl", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.default.rp_filter=0", "net.ipv6.conf.default.accept_dad=0")
            for port, interface in {one.port: one.interface for one in host.sessions}.items():
                cables += [f"link add br-{port} up type bridge forward_delay 0 mcast_snooping 0",
                           f"link add {port} up master br-{port} type veth peer name {interface} netns {host.namespace}",
                           f"link add r-{port} up master br-{port} type veth peer name {port} netns {self.router.namespace}"]
                addresses.append(f"link set {port} up")
            addresses += [one.assignment(one.router, one.port) for one in host.sessions]
        _ip(cables, self.switch)
        _ip(addresses, self.router.namespace)
        self.router.run("sysctl", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
        for host in self.hosts:
            host.bring_up_network()
        text = self.bird.preamble() + "".join(f"protocol kernel {{ ipv{family} {{ export all; }}; }}\n" for family in FAMILIES)
        for one in (one for node in self.nodes for one in node.sessions):
            ends = f"local as {ROUTER_AS}; neighbor {one.host} as {NODE_AS}; passive;"
            text += self.bird.protocol(one, ends, "import all; export none;")
        self.bird.file.write_text(text)
        self.bird.start()
        return self

    def route_loopbacks(self) -> None:
        """Gives each node an address of each family on `lo`. Host routes over all uplinks lead there, and prefer it as their source."""
        for node in self.nodes:
            for family, own in node.loopbacks.items():
                sessions = [one for one in node.sessions if one.family == family]
                up, down = (" ".join(f"nexthop via {getattr(one, end)}" for one in sessions) for end in ("router", "host"))
                others = (other.loopbacks[family] for other in self.nodes if other is not node)
                _ip([f"addr add {own} dev lo{' nodad' * (family == 6)}", *(f"route add {other} src {own} {up}" for other in others)],
                    node.namespace)
                _ip([f"route add {own} {down}"], self.router.namespace)

    def routes(self) -> set[tuple[str, str]]:
        """Every announcement that the router has, as its address and its session's name."""
        found, address = set(), ""
        for line in self.bird.ask("show route").splitlines():
            if "[" in line:
                address = address if line[0].isspace() else line.split("/")[0]
                found.add((address, line.split("[")[1].split()[0]))
        return found

    def wait_for_routes(self, node: RoutedHost | None, timeout: float = 30) -> None:
        """Until the router has the VIP from all sessions of this node, and no other route."""
        wanted = {(VIP if one.family == 4 else VIP6, one.name) for one in (node.sessions if node else [])}
        with contextlib.suppress(AssertionError):
            wait_until(lambda: self.routes() == wanted, timeout, every=0.05)
            return
        raise AssertionError(f"the router has {sorted(self.routes())} instead of {sorted(wanted)}\n{self.bird.ask('show protocols')}")

    def wait_for_sessions(self) -> None:
        count = sum(len(node.sessions) for node in self.nodes)
        wait_until(lambda: self.bird.ask("show protocols").count("Established") == count, 60, "all BGP sessions", every=0.1)
        if self.bfd:
            wait_until(lambda: self.bird.ask("show bfd sessions").count(" Up ") == count, 60, "all BFD sessions", every=0.1)

    def set_sessions(self, sessions: list[Session], enabled: bool) -> None:
        for one in sessions:
            self.bird.ask(f"{'enable' if enabled else 'disable'} {one.name}")

    @contextlib.contextmanager
    def stale_route(self, session: Session) -> Iterator[str]:
        """The router sends the VIP over this link, whatever BGP says. Yields the VIP's address of that family."""
        address = VIP if session.family == 4 else VIP6
        route = (address, "via", session.host, "metric", "1")
        self.router.run("ip", "route", "add", *route)
        try:
            yield address
        finally:
            self.router.run("ip", "route", "del", *route)


class Daemon:
    """A host's routing daemon, with its files in the host's directory."""

    socket_name = ""

    def __init__(self, host: RoutedHost) -> None:
        self.host = host
        self.directory = Path(host.directory, "routing")
        self.directory.mkdir(exist_ok=True)
        self.file = self.directory / "daemon.conf"
        self.socket = self.directory / self.socket_name
        self.processes: list[subprocess.Popen[bytes]] = []

    def setup_options(self) -> list[str]:
        """The options of `afloat bgp setup`."""
        return []

    def configuration(self, setup: str, exports: bool = True) -> str:
        """A node's file, around the output of `afloat bgp setup`."""
        raise NotImplementedError

    def start(self) -> None:
        raise NotImplementedError

    def kill(self) -> None:
        while self.processes:
            process = self.processes.pop()
            process.kill()
            process.wait(10)

    def _is_ready(self) -> bool:
        """Asked once the socket exists."""
        return True

    def _spawn(self, socket: Path, *command: str) -> None:
        socket.unlink(missing_ok=True)
        process = self.host.start(*command, log="routing.log")
        self.processes.append(process)
        wait_until(lambda: (socket.exists() and self._is_ready()) or process.poll() is not None, 30, f"the daemon at {socket}")
        if process.poll() is not None:
            raise RuntimeError(f"{self.host.name}: the daemon did not start: {Path(self.host.directory, 'routing.log').read_text()}")


class Bird(Daemon):
    socket_name = "bird.ctl"

    def preamble(self) -> str:
        interval = self.host.lan.bfd
        bfd = f'protocol bfd {{ interface "*" {{ interval {interval} ms; multiplier 3; }}; }}\n' if interval else ""
        return f"log stderr all;\nrouter id {self.host.address};\nprotocol device {{}}\n{bfd}"

    def protocol(self, session: Session, ends: str, filters: str) -> str:
        network = self.host.lan
        return (f"protocol bgp {session.name} {{\n  {ends} hold time {network.hold}; bfd {'on' if network.bfd else 'off'};\n"
                "  graceful restart off; connect delay time 1; connect retry time 1; error wait time 1, 1;\n"
                f"  ipv{session.family} {{ {filters} }};\n}}\n")

    def configuration(self, setup: str, exports: bool = True) -> str:
        filters = f"import none; export {'filter afloat' if exports else 'none'};"
        sessions = (self.protocol(one, f"local as {NODE_AS}; neighbor {one.router} as {ROUTER_AS};", filters) for one in self.host.sessions)
        return self.preamble() + setup + "".join(sessions)

    def start(self) -> None:
        self._spawn(self.socket, "/usr/sbin/bird", "-f", "-c", str(self.file), "-s", str(self.socket))

    def _is_ready(self) -> bool:
        # BIRD opens its socket before it reads its file, and exits if the file changes during that read.
        return "Daemon is up and running" in self.ask("show status")

    def ask(self, command: str) -> str:
        return subprocess.run(["/usr/sbin/birdc", "-s", self.socket, command], capture_output=True, text=True, timeout=30).stdout


class FRR(Daemon):
    socket_name = "bgpd.vty"
    # FRR has fixed paths below these directories. The mounts belong to the mount namespace of `ip netns exec`.
    PRIVATE = 'mount -t tmpfs none /run && mount -t tmpfs none /var/tmp && install -d -o frr /run/frr && exec "$@"'

    def setup_options(self) -> list[str]:
        return ["--as", str(NODE_AS), "--frr-version", re.findall(r"\(version (\d+)", self.vtysh("--help"))[0]]

    def vtysh(self, *arguments: str) -> str:
        return str(self.host.run("vtysh", "--vty_socket", str(self.directory), "--config_dir", str(self.directory), *arguments).stdout)

    def configuration(self, setup: str, exports: bool = True) -> str:
        """Without `exports` the sessions have no outbound policy, so FRR sends nothing (RFC 8212)."""
        network = self.host.lan
        lines = ["route-map everything permit 1", "exit"]
        if network.bfd:
            lines += ["bfd", " profile lab", f"  receive-interval {network.bfd}", f"  transmit-interval {network.bfd}", " exit", "exit"]
        lines += [f"router bgp {NODE_AS}", f" bgp router-id {self.host.address}", " no bgp default ipv4-unicast"]
        for one in self.host.sessions:
            options = [f"remote-as {ROUTER_AS}", "timers connect 1", f"timers {network.hold // 3} {network.hold}"]
            lines += [f" neighbor {one.router} {option}" for option in options + (["bfd", "bfd profile lab"] if network.bfd else [])]
            lines += [f" address-family ipv{one.family} unicast", f"  neighbor {one.router} activate"]
            lines += [f"  neighbor {one.router} route-map everything out"] if exports else []
            lines += [" exit-address-family"]
        return "bgp route-map delay-timer 1\n" + setup + "\n".join([*lines, "exit\n"])

    def start(self) -> None:
        self.directory.chmod(0o777)
        (self.directory / "vtysh.conf").touch()
        for name in ["zebra", "bgpd", *(["bfdd"] if self.host.lan.bfd else [])]:
            self._spawn(self.directory / f"{name}.vty", "sh", "-c", self.PRIVATE, "sh", f"/usr/lib/frr/{name}", "--vty_port", "0",
                        "--config_file", "/dev/null", "--vty_socket", str(self.directory), "--socket", str(self.directory / "zserv"),
                        "--log", "stdout")
        self.vtysh("--inputfile", str(self.file))


DAEMONS: dict[str, type[Daemon]] = {"bird": Bird, "frr": FRR}


class RoutedCluster(Cluster):
    """Agents with the VIP `web` in both families, each beside its daemon. `parts` are those of `Cluster`."""

    def __init__(self, network: RoutedNetwork, daemon: str = "bird", **parts: Any) -> None:
        self.daemon = daemon
        self.daemons = {node.name: DAEMONS[daemon](node) for node in network.nodes}
        parts["vip_options"] = {"addresses": json.dumps([f"{VIP}/32", f"{VIP6}/128"]), "reach": "bgp"} | parts.get("vip_options", {})
        parts["cluster"] = {"transport": "unicast"} | parts.get("cluster", {})
        # All members need the same file, so each agent sees its own daemon's directory at this path.
        self._mount_point = Path(network.directory, "routing")
        self._mount_point.mkdir()
        section = f"bgp: {{daemon: {daemon}, socket: {self._mount_point / DAEMONS[daemon].socket_name}}}"
        parts["extra"] = [section, *parts.get("extra", [])]
        super().__init__(network, vip=VIP, **parts)

    def start_daemon(self, agent: Agent, exports: bool = True) -> None:
        daemon = self.daemons[agent.name]
        setup = agent.afloat("bgp", "setup", "--config", agent.configuration, *daemon.setup_options())
        if setup.returncode:
            raise RuntimeError(f"afloat bgp setup failed: {setup.stdout}{setup.stderr}")
        daemon.kill()
        daemon.file.write_text(daemon.configuration(setup.stdout, exports))
        daemon.start()

    def start_daemons(self, exports: bool = True) -> None:
        for agent in self.agents:
            self.start_daemon(agent, exports)
        self.lan.wait_for_sessions()

    def start_agent(self, agent: Agent) -> None:
        agent.start("sh", "-c", f'mount --bind {self.daemons[agent.name].directory} {self._mount_point} && exec "$@"', "sh")

    def start(self) -> "RoutedCluster":
        for agent in self.agents:
            self.start_agent(agent)
        return self

    def announcer(self, other_than: Agent | None = None) -> Any:
        """The only agent whose node announces the VIP. No agent is asked, so any may be frozen."""
        def found() -> Any:
            routes = self.lan.routes()
            agents = [agent for agent in self.agents if any(name.startswith(f"{agent.name}_") for _, name in routes)]
            return len(agents) == 1 and agents[0] is not other_than and len(routes) == len(agents[0].host.sessions) and agents[0]

        return wait_until(found, 30, "one announcing node" + (f" other than {other_than.name}" if other_than else ""), every=0.05)

    def roles(self) -> list[Any]:
        """The announcing holder, then the standbys, once all of them are eligible."""
        def settled() -> Any:
            holder = self.announcer()
            views = ((agent.query("vips") or [{}])[0] for agent in self.agents)
            return all(view.get("holder") == holder.name and len(view["eligible"]) == len(self.agents) for view in views) and holder

        holder = wait_until(settled, 60, "eligible standbys", every=0.2)
        return [holder, *(agent for agent in self.agents if agent is not holder)]


def processes(agent: Agent) -> list[int]:
    """The agent and its children."""
    children = subprocess.run(["pgrep", "--parent", str(agent.pid)], capture_output=True, text=True).stdout
    return [agent.pid, *map(int, children.split())]


@contextlib.contextmanager
def frozen(pids: list[int]) -> Iterator[None]:
    def send(number: signal.Signals, receivers: list[int]) -> None:
        for pid in receivers:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    try:
        send(signal.SIGSTOP, pids)
        yield
    finally:
        # Children go first, so that no agent finds its elector stopped.
        send(signal.SIGCONT, pids[::-1])
