"""The first commands and the remedies of the guide for troubleshooting, on the tutorial's cluster."""

from guides.clients import VIP, wait_for_servers
from guides.guide import FILE, shell
from guides.world import settle
from lab import wait_until

PAGE = "guides/troubleshooting.md"
NOT_RUN = {
    "afloat init": "the tutorial has the steps",
    "afloat join": "the tutorial has the steps",
    "afloat certificates": "https.md has the steps",
    "afloat services": "services.md has the steps",
    "afloat alerts test": "alerts.md has the steps",
}
# The doctor warns of the limits that a lab machine gets from its host.
AT_MOST_WARNINGS = (0, 1)


def test_the_guide_for_troubleshooting(world, guide):
    n1, n2, n3 = world.tutorial_cluster()
    guide.run("afloat status", n1)
    assert "vip_gained" in guide.run("afloat events", n1)
    assert "n1" in guide.run("afloat explain", n2)
    assert "Started afloat.service" in guide.run("journalctl", n3)
    guide.run("afloat doctor", n1, status=AT_MOST_WARNINGS)
    guide.run("afloat doctor --for", n2, status=AT_MOST_WARNINGS)
    assert "app/n3" in guide.run("afloat pools", n1)

    accepted = n2.path(FILE).read_text()
    n2.path(FILE).write_text(accepted.replace("listeners:", "listners:"))
    assert "listners" in guide.run("afloat check", n2, status=[2])
    guide.run("afloat config rollback", n2)
    assert n2.path(FILE).read_text() == accepted
    guide.run("afloat reload", n2)

    guide.run("afloat drain n1", n2)
    wait_for_servers(world.client, {"n2", "n3"})
    shell(n2, "afloat undrain n1")
    settle(n1, n2, n3)
    guide.run("afloat move web n1", n2)
    wait_until(lambda: n1.host.has(VIP), 30, "the VIP on n1")
    wait_for_servers(world.client, {"n1", "n2", "n3"})
