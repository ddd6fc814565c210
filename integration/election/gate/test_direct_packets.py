"""The rules of direct mode, frame by frame. This node holds the VIP, and has seat 0 of three."""

import ctypes
import errno
import random
import struct
import time
from collections import Counter, namedtuple
from dataclasses import replace

import pytest

from support.steering.frames import ACK, FIN, ROUTER_MAC, RST, SYN, TAKE, TCP, UDP, Flow, ethernet, mapped, tunnelled
from support.steering.loader import link_loader
from support.steering.programs import DROP, EXPIRED, FOREVER, LINK, LOOPBACK, PASS, REDIRECT, SEAT_NAME, TUNNEL, Node, loaded

MEMBERS = ["192.0.2.1", "192.0.2.2", "2001:db8::3"]
FLOWS = {"v4": Flow("198.51.100.1", "192.0.2.100"), "v6": Flow("2001:db8:1::1", "2001:db8::100")}
# Servers' ids, which differ from all verdicts.
A, B = 31, 32
TABLE, BIND, SECOND = 9, 5, 10**9
TENTATIVE, ESTABLISHED, CLOSED = range(3)
Pin = namedtuple("Pin", "server seen_at row phase is_copy")
both_protocols = pytest.mark.parametrize("protocol", [TCP, UDP])


def now():
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def words(*values):
    return struct.pack(f"={len(values)}Q", *values)


def packet_of(flow, protocol, data=b""):
    return flow.tcp(ACK, data) if protocol == TCP else flow.udp(data)


class Director:
    """Writes the maps as the agent does."""

    def __init__(self, gate, flow):
        self.gate, self.flow, self.maps = gate, flow, gate.maps
        self.addresses = {A: "2001:db8::31" if flow.is_v6 else "192.0.2.31", B: "2001:db8::32"}
        self.pins = {TCP: self.maps["direct_tcp"], UDP: self.maps["direct_udp"]}

    def port(self, protocol, number):
        return replace(self.flow, source_port=0, port=number).key(protocol)[16:]

    def bind(self, session=60, by_source=False):
        for protocol in TCP, UDP:
            self.maps["direct_binds"][self.port(protocol, self.flow.port)] = words(TABLE, session * SECOND, by_source, BIND)
            self.maps["direct_binds"][self.port(protocol, 0)] = words(0, 0, 0, 0)

    def server(self, server, down=False, member=0):
        self.maps["direct_servers"][words(TABLE, server)] = mapped(self.addresses[server]) + struct.pack("=QII", member, LINK, down)

    def table(self, *servers):
        for key in self.maps["direct_pages"]:
            del self.maps["direct_pages"][key]
        for page in range(64 if servers else 0):
            self.maps["direct_pages"][words(TABLE, page)] = words(*(servers * 256)[:256])

    def pin(self, protocol=TCP):
        return Pin(*struct.unpack("=QQIHH", self.pins[protocol][self.flow.key(protocol)]))

    def copy(self, protocol, server, age=0):
        self.pins[protocol][self.flow.key(protocol)] = struct.pack("=QqIHH", server, now() - age * SECOND, 0, ESTABLISHED, True)

    def count(self, name):
        index = ["flows", "no_server", "unreachable", "early"].index(name)
        return struct.unpack("=Q", self.maps["direct_counts"][struct.pack("=I", index)])[0]

    def send(self, packet):
        """The server that gets the unchanged packet, or the verdict."""
        result = self.gate.input(ethernet(packet))
        assert result.frame == ethernet(packet)
        if result.verdict != REDIRECT:
            return result.verdict
        assert result.device == LINK
        return {address: server for server, address in self.addresses.items()}[result.target]


@pytest.fixture(scope="module")
def gate():
    with loaded() as programs:
        yield programs


@pytest.fixture(params=FLOWS)
def flow(request):
    return FLOWS[request.param]


