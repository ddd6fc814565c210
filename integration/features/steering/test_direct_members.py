"""Members as clients of their own direct listeners, and as servers in a rolling run."""

import json
import socket
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from features.steering import scenes
from lab import Host, wait_until
from lab.lan import _ip
from lab.steered import DIRECT, Flow, Steered, close, lost, servers_of


def own_flow(host: Host, vip: str, kind: socket.SocketKind, is_bound: bool) -> Flow:
    """The kernel chooses the source of a UDP socket, and of one that has a port before it connects."""
    channel = host.socket(kind, socket.AF_INET6 if ":" in vip else socket.AF_INET)
    channel.settimeout(10)
    if is_bound:
        channel.bind(("", 0))
    channel.connect((vip, DIRECT))
    assert is_bound or kind == socket.SOCK_DGRAM or channel.getsockname()[0] != vip
    channel.sendall(b"\n")
    server, peer, _ = channel.recv(200).decode().split()
    assert server == host.name or peer in (host.address, host.address6)
    return Flow(channel, channel.getsockname()[0], server, peer, "")


def own_flows(lab: Steered, host: Host) -> list[Flow]:
    """Each family and protocol reaches every server, also with more than fits a packet."""
    flows = []
    for vip in lab.vips:
        for kind, is_bound in (socket.SOCK_DGRAM, False), (socket.SOCK_STREAM, False), (socket.SOCK_STREAM, True):
            some = list({flow.server: flow for flow in (own_flow(host, vip, kind, is_bound) for _ in range(40))}.values())
            assert servers_of(some) == set(lab.direct)
            for size in 1452, 1453, 1473, 2456, 14_775:
                scenes.assert_kept(some, f"{size} bytes by {kind.name} from {host.name} to {vip}", size)
            flows += some
    return flows


def start(steered: scenes.Make, servers: list[str]) -> Steered:
    lab = steered(members=2, servers=2, serve="holder", direct=servers, heartbeat="200ms")
    # Otherwise a veth pair neither computes nor verifies checksums.
    for host in lab.lan.nodes + lab.lan.backends:
        host.run("ethtool", "-K", "eth0", "tx", "off", "rx", "off")
    # A UDP flow would outlast its socket.
    wait_until(lambda: servers_of(lab.flows(30, DIRECT)) == set(servers), 20, "flows on all servers", every=0.2)
    return lab


@pytest.mark.slow
def test_members_use_the_vip_before_and_after_a_move(steered: scenes.Make) -> None:
    lab = start(steered, ["b1", "b2"])
    holder, [standby] = lab.holder(), lab.standbys()
    flows = own_flows(lab, holder.host) + own_flows(lab, standby.host)
    # A UDP socket with the VIP as its source can only send after the move.
    flows = [flow for flow in flows if flow.source not in lab.vips or flow.channel.type == socket.SOCK_STREAM]
    lab.move(standby)
    wait_until(lambda: "7076" in holder.host.run("ip", "-6", "rule").stdout, 20, "the previous holder's detour")
    scenes.assert_kept(flows, "move")
    lab.afloat("drain", holder.name, "--deadline", "20s")
    close(flows + own_flows(lab, holder.host) + own_flows(lab, standby.host))


@pytest.mark.slow
def test_a_members_connections_outlast_an_address_outside_its_networks(steered: scenes.Make) -> None:
    lab = start(steered, ["b1", "b2"])
    holder, [standby] = lab.holder(), lab.standbys()
    # With a prefix of its own, an IPv4 VIP is a primary address, and so the kernel's choice of a source.
    lab.cluster.parts["vip_options"] = {"addresses": json.dumps([f"{lab.vips[0]}/32", f"{lab.vips[1]}/64"])}
    lab.reload()
    lab.move(holder)
    wait_until(lambda: f"{lab.vips[0]}/32" in holder.host.run("ip", "address").stdout, 20, "the new prefix")
    targets = [*lab.vips, f"::ffff:{lab.vips[0]}"]
    flows = [own_flow(holder.host, vip, socket.SOCK_STREAM, False) for vip in targets]
    lab.move(standby)
    wait_until(lambda: not any(vip in holder.host.run("ip", "address").stdout for vip in lab.vips), 30, "the end of the addresses")
    scenes.assert_kept(flows, "move")


@pytest.mark.slow
def test_members_reach_each_others_servers_and_a_rolling_run_moves_steady_udp_flows(steered: scenes.Make) -> None:
    lab = start(steered, ["n1", "n2"])
    holder, [standby] = lab.holder(), lab.standbys()
    flows = [flow for flow in lab.flows(60, DIRECT, udp=True) if flow.server == standby.name]
    with ThreadPoolExecutor(1) as pool:
        run = pool.submit(holder.afloat, "rolling", "--node", standby.name, "--timeout", "80s", "--", "/bin/true", timeout=120)
        wait_until(lambda: "draining" in holder.afloat("status").stdout, 20, "the run's drain")
        assert not lost(flows)
        lab.afloat("drain", standby.name, "--deadline", "1s", "--detach", on=holder)
        while wait([run], 0.1).not_done:
            for flow in flows:
                flow.channel.send(b"\n")
                flow.server = flow.channel.recv(200).decode().split()[0]
    done = run.result()
    assert done.returncode == 0 and f"moved {len(flows)} UDP flows" in done.stdout + done.stderr, done
    assert servers_of(flows) == {holder.name}
    scenes.wait_for_spread(lab, lab.names, DIRECT)
    close(own_flows(lab, holder.host) + own_flows(lab, standby.host))

    flows = [flow for flow in lab.flows(20, DIRECT, udp=True) if flow.server == standby.name]
    assert standby.stop() == 0
    for flow in flows:
        flow.server = holder.name
    scenes.assert_kept(flows, "the first datagrams after a server's agent has stopped")


@pytest.mark.slow
def test_flows_leave_a_voter_that_fails_a_strict_requirement(steered: scenes.Make) -> None:
    lab = start(steered, ["n1", "n2"])
    for host in lab.lan.nodes:
        _ip(["link add needed up type veth peer name far", "link set far up"], host.namespace)
    addresses = json.dumps([f"{lab.vips[0]}/24", f"{lab.vips[1]}/64"])
    lab.cluster.parts["vip_options"] = {"addresses": addresses, "requires": "[{interface: needed, strict: yes}]"}
    lab.reload()
    scenes.wait_for_spread(lab, lab.names, DIRECT)
    holder, [standby] = lab.holder(), lab.standbys()
    flows = lab.flows(40, DIRECT, udp=True)
    assert servers_of(flows) == lab.names
    _ip(["link set needed down"], standby.host.namespace)
    for flow in flows:
        flow.server = holder.name
    wait_until(lambda: not lost(flows, timeout=1), 15, "all flows at the holder")
    _ip(["link set needed up"], standby.host.namespace)
    scenes.wait_for_spread(lab, lab.names, DIRECT)
