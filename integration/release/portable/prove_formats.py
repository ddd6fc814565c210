"""Each portable package is installed, upgraded and removed under systemd, and the firewall profiles admit a cluster.

The machines run Debian, where rpm knows no other package. So rpm gets --nodeps, and a separate test reads the dependencies.
"""

import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from lab import Backend, Host, Machine, wait_until
from lab.package import dependencies

VIP = "192.0.2.100"
# The commands that install or upgrade, verify, and remove each format.
COMMANDS = {
    "deb": ("apt-get install -y ./*.deb", "dpkg --verify afloat", "apt-get remove -y afloat"),
    "rpm": ("rpm --upgrade --nodeps *.rpm", "rpm --verify --nodeps afloat", "rpm --erase afloat"),
    "tarball": ("tar xf *.tar.xz && */install", "cmp */bin/afloat /usr/local/bin/afloat", "*/install --remove"),
}


def boot(host: Host, packages: Path) -> Machine:
    machine = Machine(host, [*dependencies(next(packages.glob("*.deb"))), "rpm", "xz-utils", "firewalld", "ufw"])
    # Stopping firewalld while it starts can leave the host closed, so it is masked from the first boot.
    units = Path(host.directory, "disk/changes/etc/systemd/system")
    units.mkdir(parents=True)
    (units / "firewalld.service").symlink_to("/dev/null")
    machine.boot()
    shutil.copytree(packages, machine.path("/srv/first"))
    Backend(host).start()
    return machine


def shell(machine: Machine, command: str, directory: str = "first") -> str:
    return machine.run("bash", "-ec", f"cd /srv/{directory}; {command}", timeout=180).stdout


def await_service(machine: Machine) -> None:
    client = machine.host.lan.client
    wait_until(lambda: client.run("curl", "-sfm1", f"http://{VIP}/", check=False).returncode == 0, 30, "a response", every=0.2)


def test_each_format_is_installed_upgraded_and_removed(stage: Any, built: Callable[..., Path]) -> None:
    for install, verify, remove in COMMANDS.values():
        machine = boot(stage.lan(nodes=1).nodes[0], built("portable"))
        shutil.copytree(built("portable", "99.0"), machine.path("/srv/next"))
        shell(machine, install)
        assert shell(machine, verify) == ""
        shell(machine, "firewall-offline-cmd --info-service=afloat && ufw app info afloat")
        shell(machine, f"afloat init --vip {VIP} --app 8080")
        await_service(machine)
        loaded = shell(machine, "for pid in $(pgrep afloat); do cat /proc/$pid/maps || true; done")
        assert all(f"/lib/afloat/lib{name}.so" in loaded for name in ("bpf", "isal", "nghttp2"))
        before = shell(machine, "pgrep -u afloat -f afloat-elector")

        shell(machine, install, "next")
        assert shell(machine, verify, "next") == ""
        await_service(machine)
        assert shell(machine, "pgrep -u afloat -f afloat-elector") != before
        machine.reboot()
        await_service(machine)

        shell(machine, remove, "next")
        assert not machine.processes("afloat") and not machine.host.has(VIP)
        assert shell(machine, "find /usr -name '*afloat*'; tc filter show dev eth0 ingress") == ""
        assert machine.path("/etc/afloat/cluster.key").exists()
        machine.power_off()


def test_no_format_replaces_a_running_agent_from_before_the_floor(stage: Any, built: Callable[..., Path]) -> None:
    for install, verify, _ in COMMANDS.values():
        machine = boot(stage.lan(nodes=1).nodes[0], built("portable", "0.3.0~20270104115131.0.g073402de"))
        shutil.copytree(built("portable"), machine.path("/srv/next"))
        shell(machine, f"{install}; afloat init --vip {VIP} --app 8080")
        await_service(machine)
        before = shell(machine, "pgrep -u afloat -f afloat-elector")
        with pytest.raises(RuntimeError, match="upgrade every member"):
            shell(machine, install, "next")
        assert shell(machine, verify) == "" and shell(machine, "pgrep -u afloat -f afloat-elector") == before
        wait_until(lambda one=machine: one.run("systemctl", "stop", "afloat", check=False).returncode == 0, 30, "the stop")
        shell(machine, install, "next")
        machine.power_off()


def test_the_rpm_neither_requires_nor_provides_its_private_libraries(built: Callable[..., Path]) -> None:
    (package,) = built("portable").glob("*.rpm")
    names = subprocess.check_output(["rpm", "--query", "--requires", "--provides", "--package", package], text=True)
    assert all(name in names for name in ("libc.so.6(GLIBC_2.34)", "libssl.so.3", "libelf.so.1"))
    assert not any(name in names for name in ("libbpf", "libisal", "libnghttp2", "python"))


def test_the_tarball_names_a_missing_library_and_installs_nothing(stage: Any, built: Callable[..., Path]) -> None:
    machine = boot(stage.lan(nodes=1).nodes[0], built("portable"))
    shell(machine, "rm /usr/lib/*/libaprutil-1.so.*")
    with pytest.raises(RuntimeError, match="libaprutil"):
        shell(machine, COMMANDS["tarball"][0])
    assert shell(machine, "find /usr -name '*afloat*'") == ""


def test_members_join_through_firewalld_and_ufw(stage: Any, built: Callable[..., Path]) -> None:
    first, second = (boot(host, built("portable")) for host in stage.lan(nodes=2).nodes)
    shell(first, "systemctl unmask firewalld; systemctl start firewalld; firewall-cmd --permanent --add-service=http")
    shell(second, "ufw logging off; ufw --force enable; ufw allow 80/tcp")
    shell(first, COMMANDS["rpm"][0])
    shell(second, COMMANDS["deb"][0])
    shell(first, "firewall-cmd --reload; firewall-cmd --permanent --add-service=afloat; firewall-cmd --reload")
    shell(second, "ufw allow afloat")
    shell(first, f"afloat init --vip {VIP} --app 8080")
    assert "connected to n1" in shell(second, shell(first, "afloat invite --member"))
    await_service(first)
    for machine in (first, second):
        with pytest.raises(OSError):
            machine.host.lan.client.connect(machine.host.address, 8080, timeout=1)
