"""With `when_split: majority` no fault gives two active sites. `ActiveWatch` samples name servers, health paths and applications."""

import contextlib
import http.client
import itertools
import os
import random
import signal
import socket
import time
from pathlib import Path

import pytest

from lab import invariant, wait_until
from lab.signals import pause
from lab.site_watch import ActiveWatch
from lab.site_web import PORT
from lab.sites import CHECK, SiteLab

# Longer than a lease and the pause after it, so that a wrong move has had its time.
HOLD = 1.8


def both_ways(*pairs):
    return [pair for one, other in pairs for pair in ((one, other), (other, one))]


@pytest.fixture(scope="module")
def standing():
    listeners = {"raw": {"bind": ["*:7000"], "mode": "tcp", "pool": "app"},
                 "cached": {"bind": ["*:81"], "routes": [{"pool": "app", "cache": True}]}}
    with SiteLab(when_split="majority", changes={"listeners": listeners}) as made:
        # A stand-in and a switch's target lead to the same application, so a client that escapes the fence by them is seen.
        for site in made.sites:
            same = {"servers": {"s1": site.application.address}, "check": CHECK}
            site.changes = {"pools": {"app": {"when_all_down": {"pool": "spare"}}, "spare": same, "green": same}}
        yield made.start()


@pytest.fixture
def lab(standing):
    standing.heal()
    return standing.start()


@contextlib.contextmanager
def never_two(lab):
    with ActiveWatch(lab) as watch:
        wait_until(lambda: {claim.way for claim in watch.claims} == {"answer", "health", "application"}, 10, "a sample of each kind")
        try:
            yield watch
        finally:
            with invariant():
                assert not watch.overlap()


def wait_for_only(watch, *names, timeout=15):
    """Until just these sites have been active for half a second."""
    time.sleep(0.5)
    wait_until(lambda: watch.active(time.monotonic() - 0.5) == set(names), timeout, f"only {names} being active", 0.05)


def is_out(site):
    pages = [site.fetch(inside=True, port=port).status for port in (80, 7000)]
    return (site.says(inside=True), site.health(inside=True), *pages) == ("SERVFAIL", 503, 503, 0)


def test_the_inactive_site_names_the_active_one_and_forwards_to_it(lab):
    assert [(site.says(), site.health(), site.fetch().site) for site in lab.sites] == [("berlin", 200, "berlin"), ("berlin", 503, "berlin")]
    assert lab.helsinki.fetch(port=7000).site == "berlin"
    assert lab.helsinki.fetch(headers={"Afloat-Forwarded-By": "berlin"}).status == 503
    assert lab.helsinki.fetch(port=81, headers={"Afloat-Forwarded-By": "berlin"}).status == 503
    shown = lab.witness.agent.query("dns")
    assert (shown["site"], shown["names"], [site["state"] for site in shown["sites"]]) == ("witness", [], ["heard", "heard", "here"])


HARMLESS = {
    "between the sites": both_ways(("berlin", "helsinki")),
    "from berlin to helsinki": [("berlin", "helsinki")],
    "from helsinki to berlin": [("helsinki", "berlin")],
    "berlin and the witness": both_ways(("berlin", "witness")),
    "round the witness": both_ways(("berlin", "witness"), ("helsinki", "witness")),
    "round helsinki": both_ways(("berlin", "helsinki"), ("helsinki", "witness")),
}


@pytest.mark.parametrize("cut", HARMLESS)
def test_the_active_site_stays_while_it_has_a_second_voter(lab, cut):
    with never_two(lab) as watch:
        lab.block(HARMLESS[cut])
        time.sleep(HOLD)
        assert (lab.berlin.says(), lab.berlin.health(), lab.berlin.fetch().site) == ("berlin", 200, "berlin")
        lab.heal()
        time.sleep(0.3)
    assert watch.active() == {"berlin"}


@pytest.mark.parametrize("cut", ["both ways", "outwards", "inwards"])
def test_the_name_leaves_a_site_without_a_second_voter(lab, cut):
    outwards, inwards = [("berlin", "helsinki"), ("berlin", "witness")], [("helsinki", "berlin"), ("witness", "berlin")]
    with never_two(lab) as watch:
        lab.block({"both ways": outwards + inwards, "outwards": outwards, "inwards": inwards}[cut])
        wait_for_only(watch, "helsinki")
        if cut != "outwards":
            wait_until(lambda: is_out(lab.berlin), 10, "berlin's refusal")
        lab.heal()
        wait_for_only(watch, "berlin")