@pytest.fixture
def node(gate, flow):
    gate.reset(MEMBERS)
    gate.guard(flow.target)
    gate.set(open=FOREVER)
    for key in gate.maps["direct_counts"]:
        gate.maps["direct_counts"][key] = bytes(8)
    node = Director(gate, flow)
    node.bind()
    node.server(A)
    node.server(B)
    node.table(A)
    return node


def test_a_stray_reset_reaches_a_server_but_is_no_flow(node, flow):
    assert (node.send(flow.tcp(RST)), node.count("flows")) == (A, 0)


@pytest.mark.parametrize("ending", [FIN | ACK, RST])
def test_a_connection_keeps_its_server_until_the_next_syn(node, flow, ending):
    assert (node.send(flow.tcp(SYN)), node.pin().phase) == (A, TENTATIVE)
    node.table(B)
    steps = [(node.send(flow.tcp(flags)), node.pin().phase) for flags in (ACK, ending, ACK, SYN)]
    assert steps == [(A, ESTABLISHED), (A, CLOSED), (A, CLOSED), (B, TENTATIVE)]
    assert node.count("flows") == 2


@both_protocols
def test_an_unknown_flow_is_pinned_until_its_server_is_removed(node, flow, protocol):
    assert node.send(packet_of(flow, protocol)) == A
    assert [one for one, pins in node.pins.items() if list(pins)] == [protocol]
    node.table(B)
    assert node.send(packet_of(flow, protocol)) == A
    del node.maps["direct_servers"][words(TABLE, A)]
    assert node.send(packet_of(flow, protocol)) == node.pin(protocol).server == B


@both_protocols
def test_a_packet_makes_a_copy_this_nodes_own(node, flow, protocol):
    node.copy(protocol, B, age=30)
    before = now()
    assert node.send(packet_of(flow, protocol)) == B
    assert not node.pin(protocol).is_copy
    assert before <= node.pin(protocol).seen_at <= now()


@pytest.mark.parametrize("age, down", [(61, False), (10**9, False), (0, True)])
def test_idleness_and_failed_checks_end_only_udp_pins(node, flow, age, down):
    node.server(B, down=down)
    node.copy(TCP, B, age)
    node.copy(UDP, B, age)
    assert (node.send(flow.tcp()), node.send(flow.udp())) == (B, A)


def test_without_sessions_each_datagram_is_balanced(node, flow):
    node.table(A, B)
    for by_source in False, True:
        node.bind(session=0, by_source=by_source)
        assert len({node.send(flow.udp()) for _ in range(64)}) == 2 - by_source
        assert len({node.send(flow.tcp(SYN)) for _ in range(64)}) == 1
    assert not list(node.pins[UDP])
    assert sum(struct.unpack("=Q", node.maps["direct_sent"][words(BIND, server)])[0] for server in (A, B)) == 128


def test_flows_spread_by_port_or_only_by_address(node, flow):
    node.table(A, B, B, B)
    ports = [replace(flow, source_port=port).tcp(SYN) for port in range(1000, 2000)]
    assert 200 < Counter(map(node.send, ports))[A] < 300
    node.bind(by_source=True)
    assert len(set(map(node.send, ports))) == 1
    assert 40 < Counter(node.send(replace(flow, source=f"{flow.source[:-1]}{host}").udp()) for host in range(250))[A] < 85


def test_the_row_is_the_same_in_every_version(node, flow):
    node.send(flow.tcp(SYN))
    assert node.pin().row == (7116 if flow.is_v6 else 15213)


@both_protocols
def test_without_rows_only_pinned_flows_pass(node, flow, protocol):
    node.table()
    assert (node.send(packet_of(flow, protocol)), node.count("no_server")) == (DROP, 1)
    node.copy(protocol, B)
    assert node.send(packet_of(flow, protocol)) == B


