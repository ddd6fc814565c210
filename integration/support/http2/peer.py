"""An end of an HTTP/2 connection, as client or server. It reads only while a test waits, and sends whatever the test says.

It holds the balancer to the windows and the frame size, so every test also checks flow control.
"""

import contextlib
import struct
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

import hpack

from support.http2 import frames
from support.http2.frames import ACK, END_HEADERS, END_STREAM, FIRST_WINDOW, FRAME_SIZE, PADDED, PREFACE, Code, Fields, Kind, Setting
from support.proxy.peers import Wire
from support.proxy.tls_peers import NAME, SecureWire, client_context
from support.proxy.tls_site import Site

# Seconds after which a wait fails although frames keep coming.
LONGEST_WAIT = 30


@dataclass
class Message:
    """A request or an answer of either protocol. The first line of HTTP/1.1 and its Host appear as pseudo-fields."""

    fields: Fields = field(default_factory=list)
    body: bytearray = field(default_factory=bytearray, repr=False)
    trailers: Fields = field(default_factory=list)
    interim: list[Fields] = field(default_factory=list)
    is_whole: bool = False

    def all(self, name: str) -> list[str]:
        return [value for key, value in self.fields if key == name]

    def get(self, name: str) -> str:
        return ", ".join(self.all(name))

    @property
    def status(self) -> int | None:
        return int(self.get(":status")) if self.get(":status") else None


@dataclass
class Stream(Message):
    """The message that has come on a stream so far. `window` is our credit, `granted` the other side's."""

    id: int = 0
    reset: Code | None = None
    window: int = 0
    granted: int = 0

    @property
    def is_over(self) -> bool:
        return self.is_whole or self.reset is not None


