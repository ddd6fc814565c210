"""This release understands the recorded frames of the previous one, and yields to a holder of the oldest commit.

Unit tests read the recorded heartbeats, and the messages between sites, field by field.
"""

import hmac
import json
import shutil
import socket
import struct
import time
from pathlib import Path

from lab import wait_until
from lab.zone import PORT, ask
from lab.zone_wire import Key, Line, decode
from release.upgrade.sample_frames import MEMBERS_PORT, channel, derived_key, read_lines
from release.upgrade.sample_lab import COMMITS
from support.older_builds import PREVIOUS_RELEASE

# From docs/internals/election-protocol.md.
GROUP, HEADER, TAG = "239.255.70.76", 88, 16
PEERS, VIPS, VERSION = 1, 2, 5
ROLE, HOLDER = 10, 2


def covers(new, old):
    """Whether a message has every field of an earlier one, with the same type."""
    if isinstance(old, dict):
        return isinstance(new, dict) and all(key in new and covers(new[key], value) for key, value in old.items())
    if isinstance(old, list):
        return isinstance(new, list) and all(map(covers, new, old))
    return old is None or type(new) is type(old)


def replay(line, exchanges):
    for sent, answered in exchanges:
        line.send(bytes.fromhex(sent))
        ((kind, old),) = decode(bytes.fromhex(answered)[4:]).items()
        new = line.expect(kind)
        assert covers(new, old), (new, old)
        if kind == "welcome":
            assert (new["serial"], new["key"]) == (old["serial"], old["key"])
    return new


def test_a_server_gets_the_responses_of_before(restored):
    lab = restored(PREVIOUS_RELEASE)
    frames = json.loads((lab.sample / "frames/zone.json").read_text())
    for node in (*lab.agents, lab.s1, lab.s2):
        node.start()
    lab.wait_for_holder(40)
    lab.wait_until_serving(["s1"])
    host, core = lab.newcomer.host, lab.n1.host.address
    with Line(host.connect(core, PORT), Key.of_token(lab.facts["invitation"])) as line:
        welcome = replay(line, frames["invited"])
    with Line(host.connect(core, PORT), Key.of_server("recorded", welcome["serial"], welcome["key"])) as line:
        replay(line, frames["server"])


def test_an_empty_member_learns_the_cluster_from_the_channel(restored):
    lab = restored(PREVIOUS_RELEASE)
    shutil.rmtree(Path(lab.n3.directory, "state"))
    lab.n3.start()
    wait_until(lambda: lab.n3.host.run("ss", "-Hltn", f"sport = :{MEMBERS_PORT}").stdout, 20, "the members' port", every=0.1)
    with channel(lab.n2, lab.n3) as line:
        for body in read_lines(lab.sample / "frames/channel"):
            line.send(len(body).to_bytes(4) + body)
        # These come from the messages with the overrides, the registry, the service's record and the report.
        wait_until(lambda: {one["node"] for one in ask(lab.n3, "drains") or []} == {"n3", "s2"}, 20, "the drains")
        assert set(lab.rows(lab.n3)) == {"s1", "s2"}
        wait_until(lambda: ask(lab.n3, "services")[0]["leader"] == "n2", 20, "the leader")
        wait_until(lambda: ask(lab.n3, "services")[0]["members"][1]["position"] == 200, 20, "the leader's position")
        wait_until(lambda: "the voters are n1, n2, n3" in str(ask(lab.n3, "events")), 20, "the voters")


def parts(heartbeat):
    """The place of each part's value, by its type."""
    found, start = {}, HEADER
    while start < len(heartbeat) - TAG:
        kind, length = struct.unpack_from(">HH", heartbeat, start)
        found[kind] = slice(start + 4, start + 4 + length)
        start += 4 + length
    return found


def answered(recorded, heard, key):
    """The recorded heartbeat as a response to this one: with a new sequence number, an echo, a patient detection time and a tag."""
    body, (high, low, sequence) = bytearray(recorded[:-TAG]), struct.unpack_from(">QQQ", heard, 32)
    struct.pack_into(">QQ", body, 48, sequence, time.monotonic_ns())
    struct.pack_into(">I", body, 68, 3_000_000)
    struct.pack_into(">QQI", body, body.index(heard[24:32], parts(recorded)[PEERS].start) + 8, high ^ low, sequence, 0)
    return body + hmac.digest(key, body, "sha256")[:TAG]


def test_a_holder_of_the_oldest_commit_keeps_its_vip(restored):
    """A member that ignored these heartbeats would elect a second holder."""
    lab = restored(COMMITS[0])
    recorded = next(one for one in read_lines(lab.sample / "frames/heartbeats")
                    if {VIPS, VERSION} <= parts(one).keys() and one[parts(one)[VIPS]][ROLE] == HOLDER)
    key = derived_key(lab.n2, "heartbeat")
    lab.n2.host.run("ip", "address", "add", f"{lab.vip}/24", "dev", "eth0")
    with lab.n2.host.socket(socket.SOCK_DGRAM) as link:
        link.bind(("", MEMBERS_PORT))
        link.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(GROUP) + socket.inet_aton(lab.n2.host.address))
        link.settimeout(20)
        lab.n1.start()

        def sees_the_holder():
            for _ in range(4):
                link.sendto(answered(recorded, link.recv(2048), key), (lab.n1.host.address, MEMBERS_PORT))
            (vip,) = ask(lab.n1, "vips") or [{}]
            return vip.get("holder") == "n2" and "n1" in vip["eligible"]

        wait_until(sees_the_holder, 30, "an eligible member that leaves the VIP to n2", every=0)
        assert [(one["state"], one["version"]) for one in ask(lab.n1, "members") if one["name"] == "n2"] == [("alive", "0.1.0")]
        assert not lab.n1.host.has(lab.vip)
