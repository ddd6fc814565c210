"""A planned handover breaks no TCP connection and lets no new client wait: what was there goes on through the previous holder,
behind its shut gate, and the successor passes on to it what it does not know itself."""

import contextlib
import threading
import time

import pytest

from election.gate.handover_lines import ALL_KINDS, KINDS, PORT, SERVICE, VIP, Line, echo_cluster, lets_go_in_the_end, move
from lab import AnswerWatch, wait_until


class Steady(threading.Thread):
    """Repeats `step` until it is ended; keeps how long each took, and what went wrong."""

    def __init__(self, step):
        super().__init__(daemon=True)
        self.step, self.took, self.faults, self.ended = step, [], [], False

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.ended = True
        self.join(15)

    def run(self):
        while not self.ended:
            began = time.monotonic()
            try:
                self.step()
            except (OSError, AssertionError) as error:
                self.faults.append(error)
            self.took.append(time.monotonic() - began)
            time.sleep(0.002)


def is_well(agent):
    return (agent.query("status") or {}).get("verdict") == "OK"


@pytest.mark.parametrize("kind", [kind if kind == "both" else pytest.param(kind, marks=pytest.mark.slow) for kind in KINDS])
def test_established_connections_and_new_clients_do_not_notice_a_move(stage, kind):
    cluster, addresses = echo_cluster(stage, kind)
    client = cluster.lan.client
    first = cluster.holder()
    wait_until(lambda: all(is_well(agent) for agent in cluster.agents), 15, "a cluster that is well")
    # Through the balancer, and straight to a service of the node.
    each = 50 // len(addresses)
    lines = [Line(client, address, port) for address in addresses for port in (PORT, SERVICE) for _ in range(each)]
    assert len(lines) == 100

    def opens_one():
        for address in addresses:
            for port in (PORT, SERVICE):
                line = Line(client, address, port)
                assert line.asks("new")
                line.close()

    def asks_all():
        for number, line in enumerate(lines):
            assert line.asks(f"line {number}"), f"connection {number} is broken"

    asks_all()
    others = [agent for agent in cluster.agents if agent is not first]
    macs = {agent.name: agent.host.mac() for agent in cluster.agents}
    watches = [AnswerWatch(client, address, cluster.lan.nodes, 0.002 * len(addresses)) for address in addresses]
    holder = first
    with Steady(opens_one) as fresh, Steady(asks_all) as old, contextlib.ExitStack() as stack:
        for watch in watches:
            stack.enter_context(watch)
        time.sleep(0.3)
        # There, back, and to the third: what is passed on goes to the previous holder, not to the one before that.
        for name in (others[0].name, first.name, others[1].name):
            struck = time.time()
            move(cluster, name)
            time.sleep(0.5)
            # Whoever keeps connections has to look for their clients anew, and must not do so in the VIP's name.
            for family in ("-4", "-6"):
                holder.host.run("ip", family, "neigh", "flush", "dev", "eth0")
            time.sleep(0.5)
            for address, watch in zip(addresses, watches):
                # ARP (neighbour discovery) and ICMP come from the new holder alone, though another one still has the address.
                answers = watch.answers(struck)
                began = min(at for at, mac, _ in answers if mac == macs[name])
                strange = [one for one in answers if one[0] > began and one[1] != macs[name]]
                assert not strange, (address, name, strange[:5])
                assert first.host.has(address), "the first holder keeps its connections"
                assert client.neighbour(address) == macs[name]
            holder = cluster[name]
        time.sleep(0.3)
    assert len(fresh.took) > 20 and fresh.faults == []
    # A SYN that was lost would have cost a second. While the kernel sets an IPv6 address up, in the background, one may be.
    assert max(fresh.took) < (0.8 if addresses == [VIP] else 1.8)
    if old.faults:
        pytest.fail(f"{len(old.faults)} faults on established connections: {old.faults[:3]}")
    asks_all()
    for line in lines:
        line.close()
    for agent in (first, others[0]):
        lets_go_in_the_end(addresses, agent)
    wait_until(lambda: all(is_well(agent) for agent in cluster.agents), 10, "no complaint")
    assert not [line for agent in cluster.agents for line in agent.query("status")["warnings"] if "outlive" in line]


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["IPv4", "IPv6"])
def test_connections_of_a_previous_holder_that_dies_are_reset(stage, kind):
    cluster, (address,) = echo_cluster(stage, kind)
    first = cluster.holder()
    line = Line(cluster.lan.client, address)
    assert line.asks("before")
    move(cluster, next(agent.name for agent in cluster.agents if agent is not first))
    assert line.asks("after")
    cluster.lan.silence(first.host)
    survivors = [agent for agent in cluster.agents if agent is not first]
    wait_until(
        lambda: all(
            one["state"] == "dead" for agent in survivors for one in agent.query("members") or [] if one["name"] == first.name),
        10, "the others to notice")
    with pytest.raises(ConnectionError):
        for _ in range(3):
            line.asks("anybody there?")


