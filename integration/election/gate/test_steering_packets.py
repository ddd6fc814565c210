"""The steering programs' rules, frame by frame. This node has seat 0 of four."""

import contextlib
import random
import socket
import struct
import time
from collections import Counter
from dataclasses import replace

import pytest

from support.steering.frames import ACK, FIN, OFFER, REFUSAL, ROUTER_MAC, RST, SYN, TAKE, TCP, UDP, Flow, ethernet, tunnelled
from support.steering.programs import DROP, EXPIRED, FOREVER, LINK, LOOPBACK, PASS, REDIRECT, SLOTS, TUNNEL, Node, Word, ip, loaded

# The tunnel's family is independent of the packet's.
MEMBERS = [f"2001:db8::{seat + 1}" if seat % 2 else f"192.0.2.{seat + 1}" for seat in range(16)]
FLOWS = {"v4": Flow("198.51.100.1", "192.0.2.100"), "v6": Flow("2001:db8:1::1", "2001:db8::100")}
PEER, READY, HOLDER, DRAINING = MEMBERS[1], 1, 2, 3


@pytest.fixture(scope="module")
def programs():
    with loaded() as programs:
        ip(*(f"addr add {address} dev lo {'nodad' * flow.is_v6}" for flow in FLOWS.values() for address in (flow.source, flow.target)))
        yield programs


@pytest.fixture(params=FLOWS)
def flow(request):
    return FLOWS[request.param]


@pytest.fixture
def gate(programs, flow):
    programs.reset(MEMBERS[:4])
    programs.guard(flow.target)
    programs.share(flow.target, flow.port)
    programs.set(steer=FOREVER, keep=FOREVER)
    programs.view(1 << READY, 0b1111, 1 << HOLDER)
    return programs


@pytest.fixture
def listener(flow):
    with socket.create_server((flow.target, flow.port), family=socket.AF_INET6 if flow.is_v6 else socket.AF_INET) as listener:
        yield listener


@contextlib.contextmanager
def connected(flow):
    with socket.create_connection((flow.target, flow.port), 5, (flow.source, 0)) as client:
        yield client, replace(flow, source_port=client.getsockname()[1])


@pytest.fixture
def own(flow, listener):
    """The flow of a connection on this node."""
    with connected(flow) as (_, own), listener.accept()[0]:
        yield own


def outcome(result, packet):
    assert result.frame[12:] == ethernet(packet)[12:], "the IP packet has changed"
    if result.verdict != REDIRECT:
        return {PASS: "pass", DROP: "drop"}[result.verdict]
    assert result.device == (LINK if result.enters else TUNNEL)
    return "enter" if result.enters else (result.kind, MEMBERS.index(result.target))


def steered(gate, packet):
    return outcome(gate.input(ethernet(packet)), packet)


def received(gate, packet, kind, **header):
    return outcome(gate.receive(tunnelled(packet, kind, **header), PEER), packet)


def search(gate, packet, owner=None):
    """The steps of a search in which all members but `owner` refuse."""
    result = gate.input(ethernet(packet))
    steps = [outcome(result, packet)]
    while steps[-1][0] == OFFER and steps[-1][1] != owner:
        result = gate.receive(result.frame[:2] + bytes([REFUSAL]) + result.frame[3:], result.target)
        assert outcome(result, packet) not in steps, "a member is asked twice"
        steps.append(outcome(result, packet))
    return steps


def pins(gate):
    return list(gate.maps["afloat_pins"])


def other(flow):
    return "2001:db8:2::9" if flow.is_v6 else "203.0.113.9"


def clients(flow):
    return [replace(flow, source=f"2001:db8:{n + 1:x}::1" if flow.is_v6 else f"198.51.100.{n}") for n in range(250)]


def error_for(flow):
    return replace(flow, source=other(flow)).too_big(flow.reply().tcp()[:-12])


def test_only_a_syn_without_ack_and_reset_opens(gate, flow):
    for flags in range(256):
        assert steered(gate, flow.tcp(flags)) == (TAKE if flags & (SYN | ACK | RST) == SYN else OFFER, READY)
    assert not pins(gate)


def test_the_holder_gets_other_ports_and_protocols(gate, flow):
    for packet in (replace(flow, port=22).tcp(SYN), flow.udp(), flow.icmp(128 if flow.is_v6 else 8), flow.ip(50, bytes(20)),
                   flow.too_big(flow.reply().udp()), *flow.fragments(UDP, flow.udp(bytes(60)))):
        assert steered(gate, packet) == (TAKE, HOLDER)


