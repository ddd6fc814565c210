"""A restart of the service: the listening sockets stay open with the service manager; and what a killed agent leaves behind."""

import array
import os
import signal
import socket
import sys

from lab import Agent, executables, wait_until
from support.proxy.peers import Wire

CONFIGURATION = 'listeners:\n  web: {bind: ["*:80"], routes: [{match: {path: /}, respond: {body: "here"}}]}\n'
# Starts a program with descriptors from 3 on, as systemd does.
START = """import os, sys
count = int(sys.argv[1])
given = [int(number) for number in sys.argv[2:2 + count]]
spare = [os.dup2(number, 100 + index) for index, number in enumerate(given)]
for index, number in enumerate(spare): os.dup2(number, 3 + index)
for number in spare: os.close(number)
os.environ.update(LISTEN_PID=str(os.getpid()), LISTEN_FDS=str(count))
os.execv(sys.argv[2 + count], sys.argv[2 + count:])
"""


class Manager:
    """As much of systemd as the agent talks to."""

    def __init__(self, directory):
        self.path = os.path.join(directory, "notify")
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(self.path)
        self.kept = []

    def read(self):
        """Everything that was said since; keeps and forgets descriptors as told."""
        said = []
        while True:
            try:
                text, control, *_ = self.socket.recvmsg(65536, socket.CMSG_SPACE(4 * 253), socket.MSG_DONTWAIT)
            except BlockingIOError:
                return said
            said.append(text.decode().split("\n"))
            numbers = array.array("i")
            for _, _, data in control:
                numbers.frombytes(data)
            if "FDSTOREREMOVE=1" in said[-1]:
                self.forget()
            self.kept += numbers

    def forget(self):
        for number in self.kept:
            os.close(number)
        self.kept = []

    def start(self, agent):
        """Starts an agent with what is kept."""
        os.environ["NOTIFY_SOCKET"] = self.path
        try:
            command = [sys.executable, "-c", START, str(len(self.kept)), *map(str, self.kept), executables() + "/afloat", "agent"]
            command += ["--config", agent.configuration, "--node", agent.name, "--state-dir", agent.directory + "/state"]
            command += ["--run-dir", agent.directory + "/run"]
            agent.process = agent.host.start(*command, log="agent.log", pass_fds=self.kept)
        finally:
            del os.environ["NOTIFY_SOCKET"]
        wait_until(lambda: any("READY=1" in lines for lines in self.read()), 20, "a service that is ready")


def answer(wire):
    wire.send("GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
    head, body = wire.response()
    return head.status, body


def test_clients_that_come_during_a_restart_are_served_after_it(stage):
    lan = stage.lan(nodes=1)
    node = lan.nodes[0]
    agent = Agent(node, CONFIGURATION)
    manager = Manager(node.directory)
    manager.start(agent)
    assert manager.kept
    assert agent.stop() == 0
    # Nobody runs now, and nobody is refused.
    waiting = [Wire(lan.client.connect(node.address, 80, timeout=20)) for _ in range(8)]
    manager.read()
    manager.start(agent)
    assert [answer(wire) for wire in waiting] == [(200, b"here")] * 8
    # A reload that drops the address has it closed here as well.
    agent.write(CONFIGURATION.replace("*:80", "*:81"))
    assert agent.afloat("reload").returncode == 0
    manager.read()
    ports = set()
    for number in manager.kept:
        with socket.socket(fileno=os.dup(number)) as kept:
            ports.add(kept.getsockname()[1])
    assert ports == {81}
    assert agent.stop() == 0
    manager.forget()


def test_a_stop_that_gives_up_a_slow_client_leaves_those_who_wait_for_the_next_start(stage):
    cluster = stage.cluster(nodes=1, backends=1, start=False, extra=["balancer: {stop_timeout: 3s}"])
    with open(os.path.join(cluster.backends[0].directory, "files", "one"), "wb") as file:
        file.write(b"x" * 12_000)
    agent, client = cluster.agents[0], cluster.lan.client
    manager = Manager(agent.directory)
    manager.start(agent)
    cluster.wait_for_holder()
    cluster.wait_for_service()
    # The kernel has the whole answer, and this client does not read it.
    slow = client.socket()
    slow.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1024)
    slow.connect((cluster.vip, 80))
    slow.sendall(b"GET /files/one HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
    wait_until(lambda: "FIN-WAIT-1" in agent.host.run("ss", "-tan").stdout, 5, "an answer that is not delivered")
    agent.process.send_signal(signal.SIGTERM)
    wait_until(lambda: agent.balancer is None, 10, "the end of the balancer")
    waiting = [Wire(client.connect(cluster.vip, 80, timeout=20)) for _ in range(4)]
    assert agent.process.wait(20) == 0
    manager.read()
    manager.start(agent)
    assert [answer(wire)[0] for wire in waiting] == [200] * 4
    assert agent.stop() == 0
    manager.forget()


def test_leftovers_of_killed_processes_are_removed(stage):
    cluster = stage.cluster(nodes=2)
    holder = cluster.holder()
    command = [executables() + "/afloat", "agent", "--remove-leftovers", "--run-dir", holder.directory + "/run"]
    refused = holder.host.run(*command, check=False)
    assert refused.returncode == 1 and "an agent is running in" in refused.stderr + refused.stdout
    for pid in (holder.pid, holder.elector):
        os.kill(pid, signal.SIGSTOP)
    for pid in (holder.elector, holder.pid):
        os.kill(pid, signal.SIGKILL)
    holder.process.wait(10)
    assert holder.host.has(cluster.vip)
    done = holder.host.run(*command)
    assert f"removed {cluster.vip}/24 from eth0" in done.stdout + done.stderr
    assert "removed the kernel gate from eth0" in done.stdout + done.stderr
    assert not holder.host.has(cluster.vip)
    assert "afloat" not in holder.host.run("tc", "filter", "show", "dev", "eth0", "ingress").stdout
