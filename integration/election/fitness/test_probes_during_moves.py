"""A probe that is under way during a move may reach its own node, which says nothing about the firewall."""

import time

import pytest

from lab.steered import PROXIED, Steered

ONLY_CLIENTS = f"""table inet tight {{ chain input {{
  type filter hook input priority -1
  iifname eth0 ip saddr 192.0.2.0/24 tcp dport {PROXIED} drop
  iifname eth0 ip6 saddr 2001:db8::/64 tcp dport {PROXIED} drop
}}
}}
"""


@pytest.mark.slow
def test_moves_behind_a_firewall_that_admits_only_clients_leave_the_status_ok(request):
    lab = Steered(members=3, serve="holder")
    request.node.clusters = [lab.cluster]
    try:
        lab.up()
        for node in lab.lan.nodes:
            node.run("nft", "-f", "-", input=ONLY_CLIENTS)
        lab.start()
        for agent in lab.agents * 4:
            lab.move(agent)
            time.sleep(1.3)
        time.sleep(20)
        lab.afloat("status")
    finally:
        lab.down()
