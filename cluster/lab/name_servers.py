"""Debian's name servers and resolvers on hosts of the lab, and a client for them.

The resolvers know one root server, the lab's own, and do not validate. Their timers and caches keep the defaults of their makers.
"""

import base64
import secrets
import socket
import struct
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Self

import dns.flags
import dns.message
import dns.rcode
import dns.rdatatype

from .agent import wait_until
from .lan import Host

RESOLVERS = ("unbound", "bind", "kresd")
ROOT_NAME = "root.example.net."
KEY_NAME = "afloat-key"

KNOT = """server:
  rundir: {folder}
  listen: [{addresses}]
  udp-workers: 1
  tcp-workers: 1
  background-workers: 1
database:
  storage: {folder}
log:
  - target: stderr
    any: info
key:
  - id: {key}
    algorithm: hmac-sha256
    secret: {secret}
acl:
  - id: update
    key: {key}
    action: update
template:
  - id: default
    storage: {folder}
    acl: update
zone:
"""
NAMED = """controls {{ }};
options {{
  directory "{folder}"; pid-file none; session-keyfile none; dnssec-validation no; notify no; max-cache-size 16m;
  listen-on port {port} {{ {address}; }}; listen-on-v6 {{ none; }}; allow-query {{ any; }}; recursion {recursion};
}};
"""
UNBOUND = """server:
  interface: {address}@{port}
  access-control: 0.0.0.0/0 allow
  directory: "{folder}"
  root-hints: "{folder}/root.hints"
  module-config: "iterator"
  username: ""
  chroot: ""
  pidfile: ""
  use-syslog: no
"""
KRESD = """net.listen('{address}', {port})
trust_anchors.remove('.')
modules.load('hints > iterate')
hints.root_file('{folder}/root.hints')
cache.size = 10 * MB
"""


def question(name: str, kind: str = "A", *, recurse: bool = False, **options: Any) -> Any:
    message = dns.message.make_query(name, kind, **options)
    message.flags = dns.flags.RD if recurse else 0
    return message


def datagram_socket(host: Host, server: str, port: int = 53, timeout: float = 3) -> socket.socket:
    made: socket.socket = host.socket(socket.SOCK_DGRAM, socket.AF_INET6 if ":" in server else socket.AF_INET)
    made.settimeout(timeout)
    made.connect((server, port))
    return made


def framed(wire: bytes) -> bytes:
    """A message as TCP carries it."""
    return struct.pack("!H", len(wire)) + wire


def read_framed(connection: socket.socket) -> bytes:
    def exactly(count: int) -> bytes:
        data = b""
        while len(data) < count:
            if not (part := connection.recv(count - len(data))):
                raise ConnectionResetError("the name server closed the connection")
            data += part
        return data

    return exactly(int.from_bytes(exactly(2)))


def exchange(host: Host, server: str, wire: bytes, *, tcp: bool = False, port: int = 53, timeout: float = 3) -> bytes | None:
    """The bytes of the answer, or None after silence or a refusal."""
    try:
        with host.connect(server, port, timeout) if tcp else datagram_socket(host, server, port, timeout) as connection:
            connection.sendall(framed(wire) if tcp else wire)
            return read_framed(connection) if tcp else bytes(connection.recv(65535))
    except OSError:
        return None


def ask(host: Host, server: str, name: str, kind: str = "A", *, recurse: bool = False, **options: Any) -> Any:
    """The answer as dnspython's message, or None. `options` are those of `exchange`."""
    wire = exchange(host, server, question(name, kind, recurse=recurse).to_wire(), **options)
    return dns.message.from_wire(wire) if wire else None


def status(answer: Any) -> str:
    return "silence" if answer is None else str(dns.rcode.to_text(answer.rcode()))


def values(answer: Any, kind: str = "A") -> list[str]:
    """The records of one type in the answer section, as sorted text."""
    wanted = dns.rdatatype.from_text(kind)
    return sorted(record.to_text() for records in (answer.answer if answer else []) if records.rdtype == wanted for record in records)


