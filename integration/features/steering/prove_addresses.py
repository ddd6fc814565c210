"""Members with a changed address, or with several."""

import time
from pathlib import Path
from typing import Any

import pytest

from features.steering.scenes import Make, assert_kept, wait_for_spread
from lab import wait_until
from lab.agent import keygen
from lab.steered import close, ready_members


@pytest.mark.parametrize("is_forced", [False, True])  # type: ignore[untyped-decorator]
def test_a_member_changes_to_the_second_address_of_its_interface(steered: Make, is_forced: bool) -> None:
    lab = steered(members=3)
    lab.write_key("apply.key", keygen())
    lab.cluster.parts["cluster"] = {"apply": "yes"}
    lab.reload()
    first, moved, _ = lab.agents
    lab.move(first)
    moved.host.run("ip", "address", "add", "192.0.2.222/24", "dev", "eth0")
    flows = lab.flows(60)
    Path(first.configuration).write_text(lab.configuration().replace(moved.host.address, "192.0.2.222"))

    def assert_refused(*options: str) -> None:
        done = first.afloat("apply", *options)
        assert done.returncode != 0 and f"afloat drain {moved.name}" in done.stderr, done

    assert_refused()
    if not is_forced:
        lab.afloat("drain", moved.name, "--detach")
        lab.settle(without=[moved])
        assert_refused("--watch", "0")
        assert_kept(flows, "refused changes")
        close([flow for flow in flows if flow.member == moved.name])
        lab.afloat("drain", moved.name)
    lab.afloat("apply", "--watch", "0", *["--force"] * is_forced)
    moved.stop()
    moved.start()
    if not is_forced:
        wait_until(lambda: first.afloat("undrain", moved.name).returncode == 0, 20, "the end of the drain")
    lab.settle()
    wait_for_spread(lab, lab.names)
    flows = [flow for flow in flows if flow.member != moved.name] + lab.flows(60)
    lab.move(moved)
    assert_kept(flows, "a move to the changed member")
    close([flow for flow in flows if flow.member == first.name])
    with lab.load():
        first.stop()
        first.start()
        lab.settle()
    assert_kept([flow for flow in flows if flow.member != first.name], "another member's restart")


@pytest.mark.parametrize("fault", ["pull_cable", "silence"])  # type: ignore[untyped-decorator]
def test_commands_work_without_the_first_network(stage: Any, fault: str) -> None:
    cluster = stage.cluster(second=True, heartbeat="100ms", interface="[eth1, eth0]", vip_options={"interface": "eth0"},
                            member=lambda node: f"{{address: [{node.second_address}, {node.address}]}}")
    first, cut, last = cluster.agents
    wait_until(lambda: all(agent.afloat("status").returncode == 0 for agent in cluster.agents), 20, "a healthy cluster")
    getattr(cluster.lan, fault)(cut.host, second=True)
    wait_until(lambda: cut.host.run("ss", "-Htn", "src", cut.host.address).stdout.count(":7076") == 2, 30, "two new connections")
    wait_until(lambda: first.afloat("move", "web", cut.name).returncode == 0, 10, "a move")
    done = last.afloat("drain", cut.name)
    assert done.returncode == 0 and cut.holder() != cut.name, done


@pytest.mark.parametrize("serve", ["holder", "all"])  # type: ignore[untyped-decorator]
def test_a_vip_leaves_a_silent_link_but_not_a_silent_network(stage: Any, serve: str) -> None:
    listeners = 'listeners: {web: {bind: ["*:80"], routes: [{match: {path: /}, respond: {body: hello}}]}}\n'
    cluster = stage.cluster(second=True, heartbeat="100ms", interface="[eth1, eth0]", vip_options={"interface": "eth0", "serve": serve},
                            member=lambda node: f"{{address: [{node.second_address}, {node.address}]}}", start=False)
    for agent in cluster.agents:
        agent.write(cluster.configuration() + listeners)
    cluster.start()
    wait_until(lambda: all(agent.afloat("status").returncode == 0 for agent in cluster.agents), 20, "a healthy cluster")
    holder = next(agent for agent in cluster.agents if agent.holder() == agent.name)
    for second in (True, False):
        for node in cluster.lan.nodes:
            cluster.lan.silence(node, second=second)
        time.sleep(6)
        assert holder.holder() == holder.name
        assert serve != "all" or len(ready_members(holder)) == 3
        for node in cluster.lan.nodes:
            cluster.lan.restore(node, second=second)
        time.sleep(2)
    cluster.lan.silence(holder.host)
    wait_until(lambda: holder.holder() not in (None, holder.name), 10, "another holder")


def test_the_servers_show_which_of_two_members_is_cut_off(stage: Any) -> None:
    cluster = stage.cluster(nodes=2, second=True, heartbeat="100ms", interface="[eth0, eth1]", start=False,
                            member=lambda node: f"{{address: [{node.address}, {node.second_address}]}}")
    host = cluster.lan.client
    balancing = f'listeners: {{web: {{bind: ["*:80"], pool: app}}}}\npools: {{app: {{servers: {{b1: "{host.address}:80"}}}}}}\n'
    with host.socket() as server:
        server.bind((host.address, 80))
        server.listen(500)
        for agent in cluster.agents:
            agent.write(cluster.configuration() + balancing)
        cluster.start()
        wait_until(lambda: all(agent.afloat("status").returncode == 0 for agent in cluster.agents), 20, "a healthy cluster")
        holder = cluster.wait_for_holder()
        cluster.lan.silence(holder.host)
        wait_until(lambda: holder.holder() not in (None, holder.name), 20, "another holder")
