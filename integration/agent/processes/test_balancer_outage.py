"""A VIP that stays on a holder without a balancer is an outage, and every node says so."""

import os
import shutil
import signal

from lab import executables, wait_until


def outages(agent):
    conditions = (agent.query("status") or {}).get("conditions", [])
    return [(one["code"], one["subject"]) for one in conditions if one["severity"] == "critical"]


def test_every_node_is_critical_while_no_balancer_can_start(stage, tmp_path):
    # The agent looks for its children beside its own file, so that one cannot be a symbolic link.
    programs = tmp_path / "bin"
    programs.mkdir()
    shutil.copy(os.path.join(executables(), "afloat"), programs)
    for name in ("afloat-elector", "afloat-balancer"):
        (programs / name).symlink_to(os.path.abspath(os.path.join(executables(), name)))
    cluster = stage.cluster(backends=1, heartbeat="100ms", start=False)
    for agent in cluster.agents:
        agent.programs = str(programs)
    cluster.start()
    cluster.wait_for_service()
    cluster.give_time_to_settle()

    (programs / "afloat-balancer").rename(programs / "away")
    for agent in cluster.agents:
        os.kill(agent.balancer, signal.SIGKILL)

    def all_name_the_holder():
        holder = cluster.holder()
        return holder and all(("node_cannot_serve", f"node/{holder.name}") in outages(one) for one in cluster.agents)

    wait_until(all_name_the_holder, 20, "CRITICAL on every node")
    (programs / "away").rename(programs / "afloat-balancer")
    wait_until(lambda: not any(outages(one) for one in cluster.agents), 30, "the end of the outage")
