"""A server with a valid key speaks for itself only. A host of the lab joins, sends everything else, and the core stays as it was."""

import contextlib
import hmac
import json
import socket
import time
from pathlib import Path

import pytest

from lab import Violation, wait_until
from lab.zone import PORT, ask, succeeded
from lab.zone_wire import ALIVE, Key, Line, frame
from support import ROOT

ZONE = {"cluster": {"max_draining": 3}, "vip_options": {"prefer": "[n2, n3, n1]"}}
MEMBERS_PORT = 7076
GROUP = "239.255.70.76"
# A sound document that drains n3.
INTENTS = (ROOT / "integration/release/upgrade/samples/b983acc1/n1/state/intents").read_text()


class Rogue:
    def __init__(self, zone):
        self.zone = zone
        self.host = zone.host("rogue")
        self.invitation = Key.of_token(zone.invite("spare")[1])
        with self.line(self.invitation) as line:
            self.key = line.join("rogue")

    def line(self, key=None):
        return Line(self.host.connect(self.zone["n2"].host.address, PORT), key or self.key)

    @contextlib.contextmanager
    def greeted(self):
        # The core would take a second connection for a clone.
        command = ["ss", "-Htn", "state", "established", "state", "close-wait", "dst", self.host.address]
        wait_until(lambda: not self.zone["n2"].host.run(*command).stdout, 10, "the end of earlier connections")
        with self.line() as line:
            line.greet()
            yield line


def records(agent):
    return {one["name"]: one for one in json.loads(Path(agent.directory, "state/zone.json").read_text())["register"]["records"]}


@pytest.fixture(scope="module")
def joined(core):
    core.add(3)
    made = Rogue(core)
    succeeded(core["n2"].afloat("drain", "s2"))
    core.wait_for_state("s2", "drained")
    return made


@pytest.fixture
def rogue(joined, zone):
    """After each test, everything but the rogue's own record is as before."""
    def facts(agent):
        rows = {name: [row[part] for part in ("address", "labels", "pools", "version")] for name, row in zone.rows(agent).items()}
        drains = {drain["node"] for drain in ask(agent, "drains")}
        return rows, drains, records(agent) | {"rogue": None}, ask(agent, "status")["processes"], agent.host.has(zone.vip)

    before = list(map(facts, zone.agents))
    with zone.traffic() as traffic:
        yield joined
        assert list(map(facts, zone.agents)) == before
        assert traffic.stop()["failed"] == 0


def test_requests_in_the_names_of_others_are_refused_or_concern_the_sender(zone, rogue):
    with rogue.greeted() as line:
        for request in ({"node": "s1"}, {"node": "n2"}, {"node": "s1", "force": True}, {"force": True}):
            assert line.ask({"drain": {"request": request}})["refused"]["status"] == 409
        other = {"node": "s2", "name": "s2", "names": ["s2"], "serial": records(zone["n2"])["s2"]["serial"]}
        assert line.ask({"show": other})["shown"]["server"]["name"] == "rogue"
        drain = line.ask({"drain": {"request": {"by": "root@n1\n"}, **other}})["drained"]["answer"]["drain"]
        assert (drain["node"], drain["by"]) == ("rogue", "rootn1@rogue")
        assert line.ask({"undrain": other})["undrained"]["answer"]["node"] == "rogue"
        line.send(frame({"hello": {"facts": rogue.key.facts, "labels": ["app"], "address": zone.vip, **other}}))
        assert line.expect("standing")["standing"]["labels"] == ["spare"]
    host, core = zone.host(), zone["n2"].host.address
    with Line(host.connect(core, PORT), rogue.invitation) as line:
        key = line.join("leaver")
    with Line(host.connect(core, PORT), key) as line:
        line.greet()
        assert line.ask({"leave": other}) == {"left": {}}


def test_messages_of_the_core_and_of_the_agents_channel_change_nothing(zone, rogue):
    known = records(zone["n2"])
    relabelled = {**known["s1"], "labels": {"value": ["db"], "stamp": {"time": 1 << 62, "author": "n1"}}}
    part = {"round": 1 << 40, "records": [relabelled], "ended": [{"serial": known["s3"]["serial"], "time": time.time_ns()}]}
    report = {"node": "n1", "intentsDigest": 0, "draining": ["s1"], "vipsHeld": ["web"], "clientConnections": 0}
    move = {"vip": "web", "to": "n1"}
    commands = [{kind: {"_0": value}} for kind, value in
                {"record": INTENTS, "recordZone": part, "move": move, "moveService": move, "beginDrainTurn": 1}.items()]
    commands.append({"chooseCopy": {"service": "db", "from": "n1", "acceptsLoss": True}})
    messages = [{kind: {"_0": value}} for kind, value in {
        "hello": {"node": "n1", "version": "lab", "intentsDigest": 0}, "intents": INTENTS, "report": report, "zone": part,
        "serverReports": [report], "endDrainTurn": 1, "voters": {}, "service": "db", "acme": {}, "keepAlive": None}.items()]
    messages += [{"command": {"id": 1, "_1": command}} for command in commands]
    messages += [{"ask": {"id": 2, "request": command}} for command in commands]
    messages += [
        {"answer": {"id": 1, "_1": {"recorded": {"digest": 0}}}}, {"reboot": {}}, {"rebooting": {"name": "s1"}},
        {"key": {"key": {"id": "0", "secret": "00"}}}, {"warning": {"words": "s1"}}, {"dismissed": {"words": "s1", "isFinal": True}},
        {"name": "second", "claim": "00", "facts": rogue.key.facts}]
    with rogue.greeted() as line:
        for message in messages:
            line.send(frame(message))
            assert "shown" in line.ask({"show": {}}), message


