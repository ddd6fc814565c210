"""A server behind a router on the nodes' second network, and flows that reach it through a gateway."""

import socket
import subprocess
from typing import Any

OUTER, ROUTER, SERVER, PORT = "198.51.100.100", "198.51.100.1", "203.0.113.7", 7000
TIMEOUT = 30


class Outside:
    """`host` leaves the first network, and becomes both the router and the server."""

    def __init__(self, lan: Any, host: Any) -> None:
        for command in (f"link add outside type veth peer name eth1 netns {host.namespace}", "link set outside master br1 up"):
            subprocess.run(["ip", "-n", lan.switch, *command.split()], check=True)
        host.run("sh", "-ec", f"ip link set eth0 down; ip address add {ROUTER}/24 dev eth1; ip link set eth1 up; "
                              f"ip address add {SERVER}/32 dev lo")
        self.listener: socket.socket = host.socket()
        self.listener.settimeout(TIMEOUT)
        self.listener.bind((SERVER, PORT))
        self.listener.listen()


class Flow:
    """Both ends of one connection, so either can speak first."""

    def __init__(self, client: Any, outside: Outside) -> None:
        self.client: socket.socket = client.connect(SERVER, PORT, timeout=TIMEOUT)
        self.server, (source, _) = outside.listener.accept()
        self.server.settimeout(TIMEOUT)
        assert source == OUTER

    def request(self) -> None:
        _carry(self.client, self.server)
        _carry(self.server, self.client)

    def push(self) -> None:
        _carry(self.server, self.client)
        _carry(self.client, self.server)

    def close(self) -> None:
        self.client.close()
        self.server.close()


def _carry(sender: socket.socket, receiver: socket.socket) -> None:
    sender.sendall(b"x")
    assert receiver.recv(1) == b"x"
