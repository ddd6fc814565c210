"""A member that was removed while it was away learns so from the others, and leaves the VIP alone."""

import json
from pathlib import Path

from lab import wait_until
from lab.agent import keygen
from lab.zone import ask, refused, succeeded

UNICAST = {"transport": "unicast"}


def remove(cluster, name):
    wait_until(lambda: cluster["n1"].afloat("members", "remove", name).returncode == 0, 30, "the removal", every=0.5)


def test_it_does_not_start_even_after_a_rotation_and_restarts_of_the_others(members):
    cluster = members(settings=UNICAST)
    succeeded(cluster.apply(cluster.text + "api: {listen: 127.0.0.1:7780, token: file:api.token}\n", "--watch", "0"))
    token = cluster.file("n3", "api.token").read_text()
    cluster.file("n3", "api.token").write_text(keygen())
    wait_until(lambda: "n3 and n1 have different API tokens" in cluster["n1"].afloat("status").stdout, 20, "the condition", every=0.3)
    cluster.file("n3", "api.token").write_text(token)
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


def test_it_does_not_pass_for_the_new_member_that_has_its_name(members):
    cluster = members(spare=1)
    old, new = cluster["n3"], cluster["n4"]
    old.stop()
    remove(cluster, "n3")
    succeeded(new.afloat("join", *cluster.invite(), "--node", "n3", "--config", str(cluster.file("n4")),
                         "--state-dir", str(cluster.file("n4", "state"))))
    new.name = "n3"
    new.start()
    wait_until(lambda: not cluster.codes("n1"), 20, "the new member", every=0.2)
    old.start()
    assert old.process.wait(20) == 2
    assert "its name now belongs to another address" in Path(old.log).read_text()

    # Without the notice it runs, but it does not hide the end of the real member.
    def own_view():
        return {one["name"]: one["state"] for one in ask(cluster["n1"], "members")}

    def returns():
        return cluster["n1"].afloat("events").stdout.count("member_alive")

    before = returns()
    old.host.run("nft", "table ip wall { chain output { type filter hook output priority 0; tcp dport 7076 drop; }; }")
    old.start()
    wait_until(lambda: returns() >= before + 2, 20, "heartbeats of both machines", every=0.2)
    new.stop()
    wait_until(lambda: own_view()["n3"] == "dead", 20, "the end of the real member", every=0.2)
    assert all(own_view()["n3"] == "dead" for _ in range(100))
    old.host.run("nft", "delete table ip wall")
    assert old.process.wait(60) == 0
