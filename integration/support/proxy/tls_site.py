"""A lone balancer with certificates, configured by YAML in which `$dir` is the folder of its files and `$b1` the servers' address."""

import contextlib
import socket
import ssl
import subprocess
from collections.abc import Callable
from pathlib import Path
from string import Template
from typing import Self

from lab import Agent, Lan, local_api, pki, wait_until
from support.proxy.lone_balancer import Lone
from support.proxy.peers import Server, Wire
from support.proxy.tls_peers import CLIENTS, NAME, ROOT, SecureWire, client_context

# Seconds that a test waits for bytes. The balancer's time-outs are all longer, unless a test sets one.
PATIENCE = 8
WWW = ROOT.intermediate().issue(NAME, "shop.example.org")


def write_files(folder: Path) -> None:
    """The files that most configurations name."""
    WWW.write(folder / "www.pem")
    ROOT.write_certificate(folder / "root.crt")
    CLIENTS.write_certificate(folder / "clients.crt")
    pki.replace(folder / "clients.crl", CLIENTS.revocations())


class Site(Lone):
    """Servers are threads (`serve`), or the test plays the server itself (`listen`, `accept`)."""

    def __init__(self) -> None:
        lan = Lan(nodes=1, backends=1).up()
        super().__init__(lan, [], Agent(lan.nodes[0], ""))
        # Newer kernels let a receive buffer grow to 32 MiB, which would swallow the bodies that test back pressure.
        lan.nodes[0].run("sysctl", "-w", "net.ipv4.tcp_rmem=4096 131072 6291456")
        self.address: str = lan.nodes[0].address
        self.backend = lan.backends[0]
        self.folder = Path(lan.directory, "files")
        self.listeners: dict[int, socket.socket] = {}
        self.wires: list[Wire] = []
        Path(self.agent.log).touch()
        write_files(self.folder)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.hang_up()
        for listener in self.listeners.values():
            listener.close()
        self.close()
        try:
            self.stop()
        finally:
            self.lan.down()

    def start(self, text: str) -> Self:
        def ready() -> bool:
            assert self.agent.running(), f"the agent ended: {self.logs()}"
            # The API lists the listeners before the balancer serves, but has no statistics until then.
            return bool(local_api.get(self.agent.socket, "figures") and self.agent.balancer)

        self._write(text)
        self.agent.start()
        wait_until(ready, 15, "a balancer")
        return self

    def reload(self, text: str) -> None:
        self._write(text)
        done = self.agent.afloat("reload")
        assert done.returncode == 0, done.stdout + done.stderr

    def _write(self, text: str) -> None:
        self.agent.write(Template(text).substitute(dir=self.folder, b1=self.backend.address))

    def hang_up(self) -> None:
        """Closes the test's connections, also those that it never accepted."""
        while self.wires:
            self.wires.pop().close()
        for listener in self.listeners.values():
            listener.setblocking(False)
            with contextlib.suppress(BlockingIOError):
                while True:
                    listener.accept()[0].close()

    # Servers

    def serve(self, port: int, behave: Callable[[Server, Wire], None]) -> Server:
        server = Server(self.backend, behave, port)
        self.servers.append(server)
        return server

    def listen(self, *ports: int) -> None:
        for port in ports:
            self.listeners[port] = self.backend.socket()
            self.listeners[port].bind((self.backend.address, port))
            self.listeners[port].listen()

    def accept(self, port: int) -> Wire:
        self.listeners[port].settimeout(PATIENCE)
        return self._keep(self.listeners[port].accept()[0])

    # Clients

    def connect(self, port: int) -> Wire:
        return self._keep(self.lan.client.connect(self.address, port))

    def prepare(self, port: int = 443, context: ssl.SSLContext | None = None, name: str | None = NAME,
                session: ssl.SSLSession | None = None) -> SecureWire:
        """A connection before its handshake."""
        return SecureWire(self.connect(port), context or client_context(), name, session)

    def secure(self, port: int = 443, context: ssl.SSLContext | None = None, name: str | None = NAME,
               session: ssl.SSLSession | None = None) -> SecureWire:
        return self.prepare(port, context, name, session).handshake()

    def curl(self, *arguments: str) -> str:
        options = ["-sS", "-m", "20", "--noproxy", "*", "--cacert", f"{self.folder}/root.crt", "--connect-to", f"::{self.address}:"]
        return str(self.lan.client.run("curl", *options, *arguments).stdout)

    def s_client(self, *options: str, typed: str) -> str:
        """The output of openssl, which runs until the balancer ends the connection."""
        command = ["openssl", "s_client", "-connect", f"{self.address}:443", "-servername", NAME, *options]
        process = self.lan.client.start(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        process.stdin.write(typed)
        process.stdin.flush()
        process.wait(PATIENCE)
        return str(process.communicate()[0])

    def _keep(self, connection: socket.socket) -> Wire:
        connection.settimeout(PATIENCE)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.wires.append(Wire(connection))
        return self.wires[-1]
