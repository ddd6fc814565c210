"""The name server on the wire: the tests of RFC 8906, section 8, and the table in docs/reference/sites.md."""

import contextlib
import random
import re
import socket
import struct
import time
from collections import Counter

import dns.flags
import dns.message
import dns.rdatatype
import pytest

from lab import wait_until
from lab.internet import address6_in
from lab.name_servers import ask, datagram_socket, exchange, framed, question, read_framed, status, values
from lab.sites import ZONE, SiteLab

WWW = f"www.{ZONE}"


@pytest.fixture(scope="module")
def lab():
    names = {"www": {"ttl": "30s"}, "api.eu": {"ttl": "7s", "prefer": ["helsinki", "berlin"]}, "@": {"ttl": "20s"}}
    with SiteLab(names=names, ipv6=True, changes={"dns": {"rate_limit": "none"}}) as made:
        made.start()
        # This connection grows old while the other tests run.
        with made.client.connect(made.helsinki.address, 53, timeout=20) as made.idle:
            made.idle.sendall(b"\0")
            yield made


def send(lab, wire, **options):
    answer = exchange(lab.client, lab.berlin.address, wire, **options)
    return dns.message.from_wire(answer) if answer else None


def numbered(number, name=WWW):
    message = question(name)
    message.id = number
    return message.to_wire()


# Section: dig's options, the status, the header's flags beside qr, the answer has the SOA, the flags of the OPT record or None.
RFC_8906 = {
    "8.1.1 zone": ("+noedns +noad +norec soa", "NOERROR", "aa", True, None),
    "8.1.2 unknown type": ("+noedns +noad +norec type1000", "NOERROR", "aa", False, None),
    "8.1.3.1 CD": ("+noedns +noad +norec +cd soa", "NOERROR", "aa", True, None),
    "8.1.3.2 AD": ("+noedns +norec +ad soa", "NOERROR", "aa", True, None),
    "8.1.3.3 reserved bit": ("+noedns +noad +norec +zflag soa", "NOERROR", "aa", True, None),
    "8.1.3.4 RD": ("+noedns +noad +rec soa", "NOERROR", "aa rd", True, None),
    "8.1.4 unknown opcode": ("+noedns +noad +opcode=15 +norec +header-only", "NOTIMP", "", False, None),
    "8.1.5 TCP": ("+noedns +noad +norec +tcp soa", "NOERROR", "aa", True, None),
    "8.2.1 minimal EDNS": ("+nocookie +edns=0 +noad +norec soa", "NOERROR", "aa", True, ""),
    "8.2.2 version": ("+nocookie +edns=1 +noednsneg +noad +norec soa", "BADVERS", "", False, ""),
    "8.2.3 unknown option": ("+nocookie +edns=0 +noad +norec +ednsopt=100 soa", "NOERROR", "aa", True, ""),
    "8.2.4 unknown flag": ("+nocookie +edns=0 +noad +norec +ednsflags=0x40 soa", "NOERROR", "aa", True, ""),
    "8.2.5 version and flag": ("+nocookie +edns=1 +noednsneg +noad +norec +ednsflags=0x40 soa", "BADVERS", "", False, ""),
    "8.2.6 version and option": ("+nocookie +edns=1 +noednsneg +noad +norec +ednsopt=100 soa", "BADVERS", "", False, ""),
    "8.2.7 truncation": ("+norec +dnssec +bufsize=512 +ignore dnskey", "NOERROR", "aa", False, "do"),
    "8.2.8 DO": ("+nocookie +edns=0 +noad +norec +dnssec soa", "NOERROR", "aa", True, "do"),
    "8.2.9 version and DO": ("+nocookie +edns=1 +noednsneg +noad +norec +dnssec soa", "BADVERS", "", False, "do"),
    "8.2.10 several options": ("+edns=0 +noad +norec +cookie +nsid +expire +subnet=0.0.0.0/0 soa", "NOERROR", "aa", True, ""),
}


