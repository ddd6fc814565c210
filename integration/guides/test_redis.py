"""The guide's pool in front of Debian's Redis and Sentinel, and then a partition and a returning master. The hosts are namespaces."""

from guides.consoles import guide_on
from support.writers.databases import Redis
from support.writers.site import Site, start_members

PAGE = "guides/redis.md"


def test_the_guide_for_redis(stage):
    cluster = start_members(stage)
    guide = guide_on(cluster, PAGE)
    site = Site(cluster, Redis(cluster.lan))
    guide.paste("balance: one", guide.machines["n1"])
    guide.run("afloat apply", adding="--watch 3s")
    with site.load():
        guide.run("afloat pools")
        for words in (["drain", "n1"], ["move", "cache", "n2"]):
            refused = cluster["n2"].afloat(*words)
            assert refused.returncode != 0 and "SENTINEL FAILOVER mymaster" in refused.stderr, refused
        guide.run("SENTINEL FAILOVER")
        site.writer(other_than=cluster["n1"])
        guide.run("afloat drain", adding="--deadline 2s", status=(0, 4))
        assert cluster["n1"].server_states("cache")["n1"] == "drain"
        guide.run("afloat undrain")
        site.settle()
        site.partition(site.writer())
        site.power_cut(site.writer())
    site.assert_sound()
    assert not guide.wrong_output
