"""Who answered for a quorum VIP when, as outside clients saw it: never two at one time."""

from __future__ import annotations

from typing import Any

from lab import AnswerWatch, Violation, wait_until

OPTIONS = {"quorum": "majority", "lease": "120ms"}
# Without an answer for so long a node has stopped answering.
PAUSE = 0.05

# [first, last, MAC]
Spell = list[Any]


def make(stage: Any, **options: Any) -> Any:
    """Three nodes whose VIP needs a majority, by the profile `lan`."""
    return stage.cluster(heartbeat="20ms", vip_options=OPTIONS, **options)


def watch(client: Any, cluster: Any) -> Any:
    """Asks every node for the VIP a thousand times a second."""
    return AnswerWatch(client, cluster.vip, cluster.lan.nodes)


def spells(*watches: Any, since: float = 0.0) -> list[Spell]:
    """Each time without a pause in which one node answered."""
    found: list[Spell] = []
    newest: dict[str, Spell] = {}
    for at, mac, _ in sorted(one for watch in watches for one in watch.answers(since)):
        spell = newest.get(mac)
        if spell and at - spell[1] < PAUSE:
            spell[1] = at
        else:
            newest[mac] = spell = [at, at, mac]
            found.append(spell)
    return found


def assert_never_two(*watches: Any, since: float = 0.0) -> list[Spell]:
    """By the kernel's stamps on the clients, which share one clock. Returns the spells."""
    found = spells(*watches, since=since)
    for one in found:
        for other in found:
            if other is not one and one[0] <= other[0] <= one[1]:
                both = min(one[1], other[1]) - other[0]
                raise Violation(f"{one[2]} and {other[2]} both answered for {1000 * both:.3f} ms: {found}")
    return found


def turns(found: list[Spell]) -> list[str]:
    """Who answered, in order. A watch that is not let run sees pauses of its own."""
    macs = [spell[2] for spell in found]
    return [mac for position, mac in enumerate(macs) if position == 0 or macs[position - 1] != mac]


def others(cluster: Any, *agents: Any) -> list[Any]:
    return [one for one in cluster.agents if one not in agents]


def wait_for_successor(cluster: Any, holder: Any, timeout: float = 10) -> Any:
    return wait_until(
        lambda: next((one for one in others(cluster, holder) if one.host.has(cluster.vip)), None), timeout, "a successor")


def reasons(agent: Any) -> str:
    """What `afloat status` says is wrong."""
    return " / ".join((agent.query("status") or {}).get("reasons", []))
