"""An agent's own account: its status, its view of the holder, and its events."""

import contextlib
import http.client
import json
import socket
import sys
import time
from pathlib import Path
from typing import Any

from lab import Agent

TIMEOUT = 5


def _get(agent: Agent, path: str) -> Any:
    """None without a response. The commands print the same JSON, but starting them would cost more than the rest of a cell."""
    with socket.socket(socket.AF_UNIX) as link, contextlib.suppress(OSError, http.client.HTTPException):
        link.settimeout(TIMEOUT)
        link.connect(agent.socket)
        connection = http.client.HTTPConnection("localhost")
        connection.sock = link
        connection.request("GET", path)
        response = connection.getresponse()
        return json.load(response) if response.status == 200 else None
    return None


def status(agent: Agent) -> str:
    """The verdict, then the codes behind it. The cell's log gets all messages."""
    if not (told := _get(agent, "/v1/status")):
        return "NO-RESPONSE"
    print(time.strftime("%T"), agent.name, told["verdict"], *(one["message"] for one in told["conditions"]), sep=" | ", file=sys.stderr)
    return " ".join([told["verdict"], *sorted({one["code"] for one in told["conditions"] if one["severity"] != "warning"})])


def is_holder(agent: Agent) -> bool:
    return any(vip.get("holder") == agent.name for vip in _get(agent, "/v1/vips") or [])


def count_events(agent: Agent, kind: str) -> int:
    return Path(agent.directory, "state/events.jsonl").read_text().count(f'"kind":"{kind}"')
