"""Afloat takes a VIP over from Debian's keepalived and gives it back, also when machines fail."""

import http.client
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from guides import old_pair
from guides.clients import VIP, no_request_fails, wait_for_servers
from guides.guide import FILE, Guide, configure, shell
from guides.old_pair import HEARTBEAT, SERVERS, unit_state, wait_for_holder
from guides.page import Page
from guides.test_migrate import replace_haproxy
from guides.world import DOCS, copy, settle
from lab import wait_until
from support import ROOT

PAGE = "guides/adopt.md"
GONE, BACK = ["masked", "inactive"], ["enabled", "active"]


def watching_pair(world, guide):
    """The agents have the sample file that refers to the guide."""
    n1, n2 = old_pair.boot_with_samples(world, "n1", "n2")
    for node in (n1, n2):
        old_pair.close_idle_connections_gently(node)
    old_pair.start(world, n1, n2)
    n1.path(FILE).write_text((ROOT / "cluster/adopt.yaml").read_text())
    guide.set("adopt: keepalived", n1, under="cluster")
    configure(n1, "cluster", HEARTBEAT)
    configure(n1, "pools.app", "servers: {b1: 192.0.2.51:8080, b2: 192.0.2.52:8080}")
    shell(n1, "umask 077; afloat keygen > /etc/afloat/cluster.key")
    for file in (FILE, "/etc/afloat/cluster.key"):
        copy(file, n1, n2)
    for node in (n1, n2):
        shell(node, "systemctl enable --now afloat")
    settle(n1, n2)
    wait_until(lambda: "obstacle" not in guide.run("--check", n2, status=[0, 2]), 60, "no obstacle", every=0.5)
    guide.compare("web  n1  n1", guide.run("--check", n1))
    return n1, n2


def responder(connection):
    connection.request("GET", "/")
    return connection.getresponse().read().decode().strip()


def test_the_way_to_afloat_and_back(world, guide):
    n1, n2 = watching_pair(world, guide)
    client, migration = world.client, Guide(Page(DOCS / "guides/migrate.md"), world.machines)
    with no_request_fails(client):
        with closing(http.client.HTTPConnection(VIP)) as connection:
            connection.auto_open, connection.sock = 0, client.connect(VIP, 80)
            assert responder(connection) in SERVERS
            for node in (n2, n1):
                guide.run("afloat adopt keepalived", node)
            assert responder(connection) in SERVERS
        assert n1.host.has(VIP) and [unit_state(node, "keepalived") for node in (n1, n2)] == [GONE] * 2

        for node in (n1, n2):
            settle(n1, n2)
            replace_haproxy(migration, client, node)
        settle(n1, n2)

        for node in (n1, n2):
            guide.run("systemctl enable --now haproxy", node)
        guide.run("--undo", n2)
        wait_for_holder(n1, n2)
        for node in (n1, n2):
            shell(node, "systemctl disable --now afloat")
            assert unit_state(node, "keepalived") == BACK
        wait_for_servers(client, SERVERS)

    n1.cut_power()
    wait_for_holder(n2, n1)
    wait_for_servers(client, SERVERS)


def test_a_machine_fails_during_the_adoption_and_the_former_holder_before_the_undo(world, guide):
    n1, n2 = watching_pair(world, guide)
    with no_request_fails(world.client), ThreadPoolExecutor() as threads:
        first = threads.submit(lambda: guide.run("afloat adopt keepalived", n1))
        wait_until(lambda: "only watches" not in guide.run("--check", n1), 60, "the start of the adoption", every=0.1)
        n2.cut_power()
        wait_until(lambda: "n2 is dead" in n1.run("afloat", "status", check=False).stdout, 60, "the loss of n2", every=0.3)
        guide.run("afloat adopt keepalived", n1, adding=guide.phrase("--force"))
        first.result()
        n2.boot()
        wait_until(lambda: unit_state(n2, "keepalived") == GONE, 60, "the end of keepalived on n2", every=0.5)
        settle(n1, n2)

    n1.cut_power()
    wait_for_holder(n2, n1)
    wait_for_servers(world.client, SERVERS)
    with no_request_fails(world.client):
        to_n2 = guide.phrase("--to n2")
        assert "n1 is not reporting" in guide.run("--undo", n2, adding=to_n2, status=[2])
        configure(n2, "cluster", f"members: {{n2: {n2.host.address}}}")
        configure(n2, "vips.web", "prefer: [n2]")
        guide.run("afloat reload", n2)
        guide.run("--undo", n2, adding=to_n2)
        shell(n2, "systemctl disable --now afloat")
        assert unit_state(n2, "keepalived") == BACK
        wait_for_servers(world.client, SERVERS)
