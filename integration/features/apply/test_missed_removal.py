"""A member that was removed while it was away learns so from the others, and leaves the VIP alone."""

import json
from pathlib import Path

from lab import wait_until
from lab.zone import refused, succeeded

UNICAST = {"transport": "unicast"}


def remove(cluster, name):
    wait_until(lambda: cluster["n1"].afloat("members", "remove", name).returncode == 0, 30, "the removal", every=0.5)


def test_it_does_not_start_even_after_a_rotation_and_restarts_of_the_others(members):
    cluster = members(settings=UNICAST)
    succeeded(cluster.apply(cluster.text + "api: {listen: 127.0.0.1:7780, token: file:api.token}\n", "--watch", "0"))
    assert cluster.file("n3", "api.token").exists()
    cluster["n3"].stop()
    remove(cluster, "n3")
    succeeded(cluster["n1"].afloat("key", "rotate"))
    assert json.loads(cluster.file("n2", "state/apply/former.json").read_text()) == {"format": 1, "addresses": ["192.0.2.13"]}
    for name in ("n1", "n2"):
        cluster[name].stop()
        cluster[name].start()
    cluster.wait_until_calm()
    cluster["n3"].start()
    assert cluster["n3"].process.wait(20) == 2
    assert "n3 was removed from the cluster" in Path(cluster["n3"].log).read_text()
    assert not any(cluster.file("n3", name).exists() for name in ("afloat.yaml", "cluster.key", "apply.key", "api.token"))
    succeeded(cluster.join("n3", cluster.invite()))
    cluster["n3"].start()
    cluster.wait_until_calm()


def test_it_stops_when_its_partition_heals(members):
    cluster = members(settings=UNICAST)
    cluster.lan.partition([cluster["n3"].host], [cluster["n1"].host, cluster["n2"].host])
    remove(cluster, "n3")
    cluster.lan.heal()
    assert cluster["n3"].process.wait(60) == 0
    assert str(cluster.cluster.vip) not in cluster["n3"].host.run("ip", "address").stdout
    cluster.cluster.wait_for_service()


def test_a_member_that_was_added_again_by_hand_stays(members):
    cluster = members()
    cluster["n3"].stop()
    wait_until(lambda: "member_dead" in cluster.codes("n1"), 10, "the death of n3")
    stale = "".join(line for line in cluster.text.splitlines(keepends=True) if not line.startswith("    n3:"))
    assert "members remove n3" in refused(cluster.apply(stale))
    remove(cluster, "n3")
    for name in ("n1", "n2"):
        cluster[name].write(cluster.text)
    succeeded(cluster["n1"].afloat("reload"))
    cluster["n3"].start()
    wait_until(lambda: "member_dead" not in cluster.codes("n1"), 20, "the start of n3, which n2 does not list yet")
    succeeded(cluster["n2"].afloat("reload"))
    cluster.wait_until_calm()
    assert cluster["n3"].running() and cluster.have(cluster.text)