def test_no_site_is_active_when_nobody_hears_anybody(lab):
    def status_on(connection):
        connection.request("GET", "/")
        with connection.getresponse() as answer:
            answer.read()
            return answer.status

    with never_two(lab) as watch, contextlib.closing(http.client.HTTPConnection("www.example.com")) as old:
        old.auto_open, old.sock = False, lab.client.connect(lab.berlin.address, 80)
        assert status_on(old) == 200
        lab.block(itertools.permutations(["berlin", "helsinki", "witness"], 2))
        wait_for_only(watch)
        wait_until(lambda: all(map(is_out, lab.sites)), 10, "the refusal of both")
        assert status_on(old) == 503
        lab.heal()
        wait_for_only(watch, "berlin")


def test_a_failed_application_moves_the_name_also_across_a_cut(lab):
    with never_two(lab) as watch:
        lab.cut_between("berlin", "helsinki")
        lab.berlin.application.stop()
        wait_for_only(watch, "helsinki")
        lab.berlin.application.start()
        lab.heal()
        wait_for_only(watch, "berlin")


def test_the_balancer_of_a_frozen_agent_gives_up_in_time(lab):
    with never_two(lab) as watch:
        pause(lab.berlin.agent.pid)
        try:
            wait_for_only(watch, "helsinki")
            assert lab.berlin.health() == 503 and lab.berlin.fetch().site != "berlin"
            # The woken agent finds old grants in its socket, and gets no new ones.
            lab.isolate("berlin")
        finally:
            os.kill(lab.berlin.agent.pid, signal.SIGCONT)
        woken = time.monotonic()
        time.sleep(1)
        assert watch.active(woken) == {"helsinki"}
        lab.heal()
        wait_for_only(watch, "berlin")


@pytest.mark.parametrize("route", ["app", "green"], ids=["as configured", "switched"])
def test_a_stalled_balancer_serves_no_request_of_its_backlog_after_the_lease(lab, route, request):
    request.addfinalizer(lambda: lab.berlin.agent.afloat("switch", "web/default", "app"))
    assert lab.berlin.agent.afloat("switch", "web/default", route).returncode == 0
    balancer = lab.berlin.agent.balancer
    waiting = [http.client.HTTPConnection("www.example.com") for _ in range(5)]
    for connection in waiting:
        connection.sock = lab.client.connect(lab.berlin.address, 80)
        connection.request("GET", "/")
        assert b"berlin" in connection.getresponse().read()
    pause(balancer)
    try:
        lab.cut_between("berlin", "helsinki", "witness")
        lab.wait_for("helsinki", at=[lab.helsinki])
        for connection in waiting:
            connection.request("GET", "/")
    finally:
        os.kill(balancer, signal.SIGCONT)
    for connection in waiting:
        with contextlib.closing(connection):
            assert connection.getresponse().status == 503


def test_a_request_is_not_sent_again_after_the_lease(sites):
    lab = sites(when_split="majority", changes={"pools": {"app": {"check": {"every": "60s", "timeout": "10s"}}}}).start()
    lab.berlin.application.stop()
    with lab.berlin.inside.socket() as server, lab.client.connect(lab.berlin.address, 80, 10) as client:
        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        server.bind((lab.berlin.inside.address, PORT))
        server.listen()
        server.settimeout(5)
        client.sendall(b"GET / HTTP/1.1\r\nHost: www.example.com\r\n\r\n")
        with server.accept()[0] as kept:
            assert kept.recv(4096).startswith(b"GET / ")
            kept.sendall(b"HTTP/1.1 204 No Content\r\n\r\n")
            assert client.recv(4096).startswith(b"HTTP/1.1 204")
            client.sendall(b"GET /late HTTP/1.1\r\nHost: www.example.com\r\n\r\n")
            assert kept.recv(4096).startswith(b"GET /late ")
            lab.cut_between("berlin", "helsinki", "witness")
            lab.wait_for("helsinki", at=[lab.helsinki])
        assert client.recv(4096).startswith(b"HTTP/1.1 502")


