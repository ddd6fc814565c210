"""A pair of NAT gateways: their flows and their routes during moves and failures."""

import os
import signal
import socket
import struct
import time

from election.gate.handover_lines import VIP, move
from lab import wait_until
from support.gateways import OUTER, ROUTER, Flow, Outside

RULES = f"""table ip gateway {{
  chain out {{ type nat hook postrouting priority srcnat; oifname eth1 ip saddr != 198.51.100.0/24 snat to {OUTER}; }}
}}"""
CLOSED = """table inet closed {
  chain in { type filter hook input priority 0; policy drop; }
  chain through { type filter hook forward priority 0; policy drop; }
}"""
# A holder yields to a deaf standby without a fault after so many seconds.
GRACE = 5
DEFAULT = f"{{to: 0.0.0.0/0, via: {ROUTER}}}"
# The first route needs the second, and the address of the group's other VIP.
INNER_ROUTES = (f"[{{to: 203.0.113.64/26, via: 203.0.113.129, source: {OUTER}, table: 1000, metric: 5}}, {{to: 203.0.113.128/30}}, "
                '{to: "2001:db8:5::/48", via: "fe80::1"}]')
ROUTES = ["2001:db8:5::/48 via fe80::1 dev eth0 metric 1 pref medium", "203.0.113.128/30 dev eth0 scope link",
          f"203.0.113.64/26 via 203.0.113.129 dev eth0 table 1000 src {OUTER} metric 5", f"default via {ROUTER} dev eth1"]
# The nodes have no address of their own in the subnet of this route's gateway.
LONE_ADDRESS, FAR = "203.0.113.18/30", "203.0.113.21"
LONE = f"{{to: {FAR}/32, via: 203.0.113.17}}"
LONE_ROUTE = f"{FAR} via 203.0.113.17 dev eth1"


def outer(*routes):
    return [f"  outer: {{addresses: [{OUTER}/24, {LONE_ADDRESS}], interface: eth1, group: g, routes: [{', '.join(routes)}]}}"]


def wait_for_routes(agent, expected):
    def listed():
        text = "".join(agent.host.run("ip", family, "route", "show", "table", "all", "proto", "176").stdout for family in ("-4", "-6"))
        return sorted(line.strip() for line in text.splitlines())

    wait_until(lambda: listed() == sorted(expected), 15, f"the routes {expected} on {agent.name}", every=0.2)


def problems(agent):
    return [one["message"] for one in agent.query("status")["conditions"] if one["code"] == "host_problem"]


def clear_conntrack(host):
    netfilter, delete_entries, request_with_ack = 12, 0x102, 5
    with host.socket(socket.SOCK_RAW, socket.AF_NETLINK, netfilter) as netlink:
        netlink.send(struct.pack("IHHIIBBH", 20, delete_entries, request_with_ack, 0, 0, socket.AF_INET, 0, 0))
        assert struct.unpack_from("i", netlink.recv(100), 16) == (0,)


def container_on(host, container):
    host.run("sh", "-ec", f"""ip link add dock0 type veth peer name inner netns {container.namespace}
        ip address add 203.0.113.253/30 dev dock0; ip link set dock0 up""")
    container.run("sh", "-ec", """ip address add 203.0.113.254/30 dev inner; ip link set inner up
        ip route add default via 203.0.113.253""")
    return container


