"""`balance: one` beside a member of release 0.3.0, which would choose its own server. $AFLOAT_OLDER_BIN may name its programs."""

from typing import Any

from lab import wait_until
from support.older_builds import older_programs
from support.writers.site import writer_of


def test_the_pool_waits_for_the_last_upgrade(stage: Any) -> None:
    cluster = stage.cluster(nodes=2, start=False)
    n1, n2 = cluster.agents
    text = cluster.configuration(extra=['listeners: {db: {bind: ["*:7000"], mode: tcp, pool: db}}',
                                        "pools: {db: {balance: one, servers: {a: 192.0.2.21:6379}, check: none}}"])
    n2.programs = older_programs()
    cluster.start().wait_for_holder()
    cluster.give_time_to_settle()
    n1.write(text)
    refused = n1.afloat("reload")
    assert refused.returncode != 0 and "needs Afloat 0.4.0 on every member (upgrade n2 first)" in refused.stderr, refused

    # A start cannot know the other members yet, so the status names them.
    n1.stop()
    n1.start()
    wait_until(lambda: "because n2 cannot run `balance: one`" in n1.afloat("status").stdout, 30, "the condition", every=0.3)

    n2.stop()
    n2.programs = n1.programs
    n2.write(text)
    n2.start()
    wait_until(lambda: writer_of(cluster.agents, "db") == "a", 30, "the writer", every=0.2)
    assert "cannot run" not in n1.afloat("status").stdout