def test_unreachable_members_are_avoided(gate, flow):
    gate.node[Node.REACHED] = gate.node[Node.PRESENT] = 1 << HOLDER
    assert search(gate, flow.tcp()) == [(OFFER, HOLDER), (TAKE, HOLDER)]
    gate.node[Node.REACHED] = gate.node[Node.PRESENT] = 0
    assert steered(gate, flow.tcp(SYN)) == steered(gate, flow.tcp()) == "pass"
    assert gate.words[Word.ACCEPTED * SLOTS] == 1


def test_clients_spread_and_only_those_of_a_leaving_member_move(gate, flow):
    gate.view(0b1111, 0b1111, 1)
    before = {client: steered(gate, client.tcp(SYN)) for client in clients(flow)}
    assert [40 < count < 85 for count in Counter(before.values()).values()] == [True] * 4
    gate.view(0b0111, 0b1111, 1)
    for client, choice in before.items():
        same_host = replace(client, source=client.source + "f" * flow.is_v6, source_port=1)
        assert (steered(gate, same_host.tcp(SYN)) == choice) == (choice != (TAKE, 3))


def test_the_choice_does_not_depend_on_the_order_of_seats(gate, flow):
    choices = []
    for members in (MEMBERS, MEMBERS[::-1]):
        gate.reset(members, own=members.index(MEMBERS[0]))
        gate.guard(flow.target)
        gate.share(flow.target, flow.port)
        gate.set(open=FOREVER)
        gate.view(0xFFFF, 0xFFFF, 1)
        choices.append([steered(gate, client.tcp(SYN)) for client in clients(flow)])
    assert choices[0] == choices[1] and len(set(choices[0])) == 16


@pytest.mark.parametrize("extras", [0, 1, 4])
def test_a_connection_here_gets_its_segments_and_errors(gate, own, extras):
    own = replace(own, extras=extras)
    for build in (Flow.tcp, error_for):
        assert (steered(gate, build(own)), received(gate, build(own), OFFER)) == ("pass", "enter")
        # These reach only the listener.
        for stray in (replace(own, source_port=1), replace(own, source=other(own))):
            assert (steered(gate, build(stray)), received(gate, build(stray), OFFER)) == ((OFFER, READY), (REFUSAL, 1))


def test_an_accepted_syn_with_a_translated_response_makes_a_connection(gate, flow):
    response = ethernet(flow.reply().tcp(SYN | ACK))
    gate.output(response)
    assert not pins(gate), "this node may only be routing for another member"
    gate.input(tunnelled(flow.tcp(SYN), TAKE))
    assert received(gate, flow.tcp(), OFFER) == (REFUSAL, 1)
    gate.output(response)
    for packet in (flow.tcp(), error_for(flow)):
        assert (steered(gate, packet), received(gate, packet, OFFER)) == ("pass", "enter")
    assert steered(gate, flow.tcp(SYN)) == (TAKE, READY)
    assert steered(gate, flow.tcp()) == (OFFER, READY)


@pytest.mark.parametrize("by_server", [False, True])
def test_a_closed_translated_connection_expires(gate, flow, by_server):
    gate.input(tunnelled(flow.tcp(SYN), TAKE))
    gate.output(ethernet(flow.reply().tcp(SYN | ACK)))
    closed = gate.output(ethernet(flow.reply().tcp(RST))) if by_server else gate.input(ethernet(flow.tcp(FIN | ACK)))
    until, seat = struct.unpack("QQ", gate.maps["afloat_pins"][flow.key()])
    assert closed.verdict == PASS and until and steered(gate, flow.tcp()) == "pass"
    gate.maps["afloat_pins"][flow.key()] = struct.pack("QQ", EXPIRED, seat)
    assert (received(gate, flow.tcp(), OFFER), steered(gate, flow.tcp())) == ((REFUSAL, 1), (OFFER, READY))


@pytest.mark.parametrize("responds,counts", [(False, (1, 2)), (True, (20,))])
def test_the_syns_of_a_client_without_responses_count_once(gate, flow, responds, counts):
    for one in (replace(flow, source_port=port) for port in range(1, 21)):
        gate.input(tunnelled(one.tcp(SYN), TAKE))
        if responds:
            gate.output(ethernet(one.reply().tcp(SYN | ACK)))
    assert gate.words[Word.ACCEPTED * SLOTS] in counts