def test_other_traffic_is_left_to_the_gate(node, gate, flow):
    del node.maps["direct_binds"][node.port(UDP, flow.port)]
    others = [replace(flow, port=81).tcp(SYN), replace(flow, port=0).tcp(SYN), flow.udp(), flow.ip(132, flow.tcp()[-20:]),
              flow.icmp(128 if flow.is_v6 else 8), replace(flow, target=flow.target[:-1]).tcp(SYN)]
    assert set(map(node.send, others)) == {PASS}
    assert gate.input(ethernet(flow.tcp(SYN)), LOOPBACK).verdict == PASS
    assert gate.input(ethernet(flow.tcp(SYN), ROUTER_MAC * 2)).verdict == PASS
    assert not list(node.pins[TCP])


@pytest.mark.parametrize("deadlines, expected", [
    ({}, DROP), ({"open": EXPIRED}, DROP), ({"steer": EXPIRED}, DROP), ({"keep": FOREVER, "pass": EXPIRED}, DROP),
    ({"pass": FOREVER}, DROP), ({"serve": FOREVER}, DROP), ({"steer": FOREVER}, A), ({"open": FOREVER, "pass": FOREVER}, A)])
def test_a_node_that_does_not_steer_drops_instead_of_resetting(node, gate, flow, deadlines, expected):
    gate.set(**{"open": 0, **deadlines})
    assert set(map(node.send, [flow.tcp(), flow.tcp(SYN), flow.udp()])) == {expected}


@pytest.mark.parametrize("opened, expected", [(0, A), (EXPIRED, DROP)])
def test_a_previous_holder_directs_for_a_second_but_a_frozen_one_does_not(node, gate, flow, opened, expected):
    gate.set(**{"open": opened, "pass": now() + SECOND})
    assert node.send(flow.tcp()) == expected


@both_protocols
def test_members_get_takes(node, gate, flow, protocol):
    gate.view(0b110, 0b111, 1)
    packet = packet_of(flow, protocol)
    for seat in 1, 2:
        node.server(A, member=gate.node[SEAT_NAME + seat])
        result = gate.input(ethernet(packet))
        assert (result.verdict, result.device, result.target, result.frame) == (REDIRECT, TUNNEL, MEMBERS[seat], tunnelled(packet, TAKE))
    gate.node[Node.REACHED] = 0b010
    assert node.send(packet) == DROP
    node.server(A, member=1)
    assert (node.send(packet), node.count("unreachable")) == (DROP, 2)
    node.server(A, member=gate.node[SEAT_NAME])
    assert node.send(packet) == PASS


@pytest.mark.parametrize("word, absent, segment", [(Node.STOPPED, 0b010, REDIRECT), (Node.REACHED, 0b100, DROP)])
def test_datagrams_follow_the_table_until_their_member_is_back(node, gate, flow, word, absent, segment):
    node.server(B, member=gate.node[SEAT_NAME + 1])
    node.copy(UDP, B)
    node.copy(TCP, B)
    before, gate.node[word] = gate.node[word], absent
    assert (node.send(flow.udp()), node.pin(UDP).server, node.count("flows")) == (A, B, 0)
    result = gate.input(ethernet(flow.tcp()))
    assert result.verdict == segment and result.device != LINK
    gate.node[word] = before
    assert gate.input(ethernet(flow.udp())).target == MEMBERS[1]


@both_protocols
def test_a_take_is_served_and_never_directed_again(node, gate, flow, protocol):
    gate.view(0, 0b111, 0b010)
    gate.set(open=0, steer=FOREVER)
    result = gate.receive(tunnelled(packet_of(flow, protocol), TAKE), MEMBERS[1])
    assert result.enters
    assert gate.input(result.frame).verdict == gate.output(ethernet(packet_of(flow.reply(), protocol))).verdict == PASS
    assert not list(node.pins[protocol])


