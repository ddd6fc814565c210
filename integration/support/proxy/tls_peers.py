"""TLS peers over memory buffers, so that a test decides which bytes travel when, and tells close_notify from a bare FIN."""

import contextlib
import socket
import ssl
import tempfile
import time
from collections.abc import Callable

from lab import pki
from support.proxy.peers import Head, Server, Wire

NAME = "www.example.org"
VERSIONS = {"1.2": ssl.TLSVersion.TLSv1_2, "1.3": ssl.TLSVersion.TLSv1_3}
# The authority of all servers, the balancer included, and the authority of clients.
ROOT = pki.authority()
CLIENTS = pki.authority("Lab Clients")


class CutError(ConnectionError):
    """The connection ended without close_notify."""


def _context(context: ssl.SSLContext, version: str, identity: pki.Identity | None, trusted: pki.Authority | None) -> ssl.SSLContext:
    context.minimum_version = context.maximum_version = VERSIONS[version]
    if trusted:
        context.load_verify_locations(cadata=trusted.der)
        context.verify_mode = ssl.CERT_REQUIRED
    if identity:
        with tempfile.TemporaryDirectory() as folder:
            context.load_cert_chain(identity.write(f"{folder}/own.pem"))
    return context


def client_context(version: str = "1.3", identity: pki.Identity | None = None, alpn: list[str] | None = None) -> ssl.SSLContext:
    """It verifies the chain but not the name, because tests also ask for names that no certificate covers."""
    context = _context(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), version, identity, ROOT)
    context.check_hostname = False
    if alpn:
        context.set_alpn_protocols(alpn)
    return context


def server_context(identity: pki.Identity, version: str = "1.3", clients: pki.Authority | None = None) -> ssl.SSLContext:
    return _context(ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), version, identity, clients)


class SecureWire(Wire):
    """A Wire inside TLS, as client or server. Its regular end is close_notify; a FIN or a reset raises CutError."""

    def __init__(self, wire: Wire, context: ssl.SSLContext, name: str | None = None, session: ssl.SSLSession | None = None) -> None:
        super().__init__(wire.connection)
        self.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.incoming.write(wire.buffer)
        self.tls = context.wrap_bio(self.incoming, self.outgoing, context.protocol == ssl.PROTOCOL_TLS_SERVER, name, session)

    def hello(self) -> bytes:
        """The records of the ClientHello, for the caller to send."""
        with contextlib.suppress(ssl.SSLWantReadError):
            self.tls.do_handshake()
        return self.outgoing.read()

    def handshake(self, holds_last_flight: bool = False) -> "SecureWire":
        """A flight that is held (a client's Finished, a server's tickets) goes out with the next bytes."""
        while True:
            try:
                self.tls.do_handshake()
                break
            except ssl.SSLWantReadError:
                self._receive()
            except ssl.SSLError:
                with contextlib.suppress(OSError):
                    self.flush()
                raise
        if not holds_last_flight:
            self.flush()
        return self

    def seal(self, data: bytes) -> bytes:
        """The records of `data`, for the caller to send."""
        self.tls.write(data)
        return self.outgoing.read()

    def send(self, data: bytes | str) -> None:
        self.connection.sendall(self.seal(data if isinstance(data, bytes) else data.encode()))

    def send_apart(self, records: bytes, *cuts: int, pause: float = 0.01) -> None:
        """Sends bytes as they are. The pause at each cut lets the receiver take one part before the next comes."""
        for start, end in zip([0, *cuts], [*cuts, len(records)], strict=True):
            if start:
                time.sleep(pause)
            self.connection.sendall(records[start:end])

    def more(self) -> bool:
        while True:
            try:
                data = self.tls.read(65536)
            except ssl.SSLZeroReturnError:
                return False
            except ssl.SSLWantReadError:
                self._receive()
            else:
                self.buffer += data
                return bool(data)

    def notify(self, last: bytes = b"") -> None:
        """Sends close_notify, in one write with `last`, and leaves the socket open."""
        if last:
            self.tls.write(last)
        with contextlib.suppress(ssl.SSLWantReadError):
            self.tls.unwrap()
        self.flush()

    def flush(self) -> None:
        if self.outgoing.pending:
            self.connection.sendall(self.outgoing.read())

    def _receive(self) -> None:
        try:
            self.flush()
            data = self.connection.recv(65536)
        except ConnectionError as error:
            raise CutError("reset") from error
        if not data:
            raise CutError("FIN without close_notify")
        self.incoming.write(data)


def secured(context: ssl.SSLContext, behave: Callable[[Server, Wire], None]) -> Callable[[Server, Wire], None]:
    """The same behaviour of a `peers.Server`, inside TLS."""
    return lambda server, wire: behave(server, SecureWire(wire, context).handshake())


def request(target: str = "/", fields: str = "", method: str = "GET", host: str = NAME) -> bytes:
    return f"{method} {target} HTTP/1.1\r\nHost: {host}\r\n{fields}\r\n".encode()


def answer(body: bytes = b"ok", fields: str = "") -> bytes:
    return f"HTTP/1.1 200 OK\r\nContent-Length: {len(body)}\r\n{fields}\r\n".encode() + body


def get(wire: Wire, target: str = "/", fields: str = "", method: str = "GET", host: str = NAME) -> tuple[Head, bytes]:
    wire.send(request(target, fields, method, host))
    head, body = wire.response(method)
    return head, body


def is_served(wire: SecureWire) -> bool:
    """Shakes hands and asks. In TLS 1.3 a client learns of a refusal only after its handshake. Silence is no refusal and raises."""
    try:
        head, _ = get(wire.handshake())
    except (ssl.SSLError, ConnectionError, EOFError):
        return False
    assert head.status == 200, head
    return True
