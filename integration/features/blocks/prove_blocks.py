"""Blocks at fail2ban's worst: their cost in a long list, and their limit."""

import http.client
import json
import socket
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from lab import Agent, local_api, wait_until
from lab.zone import succeeded
from support.proxy.proxy_stage import cpu_nanoseconds

LIMIT = 20_000


def block_all(agent: Agent, numbers: range, seconds: int) -> set[int]:
    """One request for each address. Returns the statuses."""
    def block(number: int) -> int:
        with socket.socket(socket.AF_UNIX) as link:
            link.settimeout(30)
            link.connect(agent.socket)
            connection = http.client.HTTPConnection("localhost")
            connection.sock = link
            body = {"network": f"2001:db8:ffff::{number >> 16:x}:{number & 0xffff:x}", "seconds": seconds}
            connection.request("POST", "/v1/block", json.dumps(body), {"Content-Type": "application/json"})
            response = connection.getresponse()
            answer = json.load(response)
            assert not answer.get("failed"), answer
            return response.status

    with ThreadPoolExecutor(8) as pool:
        return set(pool.map(block, numbers))


def total(agent: Agent) -> int | None:
    count: int | None = (local_api.get(agent.socket, "blocks?limit=0") or {}).get("total")
    return count


def test_a_long_list_is_no_dearer_and_a_drain_works_after_100_000_blocks(stage: Any) -> None:
    cluster = stage.cluster(nodes=2, backends=1)
    first, second = cluster.agents
    pids = [pid for agent in cluster.agents for pid in (agent.pid, agent.balancer)]

    def cost(numbers: range) -> float:
        before = sum(map(cpu_nanoseconds, pids))
        assert block_all(first, numbers, 3_600) == {200}
        return (sum(map(cpu_nanoseconds, pids)) - before) / len(numbers) / 1e6

    for start in range(LIMIT, 100_000, 1_000):
        assert block_all(first, range(start, start + 1_000), 2) == {200}
    wait_until(lambda: total(first) == total(second) == 0, 20, "the expiry", every=0.5)
    early, _, late = cost(range(500)), cost(range(500, LIMIT - 500)), cost(range(LIMIT - 500, LIMIT))
    print(f"CPU of a block on two members: {early:.2f} ms in a short list, {late:.2f} ms in a full one")
    assert late < 2 * early
    assert block_all(first, range(LIMIT, LIMIT + 1), 60) == {409}
    assert sum(event["kind"] == "client_blocked" for event in local_api.get(first.socket, "events?limit=1000")) <= 30
    succeeded(first.afloat("drain", "n2"))

    second.stop()
    second.host.run("rm", f"{second.directory}/state/blocks")
    second.start()
    wait_until(lambda: total(second) == LIMIT, 60, "the repair of a whole list", every=0.5)
