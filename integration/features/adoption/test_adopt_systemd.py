"""The adoption on machines with systemd: Debian's unit of keepalived, and the package's unit with its sandbox."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from support.keepalived_site import WEB, copies, instance, served
from lab import Cluster, Machine, executables, wait_until
from support import ROOT

UNIT = ROOT / "packaging/debian/afloat.service"
PACKAGES = ("keepalived", "libbpf1", "libnl-route-3-200", "libisal2", "libaprutil1")


def install(machine, program):
    """A debug build also needs the toolchain's libraries."""
    shutil.copy(program, machine.path("/usr/bin"))
    for library in re.findall(r"=> (\S+/swift/\S+)", subprocess.check_output(["ldd", program], text=True)):
        shutil.copy(library, machine.path("/usr/lib"))


def unit_state(machine):
    return [machine.run("systemctl", question, "keepalived", check=False).stdout.strip() for question in ("is-enabled", "is-active")]


def adopt(machine, *options):
    command = ("afloat", "adopt", "keepalived", *options)
    wait_until(lambda: machine.run(*command, "--check", check=False).returncode == 0, 30, "no obstacle", every=0.3)
    machine.run(*command)


@pytest.mark.slow
def test_keepalived_stays_away_after_a_reboot_and_comes_back_as_it_was(stage):
    lan = stage.lan(nodes=2)
    files = Cluster(lan, heartbeat="200ms", cluster={"adopt": "keepalived"})
    n1, n2 = machines = [Machine(host, PACKAGES).boot() for host in lan.nodes]
    # A unit in /etc cannot be masked.
    n2.run("sh", "-c", "sed '/^Type/a Restart=always' /lib/systemd/system/keepalived.service > /etc/systemd/system/keepalived.service")
    for machine, priority in ((n1, 200), (n2, 50)):
        for name in ("afloat", "afloat-elector", "afloat-balancer"):
            install(machine, Path(executables(), name))
        shutil.copy(UNIT, machine.path("/etc/systemd/system"))
        machine.run("sh", "-c", "mkdir /etc/afloat; umask 077; cat > /etc/afloat/cluster.key", stdin=files.key)
        machine.path("/etc/afloat/afloat.yaml").write_text(files.configuration())
        machine.path("/etc/keepalived/keepalived.conf").write_text(instance(1, f"{WEB}/24", priority))
        machine.run("systemctl", "enable", "--now", "keepalived", "afloat")
    wait_until(lambda: copies(n1.host, WEB), what="keepalived's holder")
    stopped = [["masked", "inactive"], ["disabled", "inactive"]]
    with served(lan, {WEB: [n1.host]}):
        adopt(n2)
    assert [unit_state(machine) for machine in machines] == stopped
    n1.reboot()
    wait_until(lambda: copies(n2.host, WEB), what="Afloat's failover")
    assert [unit_state(machine) for machine in machines] == stopped
    with served(lan, {WEB: [n2.host, n1.host]}):
        adopt(n1, "--undo")
        n1.run("systemctl", "stop", "afloat")
    assert [unit_state(machine) for machine in machines] == [["enabled", "active"]] * 2
