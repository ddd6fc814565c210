"""200 VIPs on five nodes: spread over them without a leader, and taken over in one go when a node dies."""

import collections
import re
import time

import pytest

from lab import wait_until

COUNT = 200


def addresses():
    """198.51.100.1 and so on: a network of their own beside the hosts'."""
    return [f"198.51.100.{number}" for number in range(1, COUNT + 1)]


def placed(cluster, among=None):
    """Address → names of the agents on whose hosts it is, of those in `among`."""
    found = collections.defaultdict(list)
    for agent in among or cluster.agents:
        output = agent.host.run("ip", "-4", "-o", "addr", "show", "dev", "eth0").stdout
        for address in re.findall(r"inet (198\.51\.100\.\d+)/", output):
            found[address].append(agent.name)
    return found


def each_once(cluster, among=None):
    found = placed(cluster, among)
    return found if len(found) == COUNT and all(len(names) == 1 for names in found.values()) else None


@pytest.mark.slow
def test_two_hundred_vips_are_spread_and_taken_over_in_one_go(stage):
    vips = [f"  v{number}: {{addresses: [{address}/24], failback: at_once}}"
            for number, address in enumerate(addresses(), 1)]
    cluster = stage.cluster(nodes=5, vips=vips)

    def spread():
        found = each_once(cluster)
        return found if found and len(set(names[0] for names in found.values())) == 5 else None

    wait_until(spread, 90, "a share on each node")
    time.sleep(2)
    before = wait_until(spread, 10, "every VIP on one node")
    shares = collections.Counter(names[0] for names in before.values())
    # Each goes home to the first of its rendezvous order, which gives each of five a fifth; 20 or 65 would be far out.
    assert all(20 <= share <= 65 for share in shares.values()), shares
    time.sleep(1)
    assert placed(cluster) == before, "a calm cluster moves nothing"
    victim = cluster[shares.most_common(1)[0][0]]
    rest = [agent for agent in cluster.agents if agent is not victim]
    struck = time.monotonic()
    cluster.lan.silence(victim.host)
    after = wait_until(lambda: each_once(cluster, rest), 10, "every VIP on one of the others")
    took = time.monotonic() - struck
    for address, names in before.items():
        if names != [victim.name]:
            assert after[address] == names, "what did not have to move stayed"
    moved = collections.Counter(after[address][0] for address, names in before.items() if names == [victim.name])
    assert len(moved) == 4, f"they went to all of the others, not to {moved}"
    # Four nodes take some 50 addresses at once; the limit leaves room for a busy machine.
    assert took < 5, f"it took {took:.1f} s"
    cluster.lan.restore(victim.host)
    wait_until(lambda: each_once(cluster), 20, "every VIP on one node after the repair")
