"""The dashboard of a lab's agents: its configuration, and a way to it from a browser outside the lab."""

import secrets
import socket
from collections.abc import Iterable
from pathlib import Path

from .agent import Agent
from .forward import LOOPBACK, forward

PORT = 7780
URL = f"http://{LOOPBACK}:{PORT}/"


def section(view: str = "open") -> str:
    return f"api: {{listen: {LOOPBACK}:{PORT}, token: file:api.token, view: {view}}}"


def write_token(agents: Iterable[Agent]) -> str:
    """Gives all these agents one new token."""
    token = secrets.token_hex(16)
    for agent in agents:
        path = Path(agent.directory, "api.token")
        path.touch(0o600)
        path.write_text(token)
    return token


def show(namespace: str, token_file: str) -> None:
    """Offers a node's dashboard on a free port of this machine's loopback."""
    with socket.create_server((LOOPBACK, 0)) as listener:
        print(f"Open http://{LOOPBACK}:{listener.getsockname()[1]}/ in a browser. Ctrl-C ends this.")
        print(f"Actions ask for the token {Path(token_file).read_text()}", flush=True)
        forward(listener, namespace, PORT)
