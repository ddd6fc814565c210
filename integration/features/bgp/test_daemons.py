"""Faults of the routing daemon and its sessions move the VIP, and show in the status."""

import pytest

from features.bgp.scenes import condition, daemons, wait_for_ok, wait_for_service
from lab import wait_until


@pytest.mark.parametrize("daemon", daemons("bird"))
def test_only_a_node_with_a_daemon_and_sessions_holds_the_vip(routed, daemon):
    cluster = routed(daemon)
    network, (first, second, third) = cluster.lan, cluster.roles()

    def wait_for_eligible(*agents):
        names = {agent.name for agent in agents}
        wait_until(lambda: set(third.query("vips")[0]["eligible"]) == names, 30, f"only {names} being eligible", every=0.2)

    assert condition(third, "bgp_slow")["severity"] == "warning"
    network.set_sessions(second.host.sessions, enabled=False)
    cluster.daemons[third.name].kill()
    wait_for_eligible(first)
    for standby in (second, third):
        assert condition(first, "bgp_failing", standby.name)["severity"] == "degraded"
        assert first.afloat("move", "web", standby.name).returncode != 0
    assert {one["node"] for one in first.query("status")["bgp_sessions"] if one["established"]} == {first.name}
    assert cluster.announcer() is first

    network.set_sessions(second.host.sessions, enabled=True)
    # The loss of one family is enough, because the VIP has both.
    network.set_sessions([one for one in first.host.sessions if one.family == 6], enabled=False)
    network.wait_for_routes(second.host)
    wait_for_service(network)

    cluster.start_daemon(third)
    cluster.daemons[second.name].kill()
    network.wait_for_routes(third.host)
    wait_for_service(network)


@pytest.mark.slow
@pytest.mark.parametrize("daemon", daemons("frr"))
def test_daemons_that_do_not_export_are_an_outage_until_they_do(routed, daemon):
    cluster = routed(daemon, exports=False)
    observer = cluster.agents[0]
    assert condition(observer, "bgp_outage")["severity"] == "critical"
    reach = observer.query("vips")[0]["reach"]
    assert reach["kind"] == "bgp" and not reach["confirmed"] and not cluster.lan.routes()
    cluster.start_daemons()
    wait_for_service(cluster.lan)
    wait_until(lambda: observer.query("vips")[0]["reach"]["confirmed"], 30, "the confirmation", every=0.2)
    wait_for_ok(observer)
