"""A drain waits for connections that the balancer does not serve, and `undrain --rebalance` brings the VIPs back."""

import json
import socket

import pytest

from lab import wait_until

TRANSLATE = """table ip published {{
  chain arriving {{ type nat hook prerouting priority dstnat; ip daddr {vip} tcp dport 8080 dnat to {server}; }}
  chain leaving {{ type nat hook postrouting priority srcnat; ct status dnat masquerade; }}
}}
"""


@pytest.mark.slow
@pytest.mark.parametrize("way, words", [("program", "of another program"), ("nat", "forwarded by the kernel")])
def test_a_drain_names_such_a_connection_and_waits_for_it(stage, way, words):
    cluster = stage.cluster(nodes=2, clients=2, heartbeat="100ms", vip_options={"prefer": "[n1, n2]"})
    holder, (client, container) = cluster["n1"], cluster.lan.clients
    # n2 gets the VIP if it starts sooner.
    wait_until(lambda: holder.afloat("move", "web", "n1") and cluster.agreed() is holder, 15, "the VIP on n1", every=0.3)
    serving = holder.host if way == "program" else container
    if way == "nat":
        for host in cluster.lan.nodes:
            host.run("sysctl", "-qw", "net.ipv4.ip_forward=1")
            host.run("nft", "-f", "-", input=TRANSLATE.format(vip=cluster.vip, server=container.address))
    with serving.socket() as listener:
        listener.bind(("0.0.0.0", 8080))
        listener.listen()
        with client.connect(cluster.vip, 8080, timeout=5) as near, listener.accept()[0] as far:
            done = holder.afloat("drain", "--deadline", "4s")
            assert done.returncode == 4 and f"{cluster.vip}:8080" in done.stdout and words in done.stdout, done
            near.sendall(b"still")
            far.settimeout(5)
            assert far.recv(5, socket.MSG_WAITALL) == b"still"
            if way == "nat":
                listener.settimeout(5)
                with client.connect(cluster.vip, 8080, timeout=5) as new, listener.accept()[0] as end:
                    new.sendall(b"new")
                    assert end.recv(3) == b"new", "the successor serves it"
                assert holder.afloat("undrain", "--rebalance").returncode == 0 and holder.holder() == holder.name
                near.sendall(b"back")
                assert far.recv(4) == b"back"
                assert holder.afloat("drain", "--detach").returncode == 0
    wait_until(lambda: holder.query("status")["drains"][0]["phase"] == "drained", 15, "the end of the drain", every=0.2)


def test_rebalance_moves_the_vips_that_prefer_the_node(stage):
    cluster = stage.cluster(heartbeat="100ms", vip_options={"prefer": "[n1, n2, n3]"})
    for name, moved in (("n1", ["web"]), ("n3", None)):
        assert cluster["n2"].afloat("drain", name).returncode == 0
        done = cluster["n2"].afloat("undrain", name, "--rebalance", "--json")
        assert done.returncode == 0 and json.loads(done.stdout).get("moved") == moved, done
        assert cluster.wait_for_holder() is cluster["n1"]
    assert [one["cause"] for one in cluster["n2"].query("events") if one["kind"] == "move_done"] == ["a rebalance moved it to n1"]
    assert {one["cause"] for one in cluster["n1"].query("events") if "operator" in one["cause"]} <= {
        "moved by an operator", "asked by an operator"}
