"""The ports of a stateful service: clients reach them on the leader only, members on standbys too, whatever becomes of the processes."""

import os
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import executables, invariant, wait_until

PORT = 7432
# Nothing keeps data, so that any node may lead.
SERVICE = ["services:", f"  echo: {{run: {{check: /bin/true, promote: /bin/true, demote: /bin/true}}, ports: [{PORT}]}}"]


def reaches(host, target):
    """Whether a program on `host` gets an answer from the service's process on `target`."""
    done = host.run("curl", "-so", "/dev/null", "--max-time", "1", f"http://{target.address}:{PORT}/", check=False)
    return done.returncode == 0


def leaders(cluster, client):
    with ThreadPoolExecutor() as pool:
        answers = pool.map(lambda agent: reaches(client, agent.host), cluster.agents)
    return [agent for agent, answered in zip(cluster.agents, answers, strict=True) if answered]


@pytest.fixture
def cluster(stage):
    """Three nodes on each of which the service's process runs all the time."""
    made = stage.cluster(start=False, heartbeat="20ms", extra=SERVICE)
    for agent in made.agents:
        agent.host.start("python3", "-m", "http.server", str(PORT))
        wait_until(lambda host=agent.host: reaches(host, host), 10, "the service's process")
    made.start()
    # Without an agent every port is open.
    wait_until(lambda: all(agent.query("status") for agent in made.agents), 20, "the agents")
    wait_until(lambda: leaders(made, made.lan.client), 60, "a leader")
    return made


def test_clients_reach_the_leader_only_and_members_every_node(cluster):
    client, nodes = cluster.lan.client, cluster.lan.nodes
    assert len(leaders(cluster, client)) == 1
    assert all(reaches(one, other) for one in nodes for other in nodes)
    for node in nodes:
        node.run("tc", "qdisc", "del", "dev", "eth0", "clsact", check=False)
    assert len(leaders(cluster, client)) == 1


def test_a_leader_whose_agent_is_killed_stays_shut_until_somebody_removes_the_leftovers(cluster):
    client = cluster.lan.client
    (old,) = leaders(cluster, client)
    for pid in (old.pid, old.elector):
        os.kill(pid, signal.SIGSTOP)
    for pid in (old.elector, old.pid):
        os.kill(pid, signal.SIGKILL)
    old.process.wait(10)
    wait_until(lambda: [one for one in leaders(cluster, client) if one is not old], 30, "another leader")
    with invariant():
        assert not any(reaches(host, old.host) for host in [client, *cluster.lan.nodes] if host is not old.host)
    command = [os.path.join(executables(), "afloat"), "agent", "--remove-leftovers", "--run-dir", old.directory + "/run"]
    # As systemd calls it before it starts the agent again.
    old.host.run(*command, env=dict(os.environ, SERVICE_RESULT="signal"))
    with invariant():
        assert not reaches(client, old.host)
    done = old.host.run(*command)
    assert "from the service ports" in done.stdout + done.stderr
    assert reaches(client, old.host)
