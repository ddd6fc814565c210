"""An agent's own account: its status, its view of the holder, and its events."""

import sys
import time
from pathlib import Path

from lab import Agent, local_api

TIMEOUT = 5


def status(agent: Agent) -> str:
    """The verdict, then the codes behind it. The cell's log gets all messages."""
    if not (told := local_api.get(agent.socket, "status", TIMEOUT)):
        return "NO-RESPONSE"
    print(time.strftime("%T"), agent.name, told["verdict"], *(one["message"] for one in told["conditions"]), sep=" | ", file=sys.stderr)
    return " ".join([told["verdict"], *sorted({one["code"] for one in told["conditions"] if one["severity"] != "warning"})])


def is_holder(agent: Agent) -> bool:
    return any(vip.get("holder") == agent.name for vip in local_api.get(agent.socket, "vips", TIMEOUT) or [])


def successors(agent: Agent, vip: str = "web") -> list[str]:
    """The members that `afloat explain` names, in order."""
    return list(((agent.query("explain", "vip", vip) or {}).get("placement") or {}).get("successors", []))


def count_events(agent: Agent, kind: str) -> int:
    return Path(agent.directory, "state/events.jsonl").read_text().count(f'"kind":"{kind}"')