def test_a_key_opens_no_other_identity_and_an_invitation_only_joins(zone, rogue):
    kind, key_id, _, own = rogue.key.identity.split()
    other = records(zone["n2"])["s1"]["serial"]
    keys = [Key(f"{kind} {key_id} {rest}", rogue.key.secret) for rest in (f"s1 {other}", f"s1 {own}", f"rogue {other}", f"n1 {own}")]
    keys += [Key(rogue.invitation.identity, rogue.key.secret), Key(rogue.invitation.identity + ",app", rogue.invitation.secret)]
    for key in keys:
        with pytest.raises(ConnectionError), rogue.line(key):
            raise Violation(f"{key.identity} was admitted with another secret")
    for name, words in (("s1", "another server"), ("n1", "core member")):
        with rogue.line(rogue.invitation) as line, pytest.raises(ConnectionError, match=words):
            raise Violation(f"a server joined as {name}: {line.join(name).identity}")
    for key in (rogue.invitation, rogue.key):
        with rogue.line(key) as line, pytest.raises(ConnectionError):
            raise Violation(f"a request without a greeting got {line.ask({'leave': {}})}")
    with Line(zone["n3"].host.connect(zone["n2"].host.address, PORT), rogue.key) as line, \
            pytest.raises(ConnectionError, match="address of a core member"):
        raise Violation(f"a server was admitted at a member's address: {line.greet()}")


@pytest.mark.parametrize("data", [
    pytest.param(frame("x" * 2044), id="one byte too long"),
    pytest.param(b"\xff" * 4, id="4 GiB"),
    pytest.param(bytes(4), id="empty"),
    pytest.param(b"\0\0\0\5\7\xff\xff\xff\xff", id="endless array"),
    pytest.param(frame(json.loads("[" * 100 + "]" * 100)), id="deep"),
    pytest.param(frame({"hello": {"facts": {"version": "\x1b[2J", "boot": "", "keyIDs": []}}}), id="unprintable"),
    pytest.param(ALIVE * 3000, id="many reports"),
    pytest.param(frame({"ask": {"id": 2, "request": {"show": {}}}}) * 1000, id="many requests"),
])
def test_oversized_broken_and_too_many_frames_end_the_connection(rogue, data):
    with rogue.greeted() as line, pytest.raises(ConnectionError):
        began = time.monotonic()
        line.send(data)
        line.expect("nothing")
    assert time.monotonic() - began < 10, "only its silence has ended it"


def test_writes_and_connections_of_one_server_are_limited(rogue):
    with rogue.greeted() as line:
        assert any("too many changes" in str(line.ask({"undrain": {}})) for _ in range(30))
    with contextlib.ExitStack() as lines, pytest.raises(ConnectionError):
        for _ in range(9):
            lines.enter_context(rogue.line())


def tag(secret, data):
    return hmac.digest(secret, data, "sha256")


def derive(secret, purpose):
    return tag(tag(b"", secret), f"afloat {purpose} 1\1".encode())


def test_a_servers_key_opens_neither_the_agents_channel_nor_heartbeats(zone, joined):
    """Even from a member's address. The same steps succeed with the cluster's key, so the key alone makes the difference."""
    n1, n2, _ = zone.agents
    cluster_key, own = bytes.fromhex(zone.key.split(":")[1]), joined.key.secret

    def state():
        return ask(n2, "members")[0]["state"]

    identity = f"afloat-channel-1 {tag(derive(cluster_key, 'channel'), b'key id')[:4].hex()} n1 n2"
    wrong, right = (tag(derive(secret, "channel"), f"psk {identity} lab".encode()) for secret in (own, cluster_key))
    for key in (joined.key, Key(identity, own), Key(identity, wrong)):
        line = Line(n1.host.connect(n2.host.address, MEMBERS_PORT), key)
        with pytest.raises(ConnectionError), line:
            pass
    with Line(n1.host.connect(n2.host.address, MEMBERS_PORT), Key(identity, right)):
        pass

    # The heartbeats of n1 now reach n2 only through the client, which signs them anew.
    client = zone.lan.client
    zone.lan.cut([n1.host], zone.lan.nodes)
    wait_until(lambda: state() == "dead", 10, "a dead n1")
    with client.socket(socket.SOCK_DGRAM) as receiver, client.socket(socket.SOCK_DGRAM) as sender:
        receiver.bind(("", MEMBERS_PORT))
        receiver.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(GROUP) + socket.inet_aton(client.address))
        receiver.settimeout(10)

        def relay(secret):
            while (heard := receiver.recvfrom(2048))[1][0] != n1.host.address:
                pass
            body = heard[0][:-16]
            sender.sendto(body + tag(secret, body)[:16], (n2.host.address, MEMBERS_PORT))
            return state()

        assert {relay(secret) for secret in [own, derive(own, "heartbeat")] * 8} == {"dead"}
        wait_until(lambda: relay(derive(cluster_key, "heartbeat")) != "dead", 10, "n1 heard with the cluster's key")
    zone.lan.heal()
