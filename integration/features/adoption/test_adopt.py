"""Agents take over from Debian's keepalived and give back, without systemd."""

import os
import signal
from pathlib import Path

import pytest

from support.keepalived_site import MAIL, WEB, WEB6, copies, instance, served, start_keepalived
from lab import wait_until
from lab.agent import keygen
from lab.measure import Traffic
from lab.pki import replace

HAPROXY = "listen web\n mode http\n bind *:80\n timeout client 1s\n timeout server 5s\n timeout connect 5s\n server b {}\n"
# This network has the address by which Afloat finds the default route. The members without it must keep their VIPs.
ROUTES = "virtual_routes {\n  203.0.113.0/24 via 192.0.2.1\n }"


def beside(stage, files, **options):
    cluster = stage.cluster(nodes=len(files), start=False, heartbeat="200ms", cluster={"adopt": "keepalived"}, **options)
    daemons = [start_keepalived(host, text) for host, text in zip(cluster.lan.nodes, files, strict=True)]
    wait_until(lambda: [host.name for host in cluster.lan.nodes if copies(host, WEB)] == ["n1"], what="keepalived's holder")
    return cluster, daemons


def adopt(agent, *options, status=0):
    done = agent.afloat("adopt", "keepalived", *options)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


def look(agent):
    return agent.query("adopt", "keepalived", "--check") or {}


def wait_until_ready(agent, *options):
    wait_until(lambda: agent.afloat("adopt", "keepalived", "--check", *options).returncode == 0, 30, "no obstacle", every=0.3)


def test_the_whole_way_from_keepalived_and_haproxy(stage):
    stranger = start_keepalived(stage.lan(nodes=1).nodes[0], instance(1, WEB, 100))
    cluster, daemons = beside(stage, [instance(1, f"{WEB}/24", priority) for priority in (200, 50)], backends=1)
    lan, (n1, n2) = cluster.lan, cluster.agents
    file = Path(n1.directory, "haproxy.cfg")
    file.write_text(HAPROXY.format(cluster.backends[0].address))
    proxies = [host.start("haproxy", "-f", str(file), log="haproxy.log") for host in lan.nodes]
    cluster.wait_for_service()
    with served(lan, {WEB: [n1.host]}), Traffic(lan.client, WEB, clients=4, rate=100) as traffic:
        n1.start()
        wait_until(lambda: n1.query("status"))
        assert "n2 is not reporting" in adopt(n1, "--force", status=2)
        n2.start()
        os.kill(wait_until(lambda: n1.elector), signal.SIGKILL)
        wait_until_ready(n2)
        assert look(n2)["vips"] == [{"name": "web", "keepalived": ["n1"], "afloat": "n1"}]
        wait_until(lambda: n2.query("status")["verdict"].lower() == "ok")
        assert "forever" in copies(n1.host, WEB)[0]
        n1.write(cluster.configuration(cluster={}))
        assert "cluster.adopt cannot be removed" in n1.afloat("reload").stderr
        print(adopt(n2))
        adopt(n1)
        assert traffic.lap()["failed"] == 0
    assert [daemon.poll() for daemon in daemons] == [0, 0]
    assert len(copies(n1.host, WEB)) == 1
    assert start_keepalived(n2.host, instance(1, WEB, 50)).wait(10) is not None
    for agent, proxy in zip(cluster.agents, proxies, strict=True):
        assert agent.afloat("drain", agent.name, "--detach").returncode == 0
        wait_until(lambda agent=agent: agent.query("vips")[0]["holder"] not in (agent.name, None), every=0.2)
        proxy.send_signal(signal.SIGUSR1)
        assert agent.afloat("drain", agent.name).returncode == 0
        proxy.terminate()
        wait_until(lambda agent=agent: agent.server_states() == {"b1": "up"}, every=0.2)
        assert agent.afloat("undrain", agent.name).returncode == 0
        cluster.give_time_to_settle()
    n2.write(cluster.configuration(cluster={}))
    assert n1.afloat("reload", "--all").returncode == 0
    cluster.wait_for_service()
    assert "is not configured to adopt" in adopt(n1, "--undo", status=2)
    assert stranger.poll() is None


def undo_with_open_listeners(stage, holder):
    """n1 is the VIP's home, and `holder` names the node that has the VIP when the undo begins."""
    cluster, _ = beside(stage, [instance(1, f"{WEB}/24", priority) for priority in (200, 50)], backends=1)
    n1, n2 = cluster.start().agents
    wait_until_ready(n2)
    assert "keepalived still manages" in n1.afloat("drain", "n1").stderr
    adopt(n2)
    wait_until(lambda: n1.server_states() == n2.server_states() == {"b1": "up"}, every=0.2)
    cluster.give_time_to_settle()
    # The VIP has gone to the node whose balancer served first, which may be either.
    if wait_until(cluster.agreed, what="an agreed holder").name != holder:
        assert n1.afloat("move", "web", holder).returncode == 0
        wait_until(lambda: cluster.agreed() is cluster[holder], what=f"the move to {holder}")
    with served(cluster.lan, {WEB: [n1.host] if holder == "n1" else [n2.host, n1.host]}):
        adopt(n2, "--undo")
    assert "vip_gained" not in Path(n2.log).read_text().split("to undo the adoption")[1]
    assert ("undoing the adoption moved it to n1" in str(n2.query("events"))) == (holder == "n2")


