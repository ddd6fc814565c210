"""Servers join the tutorial's cluster by cloud-init, and meet the events of an autoscaling group."""

import json
import re
import shutil

from guides.clients import no_request_fails, wait_for_servers
from guides.fresh import AUTOMATION, Fresh, user_data
from guides.guide import ENDED_BY_SHUTDOWN, FILE, configure, shell
from guides.world import settle
from lab import wait_until
from support import ROOT

PAGE = "guides/autoscaling.md"
# A first boot includes an installation, and may wait for a name.
BOOT_TIMEOUT = 300


def test_the_guide_for_autoscaling(world, guide, monkeypatch):
    monkeypatch.setattr("lab.machines.BOOT_TIMEOUT", BOOT_TIMEOUT)
    n1, n2, n3 = world.tutorial_cluster(name="zone-a", backends=4)
    fresh, client, (*hosts, spare) = Fresh(world, AUTOMATION), world.client, world.lan.backends
    shutil.copy(world.package, fresh.published / "afloat.deb")

    def states():
        return {row["name"]: row["state"] for row in json.loads(n1.run("afloat", "members", "--all", "--json").stdout)["servers"]}

    def wait_for_group(*names):
        wait_until(lambda: states() == dict.fromkeys(names, "alive"), 90, f"the servers {names}", every=0.3)
        wait_for_servers(client, names)

    def wait_for_unit(*servers):
        for server in servers:
            wait_until(lambda: not server.run("systemctl", "is-active", guide.phrase("afloat-leave"), check=False).returncode, 30,
                       f"the unit on {server.name}", every=0.2)

    # The page's pool is new, so the tutorial's gets another name.
    n1.path(FILE).write_text(re.sub(r"\bapp\b", "own", n1.path(FILE).read_text()))
    shell(n1, "afloat apply --watch 0")
    guide.paste("forget_after", n1)
    guide.run("afloat apply", n1)
    invited = guide.run("afloat invite", n2)
    data = user_data(ROOT / "cluster/cloud-init/user-data-autoscaling", invited)
    first, second, third = fresh.boot(dict(zip(("web-1", "web-2", "web-3"), hosts, strict=True)), data)
    configure(n1, "listeners.web", "pool: app")
    shell(n1, "afloat apply --watch 0")
    wait_for_group("web-1", "web-2", "web-3")

    wait_for_unit(first, second, third)
    third.reboot()
    wait_for_group("web-1", "web-2", "web-3")
    assert "zone_left" not in shell(n1, "afloat events")

    # The group shrinks by two servers at once.
    wait_for_unit(third)
    with no_request_fails(client):
        for server in (second, third):
            shell(server, "systemctl poweroff", ENDED_BY_SHUTDOWN)
        for server in (second, third):
            server.wait_until_off()
        wait_for_group("web-1")
    assert "zone_left" in shell(n1, "afloat events")

    # A stopped machine starts again. The second one later leaves from a termination hook.
    addresses, invitation = re.search(r"(?m)^afloat join (\S+) (\S+)$", invited).groups()
    for server in (second, third):
        server.boot()
        guide.run("afloat join --wait", server, adding=f"30m {addresses} {invitation}")
    wait_for_group("web-1", "web-2", "web-3")

    configure(n1, "cluster", "forget_after: 20s")
    shell(n1, "afloat apply --watch 0")
    world.lan.silence(second.host)
    wait_for_group("web-1", "web-3")
    world.lan.restore(second.host)
    wait_for_group("web-1", "web-2", "web-3")

    # A machine vanishes, and a new one gets its host name.
    third.cut_power()
    wait_until(lambda: n1.run("afloat", "status", check=False).stdout.startswith("DEGRADED"), 30, "the status DEGRADED", every=0.2)
    fresh.boot({"web-3": spare}, data)
    wait_for_group("web-1", "web-2", "web-3")
    assert spare.address in shell(n1, "afloat members --all")
    settle(n1, n2, n3)

    with no_request_fails(client):
        guide.run("afloat leave", second)
        second.power_off()
        wait_for_group("web-1", "web-3")
    settle(n1, n2, n3)
