"""What clients see when their node is drained or stopped: a slow download is finished, a request on a kept connection is answered,
and only a drain that is forced cuts anything off."""

import os
import subprocess
import threading
import time

import pytest

from lab import executables, wait_until
from support.proxy.peers import Server, Wire

SLOW = """table ip slow {{
  chain input {{
    type filter hook prerouting priority 0;
    tcp sport 80 limit rate over {kilobytes} kbytes/second burst 300 kbytes drop
  }}
}}
"""


def downloads(cluster, count, size, *options):
    """`count` of them at a time, by one curl, which prints a line for each."""
    return cluster.lan.client.start(
        "curl", "-s", "-Z", "--parallel-immediate", "--parallel-max", str(count), "-m", "100", *options, "-o", "/dev/null",
        "-w", "%{http_code} %{size_download} %{errormsg}\\n", f"http://{cluster.vip}/files/one?[1-{count}]",
        stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)


@pytest.mark.slow
def test_a_drain_under_200_slow_downloads_ends_none(stage):
    cluster = stage.cluster(nodes=2, backends=1)
    size = int(os.environ.get("AFLOAT_DOWNLOAD_BYTES", "70000"))
    with open(os.path.join(cluster.backends[0].directory, "files", "one"), "wb") as file:
        file.write(os.urandom(size))
    client, holder = cluster.lan.client, cluster.holder()
    client.run("nft", "-f", "-", input=SLOW.format(kilobytes=3000))
    # Half of the connections end with their answer: the kernel has the rest of it then, and no program has the socket.
    running = [downloads(cluster, 100, size), downloads(cluster, 100, size, "-H", "Connection: close")]
    time.sleep(2)
    assert all(one.poll() is None for one in running), "they are slow"
    drain = holder.host.start(
        os.path.join(executables(), "afloat"), "drain", "--socket", holder.socket, stdout=subprocess.PIPE, text=True)
    wait_until(lambda: any(agent.host.has(cluster.vip) for agent in cluster.agents if agent is not holder), 10, "a successor")
    wait_until(lambda: drain.poll() is not None or all(one.poll() is not None for one in running), 100, "an end")
    assert drain.poll() is None or all(one.wait(1) is not None for one in running), "drained, and clients still wait"
    lines = [line.strip() for one in running for line in one.communicate(timeout=30)[0].splitlines()]
    assert lines == [f"200 {size}"] * 200, [line for line in lines if line != f"200 {size}"][:5]
    assert drain.wait(30) == 0, drain.communicate()[0]


class Asking(threading.Thread):
    """A request every 10 ms on a kept connection; a new one only where an answer has said that it is the last. It does not look
    whether its connection has ended before it asks, as no client can look at what is still on its way."""

    def __init__(self, client, address):
        super().__init__(daemon=True)
        self.client, self.address, self.ended = client, address, False
        self.answers, self.closes, self.faults = 0, 0, []
        self.start()

    def run(self):
        wire = None
        while not self.ended:
            try:
                wire = wire or Wire(self.client.connect(self.address, 80, timeout=5))
                wire.send("GET / HTTP/1.1\r\nHost: t\r\n\r\n")
                head, _ = wire.response()
                self.answers += 1
                if head.get("connection") == "close":
                    self.closes += 1
                    wire.close()
                    wire = None
                time.sleep(0.01)
            except (OSError, EOFError) as error:
                self.faults.append(repr(error))
                return


def test_requests_on_kept_connections_are_answered_while_the_holder_stops(stage):
    cluster = stage.cluster(nodes=2, backends=1)
    client, holder = cluster.lan.client, cluster.holder()
    asking = [Asking(client, cluster.vip) for _ in range(30)]
    time.sleep(1)
    assert holder.stop() == 0
    assert cluster.wait_for_holder(other_than=holder)
    time.sleep(0.5)
    for one in asking:
        one.ended = True
    for one in asking:
        one.join(10)
    assert [fault for one in asking for fault in one.faults] == []
    assert all(one.closes == 1 and one.answers > 20 for one in asking), "each was told once to go elsewhere"


