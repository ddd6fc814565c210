"""Starts, stops, crashes, reloads, keys and moves of a site's VIP."""

import contextlib
import os
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import pki, wait_until
from lab.agent import keygen
from lab.name_servers import status
from lab.signals import pause


@contextlib.contextmanager
def answers_of(*sites, timeout=0.2):
    """Collects the answers of these name servers while the block runs."""
    said, stopping = set(), threading.Event()

    def sample(site):
        deadline = time.monotonic() + 60
        while not stopping.wait(0.005) and time.monotonic() < deadline:
            said.add(site.says(timeout=timeout))

    threads = [threading.Thread(target=sample, args=(site,)) for site in sites]
    for thread in threads:
        thread.start()
    try:
        yield said
    finally:
        stopping.set()
        for thread in threads:
            thread.join()


def state_of(place, other):
    return next((site["state"] for site in (place.agent.query("dns") or {}).get("sites", []) if site["name"] == other), None)


@pytest.mark.parametrize("restarted, active", [("berlin", "helsinki"), ("helsinki", "berlin")])
def test_a_restarted_site_does_not_name_itself_before_it_knows(sites, restarted, active):
    """Berlin has yet to find its application dead, and helsinki has yet to hear the better site."""
    lab = sites().start()
    site = lab.site(restarted)
    if site is lab.berlin:
        site.application.stop()
    lab.wait_for(active)
    with answers_of(*lab.sites, timeout=3) as said:
        for end in (site.agent.stop, site.agent.kill):
            end()
            site.start(application=False)
            lab.wait_for(active)
            time.sleep(0.3)
    assert active in said and said <= {active, "silence", "SERVFAIL"}


@pytest.mark.slow
def test_questions_are_held_and_then_fail_while_health_is_unknown(sites, tmp_path):
    script = pki.replace(tmp_path / "slow", f"#!/bin/sh\nwhile [ ! -e {tmp_path}/go ]; do sleep 0.05; done\n".encode(), 0o755)
    lab = sites(names={"www": {"requires": [{"script": script, "every": "30s", "timeout": "25s"}], "last_resort": "192.0.2.60"}})
    lab.berlin.start()
    wait_until(lambda: lab.berlin.fetch(timeout=0.5).status, 15, "the balancer")
    assert lab.berlin.health() == 503
    with ThreadPoolExecutor(2) as pool:
        assert list(pool.map(lambda tcp: lab.berlin.says(tcp=tcp, timeout=5), [False, True])) == ["SERVFAIL", "SERVFAIL"]
    (tmp_path / "go").touch()
    lab.wait_for("berlin", at=[lab.berlin])


@pytest.mark.slow
def test_at_a_common_start_the_worse_site_waits_for_the_first_checks_of_the_better(sites, tmp_path):
    slow = pki.replace(tmp_path / "slow", b"#!/bin/sh\nsleep 0.8\n", 0o755)
    lab = sites()
    lab.berlin.changes = {"dns": {"names": {"www": {"requires": [{"script": slow, "timeout": "5s"}]}}}}
    lab.start()
    answers = [event["cause"] for event in lab.helsinki.agent.query("events") if event["kind"] == "dns_answer"]
    assert {cause.partition(":")[0] for cause in answers} == {"berlin"}


@pytest.mark.slow
def test_a_reload_that_adds_a_slow_requirement_moves_nothing(sites, tmp_path):
    slow = pki.replace(tmp_path / "slow", b"#!/bin/sh\nsleep 2\n", 0o755)
    lab = sites().start()
    lab.berlin.changes = {"dns": {"names": {"www": {"requires": [{"pool": "app"}, {"script": slow, "timeout": "5s"}]}}}}
    with answers_of(*lab.sites, timeout=3) as said:
        lab.berlin.reload()
        time.sleep(2.5)
    assert said == {"berlin"}


def test_a_hanging_agent_leaves_no_old_answer_behind(sites):
    lab = sites().start()
    pause(lab.berlin.agent.pid)
    try:
        lab.wait_for("helsinki", at=[lab.helsinki])
        wait_until(lambda: lab.berlin.says(timeout=5) == "SERVFAIL", 10, "SERVFAIL")
    finally:
        os.kill(lab.berlin.agent.pid, signal.SIGCONT)
    lab.wait_for("berlin")


@pytest.mark.slow
def test_a_hanging_balancer_loses_the_name_before_it_is_replaced(sites):
    lab = sites().start()
    balancer = lab.berlin.agent.balancer
    pause(balancer)
    try:
        lab.wait_for("helsinki", at=[lab.helsinki])
        assert lab.berlin.agent.balancer == balancer
    finally:
        os.kill(balancer, signal.SIGCONT)


@pytest.mark.slow
def test_a_stopping_agent_hands_its_names_over_without_waiting_for_dead_after(sites):
    lab = sites(changes={"dns": {"dead_after": "4s"}}).start()
    assert lab.berlin.agent.stop() == 0
    answer = lab.helsinki.ask()
    assert (answer.answer[0][0].address, answer.answer[0].ttl) == (lab.helsinki.address, 5)


@pytest.mark.slow
def test_a_crashed_balancer_is_replaced_and_answers_again(sites):
    lab = sites().start()
    with answers_of(*lab.sites) as said:
        victim = lab.berlin.agent.balancer
        os.kill(victim, signal.SIGKILL)
        wait_until(lambda: lab.berlin.agent.balancer not in (None, victim), 15, "a new balancer")
        lab.wait_for("berlin")
    assert said <= {"berlin", "helsinki", "silence", "SERVFAIL"}
    assert (lab.berlin.says(tcp=True), lab.berlin.health(), lab.berlin.fetch().site) == ("berlin", 200, "berlin")


