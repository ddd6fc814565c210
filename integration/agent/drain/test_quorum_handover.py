"""A quorum VIP keeps no connections, so its holder finishes its requests first, and resets the rest."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import wait_until
from lab.zone import succeeded


def test_a_drain_and_a_stop_wait_for_requests_and_the_rest_is_reset(stage):
    cluster = stage.cluster(backends=1, vip_options={"quorum": "majority", "lease": "1s"}, extra=["balancer: {stop_timeout: 30s}"])

    def begin_request():
        wait_until(lambda: cluster.holder() and len(cluster.holder().query("vips")[0]["eligible"]) == 3, 30, "three eligible members")
        connection = cluster.lan.client.connect(cluster.vip, 80, timeout=10)
        connection.sendall(b"GET / HTTP/1.1\r\nHost: a\r\n")
        return cluster.holder(), connection

    holder, connection = begin_request()
    other = next(agent for agent in cluster.agents if agent is not holder)
    assert json.loads(succeeded(other.afloat("move", "web", other.name, "--json")))["reset"] == 1
    with pytest.raises(ConnectionResetError):
        connection.recv(1)

    holder, connection = begin_request()
    assert "1 connection reset" in succeeded(holder.afloat("drain", "--deadline", "6s"))
    succeeded(holder.afloat("undrain"))

    for leave in (lambda one: one.afloat("drain").returncode or one.afloat("undrain").returncode, lambda one: one.stop()):
        holder, connection = begin_request()
        with ThreadPoolExecutor() as threads, connection:
            leaving = threads.submit(leave, holder)
            time.sleep(2)
            cluster.wait_for_service(timeout=5)
            assert cluster.holder() is holder
            connection.sendall(b"\r\n")
            assert connection.makefile("rb").read().startswith(b"HTTP/1.1 200")
        assert leaving.result() == 0
        cluster.wait_for_holder(other_than=holder)
