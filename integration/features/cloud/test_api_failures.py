"""A failing API moves no VIP in vain, and the status names the cause."""

import pytest

from features.cloud.scenes import PREFER, condition, fetch, gains, roles, wait_for_ok
from lab import wait_until
from lab.agent import keygen
from lab.cloud import STRANGER
from lab.zone import succeeded


@pytest.mark.slow
def test_a_wrong_token_shows_everywhere_and_moves_nothing(in_cloud):
    cluster = in_cloud("digitalocean", vip_options=PREFER, heartbeat="300ms")
    holder, standby, _ = roles(cluster)
    before = gains(cluster)
    cluster.save("cloud.token", "expired-token-0123456789\n")
    for agent in cluster.agents:
        assert "unauthorized" in condition(standby, "cloud_failing", f"{agent.name} cannot move VIP web")["message"]
    wait_until(lambda: holder.query("vips")[0]["eligible"] == [holder.name], 20, "ineligible standbys", every=0.2)
    assert holder.afloat("move", "web", standby.name).returncode == 1
    assert fetch(cluster) == "ok"
    cluster.save("cloud.token", cluster.cloud.token)
    wait_for_ok(standby)
    assert gains(cluster) == before


@pytest.mark.slow
def test_a_holder_that_may_not_write_gives_way(in_cloud):
    cluster = in_cloud("aws", "private_ip", vip_options=PREFER, heartbeat="300ms")
    holder, second, third = roles(cluster)
    cluster.cloud.read_only.add(second.name)
    cluster.lan.pull_cable(holder.host)
    assert cluster.wait_for_cloud(other_than=holder) is third and fetch(cluster) == "ok"
    condition(third, "cloud_failing", f"run afloat reload on {second.name}")
    cluster.cloud.read_only.clear()
    succeeded(second.afloat("reload"))
    wait_until(lambda: second.name in third.query("vips")[0]["eligible"], 20, "its eligibility", every=0.2)


@pytest.mark.slow
def test_a_service_leaves_a_leader_that_cannot_fetch_its_vip(in_cloud):
    hooks = "{check: /bin/true, promote: /bin/true, demote: /bin/true, demote_timeout: 1s}"
    cluster = in_cloud("aws", "route_tables", heartbeat="200ms", extra=["services:", f"  jobs: {{run: {hooks}, lease: 1s, vip: web}}"])
    leader = cluster.wait_for_cloud()
    wait_for_ok(leader)
    denied = next(agent for agent in cluster.agents if agent is not leader)
    cluster.cloud.read_only.add(denied.name)
    wait_until(lambda: "is not complete" in leader.afloat("move", "jobs", denied.name, timeout=120).stderr, 30, "the move", every=1)
    holder = cluster.wait_for_cloud(other_than=denied)
    wait_until(lambda: holder.query("vips")[0]["reach"]["confirmed"], 30, "the confirmation", every=0.2)
    assert "would lose its clients" in holder.afloat("move", "jobs", denied.name).stderr and fetch(cluster) == "ok"


@pytest.mark.slow
def test_the_survivor_of_two_moves_the_route_tables_that_still_exist(in_cloud):
    cluster = in_cloud("aws", "route_tables", nodes=2, start=False, vip_options={"reach": "{route_tables: [rtb-0dead, rtb-0a1]}"})
    holder = cluster.start().wait_for_cloud()
    condition(holder, "cloud_failing", "rtb-0dead")
    cluster.lan.pull_cable(holder.host)
    cluster.wait_for_cloud(other_than=holder)


@pytest.mark.slow
def test_apply_takes_another_machines_address_only_by_force(in_cloud):
    cluster = in_cloud("hetzner", nodes=1, start=False, cluster={"apply": "yes"})
    cluster.save("apply.key", keygen())
    cloud, other, (agent,) = cluster.cloud, "203.0.113.21", roles(cluster.start())
    agent.write(cluster.configuration().replace("vips:\n", f"vips:\n  more: {{addresses: [{other}/32], reach: public_ip}}\n"))
    assert "is not a floating IP" in agent.afloat("apply").stderr
    cloud.add(other)
    cloud.point(STRANGER, other)
    assert "4700 (not a member)" in agent.afloat("apply").stderr and cloud.target(other) == STRANGER
    succeeded(agent.afloat("apply", "--force", "--watch", "0s"))
    wait_until(lambda: cloud.target(other) == agent.name, 30, "the move")


@pytest.mark.slow
def test_a_drain_cancels_itself_if_only_the_drained_node_can_serve(in_cloud):
    cluster = in_cloud("hetzner", vip_options={"quorum": "majority", "lease": "1s"}, heartbeat="200ms")
    holder, *standbys = roles(cluster)
    cluster.cloud.read_only.update(agent.name for agent in standbys)
    assert holder.afloat("drain", timeout=90).returncode != 0
    assert cluster.wait_for_cloud() is holder and fetch(cluster) == "ok"
    assert "is cancelled, because the new holder" in holder.afloat("events").stdout


@pytest.mark.slow
def test_a_standby_finds_that_the_holders_machine_drops_routed_traffic(in_cloud):
    cluster = in_cloud("aws", "route_tables", nodes=2, heartbeat="300ms")
    holder, standby = roles(cluster)
    cluster.cloud.checking_destination.add(holder.name)
    # The reload only brings its next check forward.
    succeeded(standby.afloat("reload"))
    assert cluster.wait_for_cloud(other_than=holder) is standby