def drip(_, peer):
    """An answer that never ends."""
    peer.until(b"\r\n\r\n")
    peer.send(b"HTTP/1.1 200 OK\r\n\r\n")
    while True:
        peer.send(b"x")
        time.sleep(0.1)


def is_reset(wire):
    """Whether its connection ends with a reset within some seconds; one that goes on does not."""
    end = time.monotonic() + 1
    try:
        while time.monotonic() < end:
            if not wire.more():
                return False
    except ConnectionResetError:
        return True
    return False


def dripping(stage, listener=""):
    """Three nodes with a server each, and six clients whose answers never end, two on each server."""
    cluster = stage.cluster(
        nodes=3, start=False, extra=[
            "listeners:", f'  web: {{bind: ["*:80"], pool: app{listener}}}', "pools:",
            "  app: {servers: {members: true, port: 8080}, check: none}"])
    servers = [Server(node, drip) for node in cluster.lan.nodes]
    cluster.start()
    holder = cluster.wait_for_holder()
    cluster.give_time_to_settle()
    wait_until(lambda: set(holder.server_states().values()) == {"up"}, 10, "servers")
    clients = []
    for _ in range(6):
        clients.append(Wire(cluster.lan.client.connect(cluster.vip, 80, timeout=10)))
        clients[-1].send("GET / HTTP/1.1\r\nHost: t\r\n\r\n")
        clients[-1].until(b"x")
    return cluster, holder, servers, clients


def force(agent, node):
    done = agent.afloat("drain", node, "--deadline", "3s", "--on-deadline", "force", timeout=60)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.slow
def test_a_forced_drain_resets_the_clients_that_are_left_behind_the_gate(stage):
    cluster, holder, servers, clients = dripping(stage)
    other = next(agent for agent in cluster.agents if agent is not holder)
    # Another program on that node, as an SSH server may be.
    stranger = holder.host.socket()
    stranger.bind(("", 22))
    stranger.listen()
    session = cluster.lan.client.connect(cluster.vip, 22, timeout=5)
    accepted, _ = stranger.accept()
    assert "6 connections reset" in force(other, holder.name)
    assert all(is_reset(client) for client in clients)
    session.sendall(b"here")
    assert accepted.recv(4) == b"here"
    for one in (session, accepted, stranger):
        one.close()
    assert holder.query("status")["drains"][0]["ended"] == 6
    for server in servers:
        server.close()


@pytest.mark.slow
def test_a_listener_ends_long_connections_without_a_deadline(stage):
    cluster, holder, servers, clients = dripping(stage, ", mode: tcp, timeouts: {drain: 1s}")
    other, server = next(pair for pair in zip(cluster.agents, servers, strict=True) if pair[0] is not holder)
    used = len(server.wires)
    assert 0 < used < 6
    assert holder.afloat("drain", other.name, timeout=60).returncode == 0
    left = [client for client in clients if not is_reset(client)]
    assert len(left) == 6 - used
    assert holder.afloat("undrain", other.name).returncode == 0
    assert other.afloat("drain", holder.name, timeout=60).returncode == 0
    assert all(is_reset(client) for client in left)
    for one in servers:
        one.close()


@pytest.mark.slow
def test_a_forced_drain_resets_what_other_nodes_have_on_its_servers_and_nothing_else(stage):
    cluster, holder, servers, clients = dripping(stage)
    other = next(agent for agent in cluster.agents if agent is not holder)
    used = next(len(server.wires) for server, node in zip(servers, cluster.lan.nodes, strict=False) if node is other.host)
    assert 0 < used < 6
    assert f"{used} connection" in force(holder, other.name)
    assert [is_reset(client) for client in clients].count(True) == used
    for server in servers:
        server.close()
