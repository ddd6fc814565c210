"""A member that returns gets no share before it has the changes that it missed, unless it is needed."""

import json
import time
from pathlib import Path

from features.steering.scenes import Make
from lab import wait_until
from lab.agent import Agent, keygen
from lab.steered import DIRECT, PROXIED, SESSIONLESS, endpoint, ready_members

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


def test_members_that_lack_different_pools_do_not_flap(steered: Make) -> None:
    lab = steered(members=2, servers=2)
    first, last = lab.agents
    ports = {"b1": PROXIED, "b2": SESSIONLESS}
    listeners = {name: {"bind": [endpoint(lab.vips[0], port)], "mode": "tcp", "pool": name} for name, port in ports.items()}
    pools = {name: {"servers": {name: endpoint(lab.lan[name].address, DIRECT)}, "check": "tcp"} for name in ports}
    for agent in lab.agents:
        agent.write(f"{lab.configuration().split('listeners: ')[0]}listeners: {json.dumps(listeners)}\npools: {json.dumps(pools)}\n")
        lab.afloat("reload", "--force", on=agent)
    lab.settle()
    last.stop()
    for agent, name in zip(lab.agents, ports, strict=True):
        agent.host.run("ip", "route", "add", "unreachable", lab.lan[name].address)
    last.start()
    time.sleep(20)
    seen = set()
    for _ in range(60):
        seen.add((first.holder(), frozenset(ready_members(first))))
        time.sleep(0.15)
    assert len(seen) == 1, seen
