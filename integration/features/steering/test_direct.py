"""The main promises of direct mode, on one cluster. prove_direct.py has the other cases."""

import time

import pytest

from features.steering import scenes
from lab import wait_until
from lab.steered import DIRECT, SESSIONLESS, close


def test_servers_see_the_client_and_flows_outlive_a_new_server_and_the_holder(steered):
    lab = steered(members=3, servers=3, serve="holder", direct=["b1", "b2"], heartbeat="200ms")
    scenes.wait_for_spread(lab, {"b1", "b2"}, DIRECT)
    tcp, udp = lab.flows(100, DIRECT), lab.flows(100, DIRECT, udp=True)
    assert all(flow.peer == flow.source for flow in tcp + udp)
    scenes.assert_kept(udp[:20], "fragments", size=4000)
    close(lab.flows(20, SESSIONLESS, udp=True))
    wait_until(lambda: ("sessionless6", 10) in {(one["name"], one["requests"]) for one in lab.holder().query("listeners")},
               10, "the count of datagrams")
    scenes.only_the_holder_claims_the_vip(lab, tcp)

    with lab.load(DIRECT):
        lab.direct.append("b3")
        lab.reload()
        scenes.wait_for_spread(lab, {"b1", "b2", "b3"}, DIRECT)
    scenes.assert_kept(tcp + udp, "server added")

    time.sleep(3)  # for the copies of the pins
    lab.cut_power(lab.holder())
    scenes.assert_kept(tcp, "TCP after the holder's death")
    scenes.assert_kept(udp, "UDP after the holder's death")


@pytest.mark.slow
def test_a_voter_that_fails_a_requirement_gets_no_new_flows(steered):
    lab = steered(members=3, serve="holder", direct=["n1", "n2", "n3"], heartbeat="200ms")
    for host in lab.lan.nodes:
        host.run("sh", "-ec", "ip link add uplink up type veth peer name far; ip link set far up")
    lab.cluster.parts["vip_options"] = {"addresses": f'["{lab.vips[0]}/24", "{lab.vips[1]}/64"]', "requires": "[{interface: uplink}]"}
    lab.reload()
    for state, servers in (("down", {"n1", "n3"}), ("up", {"n1", "n2", "n3"})):
        lab.lan["n2"].run("ip", "link", "set", "uplink", state)
        scenes.wait_for_spread(lab, servers, DIRECT)
