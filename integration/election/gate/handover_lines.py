"""A cluster with echo servers, and connections through its VIP."""

import time
from typing import Any

from lab import Cluster, wait_until

PORT = 7000
SERVICE = 7001
VIP, VIP6 = "192.0.2.100", "2001:db8::100"
# An echo for both families, as a server behind the balancer and as a service of the nodes' own.
ECHO = """
import socket, socketserver, sys
class Echo(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.wfile.write(line)
class Server(socketserver.ThreadingTCPServer):
    address_family = socket.AF_INET6
    allow_reuse_address, daemon_threads, request_queue_size = True, True, 512
Server(("::", int(sys.argv[1])), Echo).serve_forever()
"""
BY_IPV6 = {"member": lambda node: f'"{node.address6}"'}
BOTH = {"vip_options": {"addresses": f'[{VIP}/24, "{VIP6}/64"]'}}
# The VIP's addresses, and what the cluster is made with.
KINDS: dict[str, tuple[list[str], dict[str, Any]]] = {
    "IPv4": ([VIP], {}),
    "IPv6": ([VIP6], {"vip": VIP6, "ipv6": True}),
    "both": ([VIP, VIP6], {**BOTH, "ipv6": True}),
    "IPv6 heartbeats": ([VIP, VIP6], {**BOTH, **BY_IPV6, "ipv6": True}),
}
ALL_KINDS = {**KINDS, "host addresses": ([VIP, VIP6], {"vip_options": {"addresses": f'[{VIP}/32, "{VIP6}/128"]'}, "ipv6": True})}


def echo_cluster(stage: Any, kind: str = "IPv4", timing: dict[str, Any] | None = None, **options: str) -> tuple[Cluster, list[str]]:
    """A cluster that passes TCP connections on to one echo server, with an echo on every node besides; the VIP's addresses."""
    addresses, parts = ALL_KINDS[kind]
    vip_options = {**parts.get("vip_options", {}), **options}
    cluster = stage.cluster(
        nodes=3, backends=1, listeners=[f'  echo: {{bind: ["*:{PORT}"], mode: tcp, pool: echo}}'],
        pools=["  echo:", f"    servers: {{b1: 192.0.2.51:{PORT}}}", "    check: none"],
        listener='{bind: ["*:80"], pool: app}', **{**parts, **(timing or {}), "vip_options": vip_options})
    cluster.lan.backends[0].start("/usr/bin/python3", "-c", ECHO, str(PORT), log="echo.log")
    for node in cluster.lan.nodes:
        node.start("/usr/bin/python3", "-c", ECHO, str(SERVICE), log="echo.log")
    client = cluster.lan.client

    def serves() -> bool:
        try:
            return all(Line(client, one, port).asks("ready") for one in addresses for port in (PORT, SERVICE))
        except OSError:
            return False

    wait_until(serves, 15, "an echo through the VIP")
    return cluster, addresses


class Line:
    """One connection through the VIP."""

    def __init__(self, client: Any, address: str, port: int = PORT) -> None:
        self.connection = client.connect(address, port, timeout=10)
        self.reader = self.connection.makefile("rb")

    def asks(self, text: str) -> bool:
        self.connection.sendall(text.encode() + b"\n")
        return bool(self.reader.readline() == text.encode() + b"\n")

    def close(self) -> None:
        self.reader.close()
        self.connection.close()


def move(cluster: Cluster, name: str) -> None:
    # After a stall of the machine a node listens for a moment, and takes no VIP.
    for _ in range(10):
        done = cluster.agents[0].afloat("move", "web", name)
        if "is not eligible now" not in done.stderr:
            break
        time.sleep(0.2)
    assert done.returncode == 0, done.stdout + done.stderr
    wait_until(lambda: all(agent.holder() == name for agent in cluster.agents), 10, "agreement")


def lets_go_in_the_end(addresses: list[str], agent: Any) -> None:
    """The addresses leave a previous holder when its last connection has ended, and it is a client like any other."""
    host = agent.host
    wait_until(lambda: not any(map(host.has, addresses)), 20, f"{addresses} to leave {host.name}")
    wait_until(lambda: all(host.run("ping", "-c1", "-W1", one, check=False).returncode == 0 for one in addresses), 5, "the way to the VIP")