@pytest.mark.slow
def test_clients_that_wait_for_a_new_balancer_are_served_under_the_lease(sites):
    lab = sites(when_split="majority", changes={"dns": {"dead_after": "4s"}}).start()
    victim = lab.berlin.agent.balancer
    pause(victim)
    with contextlib.closing(http.client.HTTPConnection("www.example.com")) as waiting:
        waiting.sock = lab.client.connect(lab.berlin.address, 80, 10)
        waiting.request("GET", "/")
        os.kill(victim, signal.SIGKILL)
        assert b'"site": "berlin"' in waiting.getresponse().read()


def test_a_reload_that_renames_the_only_name_of_a_pool_is_refused(lab, request):
    request.addfinalizer(lab.berlin.write)
    agent = lab.berlin.agent
    agent.write(Path(agent.configuration).read_text().replace("www:", "web:"))
    refused = agent.afloat("reload")
    assert refused.returncode != 0 and "contains both names" in refused.stdout + refused.stderr


def test_a_renaming_in_two_steps_moves_nothing(sites):
    lab = sites(when_split="majority", names={"www": {"failback": "never"}}).start()
    lab.berlin.application.stop()
    lab.wait_for("helsinki")
    lab.berlin.application.start()
    lab.wait_until_fit()
    web = lab.settings["dns"]["names"]["www"]
    for names in ({"web": web}, {"web": web, "www": None}):
        for site in lab.sites:
            site.changes = {"dns": {"names": names}}
            site.reload()
            time.sleep(1)
    time.sleep(HOLD)
    assert [site.says("web") for site in lab.sites] == ["helsinki", "helsinki"]


def test_cuts_that_keep_changing(lab):
    chance, links = random.Random(20), list(itertools.permutations(["berlin", "helsinki", "witness"], 2))
    with never_two(lab) as watch:
        for _ in range(10):
            lab.block([link for link in links if chance.random() < (0.6 if "berlin" in link else 0.1)], replace=True)
            time.sleep(chance.uniform(0.2, 1.4))
        lab.heal()
        wait_for_only(watch, "berlin")


def test_a_restarted_witness_does_not_vote_against_its_old_promise(lab):
    with never_two(lab) as watch:
        lab.cut_between("berlin", "helsinki")
        time.sleep(HOLD)
        lab.witness.agent.kill()
        lab.cut_between("berlin", "witness")
        restarted = time.monotonic()
        lab.witness.start()
        wait_for_only(watch, "helsinki")
        assert min(claim.ended for claim in watch.claims if claim.site == "helsinki") - restarted >= 5
        lab.heal()
        wait_for_only(watch, "berlin")


def test_a_killed_site_loses_the_name_and_gets_it_back(lab):
    with never_two(lab) as watch:
        lab.berlin.kill()
        wait_for_only(watch, "helsinki")
        assert lab.helsinki.says() == "helsinki"
        lab.berlin.revive()
        wait_for_only(watch, "berlin")


def test_a_cluster_is_one_voter_through_moves_of_its_vip_and_three_sites_need_no_witness(sites):
    lab = sites({"berlin": 3, "helsinki": 1, "lisbon": 1}, when_split="majority").start()
    with never_two(lab) as watch:
        first = lab.berlin.holder()
        lab.cut_between("berlin", "helsinki")
        # The old holder keeps its way to the other sites, and loses only its cluster.
        lab.partition([first.host], [host for host in lab.berlin.hosts if host is not first.host])
        wait_until(lambda: lab.berlin.holder() not in (None, first), 10, "the move of the VIP")
        time.sleep(HOLD)
        lab.heal()
        wait_for_only(watch, "berlin")
        lab.isolate("berlin")
        wait_for_only(watch, "helsinki")
        lab.wait_for("helsinki", at=lab.sites[1:])
        second = lab.berlin.holder()
        moved = time.monotonic()
        lab.pull_cable(second.host)
        wait_until(lambda: any(host.has(lab.berlin.address) for host in lab.berlin.hosts if host is not second.host), 10, "the move")
        time.sleep(1)
        assert watch.active(moved) == {"helsinki"}
        lab.plug_cable(second.host)
        lab.heal()
        wait_for_only(watch, "berlin")
