"""Canaries: shares that all nodes agree on, `afloat switch --to`, and a side that fails."""

import json

import pytest

from lab import wait_until
from lab.zone import refused, succeeded
from support.proxy.peers import Server, Wire, plain
from support.proxy.tls_peers import request

CHECK = "{tcp: yes, every: 200ms, fast: 50ms}"
LISTENER = """{bind: ["*:80"], pool: app, forwarded: {trust: [192.0.2.0/24], client: x-forwarded-for},
      routes: [{name: shop, match: {path: /shop}, split: {app: 95, canary: 5}}]}"""


def clients_of(side, connect, count, path="/shop"):
    found, wire = set(), connect()
    for first in range(0, count, 100):
        numbers = range(first, first + 100)
        wire.send(b"".join(request(path, f"X-Forwarded-For: 2001:db8:{number:x}::1\r\n") for number in numbers))
        responses = {number: wire.response() for number in numbers}
        assert {head.status for head, _ in responses.values()} == {200}
        found |= {number for number, (_, body) in responses.items() if body == side}
    wire.close()
    return found


def test_a_growing_share_moves_clients_one_way_on_every_node(stage):
    cluster = stage.cluster(nodes=2, start=False)
    lan, (first, second) = cluster.lan, cluster.agents
    servers = {name: Server(lan.client, plain(name.encode()), port) for port, name in enumerate(("app", "canary"), 8080)}
    pools = "".join(f"  {name}: {{servers: {{s1: {server.address}}}, check: {CHECK}}}\n" for name, server in servers.items())
    for agent in cluster.agents:
        agent.write(f"{cluster.configuration()}listeners:\n  web: {LISTENER}\npools:\n{pools}")
    cluster.start()
    wait_until(lambda: all(agent.server_states(pool) == {"s1": "up"} for agent in cluster.agents for pool in servers), 30, "the pools")
    here, there = (lambda node=node: Wire(lan.client.connect(node.address, 80)) for node in lan.nodes)
    few = clients_of(b"canary", here, 10_000)
    assert len(few) == pytest.approx(500, abs=100)
    few = {number for number in few if number < 1000}
    assert clients_of(b"canary", there, 1000) == few

    assert "app 75%, canary 25%" in succeeded(first.afloat("switch", "shop", "--to", "canary=25"))
    more = wait_until(lambda: len(found := clients_of(b"canary", there, 1000)) > 200 and found, 20, "the new share")
    assert few < more and len(more) < 300
    assert "shop goes to app 75%, canary 25%" in second.afloat("status").stdout
    assert "shop canary 25%" in " ".join(second.afloat("pools").stdout.split())

    succeeded(second.afloat("switch", "web/default", "--to", "canary=25%"))
    wait_until(lambda: clients_of(b"canary", here, 1000, "/") == clients_of(b"canary", there, 1000), 20, "the same clients")
    succeeded(first.afloat("switch", "shop", "app"))
    wait_until(lambda: not clients_of(b"canary", there, 200), 20, "no canary")
    assert json.loads(succeeded(first.afloat("switch", "shop", "--to", "canary=5", "--json")))["configured"]
    wait_until(lambda: clients_of(b"canary", there, 1000) == few, 20, "the configured share")

    assert "no pool typo" in refused(first.afloat("switch", "shop", "--to", "typo=5"))
    assert "0 to 100" in refused(first.afloat("switch", "shop", "--to", "canary=101"))
    servers["canary"].close()
    wait_until(lambda: first.server_states("canary") == {"s1": "down"}, 20, "a failed canary")
    assert len(clients_of(b"app", here, 200)) == 200 and first.query("status")["verdict"] == "DEGRADED"
    servers["app"].close()


def test_balance_first_fills_servers_in_order_and_a_group_hashes_alike(fresh):
    fresh.listen(8090, 8091)
    for port in (8080, 8081):
        fresh.serve(port, plain(b"%d" % port))
    fresh.start("""
listeners:
  web: {bind: ["*:80"], pool: a, forwarded: {trust: [192.0.2.0/24], client: x-forwarded-for}, routes: [{match: {path: /b}, pool: b}]}
  raw: {bind: ["*:81"], mode: tcp, pool: first}
pools:
  a: {servers: {s1: $b1:8080, s2: $b1:8081}, check: none, affinity: source, affinity_group: both}
  b: {servers: {s2: $b1:8081, s1: $b1:8080}, check: none, affinity: source, affinity_group: both}
  first: {balance: first, check: none, servers: {z: {address: $b1:8090, max_connections: 2}, a: $b1:8091}}
""")
    for port in (8090, 8090, 8091):
        fresh.connect(81).send("x")
        assert fresh.accept(port).take(1) == b"x"
    own = clients_of(b"8080", lambda: fresh.connect(80), 100)
    assert 20 < len(own) < 80 and clients_of(b"8080", lambda: fresh.connect(80), 100, "/b") == own
