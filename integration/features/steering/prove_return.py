"""A member that returns gets no share before it has the changes that it missed, unless it is needed."""

import time
from pathlib import Path

from features.steering.scenes import Make
from lab import wait_until
from lab.agent import Agent, keygen
from lab.steered import PROXIED, SESSIONLESS

# This stands for the other agents' pause between two attempts to connect.
LATE = "table inet late { chain input { type filter hook input priority -1; tcp dport 7076 reject with tcp reset; }; }"


def start_unconnected(agent: Agent) -> None:
    agent.host.run("nft", "-f", "-", input=LATE)
    agent.start()
    wait_until(agent.holder, 20, "a known holder")
    time.sleep(2)


def test_a_member_that_missed_a_new_port_refuses_no_client(steered: Make) -> None:
    lab = steered(members=3)
    lab.write_key("apply.key", keygen())
    lab.cluster.parts["cluster"] = {"apply": "yes"}
    lab.reload()
    first, _, last = lab.agents
    last.stop()
    Path(first.configuration).write_text(lab.configuration().replace(f":{PROXIED}", f":{SESSIONLESS}"))
    lab.afloat("apply", "--watch", "0")
    with lab.load(SESSIONLESS):
        start_unconnected(last)
        last.host.run("nft", "delete table inet late")
        lab.settle()


def test_a_waiting_member_takes_over_from_a_stopping_holder(steered: Make) -> None:
    lab = steered(members=2)
    first, last = lab.agents
    last.stop()
    with lab.load():
        start_unconnected(last)
        first.stop()


def test_a_member_that_was_cut_off_waits_for_its_checks(steered: Make) -> None:
    lab = steered(members=3)
    for agent in lab.agents:
        agent.write(lab.configuration().replace('"check": "none"', '"check": "tcp"'))
        lab.afloat("reload", on=agent)
    lab.settle()
    cut = lab.standbys()[0]
    time.sleep(2)
    lab.lan.silence(cut.host)
    wait_until(lambda: cut.query("pools")[0]["servers"][0]["state"] == "down", 30, "a failed check")
    with lab.load():
        time.sleep(1)
        lab.lan.restore(cut.host)
        lab.settle()