@pytest.mark.parametrize("section", RFC_8906)
def test_rfc_8906(lab, section):
    options, result, flags, has_soa, edns_flags = RFC_8906[section]
    text = lab.client.run("dig", "-r", f"@{lab.berlin.address}", "+tries=1", *options.split(), ZONE).stdout
    assert f"status: {result}," in text, text
    assert f"opcode: {'RESERVED15' if '+opcode' in options else 'QUERY'}," in text
    # A server may copy CD to its answer.
    assert set(re.search(r";; flags:([a-z ]*);", text)[1].split()) - ({"cd"} if "+cd" in options else set()) == {"qr", *flags.split()}
    assert f"ANSWER: {int(has_soa)}," in text
    assert not has_soa or re.search(rf"ANSWER SECTION:\n{ZONE}\.\s+\d+\s+IN\s+SOA", text), text
    edns = re.search(r"; EDNS: version: (\d+), flags:([a-z ]*);", text)
    assert (edns and (edns[1], edns[2].strip())) == (None if edns_flags is None else ("0", edns_flags)), text
    assert not re.search(r"MBZ|OPT=100|malformed|extra bytes|mismatch", text), text
    if "+header-only" in options:
        assert "QUERY: 0, ANSWER: 0, AUTHORITY: 0, ADDITIONAL: 0" in text


@pytest.mark.parametrize("tcp", [False, True], ids=["udp", "tcp"])
def test_both_sites_give_the_same_records_over_both_families(lab, tcp):
    berlin, helsinki = lab.sites
    serials = set()
    for server in (berlin.address, berlin.address6, helsinki.address, helsinki.address6):
        for name, site, ttl in ((WWW, berlin, 30), (f"api.eu.{ZONE}", helsinki, 7), (ZONE, berlin, 20)):
            for kind, address in (("A", site.address), ("AAAA", site.address6)):
                answer = ask(lab.client, server, name, kind, tcp=tcp)
                assert values(answer, kind) == [address] and answer.answer[0].ttl == ttl, (server, answer)
                assert dns.flags.to_text(answer.flags) == "QR AA"
        serials.add(ask(lab.client, server, ZONE, "SOA", tcp=tcp).answer[0][0].serial)
    assert len(serials) == 1


def test_the_name_servers_come_with_glue_and_have_addresses_of_their_own(lab):
    answer = lab.berlin.ask("@", "NS")
    assert values(answer, "NS") == [f"ns-berlin.{ZONE}.", f"ns-helsinki.{ZONE}."]
    glue = {(records.name.to_text(), record.to_text()) for records in answer.additional for record in records}
    assert glue == {(f"ns-{site.name}.{ZONE}.", address) for site in lab.sites for address in (site.address, site.address6)}
    assert values(lab.berlin.ask("ns-helsinki")) == [lab.helsinki.address]
    assert values(lab.berlin.ask("ns-helsinki", "AAAA"), "AAAA") == [lab.helsinki.address6]


@pytest.mark.parametrize("name, kind, result", [
    ("www", "MX", "NOERROR"), ("www", "HTTPS", "NOERROR"), ("www", "CAA", "NOERROR"), ("www", "NS", "NOERROR"), ("www", "SOA", "NOERROR"),
    ("www", "CNAME", "NOERROR"), ("@", "TXT", "NOERROR"), ("ns-berlin", "TXT", "NOERROR"), ("eu", "A", "NOERROR"), ("eu", "NS", "NOERROR"),
    ("absent", "A", "NXDOMAIN"), ("below.www", "A", "NXDOMAIN"), ("api", "A", "NXDOMAIN"), ("www.eu", "A", "NXDOMAIN"),
    ("u", "A", "NXDOMAIN"), ("*", "A", "NXDOMAIN"), (r"api\.eu", "A", "NXDOMAIN"), (r"www\000", "A", "NXDOMAIN"),
    ("absent", "ANY", "NXDOMAIN")])
def test_a_negative_answer_has_the_soa_and_lasts_for_the_shortest_ttl(lab, name, kind, result):
    answer = lab.berlin.ask(name, kind)
    assert status(answer) == result and not answer.answer and answer.flags & dns.flags.AA
    (soa,) = answer.authority
    assert (soa.name.to_text(), soa.rdtype, min(soa.ttl, soa[0].minimum)) == (f"{ZONE}.", dns.rdatatype.SOA, 7)


@pytest.mark.parametrize("name", ["wWw.Ha.eXAMple.CoM", "ABSENT.ha.Example.com", "Other.Example.ORG"])
def test_the_question_comes_back_byte_for_byte(lab, name):
    wire = question(name).to_wire()
    answer = exchange(lab.client, lab.berlin.address, wire)
    assert answer[:2] == wire[:2] and answer[12:len(wire)] == wire[12:]
    assert status(dns.message.from_wire(answer)) == status(send(lab, question(name.lower()).to_wire()))


@pytest.mark.parametrize("name", ["www", "@", "ns-berlin"])
def test_any_gets_one_record_set(lab, name):
    assert len(lab.berlin.ask(name, "ANY").answer) == 1


