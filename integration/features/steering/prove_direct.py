"""The acceptance bars of direct mode, servers that are members, drains and restarts."""
# mypy: disable-error-code="untyped-decorator"

import contextlib
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from features.steering import scenes
from features.steering.scenes import Make, assert_kept, direct_flows, wait_for_spread
from lab import wait_until
from lab.routed import frozen
from lab.steered import DIRECT, SESSIONLESS, SOURCES4, close, lost, servers_of

SERVERS = [f"b{n}" for n in range(1, 7)]


@pytest.mark.parametrize("serve", ["holder", "all"])
def test_a_server_is_added_and_the_holder_dies(steered: Make, serve: str) -> None:
    lab = steered(servers=6, serve=serve, direct=SERVERS[:5], heartbeat="20ms")
    wait_for_spread(lab, set(lab.direct), DIRECT)
    tcp, udp = lab.flows(400, DIRECT), lab.flows(400, DIRECT, udp=True)
    lab.direct = SERVERS
    lab.reload()
    wait_for_spread(lab, set(SERVERS), DIRECT)
    assert_kept(tcp + udp, "server added")
    time.sleep(2)  # for the copies of the pins
    holder = lab.holder()
    began = time.monotonic()
    lab.cut_power(holder)
    assert_kept(tcp, "TCP after the holder's death")
    stall = time.monotonic() - began
    assert_kept(udp, "UDP after the holder's death")
    print(f"the longest stall was {1000 * stall:.0f} ms")
    assert stall <= 0.5


def test_fragments_and_single_datagrams_arrive(steered: Make) -> None:
    lab = steered(servers=6, serve="holder", direct=SERVERS)
    wait_for_spread(lab, set(SERVERS), DIRECT)
    flows = lab.flows(100, DIRECT, udp=True)
    for size in (1452, 1473, 4000, 20_000):
        assert_kept(flows, f"datagrams of {size} bytes", size)
    assert servers_of(lab.flows(1000, SESSIONLESS, udp=True)) == set(SERVERS)
    print("one query from each port, as in DNS: all 1000 got a response")
    for flow in lab.flows(2, SESSIONLESS, udp=True):
        reached = set()
        for size in (100, 4000) * 150:
            flow.channel.send(bytes(size))
            server, _, length = flow.channel.recv(200).decode().split()
            assert int(length) == size
            reached.add(server)
        print(f"one sender, as in syslog: all 300 datagrams from {flow.source} arrived, at {len(reached)} servers")
        assert reached == set(SERVERS)


@pytest.mark.parametrize("ipv6", [False, True])
def test_servers_that_are_members(steered: Make, ipv6: bool) -> None:
    lab = steered(serve="holder", direct=["n1", "n2", "n3", "n4", "b1"], ipv6_heartbeats=ipv6)
    wait_until(lambda: servers_of(lab.flows(100, DIRECT)) == set(lab.direct), 20, "connections on all servers")
    tcp, udp = lab.flows(200, DIRECT), lab.flows(200, DIRECT, udp=True)
    assert servers_of(udp) == ({"b1"} if ipv6 else set(lab.direct))
    assert all(flow.peer == flow.source for flow in tcp + udp)
    scenes.only_the_holder_claims_the_vip(lab, tcp)
    scenes.uploads_make_no_fragments(lab, tcp[:40])
    assert_kept(udp[:40], "fragments", size=4000)
    holder = lab.standbys()[0]
    lab.afloat("move", "web", holder.name)
    assert_kept(tcp + udp, "move")
    lab.cut_power(holder)
    for flows in (tcp, udp):
        assert_kept([flow for flow in flows if flow.server != holder.name], "the holder's death, apart from its own")


def test_a_drained_server_keeps_its_flows_and_gets_no_new_ones(steered: Make) -> None:
    lab = steered(servers=3, serve="holder", direct=SERVERS[:3])
    wait_for_spread(lab, set(lab.direct), DIRECT)
    flows = direct_flows(lab, 200)
    for state, serving in (("drain", {"b1", "b2"}), ("ready", {"b1", "b2", "b3"})):
        for pool in ("tcp4", "tcp6", "udp4", "udp6"):
            lab.afloat("server", f"{pool}/b3", state)
        wait_for_spread(lab, serving, DIRECT)
        flows += direct_flows(lab, 200)
        time.sleep(2)  # for the copies of the pins
        lab.afloat("move", "web", lab.standbys()[0].name)
        assert_kept(flows, f"{state}, then a move")


