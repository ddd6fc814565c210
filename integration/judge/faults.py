"""The rows of faults. Each strikes one node, so another node is always healthy."""

import contextlib
import os
import re
import socket
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from judge.network import FULL_SIZE, filtering, ip, is_filtered, pings
from judge.rows import Change, Fault, Targets
from judge.scene import NETWORKS, SOURCES, Node, Scene, kill
from judge.traits import Trait
from lab import routed, wait_until
from lab.signals import pause

Proof = Callable[[Scene, Node], bool]
TO, FROM = "oifname {node}", "iifname {node}"
WITHOUT_HANDSHAKES = Trait.DIRECT | Trait.UDP
ARP, ARP_REQUEST = 0x806, bytes.fromhex("0001080006040001")


def is_cut_off(scene: Scene, node: Node) -> bool:
    return not pings(scene.router, node.host.address)


def lacks_clients(_: Scene, node: Node, family: int = 4) -> bool:
    return not pings(node.host, SOURCES[family][0])


def drops_vip(scene: Scene, node: Node) -> bool:
    """No packet shows it on a standby, which has no VIP."""
    return f"{scene.vip} drop" in node.host.run("nft", "list table inet judge").stdout


def refuses_clients(scene: Scene, node: Node) -> bool:
    with scene.client.socket() as probe:
        probe.settimeout(1)
        probe.bind((SOURCES[4][0], 0))
        return bool(probe.connect_ex((node.host.address, scene.port)))


def power(scene: Scene, node: Node) -> Iterator[bool]:
    scene.cut_power(node)
    yield is_cut_off(scene, node)
    scene.boot(node)


def cable(scene: Scene, node: Node, is_second: bool = False) -> Iterator[bool]:
    cables = [False, True] if Trait.BOND in scene.traits else [is_second]
    for one in cables:
        scene.lan.pull_cable(node.host, one)
    yield all(node.host.run("cat", f"/sys/class/net/eth{one:d}/carrier").stdout == "0\n" for one in cables)
    for one in cables:
        scene.lan.plug_cable(node.host, one)


def drop(matches: Sequence[str], proof: Proof, in_firewall: bool = False, verdict: str = "drop") -> Change:
    """Drops packets in the switch, or in the node's firewall."""
    def change(scene: Scene, node: Node) -> Iterator[bool]:
        place = (node.host.namespace, "inet", "input") if in_firewall else (scene.lan.switch, "bridge", "forward")
        servers = "-".join(one.address for one in scene.lan.backends)
        ports = f"{{ {node.name}, {node.name}-b }}" if Trait.BOND in scene.traits else node.name
        assert pings(scene.router, node.host.address, size=FULL_SIZE), "the node was unreachable before the fault"
        with filtering(*place, (f"{match.format(node=ports, scene=scene, servers=servers)} {verdict}" for match in matches)):
            yield proof(scene, node)
    return change


def both_ways(match: str) -> list[str]:
    return [f"{TO} {match}", f"{FROM} {match}"]


def route(scene: Scene, node: Node, families: Sequence[int] = ()) -> Iterator[bool]:
    assert not any(lacks_clients(scene, node, family) for family in scene.vips), "the clients were unreachable before the fault"
    scene.default_routes(node.host, "del", families)
    yield all(lacks_clients(scene, node, family) for family in families or scene.vips)
    scene.default_routes(node.host, "add", families)


def wrong_gateway_mac(scene: Scene, node: Node) -> Iterator[bool]:
    """A static entry outlives the replacement of the router."""
    ip(node.host, f"neigh replace {scene.router.address} lladdr 02:00:00:00:00:99 dev eth0")
    yield lacks_clients(scene, node)
    ip(node.host, f"neigh del {scene.router.address} dev eth0")


def delete_vip(scene: Scene, node: Node) -> Iterator[bool]:
    found = re.findall(r"(\S+) +inet6? (\S+)/(\d+)", node.host.run("ip", "-o", "addr").stdout)
    steps = [f"addr del {address}/{length} dev {device}" for device, address, length in found if address in scene.vips.values()]
    ip(node.host, *steps)
    yield len(steps) >= len(scene.vips)


def stranger(scene: Scene, _: Node) -> Iterator[bool]:
    """Another host boots with the VIP's address, and announces it as RFC 5227 says."""
    host, vip = scene.bystander, socket.inet_aton(scene.vip)
    ip(host, f"addr add {scene.vip}/24 dev eth0")
    with host.socket(socket.SOCK_DGRAM, socket.AF_PACKET) as wire:
        for _announcement in range(2):
            wire.sendto(ARP_REQUEST + bytes.fromhex(host.mac().replace(":", "")) + vip + bytes(6) + vip, ("eth0", ARP, 0, 0, b"\xff" * 6))
            time.sleep(2)
    yield host.has(scene.vip)
    ip(host, f"addr del {scene.vip}/24 dev eth0")


