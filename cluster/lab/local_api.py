"""An agent's local API. A poll of it costs a small part of the CPU that a command needs to start."""

import contextlib
import http.client
import json
import socket
from typing import Any


def get(socket_path: str, route: str, timeout: float = 20) -> Any:
    """The JSON at /v1/`route`, or None unless the agent responds with a 200."""
    with socket.socket(socket.AF_UNIX) as link, contextlib.suppress(OSError, http.client.HTTPException):
        link.settimeout(timeout)
        link.connect(socket_path)
        connection = http.client.HTTPConnection("localhost")
        connection.sock = link
        connection.request("GET", f"/v1/{route}")
        response = connection.getresponse()
        return json.load(response) if response.status == 200 else None
    return None