def test_a_connection_with_a_socket_gets_no_pin(gate, own):
    gate.input(tunnelled(own.tcp(SYN), TAKE))
    assert list(gate.maps["afloat_syns"])
    gate.output(ethernet(own.reply().tcp(SYN | ACK)))
    assert not pins(gate) and not list(gate.maps["afloat_syns"])


def test_a_half_open_connection_counts(gate, flow, listener):
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_DEFER_ACCEPT, 30)
    with connected(flow) as (_, own):
        assert received(gate, own.tcp(), OFFER) == "enter"


def test_time_wait_counts_only_for_closing_segments(gate, flow, listener):
    with connected(flow) as (client, own):
        listener.accept()[0].close()
        assert client.recv(1) == b""
    assert [steered(gate, own.tcp(flags)) for flags in (ACK, FIN | ACK, RST)] == [(OFFER, READY), "pass", "pass"]


def test_each_present_member_is_asked_once_and_the_ready_ones_first(gate, flow):
    gate.reset(MEMBERS)
    gate.guard(flow.target)
    gate.share(flow.target, flow.port)
    gate.set(open=FOREVER)
    dice = random.Random(1)
    for client in clients(flow):
        ready, present = dice.getrandbits(16), dice.getrandbits(16)
        gate.view(ready, present, 1)
        first = steered(gate, client.tcp(SYN))
        *offers, last = search(gate, client.tcp())
        assert sorted(offers) == [(OFFER, seat) for seat in range(1, 16) if present >> seat & 1]
        assert offers == sorted(offers, key=lambda offer: (offer[1] != first[1], not ready >> offer[1] & 1))
        assert last == ("enter" if first == "pass" else first)
    assert gate.node[Node.UNCLAIMED] == 250


def test_a_pin_saves_the_detour_until_the_next_syn(gate, flow):
    assert search(gate, error_for(flow), DRAINING)[-1] == (OFFER, DRAINING) and not pins(gate)
    search(gate, flow.tcp(), DRAINING)
    assert steered(gate, flow.tcp()) == steered(gate, error_for(flow)) == (OFFER, DRAINING)
    assert search(gate, flow.tcp(), READY) == [(OFFER, DRAINING), (OFFER, READY)]
    assert steered(gate, flow.tcp()) == (OFFER, READY)
    assert steered(gate, flow.tcp(SYN)) == (TAKE, READY) and not pins(gate)


def test_an_unclaimed_flow_skips_the_search_for_a_second(gate, flow):
    before = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
    search(gate, flow.tcp())
    until, seat = struct.unpack("QQ", gate.maps["afloat_pins"][flow.key()])
    assert before < until - 10**9 < time.clock_gettime_ns(time.CLOCK_BOOTTIME)
    for until, kind in ((FOREVER, TAKE), (EXPIRED, OFFER)):
        gate.maps["afloat_pins"][flow.key()] = struct.pack("QQ", until, seat)
        assert steered(gate, flow.tcp()) == (kind, READY)


def test_only_an_error_about_the_vips_own_segment_follows_it(gate, own):
    for kind in set(range(1, 256)) - set(range(133, 138)):
        is_error = kind in ((1, 2, 3, 4) if own.is_v6 else (3, 11, 12))
        assert steered(gate, own.icmp(kind, own.reply().tcp())) == ("pass" if is_error else (TAKE, HOLDER))
    for quoted in (replace(own.reply(), source=other(own)).tcp(), own.reply().ip(TCP, own.reply().tcp()[-20:], offset=8)):
        assert steered(gate, own.too_big(quoted)) == (TAKE, HOLDER)


def pieces(gate, flow, flags=ACK):
    return [steered(gate, piece) for piece in flow.fragments(TCP, flow.tcp(flags, bytes(20)))]


def test_later_fragments_follow_the_first(gate, own):
    stray = replace(own, source_port=1, extras=1)
    assert pieces(gate, own) == ["pass", "pass"]
    assert pieces(gate, stray) == [(OFFER, READY), (TAKE, READY)]
    search(gate, stray.tcp(), DRAINING)
    assert pieces(gate, stray) == [(OFFER, DRAINING), (TAKE, DRAINING)]
    assert steered(gate, stray.ip(TCP, bytes(8), offset=24, identifier=8)) == "pass"