def test_a_nodes_drain_waits_for_its_direct_connections(steered: Make) -> None:
    lab = steered(serve="holder", direct=["n1", "n2", "n3", "n4"])
    agent = lab.standbys()[0]
    wait_until(lambda: servers_of(lab.flows(100, DIRECT)) == lab.names, 20, "connections on all servers")
    flows = lab.flows(100, DIRECT)
    with ThreadPoolExecutor() as pool:
        drain = pool.submit(lab.afloat, "drain", agent.name, "--deadline", "50s")
        wait_until(lambda: agent.name not in servers_of(lab.flows(100, DIRECT)), 20, "no new connections")
        time.sleep(10)
        assert not drain.done()
        assert_kept(flows, "drain")
        close(flows)
        began = time.monotonic()
        drain.result()
    print(f"the drain ended {time.monotonic() - began:.1f} s after the last connection")


def test_a_server_without_the_vip_is_reported(steered: Make) -> None:
    lab = steered(servers=2, serve="holder", direct=SERVERS[:2])
    wait_for_spread(lab, set(lab.direct), DIRECT)
    standby = lab.standbys()[0]

    def status() -> str:
        for source in SOURCES4[:20]:
            with contextlib.suppress(ConnectionError):
                close([lab.flow(source, DIRECT, timeout=0.2)])
        return str(standby.afloat("status").stdout)

    lab.lan["b2"].run("sysctl", "net.ipv4.icmp_echo_ignore_all=1")
    lab.lan["b2"].run("ip", "addr", "del", f"{lab.vips[0]}/32", "dev", "lo")
    wait_until(lambda: "cannot connect to tcp4/b2" in status(), 40, "the condition")
    text = status()
    assert "DEGRADED" in text and "afloat direct setup" in text
    lab.lan["b2"].run("ip", "addr", "add", f"{lab.vips[0]}/32", "dev", "lo", "scope", "host")
    wait_until(lambda: "afloat direct setup" not in status(), 40, "the end of the condition")


def test_a_hung_agent_loses_the_vip(steered: Make) -> None:
    lab = steered(servers=2, serve="holder", direct=SERVERS[:2])
    wait_for_spread(lab, set(lab.direct), DIRECT)
    flows = direct_flows(lab, 40)
    holder, standby = lab.holder(), lab.standbys()[0]
    with frozen([holder.pid]):
        wait_until(lambda: standby.holder() not in (None, holder.name), 20, "another holder")
        assert_kept(flows, "hung agent")
    lab.settle()


def test_a_holder_that_reaches_no_server_loses_the_vip(steered: Make) -> None:
    lab = steered(servers=2, serve="holder", direct=SERVERS[:2])
    wait_for_spread(lab, set(lab.direct), DIRECT)
    flows = direct_flows(lab, 40)
    holder, standby = lab.holder(), lab.standbys()[0]
    lab.lan.cut([holder.host], lab.lan.backends)
    wait_until(lambda: standby.holder() not in (None, holder.name), 40, "another holder")
    assert_kept(flows, "holder cut off from the servers")
    wait_until(lambda: "reaches no server" in standby.afloat("status").stdout, 10, "the condition")
    lab.lan.heal()
    lab.settle()


@pytest.mark.parametrize("members, servers", [(2, SERVERS[:3]), (3, ["n1", "n2", "n3"])])
def test_a_holder_that_was_cut_off_returns(steered: Make, members: int, servers: list[str]) -> None:
    lab = steered(members=members, servers=3, serve="holder", direct=servers)
    first, second = lab.agents[:2]  # the first has the highest rank
    lab.move(first)
    lab.lan.partition([first.host], [*lab.lan.nodes[1:], *lab.lan.backends, lab.router])
    wait_until(lambda: first.server_states("tcp4")[servers[-1]] == "down", 30, "failed checks")
    wait_until(lambda: second.holder() not in (None, first.name), 20, "another holder")
    time.sleep(2)  # for the checks of the other pools
    flows = direct_flows(lab, 40)
    lab.lan.heal()
    lab.holder()
    for _ in range(15):
        time.sleep(1)
        assert_kept(flows, "the return")
    lab.settle()


