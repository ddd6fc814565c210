"""Direct flows survive a voter's return or restart, a server's new address or lost label, and a failover under load."""
# mypy: disable-error-code="untyped-decorator"

import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from features.steering.scenes import Make, assert_kept, direct_flows, wait_for_spread
from lab import wait_until
from lab.agent import Agent
from lab.steered import DIRECT, SOURCES4, Flow, Steered, lost, servers_of
from lab.zone import Server, succeeded

# Arguments: the VIP, flows a second, and seconds. Each datagram is a new flow.
FLOOD = f"""
import socket, sys, time
rate, began = int(sys.argv[2]), time.monotonic()
count = rate * int(sys.argv[3])
for n in range(count):
    with socket.socket(type=socket.SOCK_DGRAM) as one:
        one.bind((f"198.51.100.{{200 + n % 50}}", 2000 + n // 50))
        one.sendto(b"x", (sys.argv[1], {DIRECT}))
    if n % 100 == 0:
        time.sleep(max(0, began + n / rate - time.monotonic()))
print(round(count / (time.monotonic() - began)), "new flows a second")
"""


def use_servers(lab: Steered, servers: object, agents: list[Agent]) -> None:
    bind = f"{lab.vips[0]}:{DIRECT}"
    listeners = {"app": {"bind": [bind, f"{bind}/udp"], "mode": "direct", "pool": "main", "session": "10m"}}
    pools = {"main": {"servers": servers, "check": "tcp"}}
    for agent in agents:
        agent.write(f"{lab.configuration().split('listeners:')[0]}listeners: {json.dumps(listeners)}\npools: {json.dumps(pools)}\n")
        lab.afloat("reload", on=agent)
    lab.settle()
    time.sleep(1)  # for the tables


def ipv4_flows(lab: Steered) -> list[Flow]:
    return [lab.flow(source, DIRECT, udp) for source in SOURCES4[:40] for udp in (False, True)]


def restart_each_and_move_there(lab: Steered, flows: list[Flow]) -> None:
    for agent in lab.agents:
        assert agent.stop() == 0
        agent.start()
        lab.move(agent)
        assert_kept(flows, f"move to the restarted {agent.name}")


@pytest.mark.parametrize("holder, cut", [(0, 0), (1, 1), (1, 0)])
def test_one_of_two_voters_returns(steered: Make, holder: int, cut: int) -> None:
    lab = steered(members=2, serve="holder", direct=["n1", "n2"])
    lab.move(lab.agents[holder])
    lab.lan.partition([lab.lan.nodes[cut]], [lab.lan.nodes[1 - cut], *lab.lan.backends, lab.router])
    time.sleep(6)  # for the checks to fail
    flows = direct_flows(lab, 40)
    time.sleep(1)  # for a scan
    lab.lan.heal()
    assert lab.holder() is lab.agents[1 - cut]
    assert_kept(flows, "the return")
    lab.move(lab.agents[cut])
    assert_kept(flows, "the move back")


def test_a_voter_that_is_a_server_restarts(steered: Make) -> None:
    lab = steered(members=2, serve="holder", direct=["n1", "n2"])
    wait_for_spread(lab, lab.names, DIRECT)
    tcp, udp = lab.flows(40, DIRECT), lab.flows(40, DIRECT, udp=True)
    holder, standby = lab.holder(), lab.standbys()[0]
    for agent, other in ((standby, holder), (holder, standby)):
        assert agent.stop() == 0
        began = time.monotonic()
        time.sleep(1)
        assert other.name in other.query("vips")[0]["eligible"]
        with ThreadPoolExecutor() as pool:
            stalled = pool.submit(lost, tcp, timeout=30)
            lost([flow for flow in udp if flow.server == agent.name], timeout=0.1)
            agent.start()
            assert not stalled.result()
        print(f"with a pause of 1 s, connections stalled for {time.monotonic() - began:.1f} s")
        lab.settle()
        assert_kept(tcp + udp, f"restart of {agent.name}")


def test_servers_are_listed_by_other_addresses(steered: Make) -> None:
    lab = steered(members=2, servers=2, serve="holder", direct=["b1", "b2"])
    use_servers(lab, {host.name: f"{host.address}:{DIRECT}" for host in lab.lan.backends}, lab.agents)
    flows = ipv4_flows(lab)
    for agent, other in (lab.agents, lab.agents[::-1]):
        lab.move(agent)
        use_servers(lab, {host.name: f"[{host.address6}]:{DIRECT}" for host in lab.lan.backends}, [agent])
        assert_kept(flows, f"reload of {agent.name}")
        flows += ipv4_flows(lab)
        time.sleep(2)  # for the copies of the pins
        lab.move(other)
        assert_kept(flows, f"move to {other.name}")
    restart_each_and_move_there(lab, flows)


def test_a_server_without_its_label_outlasts_restarts(steered: Make) -> None:
    lab = steered(members=2, servers=2, serve="holder", direct=["b1", "b2"])
    for node in lab.lan.nodes:
        node.run("nft", "delete table inet lab")
    invitation = json.loads(succeeded(lab.agents[0].afloat("invite", "--label", "app", "--json")))
    time.sleep(2)  # for the servers' port
    for host in lab.lan.backends:
        server = Server(host)
        succeeded(server.join([",".join(invitation["core"]), invitation["invitation"]]))
        server.start()
    use_servers(lab, {"members": {"label": "app"}, "port": DIRECT}, lab.agents)
    flows = ipv4_flows(lab)
    assert servers_of(flows) == {"b1", "b2"}
    lab.afloat("label", "b1", "--remove", "app")
    wait_until(lambda: all(agent.server_states("main")["b1"] == "drain" for agent in lab.agents), 20, "the drain")
    restart_each_and_move_there(lab, flows)
    time.sleep(12)  # until only the pins keep the server
    assert_kept(flows, "later")
    assert servers_of(ipv4_flows(lab)) == {"b2"}
    lab.afloat("server", "main/b1", "maint")
    wait_until(lambda: all("b1" not in agent.server_states("main") for agent in lab.agents), 30, "the removal")


def test_contradicted_flows_survive_a_failover_under_load(steered: Make) -> None:
    lab = steered(members=2, servers=2, serve="holder", direct=["b1", "b2"])
    wait_for_spread(lab, set(lab.direct), DIRECT)
    holder = lab.holder()
    print(lab.client.run("/usr/bin/python3", "-c", FLOOD, lab.vips[0], "10000", "6").stdout)
    flows = ipv4_flows(lab)
    for pool in ("tcp4", "udp4"):
        lab.afloat("server", f"{pool}/b1", "drain")
    time.sleep(3)  # a longer lag is reported
    lab.cut_power(holder)
    lab.holder()
    assert_kept(flows, "the holder's death")


def test_a_lasting_lag_is_reported(steered: Make) -> None:
    lab = steered(members=2, servers=2, serve="holder", direct=["b1", "b2"])
    standby = lab.standbys()[0]
    flood = lab.client.start("/usr/bin/python3", "-c", FLOOD, lab.vips[0], "15000", "90", log="flood.log")
    wait_until(lambda: "cannot copy" in standby.afloat("status").stdout, 80, "the warning", every=1)
    flood.terminate()
    wait_until(lambda: "cannot copy" not in standby.afloat("status").stdout, 90, "the end of the warning", every=1)