@both_protocols
def test_fragments_follow_the_first_one(node, flow, protocol):
    node.bind(session=0)
    first, *rest = flow.fragments(protocol, packet_of(flow, protocol, bytes(80)))
    assert (node.send(rest[0]), node.count("early")) == (PASS, 1)
    assert node.send(first) == A
    node.table(B)
    assert set(map(node.send, reversed(rest))) == {A}
    assert node.send(flow.ip(protocol, bytes(8), offset=24, identifier=8)) == PASS
    [key] = node.maps["direct_pieces"]
    node.maps["direct_pieces"][key] = words(TABLE, A, now() - SECOND)
    assert (node.send(rest[0]), node.count("early")) == (PASS, 3)


def test_fragments_for_another_port_stay_here_despite_a_reused_id(node, flow):
    for port, expected in (flow.port, A), (81, PASS):
        assert set(map(node.send, flow.fragments(UDP, replace(flow, port=port).udp(bytes(80))))) == {expected}
    assert node.count("early") == 0


@both_protocols
def test_an_icmp_error_follows_its_flow_and_changes_no_pin(node, flow, protocol):
    router = replace(flow, source=f"{flow.source}9")
    error = router.too_big(packet_of(flow.reply(), protocol))
    assert (node.send(error), list(node.pins[protocol])) == (A, [])
    node.copy(protocol, B)
    before = node.pin(protocol)
    assert (node.send(error), node.pin(protocol)) == (B, before)
    assert node.send(router.too_big(packet_of(replace(flow.reply(), source=router.source), protocol))) == PASS


@pytest.mark.parametrize("extras", [0, 1, 4])
def test_a_packet_needs_its_header_behind_any_options(node, flow, extras):
    flow = replace(flow, extras=extras)
    for packet, spare in (flow.tcp(), 4), (flow.udp(), 0), (flow.too_big(flow.reply().udp()), 4):
        # The kernel refuses a test run without a whole IP header.
        for size in range(40 if flow.is_v6 else 20, len(packet) + 1):
            assert node.send(packet[:size]) == (A if size >= len(packet) - spare else PASS), size


def test_damaged_packets_pin_only_flows_of_the_listener(node, flow):
    chance = random.Random(1)
    samples = [flow.tcp(SYN), replace(flow, extras=2).udp(), flow.too_big(flow.reply().tcp()), *flow.fragments(UDP, flow.udp(bytes(40)))]
    for _ in range(3000):
        packet = bytearray(chance.choice(samples))
        packet[chance.randrange(1, len(packet))] = chance.randrange(256)
        packet[0] ^= chance.choice([0, 0, chance.randrange(16)])
        assert node.send(bytes(packet)) in (A, PASS)
    for protocol, pins in node.pins.items():
        assert {key[16:32] + bytes(2) + key[34:] for key in pins} == {node.port(protocol, flow.port)}


@pytest.fixture
def own(node, flow):
    """A flow of this host from the VIP itself. Servers see it as `flow`."""
    node.maps["direct_sources"][mapped(flow.target)] = mapped(flow.source) + words(1500)
    return replace(flow, source=flow.target)


@both_protocols
@pytest.mark.parametrize("is_from_vip", [False, True])
def test_this_hosts_own_flow_is_directed_and_only_its_responses_enter_by_lo(node, gate, flow, own, protocol, is_from_vip):
    sent, response = own if is_from_vip else flow, packet_of(flow.reply(), protocol)
    assert node.send(response) == PASS
    result = gate.output(ethernet(packet_of(sent, protocol)), LOOPBACK)
    assert (result.verdict, result.target, result.frame) == (REDIRECT, node.addresses[A], ethernet(packet_of(flow, protocol)))
    assert (node.pin(protocol).server, node.count("flows")) == (A, 0)
    result = gate.input(ethernet(response))
    assert (result.verdict, result.device, result.frame[14:]) == (REDIRECT, LOOPBACK, packet_of(sent.reply(), protocol))
    others = [packet_of(replace(flow.reply(), port=22), protocol), flow.reply().tcp(SYN), flow.reply().ip(protocol, bytes(8), offset=24)]
    assert set(map(node.send, others)) == {PASS}
    node.maps["direct_own"][flow.key(UDP)] = mapped(sent.source) + struct.pack("=q", now() - 121 * SECOND)
    assert node.send(flow.reply().udp()) == PASS