def test_fragments_of_a_syn_ignore_an_earlier_connection(gate, own):
    stray = replace(own, source_port=1)
    search(gate, stray.tcp(), DRAINING)
    assert pieces(gate, stray, SYN) == pieces(gate, own, SYN) == [(TAKE, READY)] * 2


def test_fragments_ignore_the_pin_of_an_absent_member(gate, flow):
    search(gate, flow.tcp(), DRAINING)
    gate.node[Node.REACHED] = gate.node[Node.PRESENT] = 0
    assert pieces(gate, flow) == ["pass", "pass"]


def test_a_take_is_never_passed_on(gate, flow):
    for packet in (flow.tcp(SYN), flow.tcp(), flow.udp()):
        assert received(gate, packet, TAKE) == "enter"
        assert outcome(gate.input(tunnelled(packet, TAKE)), packet) == "pass"
    assert gate.words[Word.ACCEPTED * SLOTS] == 1


def test_a_refusal_returns_to_its_sender_with_the_mask_and_token(gate, flow):
    gate.node[Node.OTHER_TOKEN] = int.from_bytes(b"\x02other", "little")
    for sender in MEMBERS[1:3]:
        result = gate.receive(tunnelled(flow.tcp(), OFFER, 0x8005, b"\x02other"), sender)
        assert (result.target, result.frame) == (sender, tunnelled(flow.tcp(), REFUSAL, 0x8005, b"\x02other"))


@pytest.mark.parametrize("kind", [TAKE, OFFER, REFUSAL])
def test_wrong_headers_and_senders_are_rejected(gate, own, kind):
    frame = tunnelled(own.tcp(), kind)
    wrong = [frame[:at] + bytes([frame[at] ^ 4]) + frame[at + 1:] for at in (0, 1, 2, *range(6, 12))]
    results = [gate.receive(one, PEER) for one in (*wrong, tunnelled(own.tcp(), kind, token=bytes(6)))]
    results += [gate.receive(frame, other(own)), gate.receive(frame, PEER, tunnel_id=77), gate.run("afloat_tunnel", frame)]
    assert {result.verdict for result in results} == {DROP}
    assert gate.node[Node.REJECTED] == len(results)


def test_nothing_enters_for_a_vip_with_quorum_or_another_address(gate, own):
    gate.set(view=0, open=FOREVER)
    for packet in (own.tcp(), own.tcp(SYN), own.reply().tcp(), own.reply().udp()):
        assert [received(gate, packet, kind) for kind in (TAKE, OFFER, REFUSAL)] == ["drop", (REFUSAL, 1), "drop"]
        assert steered(gate, packet) == "pass"
    gate.set(open=EXPIRED, keep=0)
    assert gate.input(tunnelled(own.tcp(), TAKE)).verdict == gate.output(ethernet(own.reply().tcp())).verdict == DROP


def test_a_frozen_member_stops_steering_then_serving_then_responding(gate, own):
    stray = replace(own, source_port=1)
    gate.set(steer=EXPIRED, open=EXPIRED)
    for packet in (stray.tcp(SYN), stray.tcp(), stray.udp()):
        assert steered(gate, packet) == received(gate, packet, TAKE) == received(gate, packet, REFUSAL) == "drop"
    assert (steered(gate, own.tcp()), received(gate, own.tcp(), OFFER)) == ("pass", "enter")
    assert gate.input(tunnelled(own.tcp(), OFFER)).verdict == gate.output(ethernet(own.reply().tcp())).verdict == PASS
    gate.set(keep=EXPIRED)
    assert (steered(gate, own.tcp()), received(gate, own.tcp(), OFFER)) == ("drop", (REFUSAL, 1))
    assert gate.input(tunnelled(own.tcp(), OFFER)).verdict == gate.output(ethernet(own.reply().tcp())).verdict == DROP
    gate.node[Node.ALIVE] = EXPIRED
    assert received(gate, own.tcp(), OFFER) == "drop"


def test_local_and_flooded_frames_are_not_steered(gate, flow):
    assert gate.input(ethernet(flow.tcp(SYN), bytes(12)), LOOPBACK).verdict == PASS
    for target in (ROUTER_MAC, b"\xff" * 6):
        assert gate.input(ethernet(flow.tcp(SYN), target + ROUTER_MAC)).verdict == DROP


