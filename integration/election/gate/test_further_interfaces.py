"""A quorum VIP is fenced on every interface that can deliver it, and a standby still forwards for its guests."""

import contextlib
import fcntl
import os
import re
import select
import signal
import socket
import struct
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import ebpf, wait_until
from lab.lan import _ip, enter
from lab.routed import frozen, processes
from support.steering.frames import Flow, ethernet
from support.steering.programs import DROP, EXPIRED, FOREVER, PASS, loaded

VIP, VIP6, ORDINARY = "192.0.2.100", "2001:db8::100", "192.0.2.101"
GUEST, VPN_CLIENT = "203.0.113.2", "198.51.100.2"
PORT, TRANSLATED_PORT = 7000, 7001
QUORUM = {"addresses": f'[{VIP}/24, "{VIP6}/64"]', "quorum": "majority", "lease": "1s"}
TUNSETIFF, TUN_WITHOUT_HEADER = 0x400454CA, 0x1001


def programs(host, device):
    text = "".join(host.run("tc", "filter", "show", "dev", device, direction).stdout for direction in ("ingress", "egress"))
    return set(re.findall(r"afloat_gate_\w+", text + str(ebpf.tcx_names(host, device))))


def wait_for_fence(host, device):
    wait_until(lambda: programs(host, device) == {"afloat_gate_fin", "afloat_gate_fou"}, 10, f"the gate on {device}")