@pytest.mark.parametrize("name, kind, rdclass, tcp", [
    ("example.com", "A", "IN", False), (".", "NS", "IN", False), ("aha.example.com", "A", "IN", False), (f"{WWW}.org", "A", "IN", False),
    (r"x\002ha.example.com", "A", "IN", False), (WWW, "A", "CH", False), ("version.bind", "TXT", "CH", False),
    (ZONE, "AXFR", "IN", True), (ZONE, "IXFR", "IN", True), (ZONE, "AXFR", "IN", False)])
def test_other_zones_other_classes_and_transfers_are_refused(lab, name, kind, rdclass, tcp):
    answer = send(lab, question(name, kind, rdclass=rdclass).to_wire(), tcp=tcp)
    assert status(answer) == "REFUSED" and not (answer.answer or answer.authority or answer.flags & dns.flags.AA)


@pytest.mark.parametrize("opcode", [1, 2, 4, 5])
def test_another_opcode_is_not_implemented(lab, opcode):
    message = question(ZONE, "SOA")
    message.set_opcode(opcode)
    answer = send(lab, message.to_wire())
    assert (status(answer), answer.opcode()) == ("NOTIMP", opcode)


def header(questions=1, additional=0):
    return struct.pack("!6H", 7, 0, questions, 0, 0, additional)


BODY = question(WWW).to_wire()[12:]
OPT = b"\0" + struct.pack("!HHIH", 41, 1232, 0, 0)
BROKEN = {
    "no question": header(0), "a missing question": header(), "two questions": header(2) + BODY + BODY,
    "half a name": header() + BODY[:6], "no class": header() + BODY[:-2], "a pointer to itself": header() + b"\xc0\x0c\0\1\0\1",
    "a label of 64": header() + b"\x40" + b"a" * 64 + BODY, "a name of 276": header() + (b"\x3f" + b"a" * 63) * 4 + BODY,
    "a missing OPT": header(1, 1) + BODY, "two OPTs": header(1, 2) + BODY + OPT + OPT,
    "an OPT beyond the end": header(1, 1) + BODY + OPT[:-2] + b"\0\x09",
}


@pytest.mark.parametrize("case", BROKEN)
def test_a_broken_question_gets_formerr(lab, case):
    answer = exchange(lab.client, lab.berlin.address, BROKEN[case])
    assert answer and answer[:2] == b"\0\7" and answer[2] & 0x80 and answer[3] & 15 == 1
    assert len(answer) <= len(BROKEN[case])


def test_answers_and_scraps_get_no_answer(lab):
    with datagram_socket(lab.client, lab.berlin.address) as client:
        for wire in (b"", b"\0", header()[:11], dns.message.make_response(question(WWW)).to_wire(), numbered(99)):
            client.send(wire)
        assert dns.message.from_wire(client.recv(2000)).id == 99


def test_garbage_leaves_the_server_running(lab):
    balancer, chance = lab.berlin.agent.balancer, random.Random(8906)
    valid = question(WWW, use_edns=0).to_wire()
    for _ in range(30):
        scraps = [chance.randbytes(chance.choice([12, 40, 600, 5000])) for _ in range(10)]
        scraps += [bytes(chance.randrange(256) if chance.random() < 0.08 else byte for byte in valid) for _ in range(50)]
        with datagram_socket(lab.client, lab.berlin.address) as client:
            for scrap in scraps:
                client.send(scrap)
        with lab.client.connect(lab.berlin.address, 53) as client, contextlib.suppress(ConnectionError):
            client.sendall(b"".join(map(framed, scraps[10:])) + scraps[0])
        assert lab.berlin.says() == "berlin"
    assert lab.berlin.agent.balancer == balancer


def test_tcp_takes_pipelined_questions_and_answers_a_client_that_has_half_closed(lab):
    with lab.client.connect(lab.berlin.address, 53) as client:
        client.sendall(b"".join(framed(numbered(number)) for number in range(500)))
        client.shutdown(socket.SHUT_WR)
        answers = [dns.message.from_wire(read_framed(client)) for _ in range(500)]
        assert client.recv(1) == b""
    assert sorted(answer.id for answer in answers) == list(range(500))
    assert all(values(answer) == [lab.berlin.address] for answer in answers)


def test_an_answer_that_waits_for_a_sign_of_life_reaches_a_client_that_has_half_closed(lab):
    with lab.client.connect(lab.helsinki.address, 53) as client:
        client.sendall(framed(numbered(1)))
        client.shutdown(socket.SHUT_WR)
        assert values(dns.message.from_wire(read_framed(client))) == [lab.berlin.address]
        assert client.recv(1) == b""


