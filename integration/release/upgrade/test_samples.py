"""The state directories that earlier commits have left: this one opens them whole. record_sample.py has the steps that made them."""

import json
from contextlib import closing
from datetime import datetime
from pathlib import Path

import pytest

from lab import Agent, invariant, wait_until
from lab.clocks import DAY, set_clock
from lab.zone import ask, succeeded, wait_for_words
from release.upgrade.sample_lab import ADOPTED_VIP, CERTIFIED, COMMITS, REFUSED, SAMPLES, has
from support.alert_receivers import Webhook

PATIENCE = 40


def until(condition, what):
    return wait_until(condition, PATIENCE, what, every=0.2)


def is_recorded(lab, moment):
    return datetime.fromisoformat(moment).timestamp() < lab.facts["time"]


def stored(directory, name):
    return json.loads(Path(directory, "state", name).read_text())


def check_overrides(lab, agent, address, cookie):
    until(lambda: agent.server_states("static") == {"first": "up", "second": "drain"}, "the stored drain")
    (pool,) = (one for one in ask(agent, "pools") if one["name"] == "static")
    assert [server["weight"] for server in pool["servers"]] == [50, 100]
    # Only the switched route sets a cookie, and clients of before have this one.
    until(lambda: lab.cookie(address) == lab.facts[cookie], "the cookie of before")
    assert any(event["kind"] == "agent_started" and is_recorded(lab, event["time"]) for event in agent.query("events", "--limit", "999"))
    assert is_recorded(lab, ask(agent, "config")[0]["accepted"])


def check_service(lab):
    # With manual failover, only the record can elect a leader.
    until(lambda: ask(lab.n2, "services")[0]["leader"] == "n2" and (lab.shared / "n2.leads").exists(), "the leader of before")
    old, new = (stored(directory, "services/queue")["accepted"]["record"] for directory in (lab.sample / "n2", lab.n2.directory))
    assert all(new[key] == old[key] for key in ("leader", "secret", "firstTerm") if key in old)
    until(lambda: ask(lab.n1, "services")[0]["term"] > old["term"]["counter"], "a later term")
    for agent in lab.agents:
        old, new = (stored(directory, "voters") for directory in (lab.sample / agent.name, agent.directory))
        assert (new["folder"], new["acceptor"]["accepted"]["document"]) == (old["folder"], old["acceptor"]["accepted"]["document"])


def check_zone(lab):
    lab.wait_until_serving(["s1"])
    wait_for_words(lab.s3, "forgotten")
    zone = ask(lab.n1, "zone")
    with invariant():
        assert [(row["name"], row["labels"]) for row in zone["servers"]] == [("s1", ["app"]), ("s2", ["app"])]
        assert [key["name"] for key in zone.get("kept_keys") or []] == ["s4"] * lab.has("kept keys")
    assert "s2: failed: the command ended with exit status 1" in lab.n1.afloat("rolling", "--status").stdout
    succeeded(lab.newcomer.join([lab.n1.host.address, lab.facts["invitation"]]))
    returning = [lab.newcomer, lab.s4] if lab.has("kept keys") else [lab.newcomer]
    lab.wait_until_serving([server.start().name for server in returning])


def check_versions(lab):
    assert [one["serial"] for one in lab.n1.query("config", "list") if one.get("serial")] == [1, 2]
    succeeded(lab.n1.afloat("config", "rollback", "--all", "--watch", "1s", timeout=90))
    text = (lab.sample / "n1/afloat.yaml").read_text().replace("stop_timeout: 8s", "stop_timeout: 7s")
    assert [Path(agent.configuration).read_text() for agent in lab.agents] == [text] * 3


def check_new_member(lab):
    """The stored keys and versions admit a member."""
    member, answer = Agent(lab.lan.client, "", "n4"), json.loads(succeeded(lab.n1.afloat("invite", "--member", "--json")))
    Path(member.configuration).unlink()
    member.launcher = lab.n1.launcher
    lab.agents.append(member)
    succeeded(member.afloat("join", answer["core"][0], answer["invitation"], "--node", "n4", "--config", member.configuration,
                            "--state-dir", f"{member.directory}/state"))
    member.start()
    until(lambda: not member.running() or ("n4", "alive") in [(one["name"], one["state"]) for one in ask(lab.n1, "members")], "n4")
    assert member.running(), Path(member.log).read_text()


