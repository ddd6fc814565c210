"""Connections behind DNAT, such as a container's published ports, have no socket at the VIP and still survive moves."""
# mypy: disable-error-code="untyped-decorator"

import time

import pytest

from features.steering.scenes import Make
from lab import wait_until
from lab.measure import TOOLS
from lab.steered import DIRECT, SESSIONLESS, close, lost

PUBLISHED, REDIRECTED = 8001, 8002


@pytest.mark.parametrize("network,serve", [("bridged", "all"), ("bird", "all"), ("bird", "holder")])
def test_translated_connections_survive_moves(steered: Make, network: str, serve: str) -> None:
    lab = steered(network, members=3, serve=serve)
    server = lab.lan.backends[0]
    for node in lab.lan.nodes:
        node.run("sysctl", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
        node.start("/usr/bin/python3", f"{TOOLS}/echo.py", node.name, str(SESSIONLESS))
        wait_until(lambda node=node: f":{SESSIONLESS} " in node.run("ss", "-ltn").stdout, 30, "a listening server")
        node.run("nft", "-f", "-", input=f"""table inet lab {{
          chain forward {{ ct status dnat accept; }}
          chain before {{
            type nat hook prerouting priority -100;
            tcp dport {PUBLISHED} dnat ip to {server.address}:{DIRECT}
            tcp dport {PUBLISHED} dnat ip6 to [{server.address6}]:{DIRECT}
            tcp dport {REDIRECTED} redirect to :{SESSIONLESS}
          }}
          chain after {{ type nat hook postrouting priority 100; ct status dnat masquerade; }}
        }}""")
    flows = []
    for agent in lab.standbys():
        flows += lab.flows(20, PUBLISHED) + lab.flows(20, REDIRECTED)
        lab.move(agent)
        lab.settle()
        assert not lost(flows)
    # This outlasts the first deadline of a previous holder.
    time.sleep(10)
    assert not lost(flows)
    if serve == "all":
        # Another member resets these connections, so this member's kernel goes on tracking them.
        agent = lab.standbys()[0]
        agent.stop()
        lab.settle()
        close(flows)
        time.sleep(3)
        lab.start_agent(agent)
        lab.settle()
        lab.afloat("drain", "--deadline", "20s", on=agent)