class Peer:
    def __init__(self, wire: Wire, settings: dict[Setting, int] | None = None, is_client: bool = True) -> None:
        self.wire = wire
        self.gives_credit = self.answers_pings = True
        self.streams: dict[int, Stream] = {}
        self.theirs: dict[int, int] = {}
        self.goaways: list[tuple[int, Code]] = []
        self.pings: list[bytes] = []
        self.pongs: list[bytes] = []
        self.settings_acknowledged = 0
        self.is_closed = False
        self.window = self.granted = self._first_grant = FIRST_WINDOW
        self._next_id = 1
        self._requests: list[Stream] = []
        self._decoder = hpack.Decoder(max_header_list_size=frames.MIB)
        if is_client:
            self.send(PREFACE)
        self.configure(settings or {})
        if not is_client and wire.take(len(PREFACE)) != PREFACE:
            raise ConnectionError("the client does not speak HTTP/2")

    # Sending

    def send(self, *parts: bytes) -> None:
        self.wire.send(b"".join(parts))

    def configure(self, settings: dict[Setting, int]) -> None:
        first = settings.get(Setting.INITIAL_WINDOW_SIZE, self._first_grant)
        for stream in self.streams.values():
            stream.granted += first - self._first_grant
        self._first_grant = first
        self.send(frames.settings(settings))

    def grant(self, count: int, stream: Stream | None = None) -> None:
        (stream or self).granted += count
        self.send(frames.credit(stream.id if stream else 0, count))

    def new_stream(self) -> Stream:
        """Takes the next id, and sends nothing."""
        self._next_id += 2
        return self._stream(self._next_id - 2)

    def open(self, path: str = "/", method: str = "GET", fields: Iterable[tuple[str, str]] = (), end: bool = True,
             host: str = NAME) -> Stream:
        stream = self.new_stream()
        self.head(stream, frames.request(path, method, fields, host, "https" if isinstance(self.wire, SecureWire) else "http"), end)
        return stream

    def head(self, stream: Stream, fields: Fields, end: bool = False) -> None:
        self.send(frames.headers(stream.id, frames.block(fields), end))

    def data(self, stream: Stream, body: bytes, end: bool = False) -> None:
        """Sends within the windows and waits for credit. A reset of the stream ends it early."""
        rest = memoryview(body)
        while stream.reset is None:
            count = max(0, min(len(rest), FRAME_SIZE, self.window, stream.window))
            if rest and not count:
                self.until(lambda: stream.reset is not None or min(self.window, stream.window) > 0)
                continue
            self.window -= count
            stream.window -= count
            self.send(frames.frame(Kind.DATA, stream.id, bytes(rest[:count]), END_STREAM if end and count == len(rest) else 0))
            rest = rest[count:]
            if not rest:
                return

    def finish(self, stream: Stream, body: bytes = b"", trailers: Fields | None = None) -> None:
        if body or not trailers:
            self.data(stream, body, end=not trailers)
        if trailers:
            self.head(stream, trailers, end=True)

    def answer(self, stream: Stream, body: bytes = b"ok") -> None:
        self.head(stream, [(":status", "200")])
        self.finish(stream, body)

    def ask(self, path: str = "/", method: str = "GET", fields: Iterable[tuple[str, str]] = (), body: bytes = b"",
            trailers: Fields | None = None, host: str = NAME) -> Stream:
        """A whole request, and its answer or reset."""
        stream = self.open(path, method, fields, not body and not trailers, host)
        if body or trailers:
            self.finish(stream, body, trailers)
        return self.outcome(stream)

    # Waiting

    def until(self, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + LONGEST_WAIT
        while not condition():
            if self.is_closed:
                raise EOFError(f"the connection ended, after these GOAWAY frames: {self.goaways}")
            assert time.monotonic() < deadline, "frames keep coming, but not the awaited one"
            self.step()

    def outcome(self, stream: Stream) -> Stream:
        self.until(lambda: stream.is_over)
        return stream

    def reset_of(self, stream: Stream) -> Code | None:
        self.until(lambda: stream.reset is not None)
        return stream.reset

    def next_request(self) -> Stream:
        """The oldest stream that this method has not returned yet, as soon as its head is there."""
        self.until(lambda: self._requests)
        return self._requests.pop(0)

    def new_requests(self) -> list[Stream]:
        """The same for all such streams, without waiting."""
        taken, self._requests = self._requests, []
        return taken

    def sync(self) -> None:
        """Returns when the other side has handled all frames so far, or has closed."""
        mark = b"sync" + len(self.pongs).to_bytes(4)
        with contextlib.suppress(ConnectionError):
            self.send(frames.frame(Kind.PING, 0, mark))
        self.until(lambda: self.pongs[-1:] == [mark] or self.is_closed)

    def wait_for_close(self) -> None:
        self.until(lambda: self.is_closed)

    # Receiving

    def step(self) -> None:
        """Handles one frame, or the end of the connection. Silence raises TimeoutError."""
        try:
            kind, flags, number, payload = self._read()
            while kind in (Kind.HEADERS, Kind.CONTINUATION) and not flags & END_HEADERS:
                _, more_flags, _, more = self._read()
                flags, payload = flags | more_flags, payload + more
        except (EOFError, ConnectionError):
            self.is_closed = True
            return
        # Frames that came before a close are still to be read, also if our replies fail.
        with contextlib.suppress(ConnectionError):
            if number:
                self._on_stream(self._stream(number), kind, flags, payload)
            else:
                self._on_connection(kind, flags, payload)

    def _read(self) -> tuple[int, int, int, bytes]:
        header = self.wire.take(frames.HEADER_SIZE)
        size = int.from_bytes(header[:3])
        assert size <= FRAME_SIZE, f"no frame of a permitted size: {header + self.wire.buffer[:100]!r}"
        return header[3], header[4], int.from_bytes(header[5:]), self.wire.take(size)

    def _stream(self, number: int) -> Stream:
        if number not in self.streams:
            window = self.theirs.get(Setting.INITIAL_WINDOW_SIZE, FIRST_WINDOW)
            self.streams[number] = Stream(id=number, window=window, granted=self._first_grant)
        return self.streams[number]

    def _on_connection(self, kind: int, flags: int, payload: bytes) -> None:
        if kind == Kind.SETTINGS and flags & ACK:
            self.settings_acknowledged += 1
        elif kind == Kind.SETTINGS:
            before = self.theirs.get(Setting.INITIAL_WINDOW_SIZE, FIRST_WINDOW)
            self.theirs.update(struct.iter_unpack(">HI", payload))
            for stream in self.streams.values():
                stream.window += self.theirs.get(Setting.INITIAL_WINDOW_SIZE, FIRST_WINDOW) - before
            self.send(frames.frame(Kind.SETTINGS, flags=ACK))
        elif kind == Kind.PING:
            (self.pongs if flags & ACK else self.pings).append(payload)
            if self.answers_pings and not flags & ACK:
                self.send(frames.frame(Kind.PING, 0, payload, ACK))
        elif kind == Kind.GOAWAY:
            self.goaways.append((int.from_bytes(payload[:4]), Code(int.from_bytes(payload[4:8]))))
        elif kind == Kind.WINDOW_UPDATE:
            self.window += int.from_bytes(payload)

    def _on_stream(self, stream: Stream, kind: int, flags: int, payload: bytes) -> None:
        if kind == Kind.WINDOW_UPDATE:
            stream.window += int.from_bytes(payload)
        elif kind == Kind.RST_STREAM and stream.reset is None:
            stream.reset = Code(int.from_bytes(payload))
        elif kind in (Kind.HEADERS, Kind.DATA):
            assert not stream.is_over, f"a frame after the end of {stream}"
            stream.is_whole = bool(flags & END_STREAM)
            content = payload[1:len(payload) - payload[0]] if flags & PADDED else payload
            if kind == Kind.DATA:
                self._on_data(stream, content, len(payload))
            else:
                self._on_head(stream, content[5:] if flags & frames.HAS_PRIORITY else content)

    def _on_head(self, stream: Stream, block: bytes) -> None:
        fields = [(bytes(name).decode("latin-1"), bytes(value).decode("latin-1")) for name, value in self._decoder.decode(block, raw=True)]
        if stream.fields:
            stream.trailers = fields
        elif dict(fields).get(":status", "").startswith("1"):
            stream.interim.append(fields)
        else:
            stream.fields = fields
            if not stream.status:
                self._requests.append(stream)

    def _on_data(self, stream: Stream, content: bytes, size: int) -> None:
        assert size <= max(0, min(self.granted, stream.granted)), f"{size} bytes exceed a window of {stream}"
        self.granted -= size
        stream.granted -= size
        stream.body += content
        if self.gives_credit and self.granted < FIRST_WINDOW // 2:
            self.grant(FIRST_WINDOW)
        if self.gives_credit and stream.granted < FIRST_WINDOW // 2 and not stream.is_whole:
            self.grant(FIRST_WINDOW, stream)


def greet(wire: Wire, settings: dict[Setting, int] | None = None) -> Peer:
    """A client that has exchanged settings with the balancer."""
    client = Peer(wire, settings)
    client.until(lambda: client.settings_acknowledged)
    return client


def dial(site: Site, port: int = 443, name: str | None = NAME, settings: dict[Setting, int] | None = None) -> Peer:
    """A client by ALPN."""
    wire = site.secure(port, client_context(alpn=["h2", "http/1.1"]), name)
    assert wire.tls.selected_alpn_protocol() == "h2"
    return greet(wire, settings)


def accept(site: Site, port: int, settings: dict[Setting, int] | None = None) -> Peer:
    """The balancer's next connection to a server that the test plays."""
    return Peer(site.accept(port), settings, is_client=False)
