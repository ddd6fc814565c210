"""A new member joins in place of a dead voter, while a VIP needs a majority."""

from lab import wait_until
from lab.zone import succeeded


def test_the_holder_keeps_its_lease(members):
    cluster = members(spare=1, vip_options={"prefer": "[n1]", "quorum": "majority", "lease": "1s"})

    def events():
        return succeeded(cluster["n1"].afloat("events"))

    cluster["n3"].stop()
    wait_until(lambda: "member_dead" in cluster.codes("n1"), 10, "the death of n3")
    succeeded(cluster.join("n4", cluster.invite()))
    losses = events().count("vip_lost")
    cluster["n4"].start()
    wait_until(lambda: "the voters are n1, n2, n3, n4" in events(), 30, "the new list", every=0.3)
    assert events().count("vip_lost") == losses, events()
