"""A server's side of the zone's protocol, written apart from Afloat's own code: values, frames, and TLS 1.3 with a pre-shared key.

Python 3.11 has no pre-shared keys, so this calls libssl itself.
"""

import ctypes
import io
import os
import select
import socket
import struct
import time
from dataclasses import dataclass
from typing import Any, Self

PATIENCE = 20
_WANT_READ, _WANT_WRITE = 2, 3
_NUMBERS = {3: ">q", 4: ">Q", 5: ">d"}


def _counted(data: bytes) -> bytes:
    return len(data).to_bytes(4) + data


def encode(value: Any) -> bytes:
    """The format of MessageCoding.swift."""
    match value:
        case None:
            return b"\0"
        case bool():
            return bytes([1 + value])
        case int() | float():
            tag = 5 if isinstance(value, float) else 3 if value < 1 << 63 else 4
            return bytes([tag]) + struct.pack(_NUMBERS[tag], value)
        case str():
            return b"\6" + _counted(value.encode())
        case list():
            return b"\7" + len(value).to_bytes(4) + b"".join(map(encode, value))
    return b"\x08" + len(value).to_bytes(4) + b"".join(_counted(key.encode()) + encode(value[key]) for key in sorted(value))


def decode(data: bytes) -> Any:
    read = io.BytesIO(data).read

    def text() -> str:
        return read(int.from_bytes(read(4))).decode()

    def value() -> Any:
        tag = read(1)[0]
        if tag < 3:
            return (None, False, True)[tag]
        if tag in _NUMBERS:
            return struct.unpack(_NUMBERS[tag], read(8))[0]
        if tag == 6:
            return text()
        items = range(int.from_bytes(read(4)))
        return [value() for _ in items] if tag == 7 else {text(): value() for _ in items}

    return value()


def frame(value: Any) -> bytes:
    return _counted(encode(value))


ALIVE = frame(None)


@dataclass(frozen=True)
class Key:
    """An identity with its pre-shared key."""

    identity: str
    secret: bytes

    @classmethod
    def of_token(cls, token: str) -> Self:
        data = bytes.fromhex(token)
        return cls(data[32:-2].decode(), data[:32])

    @classmethod
    def of_server(cls, name: str, serial: str, key: dict[str, str]) -> Self:
        return cls(f"afloat-server-1 {key['id']} {name} {serial}", bytes.fromhex(key["secret"]))

    @property
    def facts(self) -> dict[str, Any]:
        return {"version": "lab", "boot": "first", "keyIDs": [self.identity.split()[1]]}

    @property
    def hello(self) -> bytes:
        return frame({"hello": {"facts": self.facts}})


_ssl = ctypes.CDLL("libssl.so.3")
for _maker in (_ssl.TLS_client_method, _ssl.SSL_CTX_new, _ssl.SSL_new):
    _maker.restype = ctypes.c_void_p
_context = ctypes.c_void_p(_ssl.SSL_CTX_new(ctypes.c_void_p(_ssl.TLS_client_method())))
_ssl.SSL_CTX_set_ciphersuites(_context, b"TLS_AES_128_GCM_SHA256")
_SET_GROUPS_LIST = 92
_ssl.SSL_CTX_ctrl(_context, _SET_GROUPS_LIST, ctypes.c_long(0), b"X25519")
_Offer = ctypes.CFUNCTYPE(ctypes.c_uint, *[ctypes.c_void_p] * 3, ctypes.c_uint, ctypes.c_void_p, ctypes.c_uint)


class Line:
    """TLS over a socket that is connected, or is connecting. Calls raise ConnectionError once the connection has ended."""

    def __init__(self, connection: socket.socket, key: Key) -> None:
        def offer(_session: int, _hint: int, identity: int, identity_room: int, secret: int, secret_room: int) -> int:
            if len(key.identity) >= identity_room or len(key.secret) > secret_room:
                return 0
            ctypes.memmove(identity, key.identity.encode() + b"\0", len(key.identity) + 1)
            ctypes.memmove(secret, key.secret, len(key.secret))
            return len(key.secret)

        connection.setblocking(False)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket = connection
        self.key = key
        self._offer = _Offer(offer)
        self._unread = b""
        self._buffer = ctypes.create_string_buffer(2048)
        self._session = ctypes.c_void_p(_ssl.SSL_new(_context))
        _ssl.SSL_set_psk_client_callback(self._session, self._offer)
        _ssl.SSL_set_fd(self._session, connection.fileno())

    def __enter__(self) -> Self:
        """Waits for the handshake."""
        try:
            while not self.advance_handshake():
                self._wait(select.POLLIN)
        except OSError:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        _ssl.SSL_free(self._session)
        self._session = ctypes.c_void_p()
        self.socket.close()

    def _moved(self, result: int) -> int:
        if result <= 0 and _ssl.SSL_get_error(self._session, result) not in (_WANT_READ, _WANT_WRITE):
            _ssl.ERR_clear_error()
            raise ConnectionError(f"the connection of {self.key.identity} has ended")
        return max(result, 0)

    def _wait(self, events: int) -> None:
        poller = select.poll()
        poller.register(self.socket, events)
        if not poller.poll(PATIENCE * 1000):
            raise TimeoutError(f"the connection of {self.key.identity} has stood still for {PATIENCE} s")

    def advance_handshake(self) -> bool:
        """True once the handshake is done. It never waits."""
        return self._moved(_ssl.SSL_connect(self._session)) > 0

    def take(self) -> bytes | None:
        """The body of the next frame, if all of it has arrived. It never waits."""
        while len(self._unread) < (end := 4 + int.from_bytes(self._unread[:4])):
            count = self._moved(_ssl.SSL_read(self._session, self._buffer, len(self._buffer)))
            if not count:
                return None
            self._unread += self._buffer.raw[:count]
        body, self._unread = self._unread[4:end], self._unread[end:]
        return body

    def send(self, data: bytes) -> None:
        while not self._moved(_ssl.SSL_write(self._session, data, len(data))):
            self._wait(select.POLLOUT)

    def expect(self, kind: str) -> Any:
        """Waits for a message of this kind, and skips others. An unexpected dismissal raises ConnectionError with its words."""
        deadline = time.monotonic() + PATIENCE
        while time.monotonic() < deadline:
            if (body := self.take()) is None:
                self._wait(select.POLLIN)
            elif kind in (message := decode(body) or {}):
                return message[kind]
            elif "dismissed" in message:
                raise ConnectionError(message["dismissed"]["words"])
        raise TimeoutError(f"{self.key.identity} got no message {kind} within {PATIENCE} s")

    def join(self, name: str) -> Key:
        """On a line with an invitation's key."""
        self.send(frame({"name": name, "claim": os.urandom(32).hex(), "facts": self.key.facts}))
        welcome = self.expect("welcome")
        return Key.of_server(name, welcome["serial"], welcome["key"])

    def greet(self) -> Any:
        self.send(self.key.hello)
        return self.expect("standing")["standing"]

    def ask(self, request: Any) -> Any:
        self.send(frame({"ask": {"id": 1, "request": request}}))
        return self.expect("answer")["answer"]
