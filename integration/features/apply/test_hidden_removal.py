"""A removed member that reaches none of its peers. This takes long, so only `make prove` runs it."""

from features.apply.test_missed_removal import UNICAST, remove
from lab import wait_until
from lab.zone import succeeded


def test_it_stands_back_behind_a_firewall_that_hides_its_removal(members):
    cluster = members(settings={**UNICAST, "alone_after": "2s"})
    former, vip = cluster["n3"], str(cluster.cluster.vip)
    for name, source in (("n1", "192.0.2.13"), ("n2", "192.0.2.13"), ("n3", "192.0.2.8/29")):
        cluster[name].host.run("nft", f"table ip wall {{ chain input {{ type filter hook input priority 0; ip saddr {source} drop; }}; }}")
    wait_until(lambda: former.host.has(vip), 20, "a second holder")
    remove(cluster, "n3")
    wait_until(lambda: "vip_duplicate_address" in cluster.codes("n2") or not former.host.has(vip), 30, "the condition", every=0.5)
    wait_until(lambda: not former.host.has(vip), 60, "its retreat", every=0.5)
    former.stop()
    former.start()
    wait_until(lambda: "vip_holder_unreachable" in cluster.codes("n3"), 20, "the end of its listening", every=0.2)
    assert not former.host.has(vip)


def test_it_stops_although_all_its_peers_were_replaced(members):
    cluster = members(count=2, spare=1, settings=UNICAST)
    first, former, new = cluster.cluster.agents
    succeeded(cluster.apply(cluster.text + "# The removal will follow this version.\n", "--watch", "0"))
    cluster.lan.partition([former.host], [one for one in [*cluster.lan.nodes, *cluster.lan.backends] if one is not former.host])
    wait_until(lambda: former.host.has(cluster.cluster.vip), 20, "a second holder")
    wait_until(lambda: first.afloat("members", "remove", "n2", "--yes-it-never-starts-again").returncode == 0, 30, "the removal", every=0.5)
    succeeded(cluster.join("n3", cluster.invite()))
    new.start()
    wait_until(lambda: not cluster.codes("n3"), 20, "the new member", every=0.2)
    succeeded(new.afloat("members", "remove", "n1"))
    first.process.wait(30)
    succeeded(new.afloat("key", "rotate"))
    former.host.run("nft", "table ip wall { chain input { type filter hook input priority 0; tcp dport 7076 drop; }; }")
    cluster.lan.heal()
    wait_until(lambda: all("is a removed member, stop its agent" in " ".join(one.afloat("status").stdout.split()) for one in (former, new)),
               40, "the remedy on both sides", every=0.5)
    former.host.run("nft", "delete table ip wall")
    assert former.process.wait(60) == 0
    assert cluster.cluster.holders() == [new]
    cluster.cluster.wait_for_service()
