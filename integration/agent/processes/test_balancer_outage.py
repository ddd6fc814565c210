"""A killed child returns from its agent's build. A holder without a balancer is an outage, and every node says so."""

import os
import shutil
import signal
import socket
import subprocess
from pathlib import Path

import pytest

from lab import executables, wait_until
from lab.crashes import PROGRAMS


def outages(agent):
    conditions = (agent.query("status") or {}).get("conditions", [])
    return [(one["code"], one["subject"]) for one in conditions if one["severity"] == "critical"]


@pytest.fixture
def programs(tmp_path):
    """Copies of the programs, which a test may replace."""
    (tmp_path / "bin").mkdir()
    for name in PROGRAMS:
        shutil.copy(os.path.join(executables(), name), tmp_path / "bin")
    return tmp_path / "bin"


def start_cluster(stage, programs, **options):
    cluster = stage.cluster(backends=1, heartbeat="100ms", start=False, **options)
    for agent in cluster.agents:
        agent.programs = str(programs)
    cluster.start()
    return cluster


def test_killed_children_return_after_their_files_were_replaced(stage, programs):
    cluster = start_cluster(stage, programs, nodes=1)
    cluster.wait_for_service()
    (agent,) = cluster.agents
    for name in ("afloat-balancer", "afloat-elector"):
        os.replace(shutil.copy("/bin/false", programs / "new"), programs / name)
        killed = agent.child(name)
        os.kill(killed, signal.SIGKILL)
        wait_until(lambda name=name, killed=killed: agent.child(name) not in (None, killed), 20, f"the return of {name}")
        cluster.wait_for_service()
        assert Path(f"/proc/{agent.child(name)}/cmdline").read_text().startswith(f"{programs / name}\0")
    assert Path(f"/proc/{agent.balancer}/comm").read_text() == "afloat-balancer\n"


@pytest.mark.parametrize("name", ["afloat-elector", "afloat-balancer"])
@pytest.mark.parametrize("agent", [[], ["--agent", "9.9.9"]], ids=["0.3.0", "later"])
def test_a_child_refuses_the_agent_of_another_release(name, agent):
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with ours, theirs:
        command = ["bash", "-c", 'exec "$@" 3<&0 4</dev/null', "-", os.path.join(executables(), name), "--user", "nobody", *agent]
        assert subprocess.run(command, stdin=theirs, timeout=20).returncode == 1
        assert b"restart afloat" in ours.recv(4096, socket.MSG_DONTWAIT)


@pytest.mark.slow
def test_every_node_is_critical_while_no_balancer_can_start(stage, programs):
    cluster = start_cluster(stage, programs)
    cluster.wait_for_service()
    cluster.give_time_to_settle()

    (programs / "afloat-balancer").chmod(0o644)
    for agent in cluster.agents:
        os.kill(agent.balancer, signal.SIGKILL)

    def all_name_the_holder():
        holder = cluster.holder()
        return holder and all(("node_cannot_serve", f"node/{holder.name}") in outages(one) for one in cluster.agents)

    wait_until(all_name_the_holder, 20, "CRITICAL on every node")
    (programs / "afloat-balancer").chmod(0o755)
    wait_until(lambda: not any(outages(one) for one in cluster.agents), 30, "the end of the outage")
