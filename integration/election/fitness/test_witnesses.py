"""Failing clients prove that a member's port is blocked. The host's rules and the peers' probes are only hints."""

import socket
import time

import pytest

from lab import wait_until
from lab.zone import ask, refused, succeeded


def codes(agent):
    return {one["code"] for one in ask(agent, "status")["conditions"]}


def pair(stage):
    cluster = stage.cluster(nodes=2, backends=1, heartbeat="200ms")
    holder = cluster.holder()
    wait_until(lambda: all("ports" in one["good"] for one in ask(holder, "vips")[0]["checks"]), 20, "good ports", every=0.3)
    return cluster, holder, next(one for one in cluster.agents if one is not holder)


def add_rule(agent, rule):
    agent.host.run("nft", f"add table inet wall {{ chain in {{ type filter hook input priority 0; {rule}; }}; }}")


def visit(cluster, port=80):
    """One client opens a connection, and reports whether that worked."""
    try:
        with cluster.lan.client.socket() as connection:
            connection.settimeout(2)
            connection.connect((cluster.vip, port))
            connection.sendall(b"GET / HTTP/1.1\r\nHost: example.org\r\n\r\n")
            # The programs at other ports never respond.
            assert port != 80 or connection.recv(4096)
    except OSError:
        return False
    return True


def serve_one_client(cluster, port=80):
    for _ in range(8):
        assert visit(cluster, port)
        time.sleep(0.5)


def test_a_rule_against_the_vip_shows_on_every_member_and_moves_it_once_a_client_fails(stage):
    cluster, holder, standby = pair(stage)
    add_rule(standby, f"ip daddr {cluster.vip} drop")
    wait_until(lambda: "node_cannot_serve" in codes(holder), 20, "the condition", every=0.3)
    assert f"its firewall drops TCP port 80 at {cluster.vip}" in " ".join(refused(holder.afloat("drain")).split())
    standby.host.run("nft", "flush ruleset")
    serve_one_client(cluster)
    add_rule(holder, f"ip daddr {cluster.vip} drop")
    wait_until(lambda: f"{holder.name} cannot serve" in holder.afloat("status").stdout, 20, "the condition", every=0.3)
    time.sleep(3)
    assert cluster.holders() == [holder] and holder.afloat("status").returncode == 1
    wait_until(lambda: visit(cluster), 30, "the move")
    assert cluster.wait_for_holder(other_than=holder) is standby


@pytest.mark.slow
def test_a_rule_moves_the_vip_to_a_standby_whose_program_binds_single_addresses(stage):
    cluster = stage.cluster(nodes=2, heartbeat="200ms", vip_options={"requires": "[{port: 81, at_vip: yes}]"})
    holder = cluster.holder()
    (standby,) = (agent for agent in cluster.agents if agent is not holder)
    with holder.host.socket() as first, standby.host.socket() as second:
        for program, address in ((first, cluster.vip), (second, standby.host.address)):
            program.bind((address, 81))
            program.listen(100)
            serve_one_client(cluster, 81)
        add_rule(holder, "tcp dport 81 drop")
        wait_until(lambda: not visit(cluster, 81) and standby.holder() == standby.name, 30, "the move", every=0.3)


@pytest.mark.slow
def test_a_ban_and_a_rate_limit_cause_nothing(stage):
    cluster, holder, standby = pair(stage)
    add_rule(standby, f"ip saddr {holder.host.address} tcp dport 80 reject")
    add_rule(holder, "tcp dport 80 tcp flags syn limit rate over 1/hour burst 1 packets drop")
    for _ in range(28):
        time.sleep(1)
        assert not codes(holder) & {"node_cannot_serve", "probe_failing"}
    assert cluster.holders() == [holder]
    succeeded(holder.afloat("drain", "--check"))


@pytest.mark.slow
def test_a_filter_in_the_switch_only_warns_while_no_client_is_seen_to_fail(stage):
    cluster, holder, standby = pair(stage)
    rule = f"oifname {standby.name} tcp dport 80 drop"
    cluster.lan._nft(f"add table bridge wall {{ chain pass {{ type filter hook forward priority 1; {rule}; }}; }}")
    wait_until(lambda: "probe_failing" in codes(holder), 45, "the warning", every=0.5)
    assert "node_cannot_serve" not in codes(holder)
    succeeded(holder.afloat("drain", "--check"))
    cluster.lan._nft(f"flush table bridge wall; add rule bridge wall pass oifname {holder.name} tcp dport 80 drop")
    wait_until(lambda: f"{holder.name} may be unable" in holder.afloat("status").stdout, 60, "the warning", every=0.5)
    assert cluster.holders() == [holder]


@pytest.mark.slow
def test_a_dropped_udp_port_moves_the_vip_only_once_clients_send_datagrams_there(stage):
    cluster = stage.cluster(nodes=2, heartbeat="200ms", vip_options={"requires": "[{port: 69/udp}]"}, start=False)
    first, second, client = (host.socket(socket.SOCK_DGRAM) for host in (*cluster.lan.nodes, cluster.lan.client))
    with first, second, client:
        for program in (first, second):
            program.bind(("", 69))
        holder = cluster.start().wait_for_holder()
        (standby,) = (agent for agent in cluster.agents if agent is not holder)
        add_rule(holder, "udp dport 69 drop")

        def sends(port):
            client.sendto(b"?", (cluster.vip, port))
            return standby.holder() == standby.name

        wait_until(lambda: sends(70) or "probe_failing" in codes(holder), 30, "the warning", every=0.3)
        assert cluster.holders() == [holder]
        wait_until(lambda: sends(69), 30, "the move", every=0.3)


@pytest.mark.slow
def test_a_holder_keeps_the_vip_while_clients_pass_a_filter_that_stops_the_probes(stage):
    cluster, holder, standby = pair(stage)
    time.sleep(5)
    cluster.lan._nft(f"add rule bridge lab pass iifname {standby.name} oifname {holder.name} tcp dport 80 drop")
    for _ in range(45):
        cluster.lan.client.run("curl", "-sf", "--noproxy", "*", f"http://{cluster.vip}/")
        time.sleep(1)
        assert "node_cannot_serve" not in codes(holder)
    assert cluster.holders() == [holder]
