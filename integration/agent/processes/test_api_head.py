"""The local API answers HEAD as GET, without the body."""

import socket

from lab import Agent, wait_until

CONFIGURATION = """listeners:
  web: {bind: ["*:80"], pool: app}
pools:
  app: {servers: {a: "192.0.2.51:8080"}, check: none}
"""


def exchange(path, method, target):
    """The head's lines, and all that came behind it."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(10)
        connection.connect(path)
        connection.sendall(f"{method} {target} HTTP/1.1\r\nHost: agent\r\nConnection: close\r\n\r\n".encode())
        head, _, body = connection.makefile("rb").read().partition(b"\r\n\r\n")
        return head.decode().lower().split("\r\n"), body


def test_head_has_the_length_of_the_body_and_no_body(stage):
    lan = stage.lan(nodes=1, backends=0)
    agent = Agent(lan.nodes[0], CONFIGURATION).start()
    wait_until(lambda: agent.query("status"), 15, "an agent that answers")
    try:
        for target, status in (("/healthz", "200"), ("/nowhere", "404")):
            lines, body = exchange(agent.socket, "GET", target)
            shown, nothing = exchange(agent.socket, "HEAD", target)
            assert lines[0].split()[1] == shown[0].split()[1] == status
            assert nothing == b"" and len(body) > 0
            assert f"content-length: {len(body)}" in shown
    finally:
        agent.stop()
