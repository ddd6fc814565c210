"""The major upgrade of docs/guides/postgresql-upgrade.md, from 15 to 17, with the commands as the page has them."""

import re
import time
from typing import Any

import pytest

from lab import Machine
from lab.database import at_once
from support import ROOT
from support.postgresql.database_trial import Trials
from support.postgresql.database_upgradable import CONFIGURATION, Upgradable
from support.postgresql.database_versions import NO_MICROMAMBA, has_micromamba

pytestmark = pytest.mark.skipif(not has_micromamba(), reason=NO_MICROMAMBA)

PAGE = ROOT / "docs/guides/postgresql-upgrade.md"
# The machines have the programs already. Debian's package would also create and start this cluster.
APT = 'apt() { [ "$*" = "install postgresql-17" ] && pg_createcluster --start 17 main -- --no-sync; }\n'
DATA = """
create database shop;
\\connect shop
create table orders as select number, md5(number::text) as item from generate_series(1, 20000) as number;
create index on orders (item);
"""
DIGEST = "\\connect shop\nselect count(*), md5(string_agg(item, '' order by number)) from orders"


def steps() -> list[str]:
    """The text of each numbered step."""
    section = PAGE.read_text().partition("\n## Major upgrades\n")[2].partition("\n## ")[0]
    return re.split(r"(?m)^\*\*\d+\. ", section)[1:]


def run_on(machines: list[Machine], script: str) -> None:
    at_once(lambda machine: machine.run("bash", "-ec", script, timeout=300), machines)


def carry_out(system: Upgradable, leader: Machine, step: str) -> None:
    """Runs the blocks of a step on the nodes that their first lines name."""
    places = {"every node": system.machines, "the leader": [leader], "every replica": system.others(leader)}
    blocks = re.findall(r"(?ms)^```(\w+)\n# on ([^\n]+)\n(.*?)^```$", step)
    assert blocks and 2 * len(blocks) == step.count("```"), step
    for language, place, text in blocks:
        if language == "yaml":
            for machine in places[place]:
                file = machine.path(CONFIGURATION)
                file.write_text(file.read_text().partition("services:")[0] + text[text.index("services:"):])
        else:
            script = APT + re.sub(r"\bn1\b", leader.name, text)
            run_on(places[place], script)


def test_the_commands_of_the_guide_upgrade_a_cluster(stage: Any) -> None:
    system = Upgradable(stage.lan(nodes=3, clients=1), beside=[17], settings="max_connections = 150")
    stage.item.clusters.append(system)
    system.start()
    trials = Trials(system)
    # The move leaves acknowledged writes, a later term and a second timeline, as a cluster in use has them.
    assert trials.run("move").verdict.sound
    leader = system.wait_until_ok()
    system.sql(leader, DATA)
    digest, numbers = system.sql(leader, DIGEST), system.numbers(leader)

    began = time.monotonic()
    for step in steps():
        if step.startswith("When the status is OK"):
            assert system.wait_until_ok() is leader
            print(f"status OK {time.monotonic() - began:.1f} s after the first step")
            assert all(machine.path("/var/lib/postgresql/15/main/PG_VERSION").exists() for machine in system.machines)
        carry_out(system, leader, step)

    assert system.wait_until_ok() is leader
    for machine in system.machines:
        assert system.sql(machine, "show server_version").startswith("17."), machine
        assert system.sql(machine, "show max_connections") == "150", machine
        assert system.sql(machine, DIGEST) == digest, machine
        assert system.numbers(machine) == numbers, machine

    outcome = trials.run("power-cut")
    print(f"power cut on 17: {outcome.outage:.2f} s without a write")
    assert outcome.verdict.sound and outcome.moved and not outcome.needed_mending, outcome
    assert system.sql(system.wait_until_ok(), DIGEST) == digest
