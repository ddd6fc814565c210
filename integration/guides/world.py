"""The machines on which guides start: Debian with the package, a web application, and SSH between them."""

import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from guides.guide import Guide, configure, shell
from guides.page import Page
from lab import Host, Machine, wait_until
from support import ROOT

# The proof of the runner names a copy with a broken page.
DOCS = Path(os.environ.get("AFLOAT_DOCS", ROOT / "docs"))
# All guides share one list, because each list costs an installation. bind9 is there for tsig-keygen.
PACKAGES = ["nginx-light", "openssh-server", "apache2-utils", "bind9"]
APPLICATION = r"""worker_processes 1; pid /run/nginx.pid; events {}
http { access_log off; default_type text/plain; server { listen 8080; add_header X-Backend $hostname; return 200 "$hostname\n"; } }
"""
# The machines share their host key, which serves as root's key too.
FILES = {
    "nginx/nginx.conf": APPLICATION,
    "ssh/ssh_config.d/lab.conf": "IdentityFile /etc/ssh/ssh_host_ed25519_key\nStrictHostKeyChecking accept-new\nLogLevel ERROR\n",
    "ssh/sshd_config.d/lab.conf": "AuthorizedKeysFile /etc/ssh/ssh_host_ed25519_key.pub\nUsePAM no\n",
}
UNITS = {"app.service": "/lib/systemd/system/nginx.service", "named.service": "/dev/null"}


def settle(*machines: Machine) -> None:
    for machine in machines:
        wait_until(lambda one=machine: one.run("afloat", "status", check=False).stdout.startswith("OK\n"), 60,
                   f"the status OK on {machine.name}", every=0.3)


def copy(path: str, source: Machine, *targets: Machine) -> None:
    for target in targets:
        target.path(path).touch(source.path(path).stat().st_mode)
        target.path(path).write_bytes(source.path(path).read_bytes())


def write_secret(machine: Machine, path: str, text: str) -> None:
    machine.path(path).touch(0o600)
    machine.path(path).write_text(text)


def boot_again(machine: Machine) -> None:
    """A lab machine ends at its reboot, so the test switches it on again."""
    machine.wait_until_off(timeout=180)
    machine.boot()


class World:
    def __init__(self, stage: Any, package: Path) -> None:
        self.stage, self.package = stage, package
        self.machines: dict[str, Machine] = {}
        self.lan: Any = None
        self.packages = PACKAGES

    @property
    def client(self) -> Host:
        host: Host = self.lan.client
        return host

    def boot_lan(self, *names: str, **options: Any) -> list[Machine]:
        """Machines at 192.0.2.11 and the following addresses. `options` are those of `Lan`."""
        self.lan = self.stage.lan(nodes=len(names), **options)
        return self.boot(dict(zip(names, self.lan.nodes, strict=True)))

    def boot(self, hosts: dict[str, Host]) -> list[Machine]:
        names = "127.0.0.1 localhost\n" + "".join(f"{host.address} {name}\n" for name, host in hosts.items())

        def start(name: str) -> Machine:
            machine = self.machines[name] = Machine(hosts[name], self.packages, afloat=self.package)
            machine.name = name
            settings = Path(hosts[name].directory, "disk/changes/etc")
            for file, text in {**FILES, "hosts": names, "hostname": f"{name}\n"}.items():
                (settings / file).parent.mkdir(parents=True, exist_ok=True)
                (settings / file).write_text(text)
            (settings / "systemd/system").mkdir(parents=True)
            for unit, target in UNITS.items():
                (settings / "systemd/system" / unit).symlink_to(target)
            return machine.boot()

        with ThreadPoolExecutor() as pool:
            return list(pool.map(start, hosts))

    def tutorial_cluster(self, *others: str, name: str = "", **options: Any) -> list[Machine]:
        """n1, n2 and n3 after the tutorial's first five commands, followed by further machines that have not joined."""
        machines = self.boot_lan("n1", "n2", "n3", *others, **options)
        self.create_cluster(name)
        return machines

    def create_cluster(self, name: str = "", instead: dict[str, str] | None = None) -> None:
        tutorial = Guide(Page(DOCS / "tutorial.md"), self.machines)
        tutorial.instead = instead or {}
        tutorial.run("afloat init --vip", adding=f"--name {name}" if name else "")
        # This profile tolerates the stalls of a busy test machine.
        configure(self.machines["n1"], "cluster", "profile: vm")
        shell(self.machines["n1"], "afloat apply --watch 0")
        tutorial.follow("Add two members")
        settle(*(self.machines[member] for member in ("n1", "n2", "n3")))

    def report(self) -> str:
        """The status and the newest events of each running machine."""
        command = "afloat status; afloat events --limit 15"
        return "".join(f"--- {name} ---\n" + machine.run("sh", "-c", command, check=False).stdout
                       for name, machine in self.machines.items() if machine.running())
