"""The rows that only look like faults. A cluster that reacts to one has a false alarm."""

import contextlib
import socket
import time
from collections.abc import Iterator
from functools import partial
from random import Random

from judge import admission, firewalls, links, reports
from judge.faults import WITHOUT_HANDSHAKES, both_ways, drop, is_cut_off
from judge.network import filtering, inside, ip, is_filtered, pings
from judge.rows import Disturbance, Environment, Row, Targets
from judge.scene import SOURCES, Node, Scene
from judge.traits import Trait
from lab import wait_until
from lab.clocks import DAY, HOUR, has_clock, set_clock
from support.floods import forge_syns

ROUTED = Trait.BGP | Trait.CLOUD
SCANNED_PORTS = [*range(1, 1025), *range(7070, 7090)]
# Spanning tree blocks a new port for a while.
LATE_PORT_SECONDS = 10
SECONDS_BETWEEN_STEPS = 10
# A round of probes and its two confirmations fall into this time.
PROBE_SECONDS = 30
# An earlier release only warns of a wrong clock, but repeats its peers' conditions.
WRONG_CLOCK = ("DEGRADED clock_skew", "DEGRADED clock_skew member_problem", "DEGRADED member_problem")


def limit_pings(scene: Scene, match: str, expected: range) -> bool:
    rules = [f"{protocol} type echo-request {match} drop" for protocol in ("icmp", "icmpv6")]
    scene.cleanup.enter_context(filtering(scene.router.namespace, "inet", "input", rules))
    host = scene.lan.nodes[0]
    return pings(host, scene.gateways(host)[4].split()[0], 20) in expected


def remove_gateway(scene: Scene) -> bool:
    """The clients are on the LAN instead."""
    for host in scene.lan.nodes + scene.lan.backends:
        scene.default_routes(host, "del")
    scene.lan.pull_cable(scene.router)
    scene.client, scene.sources = scene.bystander, {4: [scene.bystander.address], 6: [scene.bystander.address6]}
    return not pings(scene.lan.nodes[0], scene.router.address)


def jumbo_frames(scene: Scene) -> bool:
    host = scene.lan.nodes[0]
    ip(host, "link set eth0 mtu 9000")
    return not pings(host, scene.lan.nodes[1].address, size=8000)


def policy_routing(scene: Scene) -> bool:
    """Only packets from the VIP have a default route."""
    for host in scene.lan.nodes:
        scene.default_routes(host, "del", [4])
        ip(host, "route add 192.0.2.0/24 dev eth0 table 100", f"route add default via {scene.router.address} table 100",
           f"rule add from {scene.vip} priority 100 table 100")
    return not any(pings(host, SOURCES[4][0]) for host in scene.lan.nodes)


def _scan(address: str) -> set[int]:
    """Sends noise to each port, and returns the open ones."""
    found, random = set(), Random(1)
    for port in SCANNED_PORTS:
        with socket.socket(type=socket.SOCK_DGRAM) as datagrams, socket.socket() as stream, contextlib.suppress(OSError):
            datagrams.sendto(random.randbytes(64), (address, port))
            stream.settimeout(0.02)
            stream.connect((address, port))
            found.add(port)
            stream.send(random.randbytes(64))
    return found


def port_scan(scene: Scene, _: Node) -> Iterator[bool]:
    at_vip, *at_nodes = (inside(scene.bystander, partial(_scan, one)) for one in [scene.vip, *(host.address for host in scene.lan.nodes)])
    yield scene.port in at_vip and all(7076 in ports for ports in at_nodes)


def restrict_peers(scene: Scene, node: Node, limit: str) -> Iterator[bool]:
    """The node's firewall stops the other members at the port, as fail2ban or `ufw limit` would."""
    peers = [one.host for one in scene.nodes if one is not node]
    rule = f"ip saddr {{ {', '.join(one.address for one in peers)} }} tcp dport {scene.port} tcp flags syn {limit} drop"
    with filtering(node.host.namespace, "inet", "input", [rule]):
        time.sleep(PROBE_SECONDS)
        yield any(is_filtered(peers[0], node.host.address, scene.port) for _ in range(3))


def reload_firewall(scene: Scene, node: Node) -> Iterator[bool]:
    """`ufw reload` flushes the rules before it resets the policy, so the node drops all arriving packets for a moment."""
    with filtering(node.host.namespace, "inet", "input", ["drop"]):
        # The unanswered ping takes a second.
        was_deaf = is_cut_off(scene, node)
    yield was_deaf


def syn_flood(scene: Scene, _: Node) -> Iterator[bool]:
    """For 10 s, SYNs arrive from forged addresses beside those of the clients."""
    yield forge_syns(scene.router, "203.0.113", scene.vip, scene.port, seconds=10) > 0


