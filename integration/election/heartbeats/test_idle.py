"""An idle node sleeps through routine heartbeats, and wakes up for every other datagram."""

import socket
import struct
import threading
import time

import pytest

from lab import wait_until
from support.idle_cost import measure

pytestmark = pytest.mark.quiet
ROUTINE = 8


def wake_ups(pid, thread=None, seconds=1):
    return sum(cost.wake_ups for name, cost in measure({pid: pid}, seconds)[pid].items() if thread in (None, name))


def wake_ups_under_datagrams(cluster, address, flags):
    """Of n1's heartbeat thread, while a client sends it up to 500 unsigned datagrams a second. Also returns that rate."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    done, sent = threading.Event(), []

    def send():
        with cluster.lan.client.socket(socket.SOCK_DGRAM, family) as sender:
            while not done.wait(0.002):
                sender.sendto(b"AFLT\x01\x00" + struct.pack("!H", flags) + bytes(96), (address, 7076))
                sent.append(time.monotonic())

    elector, thread = cluster["n1"].elector, threading.Thread(target=send)
    thread.start()
    try:
        return wake_ups(elector, "heartbeat"), sum(at > time.monotonic() - 1 for at in sent[:])
    finally:
        done.set()
        thread.join()


@pytest.mark.parametrize("family", ["IPv4", pytest.param("IPv6", marks=pytest.mark.slow)])
def test_an_idle_node_wakes_up_once_for_each_heartbeat_and_for_each_urgent_datagram(stage, family):
    is_v6 = family == "IPv6"
    cluster = stage.cluster(backends=1, ipv6=is_v6, member=lambda node: f'"{node.address6}"' if is_v6 else node.address)
    agent = cluster["n1"]
    pids = (agent.pid, agent.elector, agent.balancer)
    address = agent.host.address6 if is_v6 else agent.host.address
    # Its own 100 heartbeats are the minimum, and waking up for its peers' would make 300. A stall spoils a sample.
    wait_until(lambda: wake_ups(pids[1], "heartbeat") < 130, 30, "one wake-up for each heartbeat")
    wait_until(lambda: sum(wake_ups(pid, seconds=0.5) for pid in pids) < 280, 40, "an idle node")
    wait_until(lambda: wake_ups_under_datagrams(cluster, address, ROUTINE)[0] < 130, 30, "sleep under routine datagrams")

    def wakes_for_each():
        count, rate = wake_ups_under_datagrams(cluster, address, 0)
        return rate > 250 and count > 0.8 * rate

    wait_until(wakes_for_each, 30, "a wake-up for each urgent datagram")
    # A stall makes the node wake up for all datagrams too, so only the worst sample tells.
    assert all(count > 0.5 * rate for count, rate in (wake_ups_under_datagrams(cluster, address, 0) for _ in range(2)))
