"""A member's own programs reach a VIP with `serve: all` while its agent stops."""

import time
from concurrent.futures import ThreadPoolExecutor

from features.steering.scenes import Make
from lab import wait_until
from lab.routed import frozen
from lab.steered import PROXIED, Flow, close, lost


def test_a_stopping_member_sends_its_new_connections_to_the_others(steered: Make) -> None:
    lab = steered(members=3)
    agent = lab.standbys()[0]
    agent.write(lab.configuration().replace("threads: 1", "threads: 1, stop_timeout: 30s"))
    agent.stop()
    agent.start()
    lab.settle()

    def own_flow(address: str) -> Flow:
        channel = agent.host.connect(address, PROXIED)
        channel.sendall(b"\n")
        server, peer, _ = channel.recv(200).decode().split()
        return Flow(channel, "", server, peer, "")

    flows = [own_flow(address) for address in lab.vips] + lab.flows(30)
    with ThreadPoolExecutor(1) as pool:
        stop = pool.submit(agent.stop, timeout=60)
        wait_until(lambda: f":{PROXIED} " not in agent.host.run("ss", "-ltn").stdout, 20, "closed listeners")
        # This outlasts the first lifetime of the routes.
        for _ in range(10):
            close([own_flow(address) for address in lab.vips])
            assert not lost(flows)
            time.sleep(1)
        close(flows)
        stop.result()
    for family in ("-4", "-6"):
        assert "7076" not in agent.host.run("ip", family, "rule").stdout


def test_a_stopping_member_keeps_no_local_route_without_the_address(steered: Make) -> None:
    lab = steered(members=2)
    agent, address = lab.standbys()[0], lab.vips[0]
    flows = lab.flows(30)
    with ThreadPoolExecutor(1) as pool:
        stop = pool.submit(agent.stop)
        wait_until(lambda: "7076" in agent.host.run("ip", "rule").stdout, 20, "the detour")
        # This stretches the moment between the elector's end and the agent's.
        with frozen([agent.elector]):
            agent.host.run("ip", "address", "del", f"{address}/24", "dev", "eth0")
            time.sleep(1)
            routes = agent.host.run("ip", "route", "show", "table", "main", "type", "local").stdout
        close(flows)
        stop.result()
    assert address not in routes
