"""TLS records made by the test, for messages and shapes that Python's ssl does not send."""

import hmac
from pathlib import Path

from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305

from support.proxy.tls_peers import SecureWire

HANDSHAKE, DATA = 22, 23
HEADER_SIZE, TAG_SIZE, NONCE_SIZE = 5, 16, 12
KEY_UPDATE = 24


def pieces(data: bytes, size: int) -> list[bytes]:
    return [data[start:start + size] for start in range(0, len(data), size)]


def record(kind: int, payload: bytes) -> bytes:
    return _header(kind, len(payload)) + payload


def fragmented(hello: bytes, size: int) -> bytes:
    """A ClientHello of one record as records of `size` bytes."""
    return b"".join(record(HANDSHAKE, piece) for piece in pieces(hello[HEADER_SIZE:], size))


def _header(kind: int, size: int) -> bytes:
    return bytes([kind, 3, 3]) + size.to_bytes(2)


class Sealer:
    """Takes over the sending direction of a TLS 1.3 wire whose context logs its keys (RFC 8446, 5.2 and 7.2)."""

    def __init__(self, wire: SecureWire, sent_records: int = 0) -> None:
        cipher, log = wire.tls.cipher(), wire.tls.context.keylog_filename
        assert cipher and log
        self.suite, _, self.bits = cipher
        label = "SERVER_TRAFFIC_SECRET_0" if wire.tls.server_side else "CLIENT_TRAFFIC_SECRET_0"
        self.secret = next(bytes.fromhex(line.split()[2]) for line in Path(log).read_text().splitlines() if line.startswith(label))
        self.sequence = sent_records

    def seal(self, kind: int, payload: bytes) -> bytes:
        cipher = (AESGCM if "AES" in self.suite else ChaCha20Poly1305)(self._derive(b"key", self.bits // 8))
        nonce = (int.from_bytes(self._derive(b"iv", NONCE_SIZE)) ^ self.sequence).to_bytes(NONCE_SIZE)
        self.sequence += 1
        header = _header(DATA, len(payload) + 1 + TAG_SIZE)
        return header + bytes(cipher.encrypt(nonce, payload + bytes([kind]), header))

    def key_update(self, wants_reply: bool) -> bytes:
        sealed = self.seal(HANDSHAKE, bytes([KEY_UPDATE, 0, 0, 1, wants_reply]))
        self.secret, self.sequence = self._derive(b"traffic upd", len(self.secret)), 0
        return sealed

    def _derive(self, purpose: bytes, size: int) -> bytes:
        """HKDF-Expand-Label, for sizes of one block."""
        label = b"tls13 " + purpose
        return hmac.digest(self.secret, size.to_bytes(2) + bytes([len(label)]) + label + b"\0\1", self.suite.rsplit("_")[-1])[:size]
