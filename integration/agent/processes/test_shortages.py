"""An agent that lacks something: a port at its start, room for connections, or a working disk for the access log."""

import contextlib
import os
import signal
import socket
import subprocess
import time
from pathlib import Path

import pytest

from lab import Agent, Volume, wait_until
from lab.agent import keygen
from support.proxy.lone_balancer import ask, start_with
from support.proxy.peers import Server, Wire, plain

DATA, WRITER = "192.0.2.98", "192.0.2.99"


def conditions(agent, code):
    return [one for one in (agent.query("status") or {}).get("conditions", []) if one["code"] == code]


def reload(agent, text):
    agent.write(text)
    return agent.afloat("reload")


def occupy(host, port, kind=socket.SOCK_STREAM):
    """A stranger that would even share its port."""
    stranger = host.socket(kind)
    stranger.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
    stranger.bind(("0.0.0.0", port))
    if kind == socket.SOCK_STREAM:
        stranger.listen()
    return stranger


def status_of(wire):
    wire.send("GET / HTTP/1.1\r\nHost: h\r\n\r\n")
    return wire.response()[0].status


def status_at(host, address, port):
    with host.connect(address, port) as connection:
        return status_of(Wire(connection))


@contextlib.contextmanager
def site_of(stage, text):
    """`SERVER` in the text stands for the only server. Yields the site, and its file."""
    lan = stage.lan(nodes=1, backends=1, clients=2)
    server = Server(lan.backends[0], plain())
    text = text.replace("SERVER", server.address)
    site = start_with(lan, [server], text)
    try:
        yield site, text
    finally:
        site.stop()
        site.close()


def test_a_member_with_busy_ports_is_only_a_last_resort_for_their_vips(stage):
    placed = "prefer: [n1, n2], failback: at_once"
    cluster = stage.cluster(
        nodes=2, backends=1, start=False, vip_options={"prefer": "[n1, n2]", "failback": "at_once"},
        vips=[f"  data: {{addresses: [{DATA}/24], {placed}}}", f"  writer: {{addresses: [{WRITER}/24], {placed}}}"],
        listeners=[f'  data: {{bind: ["{DATA}:7306"], pool: app}}', f'  writer: {{bind: ["{WRITER}:7307"], mode: tcp, pool: one}}'],
        pools=['  one: {balance: one, servers: {a: "192.0.2.101:81"}, check: none}'])
    (one, other), client, text = cluster.agents, cluster.lan.client, cluster.configuration()

    def holders():
        return [one.holder(vip) for vip in ("web", "data", "writer")]

    with occupy(one.host, 7306) as data, occupy(one.host, 7307) as writer, occupy(one.host, 7308):
        cluster.start()
        wait_until(lambda: holders() == ["n1", "n2", "n2"], 40, "only the VIP without a busy port on n1")
        first, _ = conditions(one, "port_not_open")
        assert first["severity"] == "degraded" and f"{DATA}:7306" in first["message"] and f"(pid {os.getpid()})" in first["message"]
        assert conditions(other, "port_not_open") == []
        drain = other.afloat("drain")
        assert drain.returncode != 0 and "n1 fails the check listeners" in drain.stdout + drain.stderr, drain

        refused = reload(one, text.replace('"*:80"', '"*:80", "*:7308"'))
        assert refused.returncode == 2 and "7308: address already in use" in refused.stderr, refused
        assert reload(one, text.replace("every: 500ms", "every: 600ms")).returncode == 0

        other.stop()
        os.kill(one.balancer, signal.SIGKILL)
        wait_until(lambda: one.host.has(DATA), 30, "the last resort")
        cluster.wait_for_service()
        assert not one.host.has(WRITER)

        data.close()
        wait_until(lambda: len(conditions(one, "port_not_open")) == 1, 15, "one free port")
        assert status_at(client, DATA, 7306) == 200 and not one.host.has(WRITER)
        writer.close()
        wait_until(lambda: one.host.has(WRITER) and not conditions(one, "port_not_open"), 15, "the last free port")


def test_the_name_server_waits_for_its_busy_port(stage):
    host = stage.lan(nodes=1).nodes[0]
    agent = Agent(host, f"""sites: {{here: {host.address}, there: 192.0.2.12}}
dns: {{site: here, zone: ha.example.com, key: "file:cluster.key", names: {{www: {{}}}}}}
listeners: {{web: {{bind: ["*:80"], pool: app}}}}
pools: {{app: {{servers: {{s1: "192.0.2.101:80"}}, check: none}}}}
""", key=keygen())
    try:
        with occupy(host, 53, socket.SOCK_DGRAM):
            agent.start()
            (busy,) = wait_until(lambda: conditions(agent, "port_not_open"), 30, "the condition")
            assert "the name server" in busy["message"] and f"(pid {os.getpid()})" in busy["message"]
            assert agent.afloat("reload").returncode == 0
        wait_until(lambda: not conditions(agent, "port_not_open"), 15, "the free port")
        with host.socket(socket.SOCK_DGRAM) as resolver:
            resolver.settimeout(15)
            resolver.sendto(b"id\0\0\0\1\0\0\0\0\0\0\2ha\7example\3com\0\0\6\0\1", (host.address, 53))
            assert resolver.recv(512).startswith(b"id")
    finally:
        agent.stop()