@pytest.mark.slow
def test_a_move_of_the_vip_changes_no_answer(sites):
    lab = sites({"berlin": 3, "helsinki": 2}, names={"www": {"failback": "never"}}).start()

    def move(site, how):
        old = wait_until(site.holder, 10, "one holder")
        if how == "drain":
            assert old.afloat("drain", old.name).returncode == 0
        else:
            lab.pull_cable(old.host)
        new = wait_until(lambda: next((one for one in site.agents if one is not old and one.host.has(site.address)), None), 10, "the move")
        time.sleep(1.2)
        assert new.query("dns")["speaker"] == new.name
        if how == "drain":
            assert old.afloat("undrain", old.name).returncode == 0
        else:
            lab.plug_cable(old.host)
        wait_until(lambda: old.query("dns")["speaker"] == getattr(site.holder(), "name", ""), 10, "the old holder's return")

    with answers_of(*lab.sites) as said:
        move(lab.berlin, "drain")
        move(lab.berlin, "cable")
    assert said - {"silence"} == {"berlin"}
    # Now the answer is one that a new holder cannot work out from `prefer`.
    lab.berlin.application.stop()
    lab.wait_for("helsinki")
    lab.berlin.application.start()
    lab.wait_until_fit()
    with answers_of(*lab.sites) as said:
        move(lab.helsinki, "drain")
        move(lab.berlin, "cable")
    assert said - {"silence"} == {"helsinki"}


def test_a_site_with_another_key_is_not_heard(sites):
    lab = sites()
    lab.helsinki.put("sites.key", keygen())
    lab.start(wait=False)
    wait_until(lambda: (state_of(lab.berlin, "helsinki"), state_of(lab.helsinki, "berlin")) == ("silent", "silent"), 15, "silence", 0.1)
    for site in lab.sites:
        lab.wait_for(site.name, at=[site])
    done = lab.berlin.agent.afloat("dns")
    assert done.returncode == 1 and "key" in done.stdout
    lab.helsinki.put("sites.key", lab.key)
    lab.helsinki.reload()
    lab.wait_for("berlin")


def test_the_key_is_replaced_in_steps_without_a_move(sites):
    lab = sites().start()
    old, new, key = "file:sites.key", "file:new.key", keygen()
    with answers_of(*lab.sites, timeout=3) as said:
        for step in ([old, new], [new, old], new):
            for site in lab.sites:
                site.put("new.key", key)
                site.changes = {"dns": {"key": step}}
                site.reload()
                time.sleep(0.5)
        time.sleep(0.7)
    assert said == {"berlin"}
    assert state_of(lab.berlin, "helsinki") == "heard"


@pytest.mark.slow
def test_reloads_add_and_remove_the_zone_and_its_names(sites):
    lab = sites()
    for site in lab.sites:
        site.changes = {"sites": None, "dns": None}
    lab.start(wait=False).wait_until_fit()
    assert lab.berlin.says() == "silence"

    def reload(changes):
        for site in lab.sites:
            site.changes = changes
            site.reload()

    reload({})
    lab.wait_for("berlin")
    assert status(lab.berlin.ask("shop")) == "NXDOMAIN"
    shop = {"prefer": ["helsinki", "berlin"], "requires": [{"pool": "app"}], "ttl": "9s", "failback": "at_once"}
    with answers_of(*lab.sites, timeout=3) as said:
        reload({"dns": {"names": {"shop": shop}}})
        lab.wait_for("helsinki", "shop")
        wait_until(lambda: lab.berlin.ask("shop").answer[0].ttl == 9, 10, "the new name's own TTL")
    assert said == {"berlin"}
    reload({"dns": {"names": {"shop": shop, "www": None}}})
    lab.wait_for("NXDOMAIN")
    lab.wait_for("helsinki", "shop")
    reload({"dns": {"port": "none"}})
    wait_until(lambda: lab.berlin.health() == 200, 10, "the health path without a name server")
    wait_until(lambda: lab.berlin.says(timeout=0.3) == lab.berlin.says(tcp=True, timeout=0.3) == "silence", 10, "a closed port 53")
    reload({"sites": None, "dns": None})
    wait_until(lambda: not lab.berlin.agent.host.run("ss", "-Hlntu", "sport = :53 or sport = :7078").stdout, 10, "closed ports")
    assert lab.berlin.fetch("/.well-known/afloat/health").site == "berlin"
    reload({})
    lab.wait_for("berlin")


@pytest.mark.slow
def test_a_site_behind_nat_answers_with_its_public_address(sites):
    lab = sites()
    own, public = lab.berlin.address, "203.0.113.99"
    lab.router.run("nft", "-f", "-", input=f"""table ip nat {{
        chain inwards {{ type nat hook prerouting priority -100; ip daddr {public} dnat to {own}; }}
        chain outwards {{ type nat hook postrouting priority 100; ip saddr {own} snat to {public}; }}
    }}""")
    lab.berlin.address = lab.settings["sites"]["berlin"] = public
    lab.berlin.changes = {"dns": {"address": own}}
    lab.start()
    lab.berlin.application.stop()
    lab.wait_for("helsinki")
    wait_until(lambda: lab.berlin.fetch().site == "helsinki", 10, "forwarding")
