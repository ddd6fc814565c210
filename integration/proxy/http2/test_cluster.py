"""HTTP/2 on a VIP of two nodes: a gRPC stream and 1,000 requests/s lose nothing at a drain, a move or a stop of the holder."""

import contextlib
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from lab import wait_until
from proxy.http2.grpc_peers import GrpcServer, SteadyClient
from support.http2.frames import LARGEST, Code
from support.http2.peer import greet
from support.proxy.peers import Wire
from support.proxy.tls_peers import NAME, SecureWire, client_context
from support.proxy.tls_site import PATIENCE, write_files

RATE, BATCH = 1000, 20


class Load:
    """Sends batches of streams at a fixed rate, and catches up after a stall. It connects anew after a GOAWAY and repeats nothing."""

    def __init__(self, cluster):
        self.cluster, self.ended, self.answered, self.left = cluster, threading.Event(), 0, []

    def dial(self):
        wire = Wire(self.cluster.lan.client.connect(self.cluster.vip, 443, PATIENCE))
        return greet(SecureWire(wire, client_context(alpn=["h2"]), NAME).handshake())

    def run(self):
        client, began = self.dial(), time.monotonic()
        while not self.ended.wait(began + self.answered / RATE - time.monotonic()):
            for stream in [client.open() for _ in range(BATCH)]:
                assert client.outcome(stream).status == 200 and stream.is_whole, (stream, client.goaways)
            self.answered += BATCH
            if client.goaways:
                client.wait_for_close()
                client.wire.close()
                self.left.append(client.goaways[0])
                client = self.dial()
        client.wire.close()


@contextlib.contextmanager
def under_load(cluster):
    """Yields the load, and a function that waits for some seconds' worth of further answers."""
    load = Load(cluster)

    def go_on(seconds=0.5):
        enough = load.answered + RATE * seconds
        wait_until(lambda: load.answered >= enough or running.done(), 30, "more answers")

    with ThreadPoolExecutor(1) as threads:
        running = threads.submit(load.run)
        try:
            yield load, go_on
        finally:
            load.ended.set()
            running.result()


@pytest.mark.slow
@pytest.mark.parametrize("event", ["drain", "move", "stop"])
def test_streams_and_requests_survive_the_departure_of_the_vip(stage, tmp_path, event):
    write_files(tmp_path)
    routes = "[{match: {path_prefix: /lab.Test}, pool: grpc}]"
    cluster = stage.cluster(
        nodes=2, backends=1, heartbeat="100ms", extra=["balancer: {stop_timeout: 1m}"],
        listeners=[f'  secure: {{bind: ["*:443"], pool: app, routes: {routes}, tls: {{certificates: [{tmp_path}/www.pem]}}}}'],
        pools=["  grpc: {servers: {b1: 192.0.2.51:9000}, protocol: h2, check: none}"])
    server, holder = GrpcServer(cluster.lan.backends[0], 9000), cluster.holder()
    other = next(agent for agent in cluster.agents if agent is not holder)
    chat, calls = (SteadyClient(cluster.lan.client, f"{cluster.vip}:443", method, "--ca", f"{tmp_path}/root.crt")
                   for method in ("Chat", "Echo"))
    order = {"drain": lambda: holder.afloat("drain", holder.name).returncode, "stop": holder.stop,
             "move": lambda: holder.afloat("move", "web", other.name).returncode}[event]
    with under_load(cluster) as (load, go_on), ThreadPoolExecutor(1) as thread:
        go_on()
        ordered = thread.submit(order)
        try:
            wait_until(lambda: cluster.lan.client.neighbour(cluster.vip) == other.host.mac(), 20, "the client's turn to the new holder")
            go_on(2)
            assert event == "move" or not ordered.done(), "the gRPC stream still runs through the former holder"
        finally:
            chatted = chat.finish()
        assert ordered.result() == 0
        go_on()
    assert set(chatted) == {"echoed", "OK"}, chatted
    outcomes = calls.finish()
    # At any GOAWAY, gRPC without retries fails the calls that it has not sent yet: at most one in each of four threads.
    assert outcomes.pop("failed: UNAVAILABLE, GOAWAY received", 0) <= 4
    assert set(outcomes) == {server.address}, outcomes
    assert load.left[:1] == [(LARGEST, Code.NO_ERROR)]
    wait_until(lambda: cluster.holder() is other, 20, "the former holder's release of the address")
