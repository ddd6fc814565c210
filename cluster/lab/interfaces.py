"""Reads an interface's addresses by netlink. Tests poll them often, and `ip` would need eight times the CPU time."""

import errno
import fcntl
import os
import socket
import struct
from collections.abc import Iterator

SIOCGIFINDEX = 0x8933
RTM_GETADDR, NLMSG_ERROR, NLMSG_DONE = 22, 2, 3
DUMP_REQUEST = 0x301
IFA_ADDRESS, IFA_LOCAL = 1, 2
GLOBAL_SCOPE = 0
MESSAGE, ATTRIBUTE, ADDRESS = struct.Struct("IHHII"), struct.Struct("HH"), struct.Struct("BBBBI")


def _parts(data: bytes, header: struct.Struct) -> Iterator[tuple[int, bytes]]:
    """The type and the payload of each message or attribute. Both headers begin with the length and the type."""
    place = 0
    while place < len(data):
        length, kind, *_ = header.unpack_from(data, place)
        yield kind, data[place + header.size:place + length]
        place += (length + 3) & ~3


def addresses(netlink: socket.socket, interface: str, family: int) -> list[str]:
    """All IPv4 addresses, or the global IPv6 ones, in the namespace of this socket."""
    _, index = struct.unpack_from("16si", fcntl.ioctl(netlink, SIOCGIFINDEX, struct.pack("40s", interface.encode())))
    netlink.send(MESSAGE.pack(MESSAGE.size + ADDRESS.size, RTM_GETADDR, DUMP_REQUEST, 0, 0) + ADDRESS.pack(family, 0, 0, 0, 0))
    netlink.settimeout(60)
    found: list[str] = []
    while True:
        for kind, payload in _parts(netlink.recv(1 << 16), MESSAGE):
            if kind == NLMSG_DONE:
                return found
            if kind == NLMSG_ERROR:
                number = -struct.unpack_from("i", payload)[0] or errno.EPROTO
                raise OSError(number, f"cannot list the addresses of {interface}: {os.strerror(number)}")
            _, _, _, scope, owner = ADDRESS.unpack_from(payload)
            if owner == index and (family == socket.AF_INET or scope == GLOBAL_SCOPE):
                values = dict(_parts(payload[ADDRESS.size:], ATTRIBUTE))
                found.append(socket.inet_ntop(family, values.get(IFA_LOCAL) or values[IFA_ADDRESS]))
