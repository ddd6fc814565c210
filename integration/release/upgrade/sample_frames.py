"""Records the frames of a running sample lab: heartbeats, the members' channel, a server's exchanges and the link between sites."""

from __future__ import annotations

import hmac
import json
import socket
import time
from collections.abc import Callable, Hashable
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from lab import Agent, Host, wait_until
from lab.zone import PORT
from lab.zone_wire import Key, Line, decode, frame
from release.upgrade.sample_lab import SampleLab

MEMBERS_PORT, SITES_PORT = 7076, 7078
ALL_PROTOCOLS, SO_RCVBUFFORCE, IP_HEADER, UDP_HEADER = 3, 33, 20, 8
REQUESTS = [{"show": {}}, {"drain": {"request": {"force": True}}}, {"drain": {"request": {"by": "root", "reason": "a new disk"}}},
            {"undrain": {"by": "root"}}, {"leave": {}}]


def derived_key(agent: Agent, purpose: str) -> bytes:
    cluster_key = bytes.fromhex(Path(agent.directory, "cluster.key").read_text().split(":")[1][:64])
    return bytes(HKDF(SHA256(), 32, None, f"afloat {purpose} 1".encode()).derive(cluster_key))


def channel(dialer: Agent, listener: Agent) -> Line:
    """A connection in the name of a member whose agent does not run. The member with the lower name dials."""
    secret = derived_key(dialer, "channel")
    identity = f"afloat-channel-1 {hmac.digest(secret, b'key id', 'sha256')[:4].hex()} {dialer.name} {listener.name}"
    key = Key(identity, hmac.digest(secret, f"psk {identity} lab".encode(), "sha256"))
    return Line(dialer.host.connect(listener.host.address, MEMBERS_PORT), key)


def read_lines(path: Path) -> list[bytes]:
    return [bytes.fromhex(line) for line in path.read_text().split()]


def _write_lines(path: Path, frames: list[bytes]) -> None:
    path.write_text("".join(f"{one.hex()}\n" for one in frames))


def _datagrams(host: Host, port: int, action: Callable[[], object], kind: Callable[[bytes], Hashable]) -> list[bytes]:
    """The first datagram of each kind that passes the host's interface on this port, during the action and for 2 s more."""
    with host.socket(socket.SOCK_DGRAM, socket.AF_PACKET) as tap:
        tap.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 1 << 25)
        tap.bind(("eth0", ALL_PROTOCOLS))
        action()
        found: dict[Hashable, bytes] = {}
        deadline = time.monotonic() + 2
        while time.monotonic() < deadline:
            packet = tap.recv(2048)
            ports = int.from_bytes(packet[IP_HEADER:][:2]), int.from_bytes(packet[IP_HEADER:][2:4])
            if packet[0] == 0x45 and packet[9] == socket.IPPROTO_UDP and port in ports:
                payload = packet[IP_HEADER + UDP_HEADER:]
                found.setdefault(kind(payload), payload)
    return list(found.values())


def _heartbeats(lab: SampleLab) -> list[bytes]:
    """n3 restarts, so the others send all parts. Then n2 hands the VIP to n1. Flags, length and sender tell the kinds apart."""
    def move() -> None:
        lab.n3.stop()
        lab.n3.start()
        time.sleep(5)
        wait_until(lambda: lab.n1.afloat("move", "web", "n1").returncode == 0, 60, "the move", every=1)

    return [one for one in _datagrams(lab.n1.host, MEMBERS_PORT, move, lambda one: (one[5:8], len(one), one[24:32])) if one[:4] == b"AFLT"]


def _site_messages(lab: SampleLab) -> list[bytes]:
    """The name moves to berlin. The sites, the type and the length tell the kinds apart."""
    def move() -> None:
        wait_until(lambda: lab.helsinki.afloat("dns", "move", "www", "berlin").returncode == 0, 60, "the move", every=1)

    found = _datagrams(lab.helsinki.host, SITES_PORT, move, lambda one: (one[:12], one[44], len(one)))
    return [one for one in found if one[:4] == b"AfS\1"]


def _channel_messages(lab: SampleLab) -> list[bytes]:
    """The first message of each kind that n2 sends to a member without any state."""
    lab.n1.kill()
    found: dict[str, bytes] = {}
    with channel(lab.n1, lab.n2) as line:
        line.send(frame({"hello": {"_0": {"node": "n1", "version": "lab", "intentsDigest": 0}}}))
        deadline = time.monotonic() + 4
        while time.monotonic() < deadline:
            if (body := line.take()) is None:
                time.sleep(0.01)
                continue
            ((kind, value),) = decode(body).items()
            found.setdefault(kind, body)
            if kind == "report":
                line.send(frame({"report": {"_0": {**value["_0"], "node": "n1", "intentsDigest": 0, "zoneDigest": 0}}}))
    return list(found.values())


def _exchange(line: Line, message: Any, kind: str) -> list[str]:
    line.send(frame(message))
    return [frame(message).hex(), frame({kind: line.expect(kind)}).hex()]


def _zone_exchanges(lab: SampleLab, invitation: str) -> dict[str, list[list[str]]]:
    """A server joins, greets, and makes each request."""
    host, core, key = lab.newcomer.host, lab.n1.host.address, Key.of_token(invitation)
    with Line(host.connect(core, PORT), key) as line:
        joined = _exchange(line, {"name": "recorded", "claim": "ab" * 32, "facts": key.facts}, "welcome")
    welcome = decode(bytes.fromhex(joined[1])[4:])["welcome"]
    with Line(host.connect(core, PORT), Key.of_server("recorded", welcome["serial"], welcome["key"])) as line:
        greeted = _exchange(line, {"hello": {"facts": line.key.facts}}, "standing")
        asked = [_exchange(line, {"ask": {"id": 1, "request": request}}, "answer") for request in REQUESTS]
    return {"invited": [joined], "server": [greeted, *asked]}


def record(lab: SampleLab, invitation: str, directory: Path) -> None:
    """Changes the lab's state. Of a commit before the floor, only the heartbeats matter."""
    directory.mkdir()
    _write_lines(directory / "heartbeats", _heartbeats(lab))
    if lab.has("frames"):
        wait_until(lambda: lab.n1.afloat("move", "web", "n2").returncode == 0, 60, "the move back", every=1)
        _write_lines(directory / "sites", _site_messages(lab))
        (directory / "zone.json").write_text(json.dumps(_zone_exchanges(lab, invitation), indent=1) + "\n")
        _write_lines(directory / "channel", _channel_messages(lab))
