"""A zone in the lab: a core with a pool by label, and up to 250 servers, each with a real agent and a light application.

    with Zone() as zone:
        zone.start()
        s1, s2 = zone.add(2)        # they have joined with the label app, and every balancer has them up

The servers have a network of their own, to which the switch routes, so the core's multicasts are not copied 200 times. Their
neighbour entries are permanent, because all namespaces share the kernel's limit for other entries.
"""

import copy
import json
import os
import resource
import subprocess
import tempfile
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Self

from . import local_api
from .agent import Agent, Cluster, wait_until
from .lan import PREFIX, PREFIX6, Host, Lan, _ip
from .measure import Traffic, tool

PORT = 7077
APPLICATION_PORT = 8080
MOST_SERVERS = 250
SERVERS_PREFIX, SERVERS_PREFIX6 = "203.0.113", "2001:db8:1::"
ROUTER = 254
# Seconds. A join may wait for an old name.
LONGEST_JOIN = 200
QUICK_CHECK = "{http: /healthz, every: 500ms, timeout: 400ms, fast: 100ms, down: 500ms}"


def _mac(number: int) -> str:
    return f"02:00:00:00:71:{number:02x}"


def ask(agent: Agent, path: str) -> Any:
    """GET on the local API, which is cheaper to poll than a command. Returns None unless the agent answers with a 200."""
    return local_api.get(agent.socket, path)


def wait_for_words(agent: Agent, words: str) -> None:
    """Until the agent's status holds these words."""
    wait_until(lambda: words in str(ask(agent, "status")), 20, f'"{words}" in the status of {agent.name}', every=0.1)


def succeeded(done: subprocess.CompletedProcess[str]) -> str:
    """The output of a command that must have worked."""
    assert done.returncode == 0, f"{' '.join(done.args[3:])} gave {done.returncode}: {done.stdout}{done.stderr}"
    return done.stdout


def refused(done: subprocess.CompletedProcess[str]) -> str:
    """The words of a command that must have failed, on one line."""
    assert done.returncode > 0, f"{' '.join(done.args[3:])} gave {done.returncode}: {done.stdout}{done.stderr}"
    return " ".join((done.stdout + done.stderr).split())


def pool(label: str = "app", check: str | None = QUICK_CHECK) -> str:
    """A pool by label, as YAML. Without `check` it has the default checks."""
    return f"{{servers: {{members: {{label: {label}}}, port: {APPLICATION_PORT}}}{f', check: {check}' if check else ''}}}"


class Application:
    """tools/application.c on a host."""

    def __init__(self, host: Host) -> None:
        self.host = host
        self.directory = Path(host.directory)
        self.start()

    def start(self) -> None:
        (self.directory / "broken").unlink(missing_ok=True)
        command = [tool("application"), self.host.name, str(APPLICATION_PORT)]
        self.process = self.host.start(*command, cwd=self.directory, log="application.log")
        (self.directory / "application.pid").write_text(str(self.process.pid))

    def stop(self) -> None:
        self.process.kill()
        self.process.wait(10)

    def break_at_restart(self) -> None:
        """It does not come back from its next restart, until `start`."""
        (self.directory / "broken").touch()

    def restarts(self) -> list[tuple[float, ...]]:
        """For each restart: its time of day, and the seconds since the last client's request."""
        path = self.directory / "restarts"
        return [tuple(map(float, line.split())) for line in path.read_text().splitlines()] if path.exists() else []


class Server(Agent):
    """A server's agent. It has no configuration file, unless `write` gives it one."""

    def __init__(self, host: Host) -> None:
        super().__init__(host, "")
        os.unlink(self.configuration)
        self.state = Path(self.directory, "state")
        self.key_file = self.state / "server.key"
        self.application = Application(host)

    def start(self, *prefix: str) -> Self:
        command = [*prefix, *self.launcher, f"{self.programs}/afloat", "agent"]
        command += ["--state-dir", str(self.state), "--run-dir", f"{self.directory}/run"]
        if os.path.exists(self.configuration):
            command += ["--config", self.configuration, "--node", self.name]
        self.process = self.host.start(*command, log="agent.log")
        return self

    def join(self, invitation: list[str], name: str | None = None) -> subprocess.CompletedProcess[str]:
        options = ["--node", name or self.name, "--state-dir", str(self.state), "--socket", self.socket]
        done: subprocess.CompletedProcess[str] = self.afloat("join", *invitation, *options, timeout=LONGEST_JOIN)
        return done

    def terminate(self) -> None:
        """The machine vanishes without a word, as when a cloud removes it."""
        self.host.lan.silence(self.host)
        self.kill()
        self.application.stop()


