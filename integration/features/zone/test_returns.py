"""Servers that were cut off for longer than cluster.forget_after: their return, and the keys that never work again."""

import json
import time
from pathlib import Path

import pytest

from lab import invariant, wait_until
from lab.agent import keygen
from lab.pki import replace
from lab.zone import ask, succeeded, wait_for_words

KEEPING = {"forget_after": "5s", "rejoin_within": "1d"}


def cut_off(zone, servers):
    for server in servers:
        zone.lan.silence(server.host)
    for server in servers:
        zone.wait_for_state(server.name, None, timeout=60)


def kept_keys(agent):
    return {key["name"]: key for key in json.loads(succeeded(agent.afloat("members", "--all", "--json"))).get("kept_keys", [])}


def locked_out(agent):
    return [name for one in ask(agent, "status")["conditions"] if one["code"] == "servers_locked_out" for name in one["nodes"]]


def test_a_kept_key_works_only_from_its_address_and_until_it_is_revoked(zone):
    back, revoked, *others = zone.add(5)
    zone.reload(cluster=KEEPING)
    succeeded(zone["n1"].afloat("server", f"app/{back.name}", "weight", "90"))
    cut_off(zone, [back, revoked])
    succeeded(zone["n1"].afloat("label", back.name, "--add", "rack-4"))
    assert f"{back.name} is drained" in succeeded(zone["n2"].afloat("drain", back.name))
    assert "would return drained" in succeeded(zone["n3"].afloat("explain", "node", back.name))
    assert "has only a kept key" in succeeded(zone["n3"].afloat("explain", "server", f"app/{back.name}"))
    assert "gets clients only if it returns" in succeeded(zone["n3"].afloat("undrain", back.name))
    ready = zone["n2"].afloat("server", f"app/{back.name}", "ready", "--wait", "--timeout", "1s")
    assert ready.returncode == 4 and "only if it returns" in ready.stdout and "has not returned" in ready.stderr, ready
    assert f"miss this run: {back.name}" in succeeded(zone["n1"].afloat("rolling", "--node", back.name, others[0].name, "--", "true"))
    assert set(kept_keys(zone["n3"])) == {back.name, revoked.name}
    assert "KEPT KEY" in succeeded(zone["n2"].afloat("members", "--all"))
    succeeded(zone["n2"].afloat("forget", revoked.name))
    zone.lan.restore(revoked.host)
    copy = zone.server()
    copy.key_file.write_bytes(back.key_file.read_bytes())
    copy.start()
    wait_until(lambda: (locked_out(zone["n1"]) and not revoked.key_file.exists()) or len(zone.rows()) > 3, 30, "both calls", every=0.1)
    with invariant():
        assert all(len(zone.rows(agent)) == 3 for agent in zone.agents)
    wait_for_words(copy, f"may return only from {back.host.address}")
    copy.kill()
    zone.lan.restore(back.host)
    zone.wait_for_answers([back, *others])
    assert zone.rows()[back.name]["labels"] == ["app", "rack-4"] and not kept_keys(zone["n1"]) and not locked_out(zone["n1"])
    assert [one["weight"] for one in ask(zone["n1"], "pools")[0]["servers"] if one["name"] == back.name] == [90]
    wait_until(lambda: all("has missed the rolling run" in agent.afloat("status").stdout for agent in zone.agents), 15, "the warning")
    succeeded(zone["n2"].afloat("rolling", "--node", back.name, "--", "true"))
    wait_until(lambda: "has missed" not in zone["n3"].afloat("status").stdout, 15, "the end of the warning")


@pytest.mark.slow
def test_a_kept_key_outlasts_a_restart_of_the_members_but_not_a_new_cluster_key(zone):
    gone, *_ = zone.add(3)
    zone.reload(cluster=KEEPING)
    cut_off(zone, [gone])
    for agent in zone.agents:
        agent.stop()
    zone.start()
    assert set(kept_keys(zone["n1"])) == {gone.name}
    zone["n1"].write(zone.configuration())
    succeeded(zone["n1"].afloat("reload"))
    time.sleep(3)
    assert set(kept_keys(zone["n2"])) == {gone.name}, "one member's file revokes nothing"
    key, text = keygen().encode(), zone.configuration(cluster=KEEPING)
    for keys in ("[file:cluster.key, file:new.key]", "[file:new.key, file:cluster.key]", "[file:cluster.key, file:new.key]"):
        for agent in zone.agents:
            replace(Path(agent.directory, "new.key"), key, 0o600)
            agent.write(text.replace("file:cluster.key", keys))
            succeeded(agent.afloat("reload"))
        time.sleep(3)
    assert not kept_keys(zone["n1"])
    zone.reload()


@pytest.mark.slow
def test_the_status_names_a_server_that_is_locked_out_until_it_joins_again(zone):
    server, *others = zone.add(3)
    zone.reload(cluster={"forget_after": "5s"})
    cut_off(zone, [server])
    assert server.name not in locked_out(zone["n1"])
    zone.lan.restore(server.host)
    wait_until(lambda: all(server.name in locked_out(agent) for agent in zone.agents), 30, "the condition", every=0.2)
    assert zone["n1"].afloat("status").stdout.startswith("DEGRADED")
    succeeded(server.join(zone.invite("app")))
    zone.wait_for_answers([server, *others])
    assert not any(server.name in locked_out(agent) for agent in zone.agents)


@pytest.mark.slow
def test_a_join_replaces_a_revoked_key_whenever_the_agent_starts(zone):
    (server,) = zone.add(1)
    invitation, old = [*zone.invite("app"), "--wait", "20s"], server.key_file.read_bytes()
    for delay in (0, 0.1, 0.4):
        server.kill()
        succeeded(zone["n1"].afloat("forget", server.name))
        server.key_file.write_bytes(old)
        server.start()
        time.sleep(delay)
        succeeded(server.join(invitation))
        wait_until(lambda: len([one for one in (ask(server, "membership") or {}).get("core", []) if not one["fault"]]) == 3, 20,
                   "the new key in use", every=0.1)
        assert server.key_file.read_bytes() != old
