"""A dry run and its command reach the same verdict, and `reload` knows the risks that `apply` knows."""

import re
import time

import pytest

from lab import wait_until
from lab.zone import succeeded


def verdict(agent, *command):
    """Returns the refusal, or "" after a success."""
    name, *rest = command
    dry, real = agent.afloat(name, "--check", *rest), agent.afloat(*command)
    assert dry.returncode == real.returncode and (not real.returncode or dry.stderr == real.stderr), (dry, real)
    return real.stderr if real.returncode else ""


@pytest.mark.slow
def test_each_dry_run_agrees_with_its_command(members):
    cluster = members()
    n1, vip = cluster["n1"], cluster.cluster.vip
    slips = {
        "already in use": cluster.text.replace(f"{vip}/24", f"{vip}/24, {cluster.lan.client.address}/24"),
        "no longer listen on any VIP": cluster.text.replace('"*:80"', '"127.0.0.1:81"'),
        "no listeners": cluster.text[:cluster.text.index("listeners:")],
    }
    for cause, text in slips.items():
        n1.write(text)
        assert cause in verdict(n1, "reload") and cause in verdict(n1, "apply")
        succeeded(n1.afloat("reload", "--check", "--force"))
    n1.write(cluster.text)
    assert verdict(n1, "reload") == verdict(n1, "move", "web", "n2") == verdict(n1, "drain", "n3") == ""
    assert "already holds" in verdict(n1, "move", "web", "n2") and "drained" in verdict(n1, "move", "web", "n3")
    assert "max_draining" in verdict(n1, "drain", "n2") and "max_draining" in n1.afloat("members", "remove", "n2").stderr
    assert "already drained" in verdict(n1, "rolling", "--node", "n3", "--", "/bin/true")
    assert verdict(n1, "drain", "n2", "--force", "--yes") == ""


@pytest.mark.slow
def test_the_transport_changes_by_apply_and_a_second_rollback_warns(members):
    cluster = members()
    with cluster.traffic() as traffic:
        succeeded(cluster.apply(cluster.text.replace("cluster:\n", "cluster:\n  transport: unicast\n")))
        first, second = (cluster["n1"].afloat("config", "rollback", "--all", *more) for more in (["--watch", "1s"], ["--check"]))
        assert traffic.stop()["failed"] == 0
    assert "itself rolled back" not in succeeded(first) + first.stderr and "itself rolled back" in succeeded(second) + second.stderr
    cluster.wait_until_calm()
    routes = "routes: [{match: {path: /a}, redirect: {to: /b}}, {pool: app}]}"
    moved = cluster.apply(cluster.text.replace("pool: app}", routes), "--watch", "0")
    assert "will remember the permanent redirect" in succeeded(moved) + moved.stderr
    assert "max-age=3600" in cluster.lan.client.run("curl", "-sI", f"http://{cluster.cluster.vip}/a").stdout


@pytest.mark.slow
def test_a_member_with_a_new_address_gets_the_version_that_lists_it(members):
    cluster = members()
    moved, new = cluster["n2"], "192.0.2.23"
    moved.stop()
    moved.host.run("ip", "address", "del", f"{moved.host.address}/24", "dev", "eth0")
    moved.host.run("ip", "address", "add", f"{new}/24", "dev", "eth0")
    moved.start()
    text = re.sub(r"n2: \S+", f"n2: {new}", cluster.text, count=1)
    succeeded(cluster.apply(text, "--watch", "0"))
    wait_until(lambda: "restart_needed" in cluster.codes("n2"), 30, "the version", every=0.3)
    moved.stop()
    moved.start()
    cluster.wait_until_calm()
    assert cluster.have(text)


@pytest.mark.slow
def test_a_standby_that_loses_its_address_leaves_the_vip_to_the_holder(stage):
    cluster = stage.cluster(nodes=2, cluster={"transport": "unicast"})
    holder = cluster.holder()
    (standby,) = (agent for agent in cluster.agents if agent is not holder)
    standby.host.run("ip", "-batch", "-", input=f"address del {standby.host.address}/24 dev eth0\naddress add 192.0.2.23/24 dev eth0\n")
    time.sleep(3)
    wait_until(lambda: cluster.holders() == [holder], 20, "one holder")
    for _ in range(20):
        time.sleep(0.5)
        assert cluster.holders() == [holder]
