"""The columns."""

import contextlib
import socket
from collections import Counter
from pathlib import Path
from typing import Any

from judge import links, names, web
from judge.autoscaling import Joined
from judge.neighbours import Neighbours
from judge.network import ip
from judge.peer import Peer
from judge.scene import NETWORKS, Node, Scene
from judge.traits import Trait
from lab import Host, routed, wait_until
from lab.cloud_json import Hetzner
from support import older_builds


class Three(Scene):
    traits = Trait.BALANCER | Trait.LONG_WATCH


class Two(Three):
    size = 2


class Fast(Scene):
    """The profile that `init` writes in virtual machines."""

    traits = Trait.BALANCER

    def parts(self) -> dict[str, Any]:
        return super().parts() | {"heartbeat": None, "cluster": {"profile": "vm-fast"}}


class Unicast(Scene):
    traits = Trait.BALANCER | Trait.UNICAST


class Quorum(Scene):
    traits = Trait.BALANCER | Trait.QUORUM

    def vip_keys(self) -> dict[str, str]:
        return super().vip_keys() | {"quorum": "majority"}


class TwoNetworks(Scene):
    traits = Trait.BALANCER | Trait.SECOND_NETWORK

    def parts(self) -> dict[str, Any]:
        return super().parts() | {"interface": "[eth0, eth1]", "member": lambda one: f"{{address: [{one.address}, {one.second_address}]}}"}


