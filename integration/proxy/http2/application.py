"""One application behind either protocol, and a client of HTTP/1.1 that asks as `Peer` does, so a test can run on all four pairs.

| the path contains | the answer |
|---|---|
| /status/N | has that status |
| /bytes/N | has the first N bytes of `NOISE` |
| /unsized | has no content-length |
| anything else | repeats the request's body and trailers |
"""

import contextlib
import random
import re
from collections.abc import Callable, Iterable

from support.http2.frames import MIB, Fields, Setting
from support.http2.peer import Message, Peer, Stream
from support.proxy.peers import Head, Server, Wire
from support.proxy.tls_peers import NAME

NOISE = random.Random(1).randbytes(4 * MIB)


def reply(server: Server, request: Message) -> Message:
    path = request.get(":path")
    status, size = re.search(r"/status/(\d+)", path), re.search(r"/bytes/(\d+)", path)
    body = NOISE[:int(size[1])] if size else request.body
    fields = [(":status", status[1] if status else "200"), ("x-server", server.address)]
    if not request.trailers and "/unsized" not in path and "/status/204" not in path:
        fields.append(("content-length", str(len(body))))
    has_body = request.get(":method") != "HEAD" and fields[0][1] not in ("204", "304")
    return Message(fields, bytearray(body if has_body else b""), request.trailers)


def _lines(fields: Fields) -> bytes:
    return "".join(f"{name}: {value}\r\n" for name, value in fields if name[0] != ":").encode("latin-1") + b"\r\n"


def _fields(lines: Iterable[str]) -> Fields:
    return [(name.lower(), value.strip()) for name, value in (line.split(":", 1) for line in lines)]


def _write(wire: Wire, first: str, fields: Fields, body: bytes, trailers: Fields, is_chunked: bool) -> None:
    if is_chunked:
        fields = [*fields, ("transfer-encoding", "chunked")]
        body = (b"%x\r\n%b\r\n" % (len(body), body) if body else b"") + b"0\r\n" + _lines(trailers)
    wire.send(f"{first}\r\n".encode("latin-1") + _lines(fields) + body)


def _read_body(wire: Wire, message: Message) -> None:
    if message.get("transfer-encoding") == "chunked":
        while size := int(wire.until(b"\r\n"), 16):
            message.body += wire.take(size + 2)[:-2]
        message.trailers = _fields(line.decode("latin-1") for line in iter(lambda: wire.until(b"\r\n"), b"\r\n"))
    else:
        message.body += wire.take(int(message.get("content-length") or 0))
    message.is_whole = True


def serve_http1(server: Server, wire: Wire) -> None:
    """A behaviour for `peers.Server`. `server.heads` gets each request as a Message as soon as its head is there."""
    while True:
        head: Head = wire.head()
        method, path, _ = head.first.split(" ")
        request = Message([(":method", method), (":path", path), (":authority", head.get("host")), *_fields(head.lines)])
        server.heads.append(request)
        _read_body(wire, request)
        answer = reply(server, request)
        is_chunked = not answer.get("content-length") and answer.status not in (204, 304) and method != "HEAD"
        _write(wire, f"HTTP/1.1 {answer.status} Fine", answer.fields, bytes(answer.body), answer.trailers, is_chunked)


def send_reply(server: Server, peer: Peer, request: Stream) -> None:
    answer = reply(server, request)
    peer.head(request, answer.fields, end=not answer.body and not answer.trailers)
    if answer.body or answer.trailers:
        peer.finish(request, bytes(answer.body), answer.trailers)


def http2_server(act: Callable[[Server, Peer, Stream], None] = send_reply,
                 settings: dict[Setting, int] | None = None) -> Callable[[Server, Wire], None]:
    """A behaviour for `peers.Server` that calls `act` for each whole request, and keeps it in `server.heads`."""

    def behave(server: Server, wire: Wire) -> None:
        peer = Peer(wire, settings, is_client=False)
        waiting: list[Stream] = []
        while not peer.is_closed:
            peer.step()
            # An answer that waits for credit reads frames too, so any number of streams may be new or whole.
            while (waiting := waiting + peer.new_requests()) and (ready := next((one for one in waiting if one.is_over), None)):
                waiting = [one for one in waiting if one is not ready]
                if ready.is_whole:
                    server.heads.append(ready)
                    act(server, peer, ready)

    return behave


serve_http2 = http2_server()


class OldClient:
    """A client of HTTP/1.1. A body goes chunked unless `fields` has its length."""

    def __init__(self, wire: Wire) -> None:
        self.wire = wire

    def ask(self, path: str = "/", method: str = "GET", fields: Iterable[tuple[str, str]] = (), body: bytes = b"",
            trailers: Fields | None = None, host: str = NAME) -> Message:
        fields = [("host", host), *fields]
        is_chunked = bool(body or trailers) and "content-length" not in dict(fields)
        _write(self.wire, f"{method} {path} HTTP/1.1", fields, body, trailers or [], is_chunked)
        head = self.wire.head()
        answer = Message([(":status", str(head.status)), *_fields(head.lines)], is_whole=True)
        if method != "HEAD" and head.status not in (204, 304):
            _read_body(self.wire, answer)
        return answer


def is_silent(wire: Wire, seconds: float = 0.2) -> bool:
    """Whether no further byte comes for a while. A slow machine can only make this true."""
    patience = wire.connection.gettimeout()
    wire.connection.settimeout(seconds)
    with contextlib.suppress(TimeoutError):
        wire.more()
    wire.connection.settimeout(patience)
    return not wire.buffer


def length(body: bytes) -> Fields:
    return [("content-length", str(len(body)))]
