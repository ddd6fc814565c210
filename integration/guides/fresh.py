"""Machines that do not have Afloat yet, and the web server from which they get it."""

import shutil
import subprocess
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from guides.guide import shell
from guides.world import FILES, PACKAGES, UNITS, World
from lab import Host, Machine, pki, wait_until
from lab.package import dependencies

SITE = "packages.example.org"
WEB_SERVER = """user root; daemon off; pid {directory}/pid; error_log {directory}/errors; events {{}}
http {{ access_log off; server {{ listen 443 ssl; ssl_certificate {pem}; ssl_certificate_key {pem}; root {root}; }} }}
"""
# The guides for automation share one list.
AUTOMATION = ["nginx-light", "openssh-server", "ansible-core", "cloud-init"]
# cloud-init reads the user data from the disk, asks no metadata service, and leaves the lab's network and disks alone.
CLOUD = """datasource_list: [NoCloud]
network: {config: disabled}
cloud_init_modules: [write-files]
cloud_config_modules: [runcmd]
cloud_final_modules: [package-update-upgrade-install, scripts-user]
"""


def version_of(package: Path) -> str:
    return subprocess.check_output(["dpkg-deb", "--field", package, "Version"], text=True).strip()


def installed(machine: Machine) -> str:
    """The version of the machine's package, or an empty text."""
    return machine.run("dpkg-query", "--show", "--showformat=${Version}", "afloat", check=False).stdout


def agent_of(machine: Machine) -> str:
    return machine.run("systemctl", "show", "--property=MainPID", "--value", "afloat").stdout


def hand_over(package: Path, machine: Machine) -> None:
    """Makes this file the only `afloat_*.deb` in root's home directory."""
    for other in machine.path("/root").glob("afloat_*.deb"):
        other.unlink()
    shutil.copy(package, machine.path("/root"))


def user_data(sample: Path, invited: str) -> str:
    """A sample for cloud-init, with the addresses and the invitation that `afloat invite` has printed."""
    addresses, invitation = next(line for line in invited.splitlines() if line.startswith("afloat join ")).split()[2:]
    return sample.read_text().replace("192.0.2.11,192.0.2.12,192.0.2.13", addresses).replace("INVITATION", invitation)


class Fresh:
    """The LAN's client serves the directory `published` as https://packages.example.org. The machines have no other source."""

    def __init__(self, world: World, packages: Sequence[str] = PACKAGES) -> None:
        self.world, self.packages = world, [*dependencies(world.package), *packages]
        self.authority = pki.authority()
        directory = Path(world.client.directory, "site")
        self.published = directory / "files"
        self.published.mkdir(parents=True)
        pem = self.authority.issue(SITE).write(directory / "site.pem")
        (directory / "nginx.conf").write_text(WEB_SERVER.format(directory=directory, pem=pem, root=self.published))
        world.client.start("/usr/sbin/nginx", "-c", str(directory / "nginx.conf"), log="site.log")
        wait_until((directory / "pid").exists, 30, "the web server")

    def boot(self, hosts: Mapping[str, Host], data: str = "") -> list[Machine]:
        """Boots machines with these names. With user data, each has finished cloud-init when this returns."""
        with ThreadPoolExecutor() as pool:
            return list(pool.map(lambda name: self._boot(name, hosts[name], data), hosts))

    def _boot(self, name: str, host: Host, data: str) -> Machine:
        machine = self.world.machines[name] = Machine(host, self.packages)
        machine.name = name
        cloud = {"cloud/cloud.cfg.d/99-lab.cfg": CLOUD, "../var/lib/cloud/seed/nocloud/user-data": data,
                 "../var/lib/cloud/seed/nocloud/meta-data": f"instance-id: {host.name}\n"}
        files = {**FILES, **(cloud if data else {"cloud/cloud-init.disabled": ""}), "hostname": f"{name}\n", "apt/sources.list": "",
                 "hosts": f"127.0.0.1 localhost\n{host.address} {name}\n{self.world.client.address} {SITE}\n",
                 "ssl/certs/ca-certificates.crt": self.authority.certificate_pem.decode()}
        settings = Path(host.directory, "disk/changes/etc")
        for file, text in files.items():
            (settings / file).parent.mkdir(parents=True, exist_ok=True)
            (settings / file).write_text(text)
        (settings / "systemd/system").mkdir(parents=True)
        for unit, target in UNITS.items():
            (settings / "systemd/system" / unit).symlink_to(target)
        machine.boot()
        if data:
            shell(machine, "tail -n 8 /var/log/cloud-init-output.log")
        return machine
