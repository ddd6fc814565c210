"""Two machines that ran their programs before Afloat came: Debian's HAProxy and keepalived, with the sample files of the import."""

from guides.clients import VIP, wait_for_servers
from guides.guide import shell
from guides.world import World
from lab import Machine, wait_until
from support import ROOT

# The guides for plain VIPs, for the migration and for the adoption share this list.
PACKAGES = ["dnsmasq-base", "haproxy", "keepalived", "openssh-server"]
SERVERS = {"b1", "b2"}
HAPROXY, KEEPALIVED = "/etc/haproxy/haproxy.cfg", "/etc/keepalived/keepalived.conf"
# A stall of the test machine must not move the VIP.
HEARTBEAT = "heartbeat: 200ms"


def boot_with_samples(world: World, *names: str) -> list[Machine]:
    """Machines with both sample files, in front of two web servers. Neither file is in use yet."""
    world.packages = PACKAGES
    machines = world.boot_lan(*names, backends=len(SERVERS))
    world.stage.backends(world.lan)
    for machine in machines:
        machine.path(HAPROXY).write_text((ROOT / "cluster/import/haproxy.cfg").read_text())
        text = (ROOT / "cluster/import/keepalived.conf").read_text()
        machine.path(KEEPALIVED).write_text(text if machine is machines[0] else text.replace("MASTER", "BACKUP").replace("110", "100"))
    return machines


def close_idle_connections_gently(machine: Machine) -> None:
    file = machine.path(HAPROXY)
    file.write_text(file.read_text().replace("\ndefaults\n", "\ndefaults\n    option idle-close-on-response\n"))


def start(world: World, n1: Machine, n2: Machine) -> None:
    for machine in (n1, n2):
        shell(machine, "systemctl restart haproxy keepalived")
    wait_for_holder(n1, n2)
    wait_for_servers(world.client, SERVERS)


def wait_for_holder(holder: Machine, other: Machine) -> None:
    wait_until(lambda: holder.host.has(VIP) and not other.host.has(VIP), 60, f"the VIP on {holder.name} alone", every=0.1)


def unit_state(machine: Machine, unit: str) -> list[str]:
    return [machine.run("systemctl", question, unit, check=False).stdout.strip() for question in ("is-enabled", "is-active")]