LIMITS = """balancer: {threads: 1}
listeners:
  web: {bind: ["*:80"], pool: app, limits: {connections: 2}}
  own: {bind: ["*:81"], pool: app, limits: {connections: 20, connections_per_source: 1}}
  rated:
    bind: ["*:82"]
    limits: {connections: 20}
    routes: [{match: {path: /}, pool: app, rate_limit: {requests: 1, every: 1h}}]
pools: {app: {servers: {s1: "SERVER"}, check: none}}
"""


def test_only_a_shared_limit_degrades_the_status_and_a_reload_changes_each_limit(stage):
    with site_of(stage, LIMITS) as (site, text), contextlib.ExitStack() as stack:
        agent, (client, second), address = site.agent, site.lan.clients, site.lan.nodes[0].address

        def hold(port):
            return status_of(Wire(stack.enter_context(client.connect(address, port))))

        def is_reported():
            assert [status_at(client, address, port) for port in (81, 82, 80)] == [503, 429, 503]
            return conditions(agent, "limit_reached")

        assert [hold(port) for port in (81, 82, 80, 80)] == [200] * 4
        assert status_at(client, address, 80) == 503 and agent.query("status")["verdict"] == "OK"
        (reached,) = wait_until(is_reported, 30, "the condition")
        assert reached["severity"] == "degraded" and "listener web is at its limit of 2 connections" in reached["message"]
        assert "limits.connections" in reached["remedy"]

        # The workers have started with room for 64 connections.
        wider = text.replace("connections: 2}", "connections: 100}").replace("every: 1h", "every: 1ms")
        assert reload(agent, wider).returncode == 0
        assert [hold(80) for _ in range(99)] == [200] * 98 + [503]
        assert status_at(client, address, 82) == 200

        assert reload(agent, wider.replace("connections: 100}", "connections: 200, connections_per_source: 50}")).returncode == 0
        assert [status_at(host, address, 80) for host in (client, second)] == [503, 200]
        wait_until(lambda: agent.query("status")["verdict"] == "OK", 45, "the end of the condition")


def test_a_reload_says_that_the_open_file_limit_is_in_the_way(stage):
    with site_of(stage, LIMITS) as (site, text):
        done = reload(site.agent, text.replace("connections: 2}", "connections: 100}"))
        assert done.returncode == 0 and "open file limit" not in done.stdout + done.stderr, done
        done = reload(site.agent, text.replace("connections: 2}", "connections: 1000000}"))
        assert done.returncode == 0 and "the open file limit allows" in done.stdout + done.stderr, done
        wait_until(lambda: any("open file limit" in line for line in site.agent.query("status")["warnings"]), 15, "the warning")


@pytest.mark.slow
def test_a_full_listener_shows_on_every_member_and_moves_no_vip(stage):
    cluster = stage.cluster(nodes=2, backends=1, listener='{bind: ["*:80"], pool: app, limits: {connections: 1}}')
    holder, client = cluster.holder(), cluster.lan.client
    (other,) = (agent for agent in cluster.agents if agent is not holder)

    def is_relayed():
        assert status_at(client, cluster.vip, 80) == 503 and cluster.holders() == [holder]
        return any("limit of 1 connections" in one["message"] for one in conditions(other, "member_problem"))

    with client.connect(cluster.vip, 80) as held:
        assert status_of(Wire(held)) == 200
        wait_until(is_relayed, 50, "the condition on the standby")


def test_a_killed_balancer_is_replaced_while_its_log_disk_is_frozen(stage, tmp_path):
    logs, disk = tmp_path / "logs", Volume(tmp_path / "disk", "/", 16 << 20)
    logs.mkdir()
    subprocess.check_call(["mount", "-o", "loop", disk.image, logs])
    text = f"""log: {{access: {{to: "{logs}/access.log"}}}}
listeners: {{web: {{bind: ["*:80", "*:81"], pool: app}}}}
pools: {{app: {{servers: {{s1: "SERVER"}}, check: none}}}}
"""

    def is_stuck(pid):
        with contextlib.suppress(OSError):
            return any("(access log) D" in stat.read_text() for stat in Path(f"/proc/{pid}/task").glob("*/stat"))

    try:
        with site_of(stage, text) as (site, text), contextlib.ExitStack() as stack:
            agent, first = site.agent, site.agent.balancer
            stack.callback(disk.work)
            disk.hang(logs)
            assert ask(site)[0].status == 200
            wait_until(lambda: is_stuck(first), 15, "a write that waits")
            # A balancer that is only silent for a while stays.
            os.kill(first, signal.SIGSTOP)
            time.sleep(3.5)
            os.kill(first, signal.SIGCONT)
            assert agent.afloat("reload").returncode == 0 and agent.balancer == first

            os.kill(first, signal.SIGKILL)
            wait_until(lambda: agent.balancer not in (None, first), 20, "the next balancer")
            assert ask(site)[0].status == 200 and is_stuck(first)
            assert "stuck in the kernel" in site.logs() and "did not respond" not in site.logs()
            assert reload(agent, text.replace(', "*:81"', "")).returncode == 0 and is_stuck(first)
            with pytest.raises(ConnectionRefusedError):
                site.lan.clients[0].connect(site.lan.nodes[0].address, 81).close()
            second = agent.balancer
            disk.work()
            wait_until(lambda: not os.path.exists(f"/proc/{first}"), 15, "the end of the stuck process")
            assert ask(site)[0].status == 200 and agent.balancer == second
    finally:
        subprocess.call(["umount", "--lazy", logs])