def test_a_draining_server_keeps_its_flows_after_one_failed_check(steered: Make) -> None:
    lab = steered(members=2, servers=2, serve="holder", direct=SERVERS[:2])
    wait_for_spread(lab, set(lab.direct), DIRECT)
    flows, server = direct_flows(lab, 40), lab.lan["b1"]
    lab.afloat("server", "udp4/b1", "drain")
    rule = f"ip saddr {lab.holder().host.address} udp dport {DIRECT} numgen inc mod 3 == 0 drop"
    server.run("nft", f"table ip lossy {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}")
    for _ in range(50):
        time.sleep(0.2)
        assert_kept(flows, "every third check fails")


def test_the_source_hash_the_fallback_pool_and_resets(steered: Make) -> None:
    lab = steered(servers=3, serve="holder", direct=SERVERS[:3])
    b1, b2, b3 = (f'{host.name}: "{host.address}:{DIRECT}"' for host in lab.lan.backends)
    text = lab.configuration().split("listeners:")[0] + f"""
listeners:
  app: {{bind: ["{lab.vips[0]}:{DIRECT}"], mode: direct, pool: main}}
pools:
  main: {{servers: {{{b1}, {b2}}}, balance: {{hash: source}}, on_down: reset, when_all_down: {{pool: spare}}}}
  spare: {{servers: {{{b3}}}}}
"""
    for agent in lab.agents:
        agent.write(text)
        lab.afloat("reload", on=agent)
    wait_until(lambda: len({lab.flow(SOURCES4[0], DIRECT).server for _ in range(20)}) == 1, 20, "one server for one client")
    first = lab.flow(SOURCES4[0], DIRECT)
    lab.lan.cut(lab.lan.backends[:2], lab.lan.nodes)  # only the checks fail
    wait_until(lambda: lost([first]), 30, "the reset")
    wait_until(lambda: set(lab.holder().server_states("main").values()) == {"down"}, 30, "the outage")
    wait_until(lambda: lab.flow(SOURCES4[0], DIRECT).server == "b3", 30, "the fallback")
    spare = lab.flow(SOURCES4[0], DIRECT)
    lab.lan.heal()
    wait_until(lambda: lab.flow(SOURCES4[0], DIRECT).server != "b3", 30, "the recovery")
    assert_kept([spare], "recovery")


@pytest.mark.parametrize("fallback", ["", ", when_all_down: {pool: next}"], ids=["removed", "replaced"])
def test_a_fallback_pool_serves_until_its_replacements_are_checked(steered: Make, fallback: str) -> None:
    lab = steered(members=2, servers=3, serve="holder", direct=SERVERS[:3])
    b1, b2, b3 = (f'{host.name}: "{host.address}:{DIRECT}"' for host in lab.lan.backends)

    def load(pools: str) -> None:
        binds = f'["{lab.vips[0]}:{DIRECT}"]'
        for agent in lab.agents:
            agent.write(lab.configuration().split("listeners:")[0] + f"listeners: {{app: {{bind: {binds}, mode: direct, pool: main}}}}\n"
                        + f"pools: {{{pools}}}\n")
            lab.afloat("reload", "--force", on=agent)

    lab.lan.cut(lab.lan.backends[:1], lab.lan.nodes)
    load(f"main: {{servers: {{{b1}}}, when_all_down: {{pool: spare}}}}, spare: {{servers: {{{b2}}}}}")
    wait_until(lambda: lab.holder().server_states("spare") == {"b2": "up"}, 30, "the fallback")
    wait_until(lambda: lab.holder().server_states("main") == {"b1": "down"}, 30, "the outage")
    time.sleep(1)
    with ThreadPoolExecutor(1) as pool:
        change = pool.submit(load, f"main: {{servers: {{{b3}}}{fallback}}}" + (f", next: {{servers: {{{b3}}}}}" if fallback else ""))
        # The timeout is below the first repetition of a SYN.
        wait_until(lambda: lab.flow(SOURCES4[0], DIRECT, timeout=0.9).server == "b3" and change.done(), 30, "the new server")
        change.result()


def test_restarts(steered: Make) -> None:
    lab = steered(servers=3, serve="holder", direct=SERVERS[:3])
    wait_for_spread(lab, set(lab.direct), DIRECT)
    flows = direct_flows(lab, 400)
    with lab.load(DIRECT):
        for agent in lab.agents:
            assert agent.stop() == 0
            assert_kept(flows, f"stop of {agent.name}")
            agent.start()
            lab.settle()
            lab.afloat("move", "web", agent.name)
            assert_kept(flows, f"move to the restarted {agent.name}")