def test_tcp_takes_questions_byte_by_byte(lab):
    with lab.client.connect(lab.berlin.address, 53) as client:
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for byte in framed(numbered(1)) + framed(numbered(2)):
            client.send(bytes([byte]))
            time.sleep(0.002)
        assert [dns.message.from_wire(read_framed(client)).id for _ in range(2)] == [1, 2]


def test_tcp_takes_questions_of_4_kib_and_no_longer_ones(lab):
    def padded(size):
        padding = size - len(header() + BODY + OPT) - 4
        return header(1, 1) + BODY + OPT[:-2] + struct.pack("!3H", padding + 4, 12, padding) + bytes(padding)

    assert values(send(lab, padded(4096), tcp=True)) == [lab.berlin.address]
    assert not values(send(lab, padded(5000), tcp=True))


def test_a_connection_beyond_256_replaces_the_longest_idle_one(lab):
    with contextlib.ExitStack() as stack:
        clients = []
        for number in range(257):
            clients.append(stack.enter_context(lab.client.connect(lab.berlin.address, 53)))
            clients[-1].sendall(framed(numbered(number)))
            read_framed(clients[-1])
            if number == 1:
                time.sleep(0.1)
                clients[0].sendall(framed(numbered(0)))
                read_framed(clients[0])
                time.sleep(0.1)
        assert clients[1].recv(1) == b""
        clients[0].sendall(framed(numbered(0)))
        assert read_framed(clients[0])


def test_a_long_answer_is_truncated_over_udp_and_whole_over_tcp(sites):
    zone, target = ".".join(["z" * 58] * 3) + ".example.com", ".".join(["t" * 58] * 4) + ".example.net"
    name = "n" * 60
    lab = sites({"berlin": 1}, names={name: {"last_resort": target}}, changes={"dns": {"zone": zone}})
    lab.settings["sites"] |= {letter * 40: [address6_in("lisbon", 10 * row + column) for column in range(4)]
                              for row, letter in enumerate("abc", 1)}
    lab.settings["sites"]["berlin"] = [address6_in("berlin", 10), lab.berlin.address]
    lab.berlin.start(application=False)
    lab.wait_for(f"{target}.", name)
    for full, kind, wanted in ((f"{name}.{zone}", "A", "CNAME"), (zone, "NS", "NS")):
        whole = values(send(lab, question(full, kind).to_wire(), tcp=True), wanted)
        assert len(whole) == (4 if kind == "NS" else 1)
        for size in (None, 100, 512, 600, 1232, 4096):
            options = {"use_edns": 0, "payload": size} if size else {}
            wire = exchange(lab.client, lab.berlin.address, question(full, kind, **options).to_wire())
            answer = dns.message.from_wire(wire)
            assert len(wire) <= min(max(size or 512, 512), 1232) and answer.question
            assert (answer.edns, answer.payload) == ((0, 1232) if size else (-1, 0))
            if kind == "A":
                assert bool(answer.flags & dns.flags.TC) == ((size or 512) <= 512)
            assert answer.flags & dns.flags.TC or values(answer, wanted) == whole


def test_beyond_the_rate_limit_every_second_question_is_sent_to_tcp(sites):
    lab = sites(changes={"dns": {"rate_limit": 20}}).start()
    seen, began = Counter(), time.monotonic()
    with datagram_socket(lab.client, lab.berlin.address, timeout=0.5) as client:
        for number in range(160):
            client.send(numbered(number))
        # Another host of the same /24 shares the limit, and another network does not.
        neighbours = [ask(lab.resolver_host, lab.berlin.address, WWW, timeout=0.01) for _ in range(10)]
        assert values(ask(lab.helsinki.inside, lab.berlin.address, WWW)) == [lab.berlin.address]
        assert lab.berlin.says(tcp=True) == "berlin"
        refill = 20 * (time.monotonic() - began) + 1
        with contextlib.suppress(TimeoutError):
            for _ in range(160):
                answer = dns.message.from_wire(client.recv(2000))
                seen["truncated" if answer.flags & dns.flags.TC and not answer.answer else "whole"] += 1
    assert 1 <= seen["whole"] <= 40 + refill and abs(seen["truncated"] - (160 - seen["whole"]) / 2) <= 2, seen
    assert sum(bool(values(answer)) for answer in neighbours) <= refill
    wait_until(lambda: values(lab.berlin.ask(timeout=0.2)), 5, "whole answers")


def test_a_connection_without_a_whole_question_is_closed(lab):
    with contextlib.suppress(ConnectionResetError):
        assert lab.idle.recv(1) == b""
