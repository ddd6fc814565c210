"""Drains of servers from anywhere, their shares, and the pools that follow drains and silence."""

import itertools
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import wait_until
from lab.zone import QUICK_CHECK, ask, pool, refused, succeeded, wait_for_words

STATIC = f'{{servers: {{one: "203.0.113.1:8080", two: "203.0.113.2:8080"}}, check: {QUICK_CHECK}}}'
ZONE = {"pools": {"app": pool(), "unchecked": pool(check="none"), "static": STATIC}, "cluster": {"max_draining": "{app: 40%}"}}


@pytest.fixture(scope="module")
def five(core):
    return core.add(5)


@pytest.fixture
def servers(five, zone):
    zone.wait_until_serving(server.name for server in five)
    yield five
    for drain in ask(zone["n1"], "drains"):
        succeeded(zone["n1"].afloat("undrain", drain["node"]))


@pytest.mark.parametrize("place", ["n1", pytest.param("n2", marks=pytest.mark.slow), pytest.param("n3", marks=pytest.mark.slow), "s1"])
def test_a_drained_server_gets_no_request_of_any_pool_and_no_client_notices(zone, servers, place):
    with zone.traffic(80) as checked, zone.traffic(81) as unchecked, zone.traffic(82) as static:
        loads = (checked, unchecked, static)
        succeeded(zone[place].afloat("drain", "s1", "--reason", "a new disk"))
        assert [load.lap()["failed"] for load in loads] == [0, 0, 0]
        zone.wait_for_state("s1", "drained")
        for agent in (zone["n2"], servers[0]):
            (drain,) = agent.query("status")["drains"]
            assert drain["reason"] == "a new disk" and drain["by"].endswith(f"@{place}")
        zone.wait_for_answers(servers[1:])
        for lap in [load.lap() for load in loads]:
            assert lap["requests"] and not lap["failed"] and not lap["servers"].get("s1"), lap
        succeeded(zone[place].afloat("undrain", "s1"))
        zone.wait_for_answers(servers)
        zone.wait_for_answers(servers[:2], port=82)
        assert [load.stop()["failed"] for load in loads] == [0, 0, 0]


def test_a_server_cannot_rewrite_an_operators_drain_and_is_told_whose_it_lifts(zone, servers):
    succeeded(zone["n1"].afloat("drain", "s2", "--reason", "hw-broken", "--detach"))
    words = succeeded(zone["s2"].afloat("drain", "--until-reboot", "--reason", "kernel", "--detach"))
    assert "@n1 (hw-broken) was not changed" in words
    (drain,) = ask(zone["n1"], "drains")
    assert (drain["reason"], drain["until_reboot"]) == ("hw-broken", False)
    assert "@n1 (hw-broken)" in succeeded(zone["s2"].afloat("undrain"))
    for reason in ("first", "second"):
        succeeded(zone["s2"].afloat("drain", "--reason", reason, "--detach"))
    assert ask(zone["n1"], "drains")[0]["reason"] == "second"
    assert "ends the drain" not in succeeded(zone["s2"].afloat("undrain"))


def test_a_share_limits_drains_and_only_the_core_overrides_it(zone, servers):
    for name in ("s4", "s5"):
        succeeded(zone["n1"].afloat("drain", name, "--detach"))
    words = refused(zone["n2"].afloat("drain", "s3"))
    assert "2 of 5" in words and "40%" in words and "s4" in words
    words = refused(zone["s3"].afloat("drain", "s3"))
    assert "40%" in words and "s4" not in words
    assert "core member" in refused(zone["s3"].afloat("drain", "s3", "--force", "--yes"))
    succeeded(zone["n2"].afloat("drain", "s3", "--force", "--yes", "--detach"))
    # The core has a limit of its own.
    succeeded(zone["n2"].afloat("drain", "n3", "--check"))


def test_of_simultaneous_drains_on_two_members_one_gets_the_last_place(zone, servers):
    succeeded(zone["n1"].afloat("drain", "s5", "--detach"))
    for _ in range(3):
        with ThreadPoolExecutor() as threads:
            done = list(threads.map(lambda member, name: zone[member].afloat("drain", name, "--detach"), ["n2", "n3"], ["s2", "s3"]))
        assert sorted(one.returncode == 0 for one in done) == [False, True], done
        (winner,) = {drain["node"] for drain in ask(zone["n1"], "drains")} - {"s5"}
        succeeded(zone["n1"].afloat("undrain", winner))


def test_the_last_server_of_a_static_pool_is_not_drained(zone, servers):
    succeeded(zone["n1"].afloat("drain", "s1", "--detach"))
    assert "pool static has no other working server" in refused(zone["n1"].afloat("drain", "s2"))


def test_a_server_gives_no_orders_about_others(zone, servers):
    for order in (["drain", "s2"], ["undrain", "n1"], ["forget", "s2"], ["label", "s1", "--add", "db"], ["invite"]):
        assert "can only manage itself" in refused(zone["s1"].afloat(*order))


