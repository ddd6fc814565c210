"""Seeded faults under the guides' pools for Galera and Redis, beside HAProxy and a client that asks the Sentinels.

AFLOAT_FAULTS sets their number (100), and AFLOAT_SEED the seed (1). Every five faults have each kind once.
"""

import os
import random
import re
import statistics
from pathlib import Path
from typing import Any

from guides.consoles import guide_on
from support.writers.databases import Galera, Redis
from support.writers.site import QUORUM, Site
from support.writers.witnesses import POOLED

FAULTS = ["power_cut", "partition", "drain", "move_vip", "move_writer"]
# Both balancers' checks start at random moments, so a median may differ by this many seconds.
MARGIN = 0.5


def start(stage: Any, name: str) -> Site:
    cluster = stage.cluster(vip_options=QUORUM, start=False)
    guide = guide_on(cluster, f"guides/{name}.md")
    database = Galera(cluster.lan, guide.block("CREATE USER")) if name == "galera" else Redis(cluster.lan)
    for agent in cluster.agents:
        guide.paste("balance: one", guide.machines[agent.name])
        if name == "galera":
            password = Path(agent.directory, "galera.password")
            password.write_text(re.findall(r"'(.*)'", guide.block("CREATE USER"))[0])
            password.chmod(0o600)
    return Site(cluster.start(), database)


def prove(stage: Any, name: str) -> None:
    count, chance = int(os.environ.get("AFLOAT_FAULTS", "100")), random.Random(int(os.environ.get("AFLOAT_SEED", "1")))
    faults = [fault for _ in range(0, count, len(FAULTS)) for fault in chance.sample(FAULTS, len(FAULTS))][:count]
    site = start(stage, name)
    with site.load(with_haproxy=True):
        for number, fault in enumerate(faults):
            hits_writer = number < len(FAULTS) or chance.random() < 0.6
            getattr(site, fault)(site.writer() if hits_writer else chance.choice(site.cluster.agents))
            last = site.episodes[-1]
            print(f"{name} {number + 1}: {fault} of {last.node}{', the writer' if last.hits_writer else ''}: "
                  f"gap {site.gap(last, POOLED):.2f} s, HAProxy {site.gap(last, 'haproxy'):.2f} s", flush=True)

    def gaps(kind: str, *wanted: str) -> list[float]:
        return [site.gap(one, kind) for one in site.episodes if one.hits_writer and one.fault in wanted] or [0]

    own, peer = (statistics.median(gaps(kind, "power_cut")) for kind in (POOLED, "haproxy"))
    planned = gaps(POOLED, "move_writer", "drain")
    print(f"{name}: median gap after a power cut of the writer {own:.2f} s, HAProxy {peer:.2f} s")
    print(f"{name}: planned changes pause for {statistics.median(planned):.2f} s, at most {max(planned):.2f} s")
    for kind in dict.fromkeys(client.kind for client in site.clients):
        clients = [client for client in site.clients if client.kind == kind]
        print(f"{name}: {len(clients)} {kind} clients lose {site.lost(kind)} of {sum(len(one.acknowledged) for one in clients)} writes, "
              f"with {sum(len(one.conflicts) for one in clients)} conflicts")
    site.assert_sound()
    assert own <= peer + MARGIN
    assert max(planned) < 1


def test_galera(stage: Any) -> None:
    prove(stage, "galera")


def test_redis(stage: Any) -> None:
    prove(stage, "redis")