@pytest.mark.parametrize("kind", ["IPv4", "IPv6"])
@pytest.mark.slow
def test_a_previous_holder_lets_the_addresses_go_when_no_connection_is_left(stage, kind):
    cluster, (address,) = echo_cluster(stage, kind)
    first = cluster.holder()
    line = Line(cluster.lan.client, address)
    assert line.asks("before")
    move(cluster, next(agent.name for agent in cluster.agents if agent is not first))
    time.sleep(4)
    assert first.host.has(address) and line.asks("after")
    line.close()
    lets_go_in_the_end([address], first)
    # What it needed for that expires by itself.
    link_local = lambda: first.host.run("ip", "-6", "addr", "show", "dev", "eth0", "scope", "link").stdout  # noqa: E731
    assert ("fe80::af10:" in link_local()) == (kind == "IPv6")
    wait_until(lambda: "fe80::af10:" not in link_local(), 15, "the link-local address to expire")
    # And back: nothing is left of the first time.
    move(cluster, first.name)
    again = Line(cluster.lan.client, address)
    assert again.asks("again")


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["IPv4", "IPv6"])
def test_a_node_whose_clients_go_on_behind_its_gate_is_not_drained_before_they_have_ended(stage, kind):
    cluster, (address,) = echo_cluster(stage, kind)
    first = cluster.holder()
    line = Line(cluster.lan.client, address)
    assert line.asks("before")
    assert first.afloat("drain", "--detach").returncode == 0
    wait_until(lambda: any(agent.host.has(address) for agent in cluster.agents if agent is not first), 10, "the successor")
    time.sleep(2.5)
    assert line.asks("after"), "the connection goes on"
    drain = first.query("status")["drains"][0]
    assert drain["phase"] == "draining" and [one["detail"] for one in drain["blocking"]] == ["1 client connection"], drain
    line.close()
    wait_until(lambda: first.query("status")["drains"][0]["phase"] == "drained", 20, "the node to be drained")
    wait_until(lambda: not first.host.has(address), 5, "the address, silent since the move, to be gone")


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["IPv4", "both"])
def test_a_failback_breaks_no_connection(stage, kind):
    cluster, addresses = echo_cluster(stage, kind, prefer="[n1, n2, n3]", failback="at_once")
    one, client = cluster["n1"], cluster.lan.client
    wait_until(lambda: all(agent.holder() == "n1" for agent in cluster.agents), 15, "the preferred node to hold the VIP")
    one.stop()
    holder = wait_until(lambda: next((agent for agent in cluster.agents if agent.host.has(addresses[0])), None), 15, "a successor")
    wait_until(lambda: holder.holder() == holder.name, 10, "its own word")
    lines = [Line(client, address, port) for address in addresses for port in (PORT, SERVICE) for _ in range(10)]

    def asks_all():
        assert all(line.asks("on and on") for line in lines)

    with Steady(asks_all) as steady:
        one.start()
        wait_until(lambda: all(agent.holder() == "n1" for agent in cluster.agents), 20, "the failback")
        time.sleep(1)
    assert steady.faults == [] and all(line.asks("still there") for line in lines)
    assert all(holder.host.has(address) for address in addresses)
    assert all(Line(client, address, SERVICE).asks("new") for address in addresses)


