"""Other people's web servers in the lab of sites: an address service, object stores and a CDN."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

from guides.clients import status_of
from lab import Host, Machine, pki, wait_until
from lab.sites import SiteLab

CONFIGURATION = """user root root; daemon off; master_process off; pid nginx.pid; events {{}}
http {{ access_log off; default_type text/plain; root pages;
  server {{ listen 80; listen 443 ssl; ssl_certificate site.pem; ssl_certificate_key site.pem; {rules} }} }}
"""


class Website:
    """nginx with HTTP and HTTPS. It serves the files in `pages`, unless `rules` say otherwise."""

    def __init__(self, host: Host, name: str, rules: str = "") -> None:
        self.address, self.authority = host.address, pki.authority()
        directory = Path(host.directory, "website")
        self.pages = directory / "pages"
        self.pages.mkdir(parents=True)
        self.authority.issue(name).write(directory / "site.pem")
        (directory / "nginx.conf").write_text(CONFIGURATION.format(rules=rules))
        host.start("/usr/sbin/nginx", "-e", "stderr", "-p", str(directory), "-c", "nginx.conf", log="website.log")
        wait_until(lambda: status_of(host, f"http://{host.address}/"), 20, f"the website on {host.name}", every=0.05)

    def publish(self, path: str, text: str) -> None:
        pki.replace(self.pages / path, text.encode())

    def be_trusted_by(self, machine: Machine) -> None:
        with machine.path("/etc/ssl/certs/ca-certificates.crt").open("ab") as bundle:
            bundle.write(self.authority.certificate_pem)


def boot_sites(world: Any, lab: SiteLab, names: Sequence[str]) -> list[Machine]:
    """Starts the lab, with a machine at each of its first sites. The machines know only the lab's resolver."""
    world.lan = lab
    world.stage.lans.append(lab)
    machines: list[Machine] = world.boot({name: site.hosts[0] for name, site in zip(names, lab.up().sites, strict=False)})
    for machine in machines:
        machine.path("/etc/resolv.conf").write_text(f"nameserver {lab.resolver_host.address}\n")
    return machines


def write_program(machine: Machine, path: str, text: str) -> None:
    machine.path(path).write_text(text)
    machine.path(path).chmod(0o755)


def wait_for_status(machine: Machine, words: str) -> None:
    wait_until(lambda: words in " ".join(machine.run("afloat", "status", check=False).stdout.split()), 60,
               f"a status with '{words}' on {machine.name}", every=0.5)