class Zone(Cluster):
    """A core on a LAN of its own. `pools` maps names to YAML, and their listeners have the ports 80, 81 and so on. With `ipv6`,
    members and servers speak IPv6, while the VIP stays IPv4. The other `parts` are those of `Cluster`."""

    def __init__(self, nodes: int = 3, ipv6: bool = False, heartbeat: str = "100ms", **parts: Any) -> None:
        # A crowd needs thousands of descriptors in each process.
        _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        self.servers: list[Server] = []
        self._host_count = 0
        lan = Lan(nodes=nodes, ipv6=ipv6).up()
        super().__init__(lan, heartbeat=heartbeat, member=lambda node: f'"{self.address(node)}"', **parts)
        self._route()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *failure: object) -> None:
        self.lan.__exit__(*failure)

    def __getitem__(self, name: str) -> Any:
        return next(agent for agent in self.agents + self.servers if agent.name == name)

    def address(self, host: Host) -> str:
        return str(host.address6 if self.lan.ipv6 else host.address)

    def configuration(self, **changes: Any) -> str:
        pools = {**self.parts, **changes}.get("pools", {"app": pool()})
        lines = ["listeners:"] + [f'  {name}: {{bind: ["*:{port}"], pool: {name}}}' for port, name in enumerate(pools, 80)]
        lines += ["pools:"] + [f"  {name}: {text}" for name, text in pools.items()]
        return str(super().configuration(**changes)) + "\n".join(lines) + "\n"

    def start(self) -> Self:
        super().start()
        self.wait_for_core()
        return self

    def reload(self, **changes: Any) -> None:
        """Every core member takes the first configuration with these changes."""
        for agent in self.agents:
            agent.write(self.configuration(**changes))
            succeeded(agent.afloat("reload"))

    # The servers' network

    def _route(self) -> None:
        switch = self.lan.switch
        # These settings belong to the switch's namespace.
        forwarding = "echo 1 > /proc/sys/net/ipv4/ip_forward; echo 1 > /proc/sys/net/ipv6/conf/all/forwarding"
        subprocess.run(["ip", "netns", "exec", switch, "sh", "-c", forwarding], check=True)
        near, self._router = (f"{PREFIX6}{ROUTER}", f"{SERVERS_PREFIX6}{ROUTER}") if self.lan.ipv6 else (
            f"{PREFIX}.{ROUTER}", f"{SERVERS_PREFIX}.{ROUTER}")
        _ip([f"link add servers address {_mac(ROUTER)} type bridge forward_delay 0 mcast_snooping 0", "link set servers up",
             self._assign(near, "br0"), self._assign(self._router, "servers")], switch)
        for host in self.lan.hosts:
            self.add_route(host)

    def add_route(self, host: Host) -> None:
        """Gives a host of the core's network its way to the servers. A host loses it when its interface goes down."""
        way = f"2001:db8::/32 via {PREFIX6}{ROUTER}" if self.lan.ipv6 else f"{SERVERS_PREFIX}.0/24 via {PREFIX}.{ROUTER}"
        _ip([f"route replace {way}"], host.namespace)

    def _assign(self, address: str, device: str) -> str:
        return f"addr add {address}/64 dev {device} nodad" if self.lan.ipv6 else f"addr add {address}/24 dev {device}"

    def host(self, name: str | None = None) -> Host:
        """A new host on the servers' network. `Lan.silence` and `Lan.pull_cable` work on it; cuts do not, since it is routed."""
        self._host_count += 1
        number = self._host_count
        assert number <= MOST_SERVERS, f"the servers' network has room for {MOST_SERVERS} hosts"
        host = Host(self.lan, name or f"s{number}", number)
        host.address, host.address6 = f"{SERVERS_PREFIX}.{number}", f"{SERVERS_PREFIX6}{number}"
        os.makedirs(host.directory)
        self.lan.hosts.append(host)
        _ip([f"netns add {host.namespace}"])
        _ip([f"link add {host.name} type veth peer name eth0 address {_mac(number)} netns {host.namespace}",
             f"link set {host.name} addrgenmode none", f"link set {host.name} master servers up",
             f"neigh replace {self.address(host)} lladdr {_mac(number)} dev servers nud permanent"], self.lan.switch)
        _ip(["link set lo up", "link set eth0 addrgenmode none", self._assign(self.address(host), "eth0"), "link set eth0 up",
             f"neigh replace {self._router} lladdr {_mac(ROUTER)} dev eth0 nud permanent", f"route add default via {self._router}"],
            host.namespace)
        return host

    # Servers

    def invite(self, *labels: str, options: Iterable[str] = ()) -> list[str]:
        """The two arguments of `afloat join`."""
        words = [word for label in labels for word in ("--label", label)]
        answer = json.loads(succeeded(self.running()[0].afloat("invite", *words, *options, "--json")))
        for agent in self.running():
            if self.is_current(agent):
                wait_until(lambda agent=agent: self.listens(agent), 10, f"the port for servers on {agent.name}")
        return [",".join(answer["core"]), answer["invitation"]]

    def server(self, name: str | None = None) -> Server:
        """A new machine with a running application. It has not joined, and its agent does not run."""
        self.servers.append(Server(self.host(name)))
        return self.servers[-1]

    def heir(self, gone: Server, name: str) -> Server:
        """A new machine with the address of a terminated one. Its application runs, and it has not joined."""
        host = copy.copy(gone.host)
        host.name, host.directory = name, tempfile.mkdtemp(prefix=f"{name}-", dir=self.lan.directory)
        self.lan.restore(gone.host)
        self.servers.append(Server(host))
        return self.servers[-1]

    def add(self, count: int, labels: Iterable[str] = ("app",)) -> list[Server]:
        """New servers that every core member hears, and has up in each pool that takes them."""
        invitation = self.invite(*labels)
        servers = [self.server() for _ in range(count)]

        def enter(server: Server) -> None:
            succeeded(server.join(invitation))
            server.start()

        with ThreadPoolExecutor(4) as threads:
            list(threads.map(enter, servers))
        self.wait_until_serving(server.name for server in servers)
        # The join itself counts as a report, so a server can serve before its agent listens.
        wait_until(lambda: all(os.path.exists(server.socket) for server in servers), 20, "the sockets of the servers' agents")
        return servers

    def restart_command(self) -> list[str]:
        """A command for `afloat rolling` that restarts the application of $AFLOAT_NODE. It does not wait for its return."""
        return ["/bin/sh", "-c", f'kill -HUP "$(cat {self.lan.directory}/$AFLOAT_NODE/application.pid)" && sleep 0.05']

    def traffic(self, port: int = 80, rate: int = 200, **options: Any) -> Traffic:
        return Traffic(self.lan.client, self.vip, port, rate=rate, cookies=False, **options)

    def wait_for_answers(self, servers: Iterable[Server], port: int = 80) -> None:
        """Until exactly these servers answer a series of requests to the VIP."""
        wanted = {server.name for server in servers}
        command = ["curl", "-s", "-m", "1", "--fail-early", "--noproxy", "*", f"http://{self.vip}:{port}/[1-{20 * len(wanted)}]"]
        wait_until(lambda: set(self.lan.client.run(*command, check=False).stdout.split()) == wanted, 20,
                   f"answers of {', '.join(sorted(wanted))} alone", every=0.1)

    # The core's view

    def running(self) -> list[Agent]:
        return [agent for agent in self.agents if agent.running()]

    def is_current(self, agent: Agent) -> bool:
        """False for a member of a release without zones."""
        return ask(agent, "zone?limit=0") is not None

    def listens(self, agent: Agent) -> bool:
        port = self.parts.get("cluster", {}).get("zone_port", PORT)
        return bool(agent.host.run("ss", "-Hltn", f"sport = :{port}").stdout)

    def rows(self, agent: Agent | None = None) -> dict[str, Any]:
        """The rows of `afloat members --all --json`, by name."""
        return {row["name"]: row for row in (ask(agent or self.running()[0], "zone") or {}).get("servers", [])}

    def wait_for_core(self) -> None:
        """Until the agents are connected, the balancers run, and one member holds the VIP."""
        def ready(agent: Agent) -> bool:
            status = ask(agent, "status")
            return bool(status and status["pools"] and all(one["version"] and one["state"] == "alive" for one in status["members"]))

        wait_until(lambda: all(map(ready, self.agents)), 30, "a connected core", every=0.05)
        self.wait_for_holder()

    def wait_for_state(self, name: str, state: str | None, timeout: float = 20) -> None:
        """Until every running core member shows this state. None stands for a name that is not listed."""
        wait_until(lambda: all(self.rows(agent).get(name, {}).get("state") == state for agent in self.running()),
                   timeout, f"state {state} of {name}", every=0.05)

    def wait_until_serving(self, names: Iterable[str], timeout: float = 60) -> None:
        wanted = set(names)

        def serving(agent: Agent) -> set[str]:
            return {name for name, row in self.rows(agent).items() if row["state"] == "alive" and set(row["pools"].values()) <= {"up"}}

        for agent in self.running():
            wait_until(lambda agent=agent: wanted <= serving(agent), timeout, f"{len(wanted)} serving servers on {agent.name}",
                       every=0.05 + len(wanted) / 2000)

    def logs(self, lines: int = 25) -> str:
        """The ends of the logs of the core and of the newest servers."""
        paths = [Path(agent.log) for agent in self.agents + self.servers[-3:]]
        return "\n".join(f"--- {path.parent.name} ---\n" + "\n".join(path.read_text().splitlines()[-lines:])
                         for path in paths if path.exists())