def leftovers(host):
    lists = (["rule"], ["route", "show", "table", "all"])
    listed = "".join(host.run("ip", family, *words).stdout for family in ("-4", "-6") for words in lists)
    return [line for line in listed.splitlines() if "proto 175" in line]


@pytest.mark.slow
def test_rules_that_a_vpn_adds_during_a_handover_keep_their_order(stage):
    cluster, addresses = echo_cluster(stage, timing={"heartbeat": "100ms"})
    first = cluster.holder()
    lines = [Line(host, addresses[0], SERVICE) for host in (cluster.lan.client, first.host)]
    assert all(line.asks("before") for line in lines)
    move(cluster, next(agent.name for agent in cluster.agents if agent is not first))
    wait_until(lambda: leftovers(first.host), 5, "the rules")
    first.host.run("sh", "-ec", "ip rule add not fwmark 51820 table 51820; ip rule add table main suppress_prefixlength 0")
    rules = first.host.run("ip", "rule").stdout
    assert rules.index("suppress_prefixlength") < rules.index("51820"), rules
    assert lines[0].asks("after")


@pytest.mark.slow
def test_the_successor_gets_the_answers_to_connections_that_it_translates_to_the_vip(stage):
    cluster, _ = echo_cluster(stage, timing={"heartbeat": "100ms"})
    second = next(agent for agent in cluster.agents if agent is not cluster.holder())
    move(cluster, second.name)
    second.host.run("nft", "add table ip own; add chain ip own out { type nat hook postrouting priority srcnat; }; "
                           f"add rule ip own out tcp dport {PORT} snat to {VIP}")
    assert Line(second.host, cluster.lan.backends[0].address, PORT).asks("out")


@pytest.mark.parametrize("kind", ALL_KINDS)
@pytest.mark.slow
def test_its_programs_reach_the_vip_and_keep_their_old_connections(stage, kind):
    cluster, addresses = echo_cluster(stage, kind, {"heartbeat": "100ms"})
    first = cluster.holder()
    first.host.run("ip", "route", "add", "192.0.2.0/24", "dev", "eth0", "table", "100")
    first.host.run("ip", "rule", "add", "priority", "10", "from", "192.0.2.0/24", "lookup", "100")
    second = next(agent for agent in cluster.agents if agent is not first)
    for _ in range(2):
        lines = [Line(host, address, SERVICE) for address in addresses for host in (cluster.lan.client, first.host)]
        assert all(line.asks("before") for line in lines)
        move(cluster, second.name)
        # The previous holder itself takes new connections for a second.
        time.sleep(1.2)
        fresh = [Line(first.host, address, SERVICE) for address in addresses]
        assert all(line.asks("after") for line in lines + fresh)
        assert len(second.host.run("ss", "-Htn", "state", "established", "sport", f"= :{SERVICE}").stdout.splitlines()) == len(fresh)
        for line in fresh:
            line.close()
        move(cluster, first.name)
        assert all(line.asks("back") for line in lines) and not leftovers(first.host)
        for line in lines:
            line.close()
        lets_go_in_the_end(addresses, second)

    line = Line(first.host, addresses[0], SERVICE)
    move(cluster, second.name)

    def rules():
        return [one for one in leftovers(first.host) if "lookup" in one and f"to {addresses[0]} " in one]

    # systemd-networkd removes the rules of others.
    wait_until(lambda: len(rules()) >= 3, 5, "the rules")
    first.host.run("ip", "-6" if ":" in addresses[0] else "-4", "rule", "flush", "protocol", "175")
    wait_until(lambda: len(rules()) >= 3, 10, "the rules again", every=0.3)
    assert line.asks("still")
    first.kill()
    wait_until(lambda: not [one for one in leftovers(first.host) if one.startswith("local")], 30, "the end of the local routes", every=0.3)
    line.close()
