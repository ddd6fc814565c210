"""A lone balancer that serves https from files which a test writes, and a client that verifies it."""

import ssl
from typing import Any

from lab import Agent, Lan, pki, wait_until

ROOT = pki.authority()
MIDDLE = ROOT.intermediate()
WWW = "www.example.org"


def configuration(certificates: object, more: str = "", routes: str = "") -> str:
    return f"""listeners:
  web:
    bind: ["*:80", "*:443"]
    routes: [{routes}{{respond: {{body: ok}}}}]
    tls: {{certificates: {certificates}, {more}}}
"""


def client() -> ssl.SSLContext:
    return ssl.create_default_context(cadata=ROOT.certificate_pem.decode())


class Site:
    def __init__(self, lan: Lan, text: str) -> None:
        self.lan = lan
        self.context = client()
        self.agent = Agent(lan.nodes[0], text).start()

    def served(self, name: str | None = WWW, context: ssl.SSLContext | None = None) -> bytes | None:
        """The certificate with which a request is answered; None if the handshake or the request fails."""
        try:
            plain = self.lan.client.connect(self.lan.nodes[0].address, 443, timeout=30)
            with (context or self.context).wrap_socket(plain, server_hostname=name) as wire:
                wire.sendall(f"GET / HTTP/1.1\r\nHost: {name}\r\n\r\n".encode())
                return wire.getpeercert(binary_form=True) if wire.recv(4096).startswith(b"HTTP/1.1 200") else None
        except OSError:
            return None

    def wait_for(self, identity: pki.Identity, name: str = WWW) -> None:
        wait_until(lambda: self.served(name) == identity.der, 40, f"the certificate of {name}")

    def status(self) -> Any:
        return wait_until(lambda: self.agent.query("status"), 30, "an answer of the agent")

    def wait_for_warning(self, words: str) -> None:
        wait_until(lambda: words in " ".join(map(str, self.status()["warnings"])), 30, f"a warning with {words!r}", every=0.2)

    def reload(self, text: str, *options: str) -> Any:
        self.status()
        self.agent.write(text)
        return self.agent.afloat("reload", *options)