def freeze(scene: Scene, node: Node, process: str = "") -> Iterator[bool]:
    pids = [getattr(node, process)] if process else scene.processes(node)
    # This raises unless the process has stopped.
    pause(pids[0])
    with routed.frozen(pids):
        yield True


def crash(scene: Scene, node: Node, process: str) -> Iterator[bool]:
    kill([pid := getattr(node, process)])
    with contextlib.suppress(AssertionError):
        wait_until(lambda: not os.path.exists(f"/proc/{pid}/exe"), 5)
    yield not os.path.exists(f"/proc/{pid}/exe")
    if process == "pid":
        scene.start_agent(node)


FAULTS = {
    "power": Fault(power, isolates=True),
    "cable": Fault(cable, isolates=True),
    "cable2": Fault(partial(cable, is_second=True), disables=False, needs=Trait.SECOND_NETWORK),
    "silent": Fault(drop([TO, FROM], is_cut_off), isolates=True),
    "deaf": Fault(drop([TO], is_cut_off), isolates=True),
    "mute": Fault(drop([FROM], is_cut_off), isolates=True),
    "loss": Fault(drop(both_ways("numgen random mod 100 < 30"), lambda scene, node: 5 < pings(scene.router, node.host.address, 50) < 45)),
    "mtu": Fault(drop(both_ways("meta length > 1400"),
                      lambda scene, node: not is_cut_off(scene, node) and not pings(scene.router, node.host.address, size=FULL_SIZE))),
    "fw-vip": Fault(drop(["ip daddr {scene.vip}", "ip6 daddr {scene.vip6}"], drops_vip, in_firewall=True), tolerated_by=Trait.DIRECT),
    "fw-port": Fault(drop(["tcp dport {scene.port}", "udp dport {scene.port}"],
                          lambda scene, node: is_filtered(scene.router, node.host.address, scene.port), in_firewall=True),
                     tolerated_by=Trait.DIRECT),
    "fw-reject": Fault(drop(["tcp dport {scene.port}"], refuses_clients, in_firewall=True, verdict="reject with tcp reset"),
                       unless=WITHOUT_HANDSHAKES),
    "fw-lan-only": Fault(drop([f"ip saddr {NETWORKS[4]} tcp dport {{scene.port}}"], refuses_clients, in_firewall=True),
                         targets=Targets.SERVING, unless=WITHOUT_HANDSHAKES),
    "fw-cluster": Fault(drop(["tcp dport 7076", "udp dport 7076", "ip protocol 112"],
                             lambda scene, node: is_filtered(scene.router, node.host.address, 7076), in_firewall=True)),
    "route": Fault(route, tolerated_by=Trait.DIRECT),
    "route6": Fault(partial(route, families=[6]), needs=Trait.IPV6, unless=Trait.BGP),
    "gateway": Fault(drop([TO + " iifname {scene.router.name}", FROM + " oifname {scene.router.name}"], lacks_clients), unless=Trait.BGP),
    "gateway-mac": Fault(wrong_gateway_mac, targets=Targets.SERVING, unless=Trait.DIRECT | Trait.BGP),
    "backends": Fault(drop([FROM + ' oifname "b*"', FROM + " ip daddr {servers}"],
                           lambda scene, node: not any(pings(node.host, one.address) for one in scene.lan.backends)), needs=Trait.BALANCER),
    "vip-deleted": Fault(delete_vip, disables=False, targets=Targets.SERVING),
    "stranger": Fault(stranger, disables=False, excuses_outage=True, targets=Targets.HOLDER, unless=Trait.BGP | Trait.CLOUD | Trait.PEER),
    "freeze-all": Fault(freeze, targets=Targets.SERVING),
    "freeze-agent": Fault(partial(freeze, process="pid"), disables=False),
    "freeze-elector": Fault(partial(freeze, process="elector"), disables=False, targets=Targets.SERVING),
    "freeze-balancer": Fault(partial(freeze, process="balancer"), disables=False, needs=Trait.BALANCER),
    "kill-agent": Fault(partial(crash, process="pid"), targets=Targets.SERVING),
    "kill-elector": Fault(partial(crash, process="elector"), disables=False, targets=Targets.SERVING),
    "kill-balancer": Fault(partial(crash, process="balancer"), disables=False, targets=Targets.SERVING, needs=Trait.BALANCER),
}
