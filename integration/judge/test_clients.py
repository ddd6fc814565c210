"""Clients' handshakes judge a member where its rules and its peers' probes see nothing."""

import contextlib
import time

import pytest

from judge import reports, web
from judge.network import filtering, ip
from judge.scene import NETWORKS, Scene
from judge.setups import DualStack, Quorum
from judge.traits import Trait
from lab import wait_until
from support.floods import forge_syns


class Published(Scene):
    """Each node forwards the port by NAT, as to a container."""

    traits, size = Trait.NONE, 2

    def start_application(self):
        server = self.lan.backends[0]
        web.serve(server, self.downloads_end)
        for host in self.lan.nodes:
            host.run("sysctl", "net.ipv4.ip_forward=1")
            host.run("nft",
                     f"table ip nat {{ chain in {{ type nat hook prerouting priority -100; tcp dport 80 dnat to {server.address}; }};"
                     " chain out { type nat hook postrouting priority 100; ct status dnat masquerade; }; }")


class WithoutGate(Scene):
    size = 2

    def start_cluster(self):
        self.cluster = self.make_cluster()
        self.nodes = self.cluster.agents
        for node in self.nodes:
            node.start("setpriv", "--bounding-set=-bpf,-sys_admin", "--inh-caps=-bpf,-sys_admin")
        wait_until(self.is_ok, 60, "the status OK", every=0.5)
        self.move_to(self.nodes[0])


class Reporting(Scene):
    size = 2

    def parts(self):
        return super().parts() | {"cluster": {"profile": "vm", "paths": "report"}}


@contextlib.contextmanager
def running(kind):
    scene = kind()
    with scene.cleanup:
        scene.build_network()
        scene.start()
        wait_until(lambda: all("clients" in one["good"] for one in scene.nodes[0].query("vips")[0]["checks"]), 30, "known clients",
                   every=0.5)
        yield scene


def losing_replies(scene, nodes, family=4):
    rules = [f"iifname {node.name} {'ip' if family == 4 else 'ip6'} daddr {NETWORKS[family]} drop" for node in nodes]
    return filtering(scene.lan.switch, "bridge", "forward", rules)


def wait_for_critical(scene, words):
    wait_until(lambda: all(words in str(node.query("status")) for node in scene.nodes), 60, "the condition", every=0.5)
    assert reports.status(scene.nodes[-1]) == "CRITICAL node_cannot_serve"


@pytest.mark.slow
@pytest.mark.parametrize("kind, family", [(DualStack, 6), (Published, 4), (WithoutGate, 4)])
def test_a_holder_whose_replies_are_lost_hands_over(kind, family):
    with running(kind) as scene, losing_replies(scene, scene.nodes[:1], family):
        wait_until(lambda: scene.holders() == scene.nodes[1:2], 60, "the move", every=0.5)
        began = time.monotonic()
        wait_until(lambda: scene.clients.clean_for(began) > 2, 20, "service", every=0.5)
        address = "[" * (family == 6) + scene.vips[family]
        assert f"handshakes of clients behind its router fail at {address}" in str(scene.nodes[0].query("events"))


@pytest.mark.slow
@pytest.mark.parametrize("verdict", ["drop", "reject with tcp reset"])
def test_a_holder_that_admits_only_syns_hands_over(verdict):
    with running(Scene) as scene:
        scene.nodes[0].host.run(
            "nft", "table inet wall { chain raw { type filter hook prerouting priority raw; tcp dport 80 notrack; };"
            " chain in { type filter hook input priority 0; ct state established accept; tcp flags syn accept;"
            f" tcp dport 80 {verdict}; }}; }}")
        wait_until(lambda: scene.holders() == scene.nodes[1:2], 60, "the move", every=0.5)
        assert "handshakes of clients behind its router fail" in str(scene.nodes[0].query("events"))


@pytest.mark.slow
def test_a_shared_fault_moves_the_vip_once_and_is_critical_until_its_repair():
    with running(Scene) as scene:
        moves = scene.moves()
        with losing_replies(scene, scene.nodes):
            wait_for_critical(scene, "have failed on another member too")
            time.sleep(3)
        wait_until(scene.is_ok, 20, "the status OK", every=0.5)
        assert scene.moves() == moves + 1


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Quorum, Reporting])
def test_clients_alone_only_raise_the_alarm_where_a_move_would_reset_them_or_is_forbidden(kind):
    with running(kind) as scene, losing_replies(scene, scene.nodes[:1]):
        wait_for_critical(scene, "n1 cannot serve clients: handshakes")
        time.sleep(2)
        assert scene.holders() == scene.nodes[:1]


@pytest.mark.slow
def test_a_flood_moves_nothing_and_a_bridge_in_the_clients_network_does():
    with running(Scene) as scene:
        moves = scene.moves()
        forge_syns(scene.router, "203.0.113", scene.vip, scene.port, seconds=10, rate=3000)
        assert scene.moves() == moves and scene.is_ok()
        ip(scene.nodes[0].host, "link add docker0 up type bridge", "addr add 203.0.113.1/24 dev docker0")
        wait_until(lambda: scene.holders() == scene.nodes[1:2], 60, "the move", every=0.5)
