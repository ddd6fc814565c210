"""State folders that earlier releases have left: this one opens them whole."""

import json
import os
import shutil
import time
from pathlib import Path

import pytest

from lab import Agent, Cluster, wait_until
from lab.clocks import DAY, set_clock
from support.name_server import Names

SAMPLES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "samples")
RELEASES = sorted(os.listdir(SAMPLES))
ACME_SAMPLES = Path(SAMPLES).with_name("acme_samples")
CLOCK_SAMPLES = Path(SAMPLES).with_name("clock_samples")


def sample(release, name):
    with open(os.path.join(SAMPLES, release, name), encoding="utf-8") as file:
        return file.read()


def leave(release, state, agent):
    """Puts a state folder where the agent has its own."""
    shutil.copytree(os.path.join(SAMPLES, release, state), os.path.join(agent.directory, "state"), dirs_exist_ok=True)


@pytest.mark.parametrize("release", RELEASES)
def test_a_cluster_knows_what_operators_had_asked_for(stage, release):
    cluster = Cluster(stage.lan(nodes=3, backends=1), key=sample(release, "cluster.key"))
    first, *_ = cluster.agents
    for agent in cluster.agents:
        agent.write(sample(release, "cluster.yaml"))
    leave(release, "cluster", first)
    cluster.start()
    try:
        cluster.wait_for_holder()

        def drains():
            return [(one["node"], one["reason"]) for one in cluster.agents[2].query("status")["drains"]]

        wait_until(lambda: drains() == [("n2", "a new disk")], 10, "the drain on a node that had no folder")
        weights = {server["name"]: server["weight"] for server in first.query("pools")[0]["servers"]}
        assert weights == {"b1": 50}
        assert [one["number"] for one in first.query("config", "list")][:2] == [1, 2]
        assert any(one["cause"].startswith("version 0.1.0") for one in first.query("events"))
    finally:
        cluster.stop()


@pytest.mark.parametrize("release", RELEASES)
def test_a_lone_balancer_goes_on_as_it_was(stage, release):
    lan = stage.lan(nodes=1, backends=1)
    (backend,) = stage.backends(lan)
    agent = Agent(lan.nodes[0], sample(release, "lone.yaml"))
    leave(release, "lone", agent)
    agent.start()
    try:
        wait_until(lambda: agent.server_states("app") == {backend.name: "drain"}, 10, "the stored drain")
        # Clients of before have this cookie, and it names their server still.
        answer = lan.client.run("curl", "-si", f"http://{lan.nodes[0].address}/").stdout
        assert "Set-Cookie: AFLOAT=3a0b5330fd71e10e;" in answer
    finally:
        agent.stop()


@pytest.mark.parametrize("release", sorted(os.listdir(ACME_SAMPLES)))
def test_acme_keeps_its_certificate_its_account_and_its_attempts(stage, release):
    folder = ACME_SAMPLES / release
    lan = stage.lan(nodes=1)
    names = Names(lan.nodes[0])
    agent = Agent(lan.nodes[0], (folder / "lone.yaml").read_text())
    shutil.copytree(folder / "acme", Path(agent.directory, "state/acme"))
    agent.start()
    try:
        for words in ("renewal at", "rejectedIdentifier"):
            wait_until(lambda words=words: words in agent.afloat("certificates").stdout, 20, words)
        assert agent.query("certificates", "www.example.org")[0]["state"] == "valid"
        answer = (folder / "challenge").read_text()
        url = f"http://{agent.host.address}/.well-known/acme-challenge/{answer.split('.')[0]}"
        wait_until(lambda: lan.client.run("curl", "-s", "--noproxy", "*", "-H", "Host: www.example.org", url).stdout == answer, 20)
    finally:
        agent.stop()
        names.close()


@pytest.mark.parametrize("release", sorted(os.listdir(CLOCK_SAMPLES)))
def test_a_member_remembers_the_last_majoritys_time(stage, release):
    agent = stage.cluster(nodes=2, start=False).agents[0]
    shutil.copytree(CLOCK_SAMPLES / release, Path(agent.directory, "state"), dirs_exist_ok=True)
    stored = json.loads((CLOCK_SAMPLES / release / "clock.json").read_text())["unixNanoseconds"] / 1e9
    set_clock(agent, round(stored - time.time()) - DAY)
    agent.start()
    wait_until(lambda: "behind the last majority's" in agent.afloat("status").stdout, 20, "the condition", every=0.3)
