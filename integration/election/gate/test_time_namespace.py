"""Agents in a time namespace, as containers and restored processes have one: the kernel gate reads another clock."""

import os
import signal
import time

import pytest

from lab import wait_until


@pytest.mark.parametrize("offset", [-1000, 100000])
def test_the_gate_opens_and_shuts_by_the_clocks_of_its_agent(stage, offset):
    cluster = stage.cluster(nodes=2, start=False)
    for agent in cluster.agents:
        agent.start("unshare", "--time", "--boottime", str(offset))
    holder = cluster.wait_for_holder()
    cluster.give_time_to_settle()
    client = cluster.lan.client
    ping = ["ping", "-c", "1", "-W", "1", cluster.vip]
    wait_until(lambda: client.run(*ping, check=False).returncode == 0, 10, "an answer of the VIP")
    wait_until(lambda: [one["fence"] for one in holder.query("vips")] == ["kernel-gate"], 10, "the gate")
    pids = [holder.pid, holder.elector]
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        time.sleep(1)
        asked = client.run("arping", "-c", "3", "-w", "3", "-I", "eth0", cluster.vip, check=False).stdout
        assert holder.host.mac().upper() not in asked.upper(), "the gate has shut"
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)