class Group(TwoNetworks):
    """A VIP on the second network moves with the clients' VIP. It comes first by name, so the clients' VIP has to follow it."""

    def parts(self) -> dict[str, Any]:
        keys = ", ".join(f"{key}: {value}" for key, value in self.vip_keys().items())
        return super().parts() | {"vips": [f"  inner: {{addresses: [198.51.100.100/24], interface: eth1, {keys}}}"]}

    def vip_keys(self) -> dict[str, str]:
        return super().vip_keys() | {"group": "both"}

    def gains(self) -> Counter[str]:
        """A move of the group is one gain."""
        return Counter({name: (count + 1) // 2 for name, count in super().gains().items()})


class DualStack(Scene):
    traits = Trait.BALANCER | Trait.IPV6

    def vip_keys(self) -> dict[str, str]:
        return super().vip_keys() | {"addresses": f'[{self.vip}/24, "{self.vip6}/64"]'}


class Plain(Scene):
    traits = Trait.NONE

    def start_cluster(self) -> None:
        """The members learn the port from its clients, so a cluster in use knows it before the event."""
        def is_probed() -> bool:
            self.visit_once()
            checks = self.nodes[0].query("vips")[0].get("checks", [])
            return all("ports" in one["good"] for one in checks)

        super().start_cluster()
        # Some firewalls admit neither the bystander nor the probes.
        with contextlib.suppress(OSError):
            wait_until(is_probed, 60, "probes of the application's port", every=0.5)

    def visit_once(self) -> None:
        self.bystander.connect(self.vip, self.port).close()


class ServeAll(Scene):
    traits = Trait.BALANCER | Trait.SERVE_ALL | Trait.LONG_WATCH
    further_ports = ("7079/udp",)
    # Afloat judges a member by 30 SYNs in 10 s.
    visits_per_second = 15

    def vip_keys(self) -> dict[str, str]:
        return super().vip_keys() | {"serve": "all"}


class Direct(Scene):
    traits = Trait.BALANCER | Trait.DIRECT

    def sections(self) -> dict[str, Any]:
        return super().sections() | {"listeners": {"web": {"bind": [f"{self.vip}:80"], "mode": "direct", "pool": "app"}}}

    def start_application(self) -> None:
        for host in self.lan.backends:
            host.run("sysctl", "net.ipv4.conf.all.arp_ignore=3", "net.ipv4.conf.all.arp_announce=2")
            ip(host, f"addr add {self.vip}/32 dev lo scope host")
            self.start_server(host)

    def start_server(self, host: Host) -> None:
        web.serve(host, self.downloads_end)


class DirectNameServers(Direct):
    """A direct listener spreads the queries over two name servers outside the cluster."""

    traits = Direct.traits | Trait.UDP
    port, downloads = 53, 0

    def sections(self) -> dict[str, Any]:
        return names.direct_sections(self.vip, self.lan.backends)

    def start_server(self, host: Host) -> None:
        names.serve(host)

    def visit(self, source: str, vip: str, limit: float) -> str:
        return names.look_up(source, vip, limit)


class BGP(Scene):
    traits = Trait.BALANCER | Trait.BGP | Trait.IPV6 | Trait.UNICAST
    vip, vip6 = routed.VIP, routed.VIP6
    further_ports = ("7079/udp", "179/tcp", "3784/udp")

    def make_lan(self) -> Any:
        return routed.RoutedNetwork(self.size, 2, bfd=500)

    def route_clients(self) -> None:
        ip(self.router, *(f"route add {NETWORKS[one.family]} via {one.host}" for one in self.lan.client.sessions))

    def gateways(self, host: Any) -> dict[int, str]:
        return {one.family: f"{one.router} metric {metric}" for metric, one in enumerate(host.sessions, 100)}

    def make_cluster(self) -> Any:
        cluster = routed.RoutedCluster(self.lan, **self.parts())
        cluster.start_daemons()
        return cluster

    def configuration(self) -> str:
        first = self.cluster.parts
        sections = [first["extra"][0], *self.parts()["extra"]]
        return str(self.cluster.configuration(vip_options=first["vip_options"] | self.vip_keys(), extra=sections))

    def start_agent(self, node: Node) -> None:
        self.cluster.start_agent(node)

    def cut_power(self, node: Node) -> None:
        super().cut_power(node)
        self.cluster.daemons[node.name].kill()

    def start_routing(self, node: Node) -> None:
        self.cluster.start_daemon(node)


class NameServer(Plain):
    """A pair with dnsmasq on both nodes."""

    traits = Trait.UDP
    size, port, downloads = 2, 53, 0

    def start_application(self) -> None:
        for host in self.lan.nodes:
            names.serve(host)

    def visit(self, source: str, vip: str, limit: float) -> str:
        return names.look_up(source, vip, limit)

    def visit_once(self) -> None:
        with self.bystander.socket(socket.SOCK_DGRAM) as link:
            link.settimeout(names.RETRY_INTERVAL)
            link.connect((self.vip, self.port))
            if not names.is_answered(link, "small"):
                raise TimeoutError


class DirectMembers(NameServer):
    """A direct listener spreads the queries over the name servers of three members."""

    traits = Trait.SERVE_ALL | Trait.UDP
    size, further_ports = 3, ("7079/udp",)
    start_cluster = Scene.start_cluster

    def sections(self) -> dict[str, Any]:
        return names.direct_sections(self.vip, self.lan.nodes)


class Service(Scene):
    """The application responds with 503 unless its hooks have promoted it. A move stops a service, so it promises no download."""

    traits = Trait.QUORUM
    movable, downloads = "app", 0
    HOOK = """#!/bin/sh
mark=${0%/*}/$AFLOAT_NODE/promoted
case $1 in
  promote) : > "$mark" ;;
  demote) rm -f "$mark" ;;
  check) [ "$AFLOAT_ROLE" = follower ] || [ -e "$mark" ] ;;
esac
"""

    def vip_keys(self) -> dict[str, str]:
        return {key: value for key, value in super().vip_keys().items() if key != "prefer"}

    def sections(self) -> dict[str, Any]:
        hooks = dict.fromkeys(("check", "promote", "demote"), f"{self.lan.directory}/hook") | {"demote_timeout": "2s"}
        return {"services": {"app": {"run": hooks, "vip": "web", "ports": [self.port], "prefer": [one.name for one in self.lan.nodes]}}}

    def start_application(self) -> None:
        hook = Path(self.lan.directory, "hook")
        hook.write_text(self.HOOK)
        hook.chmod(0o755)
        for host in self.lan.nodes:
            web.serve(host, self.downloads_end, Path(host.directory, "promoted").exists)

    def cut_power(self, node: Node) -> None:
        super().cut_power(node)
        Path(node.directory, "promoted").unlink(missing_ok=True)


class Cloud(Scene):
    """A floating address of the lab's imitation of Hetzner."""

    traits = Trait.BALANCER | Trait.CLOUD | Trait.UNICAST
    vip = "203.0.113.20"

    def route_clients(self) -> None:
        self.cloud = Hetzner(self.lan)
        self.cleanup.callback(self.cloud.close)
        self.cloud.add(self.vip)
        super().route_clients()

    def vip_keys(self) -> dict[str, str]:
        return super().vip_keys() | {"addresses": f"[{self.vip}/32]", "reach": "public_ip"}

    def sections(self) -> dict[str, Any]:
        return super().sections() | {"cloud": self.cloud.section() | {"endpoint": self.cloud.url}}

    def make_cluster(self) -> Any:
        for host in self.lan.nodes:
            token = Path(host.directory, "cloud.token")
            token.touch(0o600)
            token.write_text(self.cloud.token)
        return super().make_cluster()


class Mixed(Scene):
    """The VIP passes from the new release to the previous one, and at a second move back to the new one."""

    traits = Trait.BALANCER | Trait.MIXED

    def make_cluster(self) -> Any:
        cluster = super().make_cluster()
        cluster["n2"].programs = older_builds.older_programs()
        return cluster


SETUPS: dict[str, type[Scene]] = {
    "two": Two, "three": Three, "unicast": Unicast, "quorum": Quorum, "twonet": TwoNetworks, "dual": DualStack, "plain": Plain,
    "all": ServeAll, "direct": Direct, "bgp": BGP, "dns": NameServer, "members": DirectMembers, "outside": DirectNameServers,
    "fast": Fast, "service": Service, "cloud": Cloud, "joined": Joined, "ebpf": Neighbours, "group": Group, "mixed": Mixed,
    "peer": Peer, "bond": links.Bond, "vlan": links.VLAN,
}
