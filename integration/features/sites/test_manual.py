"""`failover: manual` and `afloat dns move`: a name moves only by command, and a planned move fails no request."""

from contextlib import closing

import pytest
from lab import wait_until
from lab.agent import keygen
from lab.name_servers import values
from support.alert_receivers import Webhook
from support.site_moves import MANUAL, PATIENT, codes, move, requests_at, wait_for_ok


def test_the_survivor_asks_for_an_operator_and_the_dead_site_stays_the_standby(sites):
    lab = sites(names={"www": MANUAL}, changes=PATIENT)
    with closing(Webhook(lab.client)) as hook:
        lab.helsinki.changes = {"alerts": [{"webhook": hook.url}]}
        survivor = lab.start().helsinki.agent
        wait_for_ok(lab)
        assert lab.helsinki.fetch().site == "berlin"
        lab.berlin.kill()
        wait_until(lambda: ("critical", "dns/move", "firing") in hook.events(), 60, "the alert")
        assert "afloat dns move www helsinki" in str(hook.messages) and codes(survivor)["name_needs_move"] == "critical"
        assert (lab.helsinki.says(), lab.helsinki.fetch().status) == ("berlin", 503)
        assert "berlin is unreachable" in survivor.afloat("dns", "move", "www", "berlin").stderr
        assert "only cut off" in move(survivor, "www", "helsinki")
        assert lab.helsinki.fetch().site == "helsinki"
        with requests_at(lab.berlin) as pages:
            lab.berlin.revive()
            wait_until(lambda: pages["helsinki"], 30, "a forwarded request")
        assert not pages["berlin"]
        wait_until(lambda: ("critical", "dns/move", "resolved") in hook.events(), 30, "the recovery")


@pytest.mark.slow
def test_a_lone_restart_waits_for_a_move_and_two_moves_are_a_conflict(sites):
    lab = sites(names={"www": MANUAL}, changes=PATIENT).start()
    lab.cut_between("berlin", "helsinki")
    lab.berlin.agent.stop()
    lab.berlin.agent.start()
    for site in lab.sites:
        wait_until(lambda site=site: {"name_needs_move", "site_unreachable"} <= set(codes(site.agent)), 30, "the request for a move", 0.3)
        assert site.fetch().status == 503
        move(site.agent, "--all", site.name)
        assert site.fetch().site == site.name
    lab.heal()
    wait_until(lambda: all(codes(site.agent).get("name_conflict") == "critical" for site in lab.sites), 30, "the conflict", 0.3)
    wait_until(lambda: lab.helsinki.fetch().site == "berlin", 30, "one serving site", 0.1)
    move(lab.berlin.agent, "www", "helsinki")
    wait_for_ok(lab)
    # A new first name joins the others of its pool, and does not take them to the preferred site.
    names = lab.settings["dns"]["names"]
    lab.settings["dns"]["names"] = {"new": names["www"], **names}
    with requests_at(*lab.sites) as pages:
        for site in lab.sites:
            site.reload()
        lab.wait_for("helsinki", "new")
    assert set(pages) == {"helsinki"}


@pytest.mark.slow
@pytest.mark.parametrize("when_split, name, nodes", [("serve", MANUAL, 2), ("majority", {"failback": "never"}, 1)])
def test_a_planned_move_fails_no_request(sites, when_split, name, nodes):
    lab = sites({"berlin": nodes, "helsinki": 1}, when_split=when_split, names={"www": name, "shop": name},
                changes={**PATIENT, "pools": {"app": {"queue": {"timeout": "20s"}}}})
    if nodes > 1:
        lab.berlin.changes = {"cluster": {"heartbeat": "300ms"}}
    wait_for_ok(lab.start())
    agent = min(lab.berlin.agents, key=lambda one: one is lab.berlin.holder())
    for words, error in ((["wwww", "helsinki"], "no DNS name"), (["www", "oslo"], "sites are berlin, helsinki"), (["helsinki"], "--all")):
        done = agent.afloat("dns", "move", *words)
        assert done.returncode and error in done.stderr
    assert "www, shop would move" in move(agent, "--check", "shop", "helsinki") and lab.berlin.says() == "berlin"
    with requests_at(*lab.sites) as pages:
        for target in ("helsinki", "berlin"):
            assert f"www, shop moved to {target}" in move(agent, "shop.example.com", target)
            assert {word for site in lab.sites for word in (site.says(), site.fetch().site)} == {target}
    assert set(pages) == {"berlin", "helsinki"}
    assert "already at berlin" in move(agent, "www", "berlin")


