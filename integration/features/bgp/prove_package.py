"""The installed package under its unit, beside Debian's own unit of BIRD or FRR, with default paths."""

import json

from features.bgp.scenes import wait_for_service
from lab import Machine, wait_until
from lab.agent import keygen
from lab.package import build_package, dependencies
from lab.routed import FRR, NODE_AS, VIP, VIP6, Bird, RoutedHost, RoutedNetwork, frozen

FILE = """
cluster: {{name: lab, interface: eth0, key: "file:cluster.key", profile: vm, transport: unicast, members: {members}}}
bgp: {{daemon: {daemon}}}
vips:
  web: {{addresses: [{vip}/32, "{vip6}/128"], reach: bgp, prefer: [n1, n2, n3], failback: at_once}}
listeners:
  web: {{bind: ["*:80"], routes: [{{match: {{path: /}}, respond: {{body: hello}}}}]}}
"""


def configure_bird(machine: Machine, node: RoutedHost) -> None:
    machine.path("/etc/bird/bird.conf").write_text(Bird(node).configuration(machine.run("afloat", "bgp", "setup").stdout))
    machine.run("systemctl", "restart", "bird")


def configure_frr(machine: Machine, node: RoutedHost) -> None:
    machine.run("sed", "-Ei", r"s/^(bgpd|bfdd)=no/\1=yes/", "/etc/frr/daemons")
    machine.run("systemctl", "restart", "frr")
    setup = machine.run("afloat", "bgp", "setup", "--as", str(NODE_AS)).stdout
    machine.path("/root/frr.conf").write_text(FRR(node).configuration(setup))
    machine.run("vtysh", "-f", "/root/frr.conf")
    machine.run("vtysh", "-w")


def install(network: RoutedNetwork, daemon: str) -> list[Machine]:
    package, key = build_package(), keygen()
    text = FILE.format(members=json.dumps({node.name: node.address for node in network.nodes}), vip=VIP, vip6=VIP6, daemon=daemon)
    daemon_package, configure = {"bird": ("bird2", configure_bird), "frr": ("frr", configure_frr)}[daemon]
    machines = []
    for node in network.nodes:
        machine = Machine(node, [*dependencies(package), daemon_package]).boot()
        machine.path("/root/afloat.deb").write_bytes(package.read_bytes())
        machine.run("apt-get", "install", "-y", "/root/afloat.deb")
        machine.run("sh", "-c", "umask 077; cat > /etc/afloat/cluster.key", stdin=key)
        machine.path("/etc/afloat/afloat.yaml").write_text(text)
        configure(machine, node)
        machine.run("systemctl", "restart", "afloat")
        machines.append(machine)
    return machines


def the_route_leaves_and_returns_with_the_units_a_freeze_and_a_reboot(daemon: str) -> None:
    with RoutedNetwork(backends=0, bfd=500) as network:
        first, second, third = install(network, daemon)

        def served_by(machine: Machine) -> None:
            network.wait_for_routes(machine.host, timeout=90)
            wait_for_service(network)

        def recovered() -> None:
            served_by(first)
            wait_until(lambda: third.run("afloat", "status", check=False).returncode == 0, 90, "the status OK", every=0.5)

        recovered()
        for unit in (daemon, "afloat"):
            first.run("systemctl", "stop", unit)
            served_by(second)
            first.run("systemctl", "start", unit)
            recovered()
        with frozen(first.processes("afloat") + first.processes("heartbeat")):
            served_by(second)
        recovered()
        first.power_off()
        served_by(second)
        first.boot()
        recovered()
        # At shutdown, the handover needs the daemon.
        assert f"{daemon}.service" in first.run("systemctl", "show", "--property=After", "afloat").stdout


def test_with_bird() -> None:
    the_route_leaves_and_returns_with_the_units_a_freeze_and_a_reboot("bird")


def test_with_frr() -> None:
    the_route_leaves_and_returns_with_the_units_a_freeze_and_a_reboot("frr")