class Daemon:
    """A program that answers on a port of its host, with a folder of its own."""

    def __init__(self, kind: str, host: Host, port: int = 53) -> None:
        self.kind, self.host, self.port = kind, host, port
        self.address: str = host.address
        self.folder = Path(host.directory, f"{kind}-{port}")
        self.folder.mkdir(exist_ok=True)
        self.process: subprocess.Popen[bytes] | None = None

    def launch(self, configuration: str) -> None:
        path = self.folder / "configuration"
        path.write_text(configuration)
        command = {"knot": ["knotd", "-c", str(path)], "bind": ["named", "-g", "-n", "1", "-c", str(path)],
                   "unbound": ["unbound", "-d", "-c", str(path)], "kresd": ["kresd", "-n", "-c", str(path), str(self.folder)]}[self.kind]
        self.process = self.host.start(*command, log=f"{self.folder.name}.log")

    def wait_for(self, zone: str) -> None:
        def answers() -> bool:
            if self.process is None or self.process.poll() is not None:
                raise RuntimeError(f"{self.kind} has ended: {Path(f'{self.folder}.log').read_text()[-2000:]}")
            return bool(values(ask(self.host, self.address, zone, "SOA", recurse=True, port=self.port, timeout=0.5), "SOA"))

        wait_until(answers, 20, f"an answer of {self.kind} for {zone}")

    def stop(self) -> None:
        if self.process and self.process.poll() is None:
            self.process.terminate()
            self.process.wait(20)


class NameServer(Daemon):
    """Knot or BIND (`knot`, `bind`) as the primary of some zones. It takes updates that are signed with KEY_NAME and `secret`."""

    def __init__(self, kind: str, host: Host, own_name: str, zones: Mapping[str, Sequence[str]]) -> None:
        super().__init__(kind, host)
        self.own_name = own_name
        self.zones = list(zones)
        self.secret = base64.b64encode(secrets.token_bytes(32)).decode()
        self.serial = 0
        for zone, records in zones.items():
            self.write(zone, records)

    def write(self, zone: str, records: Sequence[str]) -> None:
        """Replaces the zone's file, which the server reads at its next start."""
        self.serial += 1
        head = [f"$ORIGIN {zone.rstrip('.')}.", "$TTL 3600", f"@ NS {self.own_name}",
                f"@ SOA {self.own_name} hostmaster.example.net. {self.serial} 3600 600 86400 1"]
        (self.folder / f"db.{zone}").write_text("\n".join([*head, *records, ""]))

    def start(self, *further: str) -> Self:
        """Knot listens on the `further` addresses too."""
        if self.kind == "knot":
            text = KNOT.format(folder=self.folder, addresses=", ".join([self.address, *further]), key=KEY_NAME, secret=self.secret)
            text += "".join(f"  - domain: {zone}\n    file: db.{zone}\n" for zone in self.zones)
        else:
            text = NAMED.format(folder=self.folder, address=self.address, port=53, recursion="no")
            text += f'key "{KEY_NAME}" {{ algorithm hmac-sha256; secret "{self.secret}"; }};\n'
            # BIND looks up the name servers of its zones, so it needs hints that replace the built-in ones.
            (self.folder / "root.hints").write_text(hints(self.address))
            text += "" if "." in self.zones else 'zone "." { type hint; file "root.hints"; };\n'
            text += "".join(f'zone "{zone}" {{ type primary; file "db.{zone}"; allow-update {{ key {KEY_NAME}; }}; }};\n'
                            for zone in self.zones)
        self.launch(text)
        for zone in self.zones:
            self.wait_for(zone)
        return self


def hints(root: str) -> str:
    return f". 3600000 NS {ROOT_NAME}\n{ROOT_NAME} 3600000 A {root}\n"


class Resolver(Daemon):
    """One of RESOLVERS, with an empty cache. Several share a host by their ports. Call `wait_for(".")` before the first question."""

    def __init__(self, kind: str, host: Host, root: str, port: int = 53) -> None:
        super().__init__(kind, host, port)
        (self.folder / "root.hints").write_text(hints(root))
        template = {"unbound": UNBOUND, "kresd": KRESD, "bind": NAMED + 'zone "." {{ type hint; file "root.hints"; }};\n'}[kind]
        self.launch(template.format(folder=self.folder, address=self.address, port=port, recursion="yes"))

    @property
    def title(self) -> str:
        return {"unbound": "Unbound", "bind": "BIND", "kresd": "Knot Resolver"}[self.kind]

    def resolve(self, client: Host, name: str, kind: str = "A", timeout: float = 5) -> Any:
        return ask(client, self.address, name, kind, recurse=True, port=self.port, timeout=timeout)
