"""Unbound and rsyslog on hosts of the lab, and their clients."""

import socket
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from guides.clients import VIP
from lab import Host, wait_until

UNBOUND = """server:
  username: ""
  chroot: ""
  pidfile: ""
  use-syslog: no
  module-config: "iterator"
  access-control: 192.0.2.0/24 allow
  local-zone: "." refuse
  local-zone: "example.org." static
  local-data: "example.org. SOA {name}. root. 1 1 1 1 1"
  {setting}
"""
RSYSLOG = """global(net.enableDNS="off") module(load="imudp") input(type="imudp" port="514" address="{address}")
action(type="omfile" file="{file}")
"""


class Terminal:
    """Runs a page's commands on a host without Afloat, which saves the boot of a machine. The host's directory serves as /root."""

    def __init__(self, host: Host) -> None:
        self.host, self.name = host, host.name

    def run(self, *command: str, stdin: str = "", **options: Any) -> Any:
        script = 'mount --bind "$0" /root; exec "$@"'
        return self.host.run("unshare", "--mount", "sh", "-ec", script, self.host.directory, *command, input=stdin, **options)

    def path(self, inside: str) -> Path:
        return Path(self.host.directory, Path(inside).relative_to("/root"))


class Server:
    """A host with both programs. The SOA record has the host's name."""

    def __init__(self, host: Host, setting: str) -> None:
        self.host, self.messages = host, Path(host.directory, "messages")
        self._programs: dict[str, subprocess.Popen[bytes]] = {}
        self.start_unbound(setting)
        self.start_rsyslog("*")

    def start_unbound(self, setting: str) -> None:
        self._restart("unbound", UNBOUND.format(name=self.host.name, setting=setting), "-d", "-c")

    def start_rsyslog(self, address: str) -> None:
        self._restart("rsyslogd", RSYSLOG.format(address=address, file=self.messages), "-n", "-i", "NONE", "-f")

    def stop(self, program: str) -> None:
        if process := self._programs.pop(program, None):
            process.terminate()
            process.wait(20)

    def _restart(self, program: str, text: str, *options: str) -> None:
        self.stop(program)
        path = Path(self.host.directory, f"{program}.conf")
        path.write_text(text)
        self._programs[program] = self.host.start(program, *options, str(path), log=f"{program}.log")
        wait_until(lambda: program in self.host.run("ss", "-lunp").stdout, 20, f"the start of {program}")


def wait_for_responders(client: Host, *servers: Server, options: Sequence[str] = ()) -> None:
    def are_those() -> bool:
        try:
            lines = client.run("dig", f"@{VIP}", "+short", "+tries=1", *options, *["example.org", "SOA"] * 20,
                               check=False, timeout=2).stdout.splitlines()
        except subprocess.TimeoutExpired:
            return False
        return {line.split(".")[0] for line in lines} == {server.host.name for server in servers}

    wait_until(are_those, 40, f"responses from {[server.host for server in servers]}", every=0.3)


def log(sender: Host, tag: str, count: int, address: str = VIP, until: Callable[[], object] = lambda: False) -> int:
    """Sends twenty messages a second, and returns their number."""
    with sender.socket(socket.SOCK_DGRAM) as link:
        for sent in range(count):
            if until():
                return sent
            link.sendto(f"<14>test: {tag} {sent}".encode(), (address, 514))
            time.sleep(0.05)
    return count


def logged(tag: str, *servers: Server) -> list[int]:
    return [server.messages.read_text().count(tag) if server.messages.exists() else 0 for server in servers]
