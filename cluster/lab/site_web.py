"""HTTP in the lab of sites: an application that tells where it runs and what it was asked, and a client for it."""

import contextlib
import http.client
import json
import socket
import ssl
import threading
from collections.abc import Mapping
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Self

from .lan import Host

PORT = 8080


class Application:
    """Answers each request with JSON: `site`, `method`, `path`, `headers` (in lower case) and `body`. It runs in this process."""

    def __init__(self, host: Host, site: str) -> None:
        self.host, self.site = host, site
        self.address = f"{host.address}:{PORT}"
        self.server: ThreadingHTTPServer | None = None

    def start(self) -> Self:
        if self.server:
            return self
        site = self.site

        class Handler(BaseHTTPRequestHandler):
            timeout = 10

            def handle(self) -> None:
                # Health checks and killed balancers leave without reading.
                with contextlib.suppress(OSError):
                    super().handle()

            def do_GET(self) -> None:
                body = self.rfile.read(int(self.headers.get("Content-Length", "0"))).decode()
                headers = {name.lower(): ", ".join(self.headers.get_all(name, [])) for name in self.headers}
                text = json.dumps({"site": site, "method": self.command, "path": self.path, "headers": headers, "body": body}).encode()
                self.send_response(200)
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                self.wfile.write(text)

            def do_POST(self) -> None:
                self.do_GET()

            def log_message(self, *_: Any) -> None:
                pass

        self.server = ThreadingHTTPServer((self.host.address, PORT), Handler, bind_and_activate=False)
        self.server.socket.close()
        self.server.socket = self.host.socket()
        self.server.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.server.socket.bind((self.host.address, PORT))
        self.server.socket.listen(128)
        threading.Thread(target=self.server.serve_forever, args=(0.02,), daemon=True).start()
        return self

    def stop(self) -> None:
        """Connections are refused from now on."""
        if self.server:
            self.server.shutdown()
            self.server.server_close()
            self.server = None


@dataclass
class Page:
    """The status is 0 when no answer came, and `text` then has the cause."""

    status: int
    text: str
    headers: dict[str, str] = field(default_factory=dict)

    @property
    def seen(self) -> dict[str, Any]:
        """The request as the application got it; empty if somebody else answered."""
        return dict(json.loads(self.text)) if self.status == 200 and self.text.startswith('{"site"') else {}

    @property
    def site(self) -> str | None:
        return self.seen.get("site")


def fetch(client: Host, address: str, path: str = "/", *, name: str = "www.example.com", port: int = 80, timeout: float = 3,
          tls: ssl.SSLContext | None = None, headers: Mapping[str, str] | None = None, body: str | None = None) -> Page:
    """One request over a connection of its own; a POST if there is a body."""
    with contextlib.closing(http.client.HTTPConnection(name)) as connection:
        try:
            connection.sock = client.connect(address, port, timeout)
            if tls:
                connection.sock = tls.wrap_socket(connection.sock, server_hostname=name)
            connection.request("GET" if body is None else "POST", path, body, dict(headers or {}))
            answer = connection.getresponse()
            fields = {key.lower(): ", ".join(answer.headers.get_all(key, [])) for key in answer.headers}
            return Page(answer.status, answer.read().decode(), fields)
        except (OSError, http.client.HTTPException) as error:
            return Page(0, repr(error))
