"""Firewalls on all nodes. ufw and firewalld see private directories, in the mount namespace of `ip netns exec`."""

import shutil
from pathlib import Path

from judge.network import filtering, is_filtered
from judge.scene import NETWORKS, Scene
from lab import wait_until

UNUSED_PORT = 9
PRIVATE_RUN = "mount -t tmpfs none /run"


def _documented_ports(scene: Scene) -> list[str]:
    return [*(f"{port}/{protocol}" for port in (7076, scene.port) for protocol in ("tcp", "udp")), *scene.further_ports]


def _is_closed(scene: Scene) -> bool:
    return all(is_filtered(scene.router, host.address, UNUSED_PORT) and not is_filtered(scene.router, host.address, 7076)
               for host in scene.lan.nodes)


def ufw(scene: Scene) -> bool:
    directory = shutil.copytree("/etc/ufw", Path(scene.lan.directory, "ufw"))
    private = f"{PRIVATE_RUN}; mount --bind {directory} /etc/ufw"
    commands = ["--force reset", *(f"allow {port}" for port in _documented_ports(scene)), "allow proto igmp to 224.0.0.0/4"]
    scene.lan.nodes[0].run("sh", "-ec", "; ufw ".join([private, *commands]))
    for host in scene.lan.nodes:
        host.run("sh", "-ec", f"{private}; ufw --force enable")
    return _is_closed(scene)


def firewalld(scene: Scene) -> bool:
    directory = Path(scene.lan.directory, "firewalld")
    (directory / "zones").mkdir(parents=True)
    shutil.copy("/etc/firewalld/firewalld.conf", directory)
    ports = "".join('<port port="{}" protocol="{}"/>'.format(*port.split("/")) for port in _documented_ports(scene))
    (directory / "zones/public.xml").write_text(f'<zone>{ports}<protocol value="igmp"/></zone>')
    for host in scene.lan.nodes:
        host.start("sh", "-ec", f"{PRIVATE_RUN}; mkdir /run/dbus; dbus-daemon --system; "
                   f"exec firewalld --nofork --nopid --log-target console --system-config {directory}", log="firewalld.log")
    return bool(wait_until(lambda: _is_closed(scene), 90, "the rules of firewalld", every=2))


def only_clients(scene: Scene) -> bool:
    """Members can neither ping each other nor probe each other's listeners."""
    admitted = ["iif lo", "ct state established,related", "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert }", "th dport 7076",
                f"ip saddr {NETWORKS[4]} th dport {scene.port}", f"ip6 saddr {NETWORKS[6]} th dport {scene.port}"]
    for host in scene.lan.nodes:
        scene.cleanup.enter_context(filtering(host.namespace, "inet", "input", [*(f"{match} accept" for match in admitted), "drop"]))
    return _is_closed(scene)