def idle_scan(scene: Scene, _: Node) -> Iterator[bool]:
    """The clients pause, and only a scanner's SYNs arrive."""
    scene.clients.is_paused = True
    sent = forge_syns(scene.router, "198.51.100", scene.vip, scene.port, seconds=12, rate=100)
    scene.clients.is_paused = False
    yield sent > 0


def loses_some(scene: Scene, node: Node) -> bool:
    return any(pings(scene.router, node.host.address, 50) < 50 for _ in range(20))


def late_port(scene: Scene, node: Node) -> Iterator[bool]:
    """The node reboots, and its switch port forwards nothing at first."""
    scene.cut_power(node)
    with filtering(scene.lan.switch, "bridge", "forward", [f"{way} {node.name} drop" for way in ("iifname", "oifname")]):
        time.sleep(2)
        scene.boot(node)
        time.sleep(LATE_PORT_SECONDS)
        was_cut_off = is_cut_off(scene, node)
    yield was_cut_off


def restart_with_clock(scene: Scene, node: Node, offset: int = 0) -> None:
    node.stop()
    set_clock(node, offset)
    scene.start_agent(node)

    def reports_only_clock() -> bool:
        return bool(offset) and all(reports.status(one) in WRONG_CLOCK for one in scene.nodes)

    wait_until(lambda: reports_only_clock() or scene.is_ok(), 60, "the status after the restart", every=0.5)


def wrong_clock(scene: Scene, node: Node) -> Iterator[bool]:
    """The node starts with the time of a shutdown long ago."""
    restart_with_clock(scene, node, -50 * DAY)
    yield has_clock(node, -50 * DAY)
    set_clock(node, 0)


def step_clock(scene: Scene, node: Node) -> Iterator[bool]:
    set_clock(node, DAY)
    time.sleep(SECONDS_BETWEEN_STEPS)
    was_ahead = has_clock(node, DAY)
    set_clock(node, -2 * HOUR)
    time.sleep(SECONDS_BETWEEN_STEPS)
    yield was_ahead and has_clock(node, -2 * HOUR)
    set_clock(node, 0)


HARMLESS: dict[str, Row] = {
    "ufw": Environment(firewalls.ufw),
    "firewalld": Environment(firewalls.firewalld),
    "fw-tight": Environment(firewalls.only_clients, unless=Trait.SERVE_ALL | Trait.BGP | Trait.JOINED),
    # The deaf standby claims the VIP meanwhile. Routers, clouds and steering then send it clients, whatever the holder announces.
    "fw-reload": Disturbance(reload_firewall, may_alert=True, swaps_roles=True, has_downloads=True, targets=Targets.STANDBY,
                             unless=ROUTED | Trait.SERVE_ALL),
    "allow-list": Disturbance(admission.turn_strangers_away, has_downloads=True, targets=Targets.CLUSTER,
                              unless=ROUTED | WITHOUT_HANDSHAKES),
    "port-hook": Disturbance(admission.keep_standby_closed, prepare=admission.drill_hook, targets=Targets.STANDBY,
                             unless=ROUTED | WITHOUT_HANDSHAKES | Trait.SERVE_ALL | Trait.QUORUM),
    "no-ping": Environment(partial(limit_pings, match="", expected=range(1))),
    "slow-ping": Environment(partial(limit_pings, match="limit rate over 1/second burst 2 packets", expected=range(1, 10))),
    "no-gateway": Environment(remove_gateway, unless=ROUTED),
    "jumbo": Environment(jumbo_frames),
    "policy-routing": Environment(policy_routing, unless=ROUTED),
    "scan": Disturbance(port_scan, targets=Targets.CLUSTER),
    "flood": Disturbance(syn_flood, targets=Targets.CLUSTER, unless=ROUTED),
    "idle-scan": Disturbance(idle_scan, targets=Targets.CLUSTER, unless=ROUTED | Trait.UDP),
    "ban": Disturbance(partial(restrict_peers, limit=""), needs=Trait.BALANCER, unless=Trait.DIRECT),
    "rate-limit": Disturbance(partial(restrict_peers, limit="limit rate over 1/minute burst 1 packets"), targets=Targets.HOLDER,
                              needs=Trait.BALANCER, unless=Trait.DIRECT),
    "slight-loss": Disturbance(drop(both_ways("numgen random mod 100 < 1"), loses_some), targets=Targets.HOLDER),
    "late-port": Disturbance(late_port, may_alert=True, swaps_roles=True, targets=Targets.STANDBY),
    "wrong-clock": Disturbance(wrong_clock, may_alert=True, swaps_roles=True, targets=Targets.STANDBY),
    "clock-step": Disturbance(step_clock, prepare=restart_with_clock, true_alerts=("configuration clock/",)),
    "port-switch": Disturbance(links.switch_ports, swaps_roles=True, has_downloads=True, has_default_timing=True, needs=Trait.BOND),
}