def test_flows_and_routes_move_with_a_gateway_but_a_containers_flow_stays(stage):
    cluster = stage.cluster(nodes=2, clients=3, second=True, ipv6=True, heartbeat="200ms",
                            vip_options={"group": "g", "routes": INNER_ROUTES}, vips=outer(DEFAULT, LONE))
    lan, old = cluster.lan, cluster.holder()
    (new,) = (agent for agent in cluster.agents if agent is not old)
    outside = Outside(lan, lan.clients[1])
    lan.client.run("ip", "route", "add", "default", "via", VIP)
    for node in lan.nodes:
        node.run("sysctl", "-qw", "net.ipv4.ip_forward=1")
        node.run("nft", RULES)
    old.host.run("ip", "route", "add", FAR, "via", ROUTER, "metric", "100")
    wait_for_routes(old, [*ROUTES, LONE_ROUTE])
    wait_for_routes(new, [])

    asking, waiting = Flow(lan.client, outside), Flow(lan.client, outside)
    contained = Flow(container_on(old.host, lan.clients[2]), outside)
    move(cluster, new.name)
    wait_for_routes(new, [*ROUTES, LONE_ROUTE])
    for _ in range(3):
        asking.request()
        waiting.push()
        contained.request()
        contained.push()
    # New connections of the previous holder must not come from the VIP, which its gate would drop.
    wait_for_routes(old, [route.replace(f" src {OUTER}", "") for route in ROUTES] + [f"{LONE_ROUTE} metric {2**31}"])
    assert f"src {old.host.second_address} " in old.host.run("ip", "route", "get", FAR).stdout

    # The previous holder lets go without its NAT entries, and the flows do not need it.
    clear_conntrack(old.host)
    wait_for_routes(old, [])
    asking.push()
    waiting.request()

    new.host.run("ip", "route", "del", "default")
    wait_for_routes(new, [*ROUTES, LONE_ROUTE])
    assert problems(new) == []

    # A refused route is reported, and moves nothing. Another program's equal route outlasts Afloat's.
    for agent in cluster.agents:
        agent.host.run("ip", "route", "add", "default", "via", ROUTER, "metric", "7")
        agent.write(cluster.configuration(vips=outer("{to: 203.0.113.32/27, via: 203.0.113.200}")))
        assert agent.afloat("reload").returncode == 0
    wait_for_routes(new, ROUTES[:-1])
    wait_until(lambda: "the route to 203.0.113.32/27 of VIP outer" in "".join(problems(new)), 10, "the refusal in the status")
    assert cluster.holder() is new

    os.kill(new.elector, signal.SIGKILL)
    wait_for_routes(new, [])
    wait_for_routes(old, ROUTES[:-1])
    pids = (old.pid, old.elector)
    for number in (signal.SIGSTOP, signal.SIGKILL):
        for pid in pids:
            os.kill(pid, number)
    wait_until(lambda: not old.afloat("agent", "--remove-leftovers", "--run-dir", os.path.dirname(old.socket)).returncode, 10)
    wait_for_routes(old, [])
    assert all("default via" in node.run("ip", "route").stdout for node in lan.nodes)


def test_a_gateway_that_drops_everything_neither_takes_the_vips_nor_keeps_them(stage):
    cluster = stage.cluster(nodes=2, clients=2, second=True, heartbeat="200ms", vip_options={"group": "g"}, vips=outer(DEFAULT))
    lan, old = cluster.lan, cluster.holder()
    (new,) = (agent for agent in cluster.agents if agent is not old)
    outside = Outside(lan, lan.clients[1])
    lan.client.run("ip", "route", "add", "default", "via", VIP)
    for node in lan.nodes:
        node.run("sysctl", "-qw", "net.ipv4.ip_forward=1")
        node.run("nft", RULES)

    def members(viewer, grade):
        return {one["node"] for vip in viewer.query("vips") for one in vip.get("checks", []) if "input" in one[grade]}

    def assert_forwards():
        flow = Flow(lan.client, outside)
        flow.request()
        flow.close()

    wait_until(lambda: len(members(old, "good")) == 2, 30, "both members' checks", every=0.5)
    new.host.run("nft", CLOSED)
    wait_until(lambda: members(old, "bad") == {new.name}, 30, "the standby's verdict", every=0.5)
    time.sleep(GRACE + 1)
    assert old.host.has(VIP)
    assert_forwards()

    new.host.run("nft", "delete table inet closed")
    wait_until(lambda: len(members(old, "good")) == 2 and cluster.agreed() is old, 30, "the repair", every=0.5)
    old.host.run("nft", CLOSED)
    wait_until(lambda: all(vip["holder"] == new.name for vip in new.query("vips")), 30, "the takeover", every=0.5)
    assert_forwards()
