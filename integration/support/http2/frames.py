"""Frames of HTTP/2 (RFC 9113) and fields of HPACK (RFC 7541) as bytes. Nothing is validated, so tests can write wrong ones."""

import enum
import struct
from collections.abc import Iterable
from typing import NamedTuple

from hpack.hpack import encode_integer
from hpack.huffman import HuffmanEncoder
from hpack.huffman_constants import REQUEST_CODES, REQUEST_CODES_LENGTH

from support.proxy.tls_peers import NAME
from support.proxy.tls_records import pieces

Fields = list[tuple[str, str]]

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
HEADER_SIZE = 9
FRAME_SIZE = 16384
FIRST_WINDOW = 65535
# The largest stream id, and the largest window.
LARGEST = 2**31 - 1
KIB, MIB = 1 << 10, 1 << 20
END_STREAM, ACK, END_HEADERS, PADDED, HAS_PRIORITY = 1, 1, 4, 8, 32


class Kind(enum.IntEnum):
    DATA = 0
    HEADERS = 1
    PRIORITY = 2
    RST_STREAM = 3
    SETTINGS = 4
    PING = 6
    GOAWAY = 7
    WINDOW_UPDATE = 8
    CONTINUATION = 9
    PRIORITY_UPDATE = 16
    UNKNOWN = 0xEE


class Code(enum.IntEnum):
    NO_ERROR = 0
    PROTOCOL_ERROR = 1
    INTERNAL_ERROR = 2
    FLOW_CONTROL_ERROR = 3
    SETTINGS_TIMEOUT = 4
    STREAM_CLOSED = 5
    FRAME_SIZE_ERROR = 6
    REFUSED_STREAM = 7
    CANCEL = 8
    COMPRESSION_ERROR = 9
    CONNECT_ERROR = 10
    ENHANCE_YOUR_CALM = 11
    INADEQUATE_SECURITY = 12
    HTTP_1_1_REQUIRED = 13


class Setting(enum.IntEnum):
    HEADER_TABLE_SIZE = 1
    ENABLE_PUSH = 2
    MAX_CONCURRENT_STREAMS = 3
    INITIAL_WINDOW_SIZE = 4
    MAX_FRAME_SIZE = 5
    MAX_HEADER_LIST_SIZE = 6
    ENABLE_CONNECT_PROTOCOL = 8
    NO_RFC7540_PRIORITIES = 9


class Representation(NamedTuple):
    """How a literal field begins: its leading bits, and the number of bits that are left for the index of its name."""

    pattern: int
    bits: int


INDEXING, NOT_INDEXING, NEVER_INDEXED = Representation(0x40, 6), Representation(0, 4), Representation(0x10, 4)
# The index of the newest entry of the dynamic table.
NEWEST = 62


def frame(kind: Kind, stream: int = 0, payload: bytes = b"", flags: int = 0) -> bytes:
    return len(payload).to_bytes(3) + struct.pack(">BBI", kind, flags, stream) + payload


def headers(stream: int, fields: bytes, end: bool = True, size: int = FRAME_SIZE) -> bytes:
    """A header block as HEADERS, with as many CONTINUATION frames as `size` demands."""
    parts = pieces(fields, size) or [b""]
    return b"".join(frame(Kind.CONTINUATION if place else Kind.HEADERS, stream, part,
                          (END_STREAM if end and not place else 0) | (END_HEADERS if place == len(parts) - 1 else 0))
                    for place, part in enumerate(parts))


def settings(values: dict[Setting, int]) -> bytes:
    return frame(Kind.SETTINGS, 0, b"".join(struct.pack(">HI", *pair) for pair in values.items()))


def reset(stream: int, code: Code = Code.CANCEL) -> bytes:
    return frame(Kind.RST_STREAM, stream, code.to_bytes(4))


def credit(stream: int, count: int) -> bytes:
    return frame(Kind.WINDOW_UPDATE, stream, count.to_bytes(4))


def goaway(last: int, code: Code = Code.NO_ERROR) -> bytes:
    return frame(Kind.GOAWAY, 0, struct.pack(">II", last, code))


def dependency(on: int = 0, weight: int = 16, exclusive: bool = False) -> bytes:
    """A priority of RFC 7540."""
    return struct.pack(">IB", on | exclusive << 31, weight - 1)


def padded(payload: bytes, count: int = 8) -> bytes:
    return bytes([count]) + payload + bytes(count)


def _integer(value: int, pattern: int, bits: int) -> bytes:
    first, *rest = encode_integer(value, bits)
    return bytes([first | pattern, *rest])


def _string(text: str, huffman: bool) -> bytes:
    data = text.encode("latin-1")
    if huffman:
        data = HuffmanEncoder(REQUEST_CODES, REQUEST_CODES_LENGTH).encode(data)
    return _integer(len(data), huffman << 7, 7) + data


def indexed(index: int) -> bytes:
    return _integer(index, 0x80, 7)


def table_size(size: int) -> bytes:
    return _integer(size, 0x20, 5)


def literal(name: str | int, value: str, form: Representation = NOT_INDEXING, huffman: bool = False) -> bytes:
    """`name` may be an index."""
    start = _integer(name, *form) if isinstance(name, int) else _integer(0, *form) + _string(name, huffman)
    return start + _string(value, huffman)


def block(fields: Iterable[tuple[str, str]]) -> bytes:
    """A header block that leaves the dynamic table alone, so it is valid at any point of a connection."""
    return b"".join(literal(name, value) for name, value in fields)


def request(path: str = "/", method: str = "GET", fields: Iterable[tuple[str, str]] = (), host: str = NAME,
            scheme: str = "https") -> Fields:
    return [(":method", method), (":scheme", scheme), (":authority", host), (":path", path), *fields]
