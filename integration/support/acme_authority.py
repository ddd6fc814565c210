"""A certificate authority on the lab's LAN: pebble, a name server, and a front that records and changes requests.

Debian's pebble has neither renewal windows (RFC 9773) nor rate limits, so the front adds them where a test asks.
"""

from __future__ import annotations

import base64
import http.client
import http.server
import json
import os
import socket
import ssl
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

from cryptography import x509

from lab import pki, wait_until
from support.name_server import Names, Resolver

PEBBLE, MANAGEMENT, FRONT = 14000, 15000, 443
DAY = 86400
# Status, fields and body.
Answer = tuple[int, dict[str, str], bytes]


def problem(status: int, kind: str, **fields: str) -> Answer:
    body = json.dumps({"type": f"urn:ietf:params:acme:error:{kind}", "detail": "the test says so"})
    return status, {name.replace("_", "-"): value for name, value in fields.items()}, body.encode()


class Authority:
    """It runs on the LAN's client, and every node asks its name server, or the resolver `dns`. `bindings` are required EAB keys by id."""

    def __init__(self, lan: Any, lifetime: int = 45 * DAY, dns: Any = None, bindings: dict[str, str] | None = None) -> None:
        self.host = lan.client
        self.resolver = Resolver(self.host)
        self.files = [Names(node, dns or self.resolver) for node in lan.nodes]
        self.orders: list[dict[str, Any]] = []
        # It may answer a new order in pebble's place.
        self.on_order: Callable[[dict[str, Any]], Answer | None] = lambda _: None
        self.finalize_refusals: list[Answer] = []
        # They answer the first polls of orders.
        self.poll_answers: list[Answer] = []
        # It may change the document that answers a poll of an order or an authorization. It then returns True, which adds
        # a Retry-After of one day.
        self.on_poll: Callable[[dict[str, Any]], object] = lambda _: None
        # It runs before pebble is asked to validate a challenge.
        self.on_challenge: Callable[[], object] = lambda: None
        # It may change an issued chain.
        self.on_chain: Callable[[bytes], bytes] = lambda chain: chain
        # It gives start and end of the window for a certificate's identifier.
        self.window: Callable[[str], tuple[str, str]] | None = None
        folder = Path(self.host.directory)
        root = pki.authority()
        self.ca = root.write_certificate(folder / "acme-ca.pem")
        own = root.issue(self.host.address).write(folder / "pebble.pem")
        settings = {"listenAddress": f":{PEBBLE}", "managementListenAddress": f":{MANAGEMENT}", "certificate": own, "privateKey": own,
                    "httpPort": 80, "tlsPort": 443, "certificateValidityPeriod": lifetime,
                    "externalAccountBindingRequired": bool(bindings), "externalAccountMACKeys": bindings or {}}
        (folder / "pebble.json").write_text(json.dumps({"pebble": settings}))
        self.host.start("pebble", "-strict", "-config", str(folder / "pebble.json"), "-dnsserver", f"{(dns or self.host).address}:53",
                        log="pebble.log", env={"PATH": os.environ["PATH"], "PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "15"})
        self.trust = ssl.create_default_context(cadata=wait_until(self._root, 60, "pebble's start", every=0.1))
        self.front = self._start_front(own)

    def tls(self, *names: str, port: int = FRONT) -> str:
        """The value of a listener's `tls`."""
        acme = {"contact": "admin@example.org", "names": names, "directory": f"https://{self.host.address}:{port}/dir", "ca": self.ca}
        return json.dumps({"certificates": "acme", "acme": acme})

    def served(self, address: str, name: str) -> x509.Certificate | None:
        """The certificate at an address, if it is valid for the name under pebble's root."""
        try:
            with self.host.connect(address, 443) as plain, self.trust.wrap_socket(plain, server_hostname=name) as connection:
                return x509.load_der_x509_certificate(connection.getpeercert(binary_form=True) or b"")
        except OSError:
            return None

    def ordered(self) -> list[str]:
        return sorted(order["identifiers"][0]["value"] for order in self.orders)

    def close(self) -> None:
        self.front.shutdown()
        self.front.server_close()
        self.resolver.close()
        for files in self.files:
            files.close()

    def _root(self) -> str | None:
        try:
            self._ask(PEBBLE, "/dir", b"", {})
            return self._ask(MANAGEMENT, "/roots/0", b"", {})[2].decode()
        except OSError:
            return None

    def _ask(self, port: int, path: str, body: bytes, fields: dict[str, str]) -> Answer:
        context = ssl.create_default_context(cafile=self.ca)
        connection = http.client.HTTPConnection(self.host.address)
        with context.wrap_socket(self.host.connect(self.host.address, port, 20), server_hostname=self.host.address) as connection.sock:
            connection.request("POST" if body else "GET", path, body or None, fields)
            answer = connection.getresponse()
            kept = {name: value for name, value in answer.getheaders() if name not in ("Content-Length", "Transfer-Encoding")}
            return answer.status, kept, answer.read()

    def _answer(self, path: str, body: bytes, fields: dict[str, str]) -> Answer:
        if self.window and path.startswith("/window/"):
            start, end = self.window(path.removeprefix("/window/"))
            return 200, {}, json.dumps({"suggestedWindow": {"start": start, "end": end}}).encode()
        if path == "/order-plz":
            order = json.loads(base64.urlsafe_b64decode(json.loads(body)["payload"] + "=="))
            answer = self.on_order(order) or self._ask(PEBBLE, path, body, fields)
            if b"badNonce" not in answer[2]:
                self.orders.append(order)
            return answer
        if path.startswith("/chalZ/"):
            self.on_challenge()
        if path.startswith("/finalize-order/") and self.finalize_refusals:
            return self.finalize_refusals.pop()
        if path.startswith("/my-order/") and self.poll_answers:
            return self.poll_answers.pop(0)
        status, kept, text = self._ask(PEBBLE, path, body, fields)
        if path.startswith(("/my-order/", "/authZ/")) and status == 200:
            document = json.loads(text)
            if self.on_poll(document):
                return status, {**kept, "Retry-After": str(DAY)}, json.dumps(document).encode()
        if self.window and path == "/dir":
            text = json.dumps({**json.loads(text), "renewalInfo": f"https://{self.host.address}/window"}).encode()
        return status, kept, self.on_chain(text) if text.startswith(b"-----BEGIN") else text

    def _start_front(self, certificate: str) -> http.server.HTTPServer:
        answer = self._answer

        class Handler(http.server.BaseHTTPRequestHandler):
            def relay(self) -> None:
                status, fields, body = answer(self.path, self.rfile.read(int(self.headers.get("Content-Length", 0))), dict(self.headers))
                self.send_response_only(status)
                for name, value in {**fields, "Content-Length": str(len(body))}.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(body)

            do_GET = do_POST = relay  # noqa: N815  (http.server looks for these names)

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate)
        listener: socket.socket = self.host.socket()
        listener.bind((self.host.address, FRONT))
        listener.listen()
        server = http.server.ThreadingHTTPServer((self.host.address, FRONT), Handler, bind_and_activate=False)
        server.socket.close()
        server.socket = context.wrap_socket(listener, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        return server
