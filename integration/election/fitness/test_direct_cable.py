"""A pair sends its heartbeats over a link of their own, and serves the VIP on the LAN."""

import time

import pytest

from lab import wait_until
from lab.steered import cut_power


def pair(stage):
    cluster = stage.cluster(nodes=2, second=True, heartbeat="100ms", interface="eth1", member=lambda node: node.second_address,
                            vip_options={"interface": "eth0"})
    holder = wait_until(cluster.agreed, 10, "agreement")
    return cluster, holder, next(agent for agent in cluster.agents if agent is not holder)


def is_served_by(cluster, agent):
    client = cluster.lan.client
    return (cluster.holders() == [agent] and client.run("ping", "-c1", "-W1", cluster.vip, check=False).returncode == 0
            and client.neighbour(cluster.vip) == agent.host.mac())


def pull(cluster, *agents):
    for agent in agents:
        cluster.lan.pull_cable(agent.host, second=True)
        # As systemd-networkd does. The kernel then refuses the heartbeats.
        agent.host.run("ip", "addr", "flush", "dev", "eth1")


@pytest.mark.slow
def test_one_member_serves_without_the_cable_and_the_other_takes_over(stage):
    cluster, *agents = pair(stage)
    pull(cluster, *reversed(agents))
    time.sleep(6)
    holder, standby = sorted(agents, key=lambda agent: not agent.host.has(cluster.vip))
    assert is_served_by(cluster, holder)
    assert not any(agent.afloat("status").returncode == 0 for agent in agents)
    cut_power(holder)
    wait_until(lambda: is_served_by(cluster, standby), 15, "the takeover", every=0.2)


def test_a_vip_that_both_members_serve_keeps_one_holder_and_survives_its_power_cut(stage):
    cluster = stage.cluster(nodes=2, backends=1, start=False, second=True, heartbeat="100ms", interface="eth1",
                            member=lambda node: node.second_address, vip_options={"interface": "eth0", "serve": "all"})
    cluster.start()
    client = cluster.lan.client

    def serves(agent):
        return (client.run("curl", "-sfm1", f"http://{cluster.vip}/", check=False).returncode == 0
                and client.neighbour(cluster.vip) == agent.host.mac())

    wait_until(lambda: any(map(serves, cluster.agents)) and all(agent.holder() for agent in cluster.agents), 20, "a holder", every=0.2)
    pull(cluster, *cluster.agents)
    time.sleep(6)
    holder, standby = sorted(cluster.agents, key=lambda agent: agent.holder() != agent.name)
    assert serves(holder) and standby.holder() != standby.name
    cut_power(holder)
    wait_until(lambda: serves(standby), 15, "the takeover", every=0.2)


def test_a_holder_without_carrier_yields_to_a_member_that_has_one(stage):
    cluster, holder, standby = pair(stage)
    time.sleep(1)
    pull(cluster, holder)
    wait_until(lambda: is_served_by(cluster, standby), 10, "the takeover", every=0.2)
    time.sleep(6)
    assert is_served_by(cluster, standby)


@pytest.mark.slow
def test_two_holders_become_one_when_the_lan_joins_them_again(stage):
    cluster, holder, standby = pair(stage)
    pull(cluster, standby, holder)
    cluster.lan.partition([holder.host], [standby.host])
    wait_until(lambda: len(cluster.holders()) == 2, 15, "a holder on each side", every=0.2)
    cluster.lan.heal()
    wait_until(lambda: any(is_served_by(cluster, agent) for agent in cluster.agents), 25, "one holder", every=0.2)
