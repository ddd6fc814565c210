"""The columns with a bond or a VLAN. They run in the lab's guest, because the host's kernel may lack both."""

import time
from collections.abc import Iterator
from typing import Any

from judge.network import ip
from judge.scene import Node, Scene
from judge.traits import Trait
from lab import Host, Lan
from lab.lan import _ip

# Emulation is slow, so these columns have only the rows that depend on the link.
LINK_ROWS = ("cable", "silent", "deaf", "mute", "loss", "mtu", "route", "gateway", "port-switch")
# The gap of one switch is anywhere between 0 and the bond's polling interval, so a single one may pass by chance.
PORT_SWITCHES = 4


class Stacked(Scene):
    """The hosts' addresses are on a device above eth0."""

    device: str
    visits_per_second, downloads = 2, 4

    def add_device(self, host: Host) -> None:
        raise NotImplementedError

    def stacked_hosts(self) -> list[Host]:
        return list(self.lan.nodes)

    def _stack(self, host: Host) -> None:
        self.add_device(host)
        ip(host, "addr flush dev eth0", f"link set {self.device} up", f"addr add {host.address}/24 dev {self.device}")

    def route_clients(self) -> None:
        for host in self.stacked_hosts():
            self._stack(host)
        super().route_clients()

    def parts(self) -> dict[str, Any]:
        return super().parts() | {"interface": self.device} | ({"heartbeat": None, "cluster": {}} if self.has_default_timing else {})

    def boot(self, node: Node) -> None:
        ip(node.host, f"link del {self.device}")
        super().boot(node)

    def start_routing(self, node: Node) -> None:
        self._stack(node.host)
        super().start_routing(node)


class Bond(Stacked):
    """Each node has two cables to the switch."""

    traits = Trait.BALANCER | Trait.GUEST | Trait.BOND
    device = "bond0"

    def make_lan(self) -> Any:
        return Lan(self.size, 2, clients=3, second=True)

    def add_device(self, host: Host) -> None:
        ip(host, "addr flush dev eth1", f"link add {self.device} type bond mode active-backup miimon 100",
           *(f"link set {port} {change}" for port in ("eth0", "eth1") for change in ("down", f"master {self.device}")))
        _ip([f"link set {host.name}-b master br0"], self.lan.switch)


class VLAN(Stacked):
    """The switch forwards the tags, so the servers and the router are on the VLAN too."""

    traits = Trait.BALANCER | Trait.GUEST
    device = "eth0.10"

    def stacked_hosts(self) -> list[Host]:
        return [host for host in self.lan.hosts if host is not self.client]

    def add_device(self, host: Host) -> None:
        ip(host, f"link add link eth0 name {self.device} type vlan id 10")


def switch_ports(scene: Scene, node: Node) -> Iterator[bool]:
    """The bond's active port loses its cable for a second, several times."""
    def active_port() -> str:
        return str(node.host.run("cat", f"/sys/class/net/{Bond.device}/bonding/active_slave").stdout.strip())

    switches = 0
    for _ in range(PORT_SWITCHES):
        port = active_port()
        scene.lan.pull_cable(node.host, port == "eth1")
        time.sleep(1)
        switches += active_port() not in (port, "")
        scene.lan.plug_cable(node.host, port == "eth1")
        time.sleep(1)
    yield switches == PORT_SWITCHES