@pytest.mark.slow
def test_a_backup_with_open_listeners_takes_nothing_in_an_undoing(stage):
    undo_with_open_listeners(stage, holder="n1")


@pytest.mark.slow
@pytest.mark.quiet
def test_an_undoing_brings_the_vip_back_from_a_backup(stage):
    """The move is a real gap, which any stall of the successor prolongs."""
    undo_with_open_listeners(stage, holder="n2")


@pytest.mark.slow
@pytest.mark.quiet
def test_each_node_holds_some_and_gets_them_back(stage):
    files = [instance(1, WEB, first) + instance(2, f"{MAIL}/24", second, ROUTES) + instance(3, WEB6, second)
             for first, second in ((250, 100), (100, 250), (20, 20))]
    vips = [f"  mail: {{addresses: [{MAIL}/24], quorum: majority, lease: 1s, routes: [{{to: 203.0.113.0/24, via: 192.0.2.1}}]}}",
            f'  six: {{addresses: ["{WEB6}/64"]}}']
    cluster, _ = beside(stage, files, ipv6=True, vips=vips)
    n1, n2, n3 = cluster.start().agents
    wait_until_ready(n3)
    with served(cluster.lan, {WEB: [n1.host, n3.host, n1.host], MAIL: [n2.host], WEB6: [n2.host]}, exclusive=[MAIL]):
        adopt(n3)
        assert [len(copies(host, WEB)) for host in cluster.lan.nodes] == [1, 0, 0]
        assert [host.run("ip", "route").stdout.count("203.0.113.0/24") for host in cluster.lan.nodes] == [0, 1, 0]
        cluster.give_time_to_settle()
        assert n1.afloat("move", "web", "n3").returncode == 0
        print(adopt(n2, "--undo"))
        adopt(n1, "--undo")
        assert {node["keepalived"] for node in look(n1)["nodes"]} == {"running"}
        cluster.stop()
    for host, address in ((n1.host, WEB), (n2.host, MAIL), (n2.host, WEB6)):
        (line,) = copies(host, address)
        assert "eth0" in line and "valid_lft forever" in line


@pytest.mark.slow
def test_a_run_outlives_its_agent_and_a_failed_undoing_turns_back(stage):
    cluster, daemons = beside(stage, [instance(1, WEB, 200), instance(1, WEB, 50, "notify_stop /bin/true")])
    n1, n2 = cluster.start().agents
    wait_until_ready(n2, "--force")
    assert "notify_stop" in adopt(n2, status=2)
    with served(cluster.lan, {WEB: [n1.host]}):
        # The backup's daemon hangs, so the run stays in that step.
        daemons[1].send_signal(signal.SIGSTOP)
        n2.host.start(f"{n2.programs}/afloat", "adopt", "keepalived", "--force", "--socket", n2.socket, log="adopt.log")
        wait_until(lambda: look(n1)["phase"] == "stopping_backups")
        n2.kill()
        wait_until(lambda: "n2: its agent is not reporting" in n1.afloat("status").stdout)
        assert daemons[0].poll() is None
        daemons[1].send_signal(signal.SIGCONT)
        n2.start()
        wait_until(lambda: look(n1)["phase"] == "adopted", 30, every=0.3)
        Path(n1.directory, "keepalived.conf").unlink()
        wait_until_ready(n2, "--undo")
        assert "n1: keepalived was started but is not running" in adopt(n2, "--undo", status=1)
    assert n2.holder() == "n1" and len(copies(n1.host, WEB)) == 1


@pytest.mark.slow
def test_apply_ends_the_adoption_on_all_members(stage):
    cluster, _ = beside(stage, [instance(1, f"{WEB}/24", priority) for priority in (200, 50)], backends=1)
    key = keygen().encode()
    for agent in cluster.agents:
        agent.write(cluster.configuration(cluster={"adopt": "keepalived", "apply": "yes"}))
        replace(Path(agent.directory, "apply.key"), key, 0o600)
    n1, n2 = cluster.start().agents
    wait_until_ready(n2)
    text = cluster.configuration(cluster={"apply": "yes"})
    n2.write(text)
    assert "cluster.adopt cannot be removed" in n2.afloat("apply").stderr
    adopt(n2)
    cluster.wait_for_service()
    done = n2.afloat("apply", "--watch", "4s")
    assert done.returncode == 0, done.stdout + done.stderr
    assert Path(n1.directory, "afloat.yaml").read_text() == text
    assert "is not configured to adopt" in adopt(n1, "--undo", status=2)
    cluster.wait_for_service()
