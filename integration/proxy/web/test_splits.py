"""Canaries: shares that all nodes agree on, `afloat switch --to`, and a side that fails."""

import json
import time
from pathlib import Path

import pytest

from lab import wait_until
from lab.zone import refused, succeeded
from support.proxy.peers import Server, Wire, plain
from support.proxy.tls_peers import get, request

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

    assert "shop: app 75%, canary 25%" in second.afloat("listeners").stdout

    succeeded(second.afloat("switch", "web/default", "--to", "canary=25%"))
    wait_until(lambda: clients_of(b"canary", here, 1000, "/") == clients_of(b"canary", there, 1000), 20, "the same clients")
    succeeded(first.afloat("switch", "shop", "app"))
    wait_until(lambda: not clients_of(b"canary", there, 200), 20, "no canary")
    assert json.loads(succeeded(first.afloat("switch", "shop", "--to", "canary=5", "--json")))["configured"]
    wait_until(lambda: clients_of(b"canary", there, 1000) == few, 20, "the configured share")

    assert "no pool typo" in refused(first.afloat("switch", "shop", "--to", "typo=5"))
    assert "no pool typo" in refused(first.afloat("switch", "shop", "--to", "typo=0"))
    assert "0 to 100" in refused(first.afloat("switch", "shop", "--to", "canary=101"))
    servers["canary"].close()
    wait_until(lambda: first.server_states("canary") == {"s1": "down"}, 20, "a failed canary")
    assert len(clients_of(b"app", here, 200)) == 200 and first.query("status")["verdict"] == "DEGRADED"
    servers["app"].close()


def test_a_dead_side_loses_no_client_and_a_stopped_one_stays_stopped(fresh):
    fresh.serve(8080, plain(b"app"))
    fresh.start("""
listeners:
  web:
    bind: ["*:80"]
    forwarded: {trust: [192.0.2.0/24], client: x-forwarded-for}
    routes: [{name: shop, split: {app: 50, canary: 50}}]
  bare: {bind: ["*:82"], pool: app}
  raw: {bind: ["*:81"], mode: tcp, routes: [{split: {app: 1, canary: 99}}]}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
  green: {servers: {s1: $b1:8080}, check: none}
  canary: {servers: {s1: $b1:9}, check: none}
""")
    assert [len(clients_of(b"app", lambda port=port: fresh.connect(port), 100)) for port in (81, 80)] == [100, 100]
    succeeded(fresh.agent.afloat("switch", "shop", "--to", "canary=0"))
    assert "canary would start receiving traffic" in refused(fresh.agent.afloat("switch", "shop", "--to", "green=10"))
    succeeded(fresh.agent.afloat("switch", "bare/default", "--to", "green=10"))
    assert get(fresh.connect(82), "/sale/50%")[1] == b"app"


@pytest.mark.slow
def test_a_canary_that_passes_its_check_and_fails_requests_is_ejected(fresh):
    fresh.serve(8080, plain(b"app"))
    fresh.serve(8081, lambda _, wire: wire.close())
    fresh.start("""
listeners:
  web: {bind: ["*:80"], forwarded: {trust: [192.0.2.0/24], client: x-forwarded-for}, routes: [{split: {app: 50, canary: 50}}]}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
  canary: {servers: {s1: $b1:8081}, check: none}
""")
    assert len(clients_of(b"app", lambda: fresh.connect(80), 100)) == 100
    wait_until(lambda: fresh.agent.query("status")["verdict"] == "DEGRADED", 10, "the ejection")


@pytest.mark.slow
def test_a_failing_canary_that_is_too_large_to_eject_degrades_the_status(fresh):
    fresh.serve(8080, plain(b"app"))
    fresh.serve(8081, lambda _, wire: wire.close())
    fresh.start("""
listeners:
  web: {bind: ["*:80"], forwarded: {trust: [192.0.2.0/24], client: x-forwarded-for}, routes: [{split: {app: 20, canary: 80}}]}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
  canary: {servers: {s1: $b1:8081}, check: none}
""")
    clients_of(b"app", lambda: fresh.connect(80), 20)
    wait_until(lambda: "DEGRADED: server canary/s1 fails requests" in fresh.agent.afloat("status").stdout, 10, "the condition")


@pytest.mark.slow
def test_a_drained_side_keeps_its_sticky_clients_and_hands_on_its_queue(fresh):
    fresh.serve(8080, plain(b"app"))
    fresh.listen(8081)
    fresh.start("""
balancer: {threads: 1}
listeners:
  web: {bind: ["*:80"], routes: [{split: {app: 1, canary: 99}}]}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
  canary: {servers: {s1: {address: $b1:8081, max_connections: 1}}, check: none, affinity: cookie}
""")
    first, queued = fresh.connect(80), fresh.connect(80)
    first.send(request("/"))
    canary = fresh.accept(8081)
    queued.send(request("/"))
    succeeded(fresh.agent.afloat("server", "canary/s1", "drain"))
    assert queued.response()[1] == b"app"
    canary.send("HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
    cookie = first.head().get("set-cookie").split(";")[0]
    assert get(first, "/")[1] == b"app"
    first.send(request("/own", f"Cookie: {cookie}\r\n"))
    assert fresh.accept(8081).head().first.startswith("GET /own")


@pytest.mark.slow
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


def test_a_change_of_the_trusted_proxies_reaches_an_open_connection(fresh):
    text = """
listeners:
  web:
    bind: ["*:80"]
    forwarded: {trust: [198.51.100.0/24], client: x-forwarded-for}
    routes: [{match: {source: 203.0.113.7/32}, respond: {body: client}}, {respond: {body: proxy}}]
"""
    wire = fresh.start(text).connect(80)
    for network, seen in (("198.51.100", b"proxy"), ("192.0.2", b"client"), ("198.51.100", b"proxy")):
        fresh.reload(text.replace("198.51.100", network))
        assert get(wire, "/", "X-Forwarded-For: 203.0.113.7\r\n")[1] == seen


def test_the_later_switch_wins_after_a_partition(stage):
    cluster = stage.cluster(nodes=2, backends=1, start=False)
    first, second = cluster.agents
    for agent in cluster.agents:
        agent.write(cluster.configuration() + f"  canary: {{servers: {{s: {cluster.backends[0].address}}}}}\n")
    second.start()
    wait_until(lambda: second.afloat("switch", "web/default", "--to", "canary=30").returncode == 0, 20, "the canary")
    succeeded(second.afloat("switch", "web/default", "--to", "canary=70"))
    second.stop()
    # The order of commands is kept in whole seconds.
    time.sleep(2)
    first.start()
    wait_until(lambda: first.afloat("switch", "web/default", "app").returncode == 0, 20, "the abort")
    files = [Path(agent.directory, "state/intents") for agent in cluster.agents]
    second.start()
    wait_until(lambda: files[0].read_text() == files[1].read_text(), 20, "the merge")
    assert "canary" not in files[1].read_text()
