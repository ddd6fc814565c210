#!/usr/bin/python3
"""A rolling upgrade and the way back, under load: `make test-upgrade [OLD=COMMIT]`. $AFLOAT_OLDER_BIN may name the older programs.

Three nodes run the programs of the older commit with one configuration and one state folder each. One after another gets the
programs of today, and then the older ones again, while a client sends 2,000 requests/s through the VIP. No request may fail, a
weight that was set before must still hold at the end, and the two versions must agree about the holder whatever runs where.
"""

import sys
import time

from lab import Agent, Backend, Cluster, Lan, Traffic, executables, wait_until
from support.older_builds import PREVIOUS_RELEASE, older_programs

RATE = 2000


def change(cluster: Cluster, agent: Agent, programs: str) -> str:
    """Stops an agent as systemd does, and starts other programs on its folders. Returns their version."""
    agent.stop()
    agent.programs = programs
    agent.start()
    wait_until(cluster.agreed, 30, f"one holder that all agree on, with {agent.name} on {programs}")
    wait_until(lambda: set(agent.server_states().values()) == {"up"}, 30, f"servers that {agent.name} sees up")
    cluster.give_time_to_settle()
    return str(agent.afloat("version").stdout).strip()


def main(commit: str) -> int:
    """Returns the exit status."""
    older, today = older_programs(commit), executables()
    with Lan(nodes=3, backends=2) as lan:
        cluster = Cluster(lan, [Backend(host).start() for host in lan.backends])
        for agent in cluster.agents:
            agent.programs = older
        cluster.start()
        cluster.wait_for_holder()
        cluster.wait_for_service()
        cluster.give_time_to_settle()
        spare = next(agent for agent in cluster.agents if agent is not cluster.holder())
        spare.afloat("server", "app/b2", "weight", "50")
        with Traffic(lan.client, cluster.vip, clients=32, rate=RATE) as traffic:
            requests = failed = 0
            for programs in (today, older):
                for agent in cluster.agents:
                    version = change(cluster, agent, programs)
                    time.sleep(1)
                    seen = traffic.lap()
                    requests, failed = requests + seen["requests"], failed + seen["failed"]
                    print(f"{agent.name}: {version}; {seen['requests']:,} requests meanwhile, {seen['failed']} failed", flush=True)
        weights = {server["weight"] for agent in cluster.agents for server in agent.query("pools")[0]["servers"]}
        cluster.stop()
    print(f"{requests:,} requests in all, {failed} failed; weights {sorted(weights)}")
    return 0 if failed == 0 and weights == {50, 100} else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1] if sys.argv[1:] else PREVIOUS_RELEASE))