def test_every_sample_is_listed():
    assert sorted(path.name for path in SAMPLES.iterdir()) == sorted(COMMITS)


@pytest.mark.parametrize("commit", COMMITS)
def test_a_cluster_goes_on_as_it_was(restored, commit):
    lab = restored(commit)
    with closing(Webhook(lab.lan.client)) as webhook:
        for node in lab.nodes:
            if node in (*lab.agents, lab.s1, lab.s2, lab.s3, lab.helsinki):
                node.start()
        lab.wait_for_holder(PATIENCE)
        check_overrides(lab, lab.n1, lab.vip, "cluster cookie")
        drains = {one["node"]: (one["reason"], is_recorded(lab, one["since"])) for one in ask(lab.n2, "drains")}
        assert drains == {"n3": ("a new disk", True), **({"s2": ("", True)} if lab.has("zone") else {})}
        if lab.has("services"):
            check_service(lab)
        if lab.has("zone"):
            check_zone(lab)
        if lab.has("hook state"):
            assert (lab.shared / "changes").read_text().startswith("n2 lost\n")
        if lab.has("sites"):
            until(lambda: all(ask(agent, "dns")["names"][0]["site"] == "helsinki" for agent in (lab.n1, lab.helsinki)), "the moved name")
        if lab.has("alerts"):
            assert [is_recorded(lab, one["since"]) for one in ask(lab.n1, "alerts")["open"] if one["subject"] == "former/dead"] == [True]
            assert "former/dead" not in [event["subject"] for message in webhook.messages for event in message["events"]]
        if lab.has("apply"):
            check_versions(lab)
        if commit == next(one for one in COMMITS if has(one, "apply")):
            check_new_member(lab)
    assert not list(lab.shared.rglob("*.damaged"))


@pytest.mark.parametrize("commit", [commit for commit in COMMITS if has(commit, "watermarks")])
def test_the_watermarks_keep_restored_replicas_from_leading(restored, commit):
    lab = restored(commit)
    (lab.shared / "lag").write_text("50")
    for agent in lab.agents:
        agent.start()
    until(lambda: "lacks acknowledged writes" in str(ask(lab.n1, "services")) or any(lab.shared.glob("*.leads")), "a verdict")
    with invariant():
        assert not list(lab.shared.glob("*.leads"))


@pytest.mark.parametrize("commit", COMMITS)
def test_nodes_without_peers_go_on_as_they_were(restored, commit):
    lab = restored(commit)
    lab.n1.launcher = []
    set_clock(lab.n1, lab.clock_offset - DAY)
    for node in lab.nodes:
        if node in (lab.lone, lab.adopter, lab.home) or (node is lab.n1 and lab.has("clock")):
            node.start()
    check_overrides(lab, lab.lone, lab.lone.host.address, "cookie")
    if lab.has("acme"):
        rows = {one["acme_name"]: one for one in ask(lab.lone, "certificates")}
        assert rows[CERTIFIED]["state"] == "valid"
        until(lambda: any("rejectedIdentifier" in one["note"] for one in ask(lab.lone, "certificates") if one["acme_name"] == REFUSED),
              "the stored attempt")
        until(lambda: lab.challenge() == lab.facts["challenge"], "the account of before")
    if lab.has("adoption"):
        until(lambda: lab.adopter.host.has(ADOPTED_VIP), "the adopted VIP")
        assert ask(lab.adopter, "adoption")["phase"] == "adopted"
    if lab.has("sites"):
        until(lambda: (dns := ask(lab.home, "dns")) and dns["names"][0]["answer"] == [lab.home.host.address], "the last address")
    if lab.has("clock"):
        wait_for_words(lab.n1, "behind the last majority's")
