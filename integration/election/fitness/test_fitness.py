"""Members compare their checks, and tell the operator. The judge's cells cover the clients' side of each fault."""

import time
from pathlib import Path

import pytest

from lab import wait_until
from lab.zone import ask, refused, succeeded
from support.alert_receivers import Webhook


def conditions(agent):
    return {(one["code"], one["subject"]) for one in ask(agent, "status")["conditions"]}


def checks(agent, grade):
    return {one["node"]: one[grade] for one in ask(agent, "vips")[0].get("checks", [])}


def behind_a_gateway(stage, paths):
    cluster = stage.cluster(nodes=2, heartbeat="100ms", cluster={"paths": paths}, vip_options={"prefer": "[n1]", "failback": "at_once"})
    for agent in cluster.agents:
        agent.host.run("ip", "route", "add", "default", "via", cluster.lan.client.address)
    wait_until(lambda: cluster.agreed() is cluster["n1"], 20, "the VIP on n1")
    if paths != "off":
        wait_until(lambda: sum({"link", "route", "gateway"} <= set(one) for one in checks(cluster["n1"], "good").values()) == 2, 30,
                   "good checks", every=0.3)
    return cluster, cluster["n1"], cluster["n2"]


@pytest.mark.slow
def test_a_member_that_starts_with_a_fault_gets_no_failback(stage):
    cluster, first, second = behind_a_gateway(stage, "act")
    first.stop()
    cluster.wait_for_holder(other_than=first)
    losses = sum(event["kind"] == "vip_lost" for event in ask(second, "events"))
    first.host.run("ip", "route", "replace", "default", "via", cluster.lan.client.address.rpartition(".")[0] + ".249")
    first.start()
    wait_until(lambda: "gateway" in checks(second, "bad").get("n1", []), 30, "the fault", every=0.3)
    assert sum(event["kind"] == "vip_lost" for event in ask(second, "events")) == losses


def test_a_holder_without_its_route_hands_over_and_is_remembered(stage):
    cluster, first, second = behind_a_gateway(stage, "act")
    # One unreachable network is no missing default route.
    second.host.run("ip", "route", "add", "unreachable", "203.0.113.0/24")
    first.host.run("ip", "route", "del", "default")
    wait_until(lambda: cluster.agreed() is second, 30, "the move", every=0.3)
    assert ("path_failing", "node/n1") in conditions(second)
    table = [line.split() for line in second.afloat("explain", "vip", "web").stdout.splitlines()[2:5]]
    assert [(row[0], row[-1]) for row in table] == [("MEMBER", "ROUTE"), ("n1", "bad"), ("n2", "good")]
    for command in (["drain"], ["move", "web", "n1"]):
        assert "has no IPv4 default route" in refused(second.afloat(*command))
    first.host.run("ip", "route", "add", "default", "via", cluster.lan.client.address)
    wait_until(lambda: "route" in checks(second, "good")["n1"], 30, "the repair", every=0.3)
    assert ("fault_remembered", "node/n1") in conditions(second) and cluster.agreed() is second
    succeeded(second.afloat("move", "web", "n1"))
    wait_until(lambda: ("fault_remembered", "node/n1") not in conditions(second), 5, "the end of the warning")


@pytest.mark.slow
@pytest.mark.parametrize("paths, struck", [("act", ["n1", "n2"]), ("report", ["n1"])])
def test_a_shared_or_only_reported_fault_moves_nothing(stage, paths, struck):
    cluster, first, second = behind_a_gateway(stage, paths)
    cluster.lan.cut([cluster.lan.client], [cluster.lan[name] for name in struck])
    wait_until(lambda: {("path_failing", f"node/{name}") for name in struck} <= conditions(second), 30, "the fault", every=0.3)
    time.sleep(1)
    assert "vip_lost" not in [event["kind"] for event in first.query("events")]


@pytest.mark.slow
def test_the_last_survivor_serves_local_clients_without_its_gateway(stage):
    cluster, first, second = behind_a_gateway(stage, "act")
    second.stop()
    cluster.lan.silence(cluster.lan.client)
    time.sleep(5)
    with pytest.raises(ConnectionRefusedError):
        second.host.connect(cluster.vip, 9, timeout=10)
    assert first.holder() == "n1"


@pytest.mark.slow
def test_no_echo_is_sent_with_paths_off(stage):
    cluster, _, _ = behind_a_gateway(stage, "off")
    time.sleep(4)
    names, counts = (line.split() for line in cluster.lan.client.run("grep", "^Icmp:", "/proc/net/snmp").stdout.splitlines())
    assert counts[names.index("InEchos")] == "0"


@pytest.mark.slow
def test_a_requirement_that_all_fail_raises_an_alert_and_prevents_no_failover(stage):
    cluster = stage.cluster(nodes=2, heartbeat="100ms", start=False)
    receiver = Webhook(cluster.lan.client)
    for agent in cluster.agents:
        Path(agent.directory, "alive").touch()
        requires = f"[{{file: {agent.directory}/missing}}, {{file: {agent.directory}/alive}}]"
        agent.write(cluster.configuration(vip_options={"requires": requires}, extra=[f'alerts: [{{webhook: "{receiver.url}"}}]']))
    holder = cluster.start().wait_for_holder()
    Path(holder.directory, "alive").unlink()
    other = cluster.wait_for_holder(other_than=holder)
    # Only the agent itself can see this one.
    for key in Path(holder.configuration).parent.glob("*.key"):
        key.chmod(0o640)
    wait_until(lambda: ("member_problem", f"node/{holder.name}") in conditions(other), 40, "the other member's condition", every=0.5)
    wanted = {("degraded", subject, "firing") for subject in ("vip/web/vip_holder_ineligible", f"node/{holder.name}/start_would_fail")}
    wait_until(lambda: wanted <= set(receiver.events()), 60, "the alerts", every=0.5)


@pytest.mark.slow
def test_a_failing_holder_beside_a_drained_standby_is_critical(stage):
    _, first, second = behind_a_gateway(stage, "act")
    succeeded(second.afloat("drain"))
    first.host.run("ip", "route", "del", "default")
    wait_until(lambda: ask(second, "status")["verdict"] == "CRITICAL", 30, "the verdict", every=0.3)
    assert "undrain" in second.afloat("status").stdout


@pytest.mark.slow
def test_a_drain_takes_no_service_to_a_member_without_a_route(stage):
    hooks = "check: /bin/true, promote: /bin/true, demote: /bin/true"
    cluster = stage.cluster(heartbeat="100ms", cluster={"profile": "vm"},
                            extra=[f"services: {{job: {{run: {{{hooks}}}, vip: web, prefer: [n1, n2, n3]}}}}"])
    first, second, third = cluster.agents
    wait_until(lambda: first.holder() == "n1" or not first.afloat("move", "job", "n1").returncode, 30, "the service on n1", every=1)

    def add_route(agent, lacking):
        def is_known():
            bad = {node for node, names in checks(first, "bad").items() if "route" in names}
            return bad == lacking and "route" in checks(first, "good")[agent.name]

        agent.host.run("ip", "route", "add", "default", "via", cluster.lan.client.address)
        wait_until(is_known, 30, "the grades", every=0.3)

    add_route(first, {"n2", "n3"})
    assert "has no IPv4 default route" in refused(first.afloat("drain"))
    add_route(third, {"n2"})
    time.sleep(2)
    terms = [event["kind"] for event in second.query("events")].count("vip_gained")
    succeeded(first.afloat("drain"))
    wait_until(lambda: cluster.agreed() is third, 20, "the service on n3")
    assert [event["kind"] for event in second.query("events")].count("vip_gained") == terms