def test_only_the_holder_responds_to_neighbours(gate, flow):
    if flow.is_v6:
        vip = socket.inet_pton(socket.AF_INET6, flow.target)
        request, response = ethernet(flow.icmp(135, vip)), ethernet(flow.reply().icmp(136, vip))
    else:
        head = b"\xff" * 6 + ROUTER_MAC + bytes.fromhex("0806 0001 0800 0604 00")
        client, vip = (ROUTER_MAC + socket.inet_aton(address) for address in (flow.source, flow.target))
        request, response = head + b"\x01" + client + vip, head + b"\x02" + vip + client
    for deadline, verdict in ((EXPIRED, DROP), (FOREVER, PASS)):
        gate.set(open=deadline)
        assert gate.input(request).verdict == gate.output(response).verdict == verdict
        assert gate.receive(tunnelled(flow.tcp(), TAKE)[:12] + request[12:], PEER).verdict == DROP


def test_refusals_are_limited_in_each_second(gate, flow):
    second = None
    while gate.node[Node.SECOND] != second:
        second = int(time.clock_gettime(time.CLOCK_BOOTTIME))
        gate.node[Node.SECOND], gate.node[Node.USED], gate.node[Node.THROTTLED] = second, 49_999, 0
        outcomes = [received(gate, flow.tcp(), REFUSAL, tried=0b0110) for _ in range(2)]
    assert outcomes == [(OFFER, DRAINING), "drop"] and gate.node[Node.THROTTLED] == 1
    gate.node[Node.SECOND] -= 1
    assert received(gate, flow.tcp(), REFUSAL, tried=0b0110) == (OFFER, DRAINING)


@pytest.mark.parametrize("extras", [0, 2])
def test_the_segment_size_is_lowered_with_a_correct_checksum(gate, flow, extras):
    reply, limit = replace(flow.reply(), extras=extras), 1390 if flow.is_v6 else 1410

    def frame(size, flags=SYN | ACK, option=2):
        return ethernet(reply.tcp(flags, options=struct.pack("!BBH", option, 4, size)))

    assert gate.output(frame(1460)).frame == frame(1460), "the MTU is still unknown"
    gate.node[Node.MTU] = 1450
    for size in (536, limit, limit + 1, 8960, 65535):
        assert gate.output(frame(size)).frame == frame(min(size, limit))
    for same in (frame(1460, ACK), frame(1460, option=28), ethernet(reply.tcp(SYN, b"\x02\x04\xff\xff")),
                 ethernet(reply.ip(TCP, frame(1460)[-24:], offset=8)), ethernet(reply.ip(UDP, frame(1460)[-24:]))):
        assert gate.output(same).frame == same
    assert gate.output(frame(1460), LOOPBACK).frame == frame(1460)
    gate.set(view=0, open=FOREVER)
    assert gate.output(frame(1460)).frame == frame(1460)


def test_a_truncated_packet_has_no_connection(gate, own):
    # BPF_PROG_TEST_RUN refuses less than an IP header. The programs do not read the last four bytes of these packets.
    for flow in (own, replace(own, extras=2)):
        for packet in (flow.tcp(), error_for(flow)):
            for size in range(len(own.ip(TCP, b"")), len(packet) + 1):
                expected = ("pass", "enter") if size >= len(packet) - 4 else ((TAKE, HOLDER), (REFUSAL, 1))
                assert (steered(gate, packet[:size]), received(gate, packet[:size], OFFER)) == expected, size


def test_random_packets_stay_unchanged_and_only_those_for_the_vip_travel(gate, flow):
    dice, long = random.Random(2), replace(flow, extras=5)
    samples = [flow.tcp(), flow.tcp(SYN), flow.udp(), long.tcp(), error_for(flow), *flow.fragments(TCP, flow.tcp(ACK, bytes(40)))]
    target = slice(24, 40) if flow.is_v6 else slice(16, 20)
    for _ in range(3000):
        changed = bytearray(dice.choice(samples) + dice.randbytes(dice.randrange(40)))
        for at in dice.choices(range(len(changed)), k=dice.randrange(6)):
            changed[at] ^= dice.getrandbits(8 if at else 4)
        packet = bytes(changed[:dice.randint(target.stop, 2 * len(changed))])
        steps, taken = search(gate, packet), received(gate, packet, TAKE)
        assert taken in ("enter", "drop")
        assert packet[target] == samples[0][target] or (steps, taken) == (["pass"], "drop")