@pytest.mark.slow
def test_a_name_that_is_renamed_over_a_restart_keeps_its_site(sites):
    lab = sites(names={"www": MANUAL}, changes=PATIENT).start()
    wait_for_ok(lab)
    move(lab.berlin.agent, "www", "helsinki")
    for site in lab.sites:
        site.agent.stop()
    names = lab.settings["dns"]["names"]
    names["new"] = names.pop("www")
    wait_for_ok(lab.start(wait=False))
    lab.wait_for("helsinki", "new")
    assert [site.fetch().site for site in lab.sites] == ["helsinki", "helsinki"]


@pytest.mark.slow
def test_256_names_move_by_one_command(sites):
    lab = sites(names={f"n{number}": MANUAL for number in range(256)}, changes=PATIENT)
    wait_for_ok(lab.start(wait=False))
    assert "256 names moved" in move(lab.berlin.agent, "--all", "helsinki")
    lab.wait_for("helsinki", "n255")
    assert (lab.berlin.health("n200"), lab.helsinki.health("n200"), lab.helsinki.health("n256")) == (503, 200, 404)
    for resolver in lab.resolvers():
        for name in lab.settings["dns"]["names"]:
            assert values(resolver.resolve(lab.client, f"{name}.example.com")) == [lab.helsinki.address]
    lab.helsinki.kill()
    wait_until(lambda: "name_needs_move" in codes(lab.berlin.agent), 30, "the request for a move", 0.5)
    status = lab.berlin.agent.afloat("status").stdout
    assert "afloat dns move --all berlin" in status and len(status.splitlines()) < 50


@pytest.mark.slow
def test_a_drained_site_has_no_name_left(sites):
    lab = sites(names={"www": {**MANUAL, "ttl": "2s"}, "shop": {"requires": [{"pool": "shop"}], "ttl": "2s"}})
    members, key = {site.agent.name: {"address": site.address, "site": site.name} for site in lab.sites}, keygen()
    pool = {"servers": {"s1": None, **{site.name: {"address": site.application.address, "site": site.name} for site in lab.sites}}}
    for site in lab.sites:
        site.put("cluster.key", key)
        site.changes = {"cluster": {"name": "agency", "interface": "eth0", "key": "file:cluster.key", "members": members},
                        "dns": {"site": None, "when_split": None, "dead_after": "2s"}, "pools": {"app": pool, "shop": pool},
                        "listeners": {"shop": {"bind": "*:81", "pool": "shop"}}}
    wait_for_ok(lab.start(wait=False))
    agent, node = lab.helsinki.agent, lab.berlin.agent.name
    wait_until(lambda: "afloat dns move www" in agent.afloat("drain", node, "--check").stderr, 20, "the refusal", 0.3)
    assert agent.afloat("drain", node).returncode == 3
    assert agent.afloat("drain", node, "--force", "--yes", "--deadline", "1s").returncode == 4
    assert lab.berlin.fetch().site == "berlin"
    move(agent, "www", "helsinki")
    assert agent.afloat("drain", node, "--deadline", "20s").returncode == 0
    assert {site.says(name) for site in lab.sites for name in ("www", "shop")} == {"helsinki"}
    assert "drained" in agent.afloat("dns", "move", "www", "berlin").stderr
    agent.afloat("undrain", node)
    lab.wait_for("berlin", "shop")