@pytest.mark.slow
def test_silence_counts_in_pools_without_checks_and_checks_count_in_the_others(zone, servers):
    servers[4].kill()
    zone.wait_for_answers(servers[:4], port=81)
    zone.wait_for_answers(servers)
    servers[4].start()
    zone.wait_for_answers(servers, port=81)
    servers[4].application.stop()
    wait_until(lambda: zone.rows()["s5"]["pools"] == {"app": "down", "unchecked": "up"}, 10, "a failed check")
    servers[4].application.start()


@pytest.mark.slow
def test_of_many_drains_at_once_the_share_gets_through(zone, servers):
    with ThreadPoolExecutor(15) as threads:
        list(threads.map(lambda pair: pair[0].afloat("drain", pair[1].name, "--detach"), itertools.product(zone.agents, servers)))
    assert [len(ask(agent, "drains")) for agent in zone.agents] == [2, 2, 2]


@pytest.mark.slow
def test_a_restart_of_a_member_readmits_neither_a_dead_server_nor_a_drained_one(zone, servers):
    succeeded(zone["n3"].afloat("drain", "s4", "--detach"))
    servers[4].kill()
    wait_until(lambda: zone["n3"].server_states("unchecked")["s5"] == "down", 15, "a server that is out")
    zone["n3"].stop()
    zone["n3"].start()
    address = f"http://{zone['n3'].host.address}:81/[1-20]"
    answers = wait_until(lambda: zone.lan.client.run("curl", "-s", "--noproxy", "*", address, check=False).stdout, 15, "answers")
    servers[4].start()
    zone.wait_for_core()
    assert set(answers.split()) == {"s1", "s2", "s3"}


@pytest.mark.slow
def test_a_member_without_a_majority_drains_no_server(zone, servers):
    for name in ("n2", "n3"):
        zone[name].stop()
    try:
        wait_until(lambda: "cannot reach n2, n3" in " ".join(zone["n1"].afloat("drain", "s3", "--check").stderr.split()), 10, "a refusal")
        assert "n2 is unreachable" in zone["n1"].afloat("rolling", "--label", "app", "--check", "--", "true").stdout
    finally:
        for name in ("n2", "n3"):
            zone[name].start()
        zone.wait_for_core()


@pytest.mark.slow
def test_label_warns_of_a_typing_error_and_of_an_empty_pool(zone, servers):
    names = [server.name for server in servers]
    words = zone["n1"].afloat("label", *names, "--remove", "ap", "--remove", "app").stderr
    succeeded(zone["n1"].afloat("label", *names, "--add", "app"))
    assert "had the label ap\n" in words and "pool app has no server left" in words


@pytest.mark.slow
def test_silence_does_not_empty_a_pool(zone, servers):
    others = [server.name for server in servers[:4]]
    succeeded(zone["n1"].afloat("label", *others, "--remove", "app"))
    servers[4].kill()
    wait_until(lambda: zone.rows()["s5"]["last_heard_ms"] > 5500, 15, "a long silence", every=0.2)
    zone.wait_for_answers(servers[4:], port=81)
    servers[4].start()
    succeeded(zone["n1"].afloat("label", *others, "--add", "app"))


@pytest.mark.slow
def test_a_drain_sees_the_connections_of_a_label_that_was_removed(zone, servers):
    with zone.lan.client.connect(zone["n1"].host.address, 81) as client:
        stopped = [server.application.process for server in servers]
        for process in stopped:
            process.send_signal(signal.SIGSTOP)
        try:
            client.sendall(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")
            (name,) = wait_until(lambda: [one["name"] for group in ask(zone["n1"], "pools") for one in group["servers"]
                                          if one["connections"]], 5, "a waiting request")
            succeeded(zone["n1"].afloat("label", name, "--remove", "app"))
            wait_until(lambda: name not in zone["n1"].server_states("app"), 5, "a pool without it")
            succeeded(zone["n1"].afloat("drain", name, "--detach", "--force", "--yes"))
            wait_for_words(zone["n1"], "1 connection")
        finally:
            for process in stopped:
                process.send_signal(signal.SIGCONT)
    wait_until(lambda: name not in zone["n1"].server_states("unchecked"), 10, "the end of its last connection")
    succeeded(zone["n1"].afloat("label", name, "--add", "app"))


@pytest.mark.slow
def test_a_server_that_has_left_stays_out_of_pools_that_name_its_address(zone, servers):
    left = servers[0].afloat("leave")
    assert "has left" in succeeded(left) and "afloat server static/one ready" in left.stderr
    wait_until(lambda: all(agent.server_states("static")["one"] == "maint" for agent in zone.agents), 5, "maintenance")
    zone.wait_for_answers(servers[1:2], port=82)
