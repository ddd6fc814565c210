"""Downloads survive any sequence of moves, and of restarts of the members that do not carry them."""

import os
import random
import socket
import threading
import time

import pytest

from election.gate.handover_lines import PORT, SERVICE, Line, echo_cluster, lets_go_in_the_end, move
from lab import wait_until

SEEDS = range(1, 1 + int(os.environ.get("AFLOAT_SEQUENCES", "1")))


class Download(threading.Thread):
    """Has data in flight all the time, beside a connection that stays idle."""

    def __init__(self, client, address):
        super().__init__(daemon=True)
        self.busy, self.idle = Line(client, address, PORT), Line(client, address, SERVICE)
        self.busy.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        assert self.busy.asks("first") and self.idle.asks("first")
        self.ends, self.error = threading.Event(), None
        self.start()

    def run(self):
        try:
            while not self.ends.wait(0.002):
                assert self.busy.asks("x" * 4000)
            assert self.idle.asks("last")
        except (OSError, AssertionError) as error:
            self.error = repr(error)

    def finish(self):
        self.ends.set()
        self.join()
        self.busy.close()
        self.idle.close()
        return self.error


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_downloads_survive_ten_moves_and_restarts(stage, seed):
    cluster, addresses = echo_cluster(stage, "both" if seed % 2 else "IPv6 heartbeats", timing={"heartbeat": "200ms"})
    chance, steps = random.Random(seed), []
    first = cluster.holder()
    downloads = {agent: [] for agent in cluster.agents}
    for _ in range(10):
        holder = cluster[first.holder()]
        downloads[holder] = downloads[holder] or [Download(cluster.lan.client, one) for one in addresses]
        if chance.random() < 0.3:
            agent = chance.choice([one for one in cluster.agents if one is not first])
            assert not any(errors := [one.finish() for one in downloads[agent]]), (agent, errors, steps)
            downloads[agent] = []
            steps.append(f"restart {agent.name}")
            assert agent.stop() == 0
            agent.start()
            wait_until(lambda: all(len((one.query("vips") or [{}])[0].get("eligible", [])) == 3 for one in cluster.agents),
                       20, "its return")
        else:
            steps.append(chance.choice([one.name for one in cluster.agents if one is not holder]))
            move(cluster, steps[-1])
        time.sleep(chance.choice([0.05, 0.4, 1.2]))
    errors = {agent.name: [one.finish() for one in carried] for agent, carried in downloads.items()}
    assert not any(map(any, errors.values())), (errors, steps)
    for agent in cluster.agents:
        if agent.name != first.holder():
            lets_go_in_the_end(addresses, agent)


@pytest.mark.slow
def test_a_busy_connection_by_nat_to_the_host_itself_survives_the_return(stage):
    cluster, addresses = echo_cluster(stage, "both", timing={"heartbeat": "200ms"})
    first = cluster.holder()
    first.host.run("nft", f"""table inet ports {{ chain in {{
        type nat hook prerouting priority -100; tcp dport 999 dnat to :{SERVICE}; }}; }}""")
    lines = [Line(cluster.lan.client, one, 999) for one in addresses]
    for target in (next(one for one in cluster.agents if one is not first), first):
        assert all(line.asks("before") for line in lines)
        lines.append(Line(cluster.lan.client, addresses[0], SERVICE))
        move(cluster, target.name)
        time.sleep(1.2)
    assert all(line.asks("after") for line in lines)