def plug_guest(lan, host, guest):
    """Puts `guest` behind a bridge of `host`, which routes for it."""
    _ip(["link add guests up type bridge", f"link add port type veth peer name cable netns {guest.namespace}",
         "link set port master guests up", "addr add 203.0.113.1/24 dev guests", "addr add 2001:db8:1::1/64 dev guests nodad"],
        host.namespace)
    _ip(["link set eth0 down", "link set cable up", f"addr add {GUEST}/24 dev cable", "addr add 2001:db8:1::2/64 dev cable nodad",
         "route add default via 203.0.113.1", "route add default via 2001:db8:1::1"], guest.namespace)
    host.run("sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
    for other in set(lan.nodes) - {host}:
        _ip([f"route add 203.0.113.0/24 via {host.address}", f"route add 2001:db8:1::/64 via {host.address6}"], other.namespace)


@contextlib.contextmanager
def vpn(host):
    """The descriptor of a tun device, which has no Ethernet header."""
    with ThreadPoolExecutor(1, initializer=enter, initargs=[host.namespace]) as inside:
        descriptor = inside.submit(os.open, "/dev/net/tun", os.O_RDWR).result()
    try:
        fcntl.ioctl(descriptor, TUNSETIFF, struct.pack("16sH22x", b"vpn", TUN_WITHOUT_HEADER))
        host.run("sysctl", "-qw", "net.ipv6.conf.vpn.disable_ipv6=1")
        _ip(["addr add 198.51.100.1/24 dev vpn", "link set vpn up"], host.namespace)
        yield descriptor
    finally:
        os.close(descriptor)


def datagram(source, port):
    def header(checksum):
        return struct.pack("!BxH4xBBH4s4s", 0x45, 29, 64, 17, checksum, socket.inet_aton(source), socket.inet_aton(VIP))

    checksum = 0xFFFF - sum(struct.unpack("!10H", header(0))) % 0xFFFF
    return header(checksum) + struct.pack("!4H", PORT, port, 9, 0) + b"x"


def send_through(tun, port):
    os.write(tun, datagram(VPN_CLIENT, port))


def send_with_priority_tags(host, device, source):
    with host.socket(socket.SOCK_RAW, socket.AF_PACKET) as sender:
        sender.bind((device, 0))
        for count in range(1, 7):
            sender.send(ethernet(datagram(source, PORT), b"\xff" * 6 + sender.getsockname()[4] + b"\x81\x00\x00\x00" * count))


def listen(host):
    server = host.socket(socket.SOCK_DGRAM, socket.AF_INET6)
    server.bind(("::", PORT))
    server.settimeout(5)
    return server


def arrives(descriptor):
    return bool(select.select([descriptor], [], [], 0.25)[0] and os.read(descriptor, 2000))


def send(host, target, source=None):
    with host.socket(socket.SOCK_DGRAM, socket.AF_INET6 if ":" in target else socket.AF_INET) as sender:
        if source:
            sender.bind((source, 0))
        sender.sendto(b"x", (target, PORT))


def reaches(host, address):
    return host.run("ping", "-c1", "-W1", address, check=False).returncode == 0


def hears_arp(guest):
    _ip(["neigh flush dev cable", f"route add {VIP} dev cable"], guest.namespace)
    send(guest, VIP)
    time.sleep(0.25)
    found = guest.run("ip", "neigh", "show", VIP).stdout
    _ip([f"route del {VIP}", "neigh flush dev cable"], guest.namespace)
    return "lladdr" in found


@pytest.fixture
def scene(stage):
    cluster = stage.cluster(clients=2, ipv6=True, heartbeat="200ms", vip_options=QUORUM,
                            vips=[f"  plain: {{addresses: [{ORDINARY}/24]}}"])
    holder, guest = cluster.holder(), cluster.lan.clients[1]
    plug_guest(cluster.lan, holder.host, guest)
    wait_for_fence(holder.host, "guests")
    wait_until(lambda: reaches(guest, VIP) and reaches(guest, VIP6), 15, "the guest's way to the holder")
    return cluster, holder, guest


def test_a_frozen_holder_serves_on_no_interface_and_forwards_as_a_standby(scene):
    cluster, holder, guest = scene
    host = holder.host
    holder.afloat("move", "plain", holder.name)
    wait_until(lambda: host.has(ORDINARY), 10, "both VIPs on one node")
    host.run("nft", "-f", "-", input=f"""table ip containers {{
        chain translate {{ type nat hook prerouting priority -100; ip daddr {VIP} udp dport {TRANSLATED_PORT} dnat to {GUEST}:{PORT}; }}
    }}""")
    with vpn(host) as tun, listen(host) as server, listen(guest) as container:
        def is_delivered(address):
            send(guest, address)
            return arrives(server.fileno())

        def open_ways():
            ways = {"IPv4": is_delivered(VIP), "IPv6": is_delivered(VIP6)}
            send_through(tun, PORT)
            ways["tun"] = arrives(server.fileno())
            send(host, GUEST, source=VIP)
            ways["output"] = arrives(container.fileno())
            send_with_priority_tags(guest, "cable", GUEST)
            send_with_priority_tags(cluster.lan.client, "eth0", cluster.lan.client.address)
            ways["tags"] = arrives(server.fileno())
            ways["ARP"] = hears_arp(guest)
            while select.select([server], [], [], 0)[0]:
                server.recv(10)
            return {way for way, is_open in ways.items() if is_open}

        def container_responds():
            send_through(tun, TRANSLATED_PORT)
            container.sendto(*container.recvfrom(10))
            return arrives(tun)

        wait_for_fence(host, "vpn")
        assert not programs(host, "port"), "the bridge delivers for its ports"
        assert open_ways() == {"IPv4", "IPv6", "tun", "output", "tags", "ARP"} and container_responds()
        with frozen(processes(holder)):
            successor = wait_until(lambda: next((one for one in cluster.holders() if one is not holder), None), 10, "a successor")
            assert is_delivered(ORDINARY), "a VIP without quorum is fenced only on its own interface"
            assert open_ways() == set()
            assert host.has(VIP) and host.has(VIP6), "the addresses expired too soon for this test"
        wait_until(lambda: cluster.holder() is successor, 15, "the former holder to remove the address")
        wait_until(lambda: reaches(guest, VIP) and reaches(guest, VIP6), 10, "the guest's way through the standby")
        assert not container_responds()
    assert holder.stop() == 0
    assert not programs(host, "guests")


@pytest.mark.slow
@pytest.mark.parametrize("how", ["move", "stop"])
def test_only_the_flows_of_a_vip_that_has_left_lose_their_way_to_a_container(scene, how):
    cluster, holder, guest = scene
    host, successor = holder.host, next(one for one in cluster.agents if one is not holder)
    published = f"udp dport {PORT} dnat"
    host.run("nft", "-f", "-", input=f"""table inet containers {{
        chain own {{ type nat hook output priority -100; {published} ip to {GUEST}; {published} ip6 to 2001:db8:1::2; }}
        chain tracking {{ type filter hook input priority 0; ct state established accept; }}
    }}""")
    with listen(guest) as container, host.socket(socket.SOCK_DGRAM) as four, host.socket(socket.SOCK_DGRAM, socket.AF_INET6) as six:
        four.bind((host.address, 0))
        six.bind((host.address6, 0))
        flows = {VIP: four, VIP6: six, host.address: four}

        def translated():
            return {target for target, flow in flows.items() if flow.sendto(b"x", (target, PORT)) and arrives(container.fileno())}

        assert translated() == set(flows)
        # Without its rule, a flow depends on its conntrack entry alone.
        host.run("nft", "flush chain inet containers own")
        assert translated() == set(flows)
        assert (holder.stop() if how == "stop" else holder.afloat("move", "web", successor.name).returncode) == 0
        wait_until(lambda: translated() == {host.address}, 10, "the end of the VIP's flows")


@pytest.mark.slow
def test_flows_to_a_container_outlast_a_short_loss_of_quorum(stage):
    def member(node):
        return node.address if node.name == "n1" else f"{{address: {node.address}, role: witness}}"

    cluster = stage.cluster(clients=2, ipv6=True, heartbeat="200ms", vip_options=QUORUM, member=member)
    lan, host, guest = cluster.lan, cluster["n1"].host, cluster.lan.clients[1]
    plug_guest(lan, host, guest)
    host.run("nft", "-f", "-", input=f"""table ip containers {{
        chain outside {{ type nat hook prerouting priority -100; fib daddr type local tcp dport {PORT} dnat to {GUEST}; }}
        chain own {{ type nat hook output priority -100; fib daddr type local udp dport {PORT} dnat to {GUEST}; }}
    }}""")
    with guest.socket() as door, listen(guest) as container, host.socket(socket.SOCK_DGRAM) as flow:
        door.bind((GUEST, PORT))
        door.listen()
        flow.bind((host.address, 0))
        with lan.client.connect(VIP, PORT, timeout=20) as near, door.accept()[0] as far:
            lan.partition(*([node] for node in lan.nodes))
            wait_until(lambda: not host.has(VIP), 10, "the release")
            time.sleep(0.5)
            far.send(b"row")
            # This flow begins without NAT.
            flow.sendto(b"x", (VIP, PORT))
            lan.heal()
            assert near.recv(10) == b"row"
            wait_until(lambda: flow.sendto(b"x", (VIP, PORT)) and arrives(container.fileno()), 10, "the translation of the new flow")


@pytest.mark.slow
def test_check_doctor_and_status_name_the_traffic_that_nat_and_ipsec_hide_from_the_fence(stage):
    cluster = stage.cluster(heartbeat="200ms", ipv6=True, vip_options=QUORUM)
    agent, other = cluster["n1"], cluster["n2"]
    for host, target in ((agent.host, VIP), (other.host, other.host.address)):
        host.run("ip", "xfrm", "policy", "add", "src", target, "dst", VPN_CLIENT, "dir", "out", "tmpl", "proto", "esp")
        host.run("nft", "-f", "-", input=f"""table ip containers {{
            chain outside {{ type nat hook prerouting priority -100; ip daddr {target} tcp dport {PORT} dnat to {GUEST}; }}
        }}""")

    def says_both(*command):
        text = " ".join(agent.afloat(*command).stdout.split())
        return "a NAT rule forwards a port of quorum VIP web" in text and "an IPsec policy covers quorum VIP web" in text

    wait_until(lambda: says_both("status"), 30, "the warnings", every=0.5)
    assert says_both("check", agent.configuration) and says_both("doctor", "--config", agent.configuration)
    assert "not fenced" not in other.afloat("check", other.configuration).stdout
    # This rule spares the VIP's own interface.
    other.host.run("nft", f'add rule ip containers outside iifname "guests" ip daddr {VIP} tcp dport {PORT} dnat to {GUEST}')
    assert "not fenced" in " ".join(other.afloat("check", other.configuration).stdout.split())


@pytest.mark.slow
def test_vm_fast_warns_of_nat_and_of_a_missing_gate(stage):
    cluster = stage.cluster(heartbeat="200ms", cluster={"profile": "vm-fast"})
    translating, ungated, sound = cluster.agents
    translating.host.run("nft", "-f", "-", input=f"""table ip containers {{
        chain outside {{ type nat hook prerouting priority -100; ip daddr {VIP} tcp dport {PORT} dnat to {GUEST}; }}
    }}""")
    ungated.stop()
    ungated.start("setpriv", "--bounding-set=-bpf,-sys_admin")

    def warns(agent, *command):
        return "replace profile vm-fast with vm" in " ".join(agent.afloat(*command).stdout.split())

    wait_until(lambda: warns(translating, "status") and warns(ungated, "status"), 30, "the warnings", every=0.5)
    assert warns(translating, "check", translating.configuration) and warns(translating, "doctor", "--config", translating.configuration)
    assert not warns(sound, "status") and not warns(sound, "check", sound.configuration)


@pytest.mark.slow
def test_an_interface_without_the_gate_is_reported_and_excludes_nobody(scene):
    cluster, holder, guest = scene
    host = holder.host

    def reported():
        return [one for one in holder.query("status")["conditions"] if one["code"] == "interface_unfenced"]

    # More than one poll checks.
    _ip([f"link add near{number} type veth peer name far{number}" for number in range(40)] + ["link set far0 up"], host.namespace)
    host.run("tc", "qdisc", "add", "dev", "near0", "ingress")
    ebpf.fill_tcx(host, "near0")
    _ip([f"link set near{number} up" for number in range(40)], host.namespace)
    for number in range(1, 40):
        wait_for_fence(host, f"near{number}")
    (condition,) = wait_until(reported, 10, "the condition")
    assert "near0" in condition["message"] and (ebpf.NAME if ebpf.has_tcx() else "ingress qdisc") in condition["message"]
    view = next(vip for vip in holder.query("vips") if vip["name"] == "web")
    assert (view["holder"], view["fence"]) == (holder.name, "kernel-gate") and reaches(guest, VIP)

    host.run("tc", "qdisc", "del", "dev", "near0", "ingress")
    ebpf.detach_from_tcx(host, "near0")
    host.run("tc", "qdisc", "del", "dev", "guests", "clsact")
    for device in ("near0", "guests"):
        wait_for_fence(host, device)
    wait_until(lambda: not reported(), 10, "the condition to end")
    _ip(["link set near1 master guests"], host.namespace)
    wait_until(lambda: not programs(host, "near1"), 10, "the gate to leave a port")

    # The filters of a killed agent are shut for good, so the next agent must replace them.
    with frozen(processes(holder)):
        for pid in processes(holder):
            os.kill(pid, signal.SIGKILL)
    holder.process.wait(10)
    holder.start()
    wait_until(cluster.agreed, 20, "agreement")
    wait_until(lambda: holder.host.has(VIP) or holder.afloat("move", "web", holder.name).returncode == 0, 20, "a move back")
    wait_until(lambda: cluster.holder() is holder and reaches(guest, VIP), 10, "the guest to be served")

    holder.write(cluster.configuration(vip_options={"addresses": QUORUM["addresses"]}))
    assert holder.afloat("reload").returncode == 0
    wait_until(lambda: not programs(host, "guests"), 10, "the gate to leave with the last quorum VIP")

    holder.write(cluster.configuration())
    assert holder.afloat("reload").returncode == 0
    assert programs(host, "guests"), "only a new interface gets time for its set-up"


@pytest.mark.slow
def test_an_address_that_is_borrowed_or_still_translated_is_not_delivered():
    frame = ethernet(Flow(GUEST, VIP).udp())
    with loaded() as gate:
        gate.guard(VIP)
        for deadline, verdict in ((0, PASS), (FOREVER, DROP), (EXPIRED, PASS)):
            gate.set(quorum=1, absent=1, borrowed=deadline)
            assert gate.run("further_input", frame).verdict == verdict
        gate.set(quorum=1, absent=1, translated=1)
        assert gate.run("further_input", frame).verdict == DROP
