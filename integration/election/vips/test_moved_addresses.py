"""Reloads that give an address to another VIP."""

import time

from lab import wait_until


def test_two_held_vips_swap_their_addresses_without_losing_one(stage):
    other = "192.0.2.101"
    cluster = stage.cluster(nodes=1, vips=[f"  more: {{addresses: [{other}/24]}}"])
    agent = cluster.agents[0]
    wait_until(lambda: agent.host.has(other), 10, "both VIPs")
    swapped = [f"  more: {{addresses: [{cluster.vip}/24]}}"]
    agent.write(cluster.configuration(vip_options={"addresses": f"[{other}/24]"}, vips=swapped))
    assert agent.afloat("reload").returncode == 0
    assert agent.host.has(cluster.vip) and agent.host.has(other)
    assert not [event for event in agent.query("events") if "added again" in event["cause"]]


def test_clients_follow_addresses_that_two_holders_swap(stage):
    def parts(web, more):
        return {"vip_options": {"addresses": f"[{web}/24]", "prefer": "[n1]", "failback": "at_once"},
                "vips": [f"  more: {{addresses: [{more}/24], prefer: [n2], failback: at_once}}"]}

    def reaches(address):
        return cluster.lan.client.run("ping", "-c", "1", "-i", "0.1", "-w", "5", address, check=False).returncode == 0

    one, two = "192.0.2.100", "192.0.2.101"
    cluster = stage.cluster(nodes=2, **parts(one, two))
    wait_until(lambda: [cluster["n1"].holder(vip) for vip in ("web", "more")] == ["n1", "n2"], 20, "two holders")
    # The announcements of the start must be over.
    time.sleep(3)
    assert reaches(one) and reaches(two)
    for agent in cluster.agents:
        agent.write(cluster.configuration(**parts(two, one)))
    assert cluster["n1"].afloat("reload", "--all").returncode == 0
    assert reaches(one) and reaches(two)
