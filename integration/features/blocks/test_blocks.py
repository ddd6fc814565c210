"""`afloat block`: the clients that it stops and spares, and its way through restarts and absent members."""

import os
import signal
from contextlib import closing

import pytest

from lab import Agent, invariant, local_api, wait_until
from lab.agent import VIP
from support.http2.peer import greet
from support.proxy import lone_balancer
from support.proxy.peers import Server, Wire, request_loop
from support.proxy.tls_peers import get

VISITOR, NEIGHBOUR = "203.0.113.7", "203.0.113.8"
CONFIGURATION = """listeners:
  web: {{bind: ["*:80", {{address: "*:81", proxy_protocol: yes}}], pool: app, http2: yes, forwarded: {{trust: [{trust}/32]}}}}
  raw: {{bind: ["*:82"], mode: tcp, pool: app}}
pools:
  app: {{servers: {{b1: "{server}"}}, check: none}}
"""


def respond(_server, wire, head, _body):
    if "/held" in head.first:
        return
    if head.get("upgrade"):
        wire.send("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
    else:
        wire.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")


def run(agent, *arguments):
    done = agent.afloat(*arguments)
    assert done.returncode == 0, done
    return done.stdout


def blocked(agent):
    return sorted(block["network"] for block in (local_api.get(agent.socket, "blocks") or {"blocks": []})["blocks"])


def is_served(client, agent, port=80, header=""):
    """Only a reset counts as a refusal."""
    try:
        with closing(Wire(client.connect(agent.host.address, port, timeout=20))) as wire:
            wire.send(header + "GET / HTTP/1.1\r\nHost: h\r\n\r\n")
            return wire.head().status == 200
    except (ConnectionResetError, BrokenPipeError):
        return False


def proxy_header(source):
    return f"PROXY TCP6 {source} 2001:db8::1 4000 81\r\n" if ":" in source else f"PROXY TCP4 {source} 192.0.2.1 4000 81\r\n"


@pytest.fixture
def site(stage):
    """A standalone balancer. The second client is its trusted proxy."""
    lan = stage.lan(nodes=1, backends=1, clients=2)
    server = Server(lan.backends[0], request_loop(respond))
    lone = lone_balancer.start_with(lan, [server], CONFIGURATION.format(trust=lan.clients[1].address, server=server.address))
    yield lone
    lone.stop()
    lone.close()


def test_a_block_ends_only_its_clients_connections_and_requests(site):
    agent, (client, proxy), server = site.agent, site.lan.clients, site.servers[0]

    def dial(host, port=80):
        return Wire(host.connect(agent.host.address, port, timeout=20))

    plain, tunnel, streams = dial(client), dial(client, 82), greet(dial(client))
    assert [get(plain)[0].status, get(tunnel)[0].status, streams.ask().status] == [200] * 3
    shared, upgraded, relayed, shared_streams = dial(proxy), dial(proxy), dial(proxy, 81), greet(dial(proxy))
    relayed.send(proxy_header(VISITOR))
    assert get(relayed)[0].status == 200
    upgrade = f"X-Forwarded-For: {VISITOR}\r\nConnection: upgrade\r\nUpgrade: websocket\r\n"
    assert get(upgraded, fields=upgrade)[0].status == 101
    held = shared_streams.open("/held", fields=[("x-forwarded-for", VISITOR)])
    upgrading = dial(proxy)
    upgrading.send(f"GET /held HTTP/1.1\r\nHost: h\r\n{upgrade}\r\n")
    wait_until(lambda: sum("/held" in head.first for head in server.heads) == 2, 20, "the held requests")

    run(agent, "block", client.address)
    run(agent, "block", VISITOR, "--for", "10m")
    before = local_api.get(agent.socket, "listeners")
    with invariant():
        assert not is_served(client, agent) and not is_served(client, agent, 82)
        assert not any(is_served(proxy, agent, 81, proxy_header(source)) for source in (VISITOR, f"::ffff:{VISITOR}"))
        assert [get(shared, fields=f"X-Forwarded-For: {VISITOR}\r\n")[0].status for _ in range(3)] == [403] * 3
        assert shared_streams.ask(fields=[("x-forwarded-for", VISITOR)]).status == 403
    assert [plain.rest(), tunnel.rest(), upgraded.rest(), upgrading.rest(), relayed.rest()] == [b""] * 5
    streams.wait_for_close()
    assert shared_streams.reset_of(held) is not None
    assert get(shared, fields=f"X-Forwarded-For: {NEIGHBOUR}\r\n")[0].status == 200
    assert shared_streams.ask(fields=[("x-forwarded-for", NEIGHBOUR)]).status == 200
    assert is_served(proxy, agent, 81, proxy_header(NEIGHBOUR))
    assert {one["refused"] for one in before + local_api.get(agent.socket, "figures")["listeners"]} == {0}

    for network, cause in ((proxy.address, "trusted proxy"), (site.lan.backends[0].address, "server of pool app"), ("::1", "loopback"),
                           ("192.0.2.0/24", "contains"), ("0.0.0.0/0", "too wide"), ("203.0.113.7/24", "203.0.113.0/24")):
        done = agent.afloat("block", network)
        assert done.returncode == 1 and cause in done.stderr, done
    assert blocked(agent) == [client.address, VISITOR] and VISITOR in run(agent, "blocks")

    agent.write(CONFIGURATION.format(trust=client.address, server=server.address))
    run(agent, "reload")
    wait_until(lambda: is_served(client, agent), 20, "the exemption of a new proxy", every=0.2)
    run(agent, "block", proxy.address, "--for", "1s")
    wait_until(lambda: is_served(proxy, agent), 20, "the expiry", every=0.2)
    assert proxy.address not in blocked(agent)


def test_blocks_outlast_restarts_and_reach_a_member_that_was_down(stage):
    cluster = stage.cluster(nodes=2, backends=1, clients=2)
    (first, second), (client, other) = cluster.agents, cluster.lan.clients

    def wait_for_balancer(agent: Agent, other_than=None):
        wait_until(lambda: agent.balancer not in (None, other_than) and agent.server_states() == {"b1": "up"}, 30, "the balancer")

    for address in (VIP, second.host.address):
        assert "cannot be blocked" in first.afloat("block", address).stderr
    run(first, "block", client.address, "--for", "1h")
    with invariant():
        assert not is_served(client, first) and not is_served(client, second)
    assert is_served(other, second)
    assert "no block of its own" in run(second, "unblock", VISITOR)

    # The client waits in the socket's queue while the next balancer starts.
    former = second.balancer
    os.kill(former, signal.SIGSTOP)
    waiting = Wire(client.connect(second.host.address, 80, timeout=30))
    waiting.send("GET / HTTP/1.1\r\nHost: h\r\n\r\n")
    os.kill(former, signal.SIGKILL)
    assert waiting.rest() == b""
    wait_for_balancer(second, other_than=former)

    second.stop()
    wait_until(lambda: "dead" in {member["state"] for member in first.query("members")}, 20, "the loss")
    assert "n2 is down" in run(first, "unblock", client.address) and "n2 is down" in run(first, "block", other.address)
    first.stop()
    wait_for_balancer(second.start())
    assert not is_served(client, second) and is_served(other, second)
    first.start()
    wait_until(lambda: is_served(client, second) and not is_served(other, second), 30, "the repair", every=0.2)
    assert blocked(first) == blocked(second) == [other.address]