def test_an_oversized_datagram_leaves_as_its_own_last_piece_so_tcx_passes_no_copy_on(gate, flow, own):
    result = gate.output(ethernet(own.udp(bytes(3000))), LOOPBACK)
    (offset,) = struct.unpack_from("!H", result.frame, 56 if flow.is_v6 else 20)
    assert (result.verdict, result.device, offset) == (REDIRECT, LOOPBACK, 2 * 1232 // (1 if flow.is_v6 else 8))


def test_a_fragmented_response_reaches_this_hosts_socket(gate, flow, own):
    gate.output(ethernet(own.udp()), LOOPBACK)
    sent, expected = (one.fragments(UDP, one.udp(bytes(range(80)))) for one in (flow.reply(), own.reply()))
    results = [gate.input(ethernet(piece)) for piece in sent]
    assert [(one.device, one.frame[14:]) for one in results] == [(LOOPBACK, piece) for piece in expected]


def test_a_fenced_host_directs_none_of_its_own_packets(node, gate, flow, own):
    gate.output(ethernet(own.udp()), LOOPBACK)
    gate.set(open=EXPIRED)
    assert [gate.output(ethernet(one.udp()), LOOPBACK).verdict for one in (own, flow)] == [DROP, PASS]
    assert gate.input(ethernet(flow.udp()), LOOPBACK).verdict == DROP
    assert node.send(flow.reply().udp()) == PASS


def test_a_former_holders_udp_socket_sends_from_the_hosts_address(gate, flow, own):
    gate.set(open=0)
    result = gate.output(ethernet(own.udp()))
    assert (result.verdict, result.frame) == (PASS, ethernet(flow.udp()))
    assert {gate.output(ethernet(one)).verdict for one in (own.tcp(), replace(own, port=81).udp(), flow.reply().udp())} == {DROP}


def test_own_packets_stay_here_for_other_ports_for_the_own_server_and_without_a_table(node, gate, own):
    def stays(packet):
        result = gate.output(ethernet(packet), LOOPBACK)
        return (result.verdict, result.frame) == (PASS, ethernet(packet))

    assert not stays(replace(own, source_port=own.port).udp())
    gate.view(0, 0b111, 1)
    assert stays(replace(own, port=81).udp()) and stays(replace(own, source_port=own.port).udp())
    node.table()
    assert stays(own.udp()) and stays(own.tcp(SYN)) and not stays(own.tcp())
    node.table(A)
    node.server(A, member=gate.node[SEAT_NAME])
    assert stays(own.udp())


def test_the_agents_scan_reads_every_pin_once(gate, tmp_path):
    gate.reset(MEMBERS)
    shim, pins = ctypes.CDLL(link_loader(tmp_path / "gate.so", "-shared", "-fPIC")), gate.maps["direct_tcp"].descriptor
    for number in range(3000):
        assert shim.afloat_map_set(pins, words(number, 0, 0, 0, 0), words(number, 0, 0)) == 0
    assert [shim.afloat_map_remove(pins, bytes(40)) for _ in range(2)] == [0, -errno.ENOENT]
    keys, values = (ctypes.c_uint64 * 5 * 1024)(), (ctypes.c_uint64 * 3 * 1024)()
    bucket, code, seen = ctypes.c_uint32(), 0, []
    while not code:
        count = ctypes.c_uint32(1024)
        code = shim.afloat_map_read(pins, ctypes.byref(bucket), keys, values, ctypes.byref(count))
        seen += [(keys[index][0], values[index][0]) for index in range(count.value)]
    assert (code, sorted(seen)) == (-errno.ENOENT, [(number, number) for number in range(1, 3000)])
