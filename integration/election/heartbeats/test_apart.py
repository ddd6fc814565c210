"""Nodes that are no members of one cluster any more, by a key, a firewall, a VIP's addresses or the list of members: every node
says so, with the reason."""

import os
import time

import pytest

from lab import wait_until
from lab.agent import keygen

ALL = "[n1, n2, n3]"


def verdict(agent):
    """Verdict and reasons, as one text."""
    status = agent.query("status") or {}
    return f"{status.get('verdict')}: " + "; ".join(status.get("reasons", []))


def say(agents, *words, timeout=20):
    """Waits until the verdict of every agent has all these words."""
    wait_until(lambda: all(word in verdict(agent) for agent in agents for word in words), timeout,
               f"{words} in {[verdict(agent) for agent in agents]}", every=0.2)


def calm(agents, timeout=20):
    wait_until(lambda: all("OK" in verdict(agent) for agent in agents), timeout, "a calm cluster", every=0.2)


def undrained(agents):
    wait_until(lambda: all((agent.query("status") or {}).get("drains") == [] for agent in agents), 15, "the end of the drain")


def kinds(agent):
    return {event["kind"] for event in agent.query("events")}


@pytest.fixture
def cluster(stage):
    made = stage.cluster(vip_options={"prefer": ALL})
    calm(made.agents)
    # The one that was ready first has taken it.
    if made.holder() is not made["n1"]:
        assert made["n2"].afloat("move", "web", "n1").returncode == 0
        wait_until(lambda: made.agreed() is made["n1"], 10, "the VIP on n1")
    return made


@pytest.mark.slow
def test_a_wrong_key_is_named_by_all_and_ends_with_a_reload(cluster):
    odd = cluster["n3"]
    odd.stop()
    odd.write(cluster.configuration(), key=keygen())
    odd.start()
    say(cluster.agents, "signs with a different key than")
    assert cluster.holders() == [cluster["n1"]], "it took the VIP of a holder that it hears"
    cluster.lan.silence(odd.host)
    wait_until(lambda: odd in cluster.holders(), 20, "a second holder")
    cluster.lan.restore(odd.host)
    say(cluster.agents, "CRITICAL: n1 and n3 both hold VIP web", "signs with a different key than")
    assert "this node signs with a different key than n1 and n2" in verdict(odd)
    assert "n3 signs with a different key than this node" in cluster["n2"].afloat("members").stdout
    assert kinds(cluster["n2"]) >= {"key_differs", "two_holders"}
    odd.write(cluster.configuration(), key=cluster.key)
    assert odd.afloat("reload").returncode == 0
    calm(cluster.agents)
    assert "one_holder" in kinds(cluster["n2"])


@pytest.mark.slow
def test_a_firewall_in_one_direction_is_critical_on_all_nodes_until_it_is_gone(cluster):
    deaf = cluster["n3"]
    rules = "table inet deaf {\n chain in {\n type filter hook input priority 0\n udp dport 7076 drop\n }\n}\n"
    deaf.host.run("nft", "-f", "-", input=rules)
    say(cluster.agents, "CRITICAL: n1 and n3 both hold VIP web: n3 receives no heartbeats from n1")
    deaf.host.run("nft", "delete table inet deaf")
    calm(cluster.agents)


@pytest.mark.slow
def test_a_key_that_was_replaced_in_place_is_refused_by_a_reload(cluster):
    agent = cluster["n2"]
    agent.write(cluster.configuration(), key=keygen())
    for arguments in (["reload", "--check"], ["reload"]):
        done = agent.afloat(*arguments)
        assert done.returncode != 0 and "n1 and n3 do not accept the new key" in done.stderr, done
        assert "key: [file:new, file:old]" in done.stderr
    calm(cluster.agents)


@pytest.mark.slow
def test_an_old_key_that_others_have_dropped_is_refused_by_a_reload(cluster):
    new = keygen()

    def reload(agent, keys):
        path = os.path.join(agent.directory, "new.key")
        with open(path, "w", encoding="utf-8") as file:
            file.write(new)
        os.chmod(path, 0o600)
        agent.write(cluster.configuration(keys=keys))
        return agent.afloat("reload")

    both = "[file:new.key, file:cluster.key]"
    first, *others = cluster.agents
    assert [reload(agent, both).returncode for agent in cluster.agents] == [0, 0, 0]
    assert [reload(agent, "file:new.key").returncode for agent in others] == [0, 0], "each waits for the last member's report"
    calm(cluster.agents)
    # They tell their keys every second.
    words = "n2 and n3 do not accept the new key"
    first.write(cluster.configuration(keys="file:cluster.key"))
    wait_until(lambda: words in first.afloat("reload", "--check").stderr, 15, "their keys known on n1", every=0.2)
    refused = reload(first, "file:cluster.key")
    assert refused.returncode != 0 and words in refused.stderr, refused
    assert reload(first, "file:new.key").returncode == 0
    calm(cluster.agents)


def test_a_node_with_other_addresses_takes_the_vip_from_a_dead_holder_only(cluster):
    first, second, third = cluster.agents
    second.write(cluster.configuration().replace("[192.0.2.100/24]", "[192.0.2.101/24]"))
    assert second.afloat("reload").returncode == 0
    lists = "192.0.2.100/24 on n1 and n3, 192.0.2.101/24 on n2"
    say(cluster.agents, "DEGRADED: ", f"different addresses: {lists}")
    refused = first.afloat("move", "web", "n2")
    assert refused.returncode != 0 and "gives the VIP different addresses" in refused.stderr, refused
    assert cluster.holder() is first
    third.stop()
    cluster.lan.silence(first.host)
    wait_until(lambda: second.host.has("192.0.2.101"), 10, "a successor")
    say([second], "DEGRADED: ", "192.0.2.100/24 on n1", "192.0.2.101/24 on n2")


@pytest.mark.slow
def test_a_removed_member_is_told_so_and_its_drain_ends(cluster):
    first, second, former = cluster.agents
    assert first.afloat("drain", "n3", "--reason", "it goes").returncode == 0
    text = cluster.configuration(vip_options={})
    without = "".join(line for line in text.splitlines(True) if not line.startswith("    n3: "))
    for agent in (first, second):
        agent.write(without)
        assert agent.afloat("reload").returncode == 0
    say([former], "n1 and n2 do not list this node as a member")
    undrained([first, second])
    for agent in (first, second):
        agent.write(text)
        assert agent.afloat("reload").returncode == 0
    undrained(cluster.agents)


@pytest.mark.slow
def test_a_restart_with_another_list_of_members_ends_no_drain_before_the_others_have_it(stage):
    cluster = stage.cluster(heartbeat="100ms")
    first, second, _ = cluster.agents
    assert first.afloat("drain", "n3").returncode == 0
    without = "".join(line for line in cluster.configuration().splitlines(True) if not line.startswith("    n3: "))
    first.write(without)
    assert first.stop() == 0
    first.start()
    wait_until(lambda: "n2" in first.afloat("members").stdout, 10, "the agent")
    for _ in range(10):
        time.sleep(0.5)
        assert [drain["node"] for drain in second.query("status")["drains"]] == ["n3"]
    second.write(without)
    assert second.afloat("reload").returncode == 0
    undrained([first, second])
