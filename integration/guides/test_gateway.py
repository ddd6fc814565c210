"""Connections through two NAT gateways with conntrackd, during moves, a drain, a reboot and a power cut."""

from guides.clients import VIP
from guides.world import settle
from lab import wait_until
from support.gateways import SERVER, Flow, Outside

PAGE = "guides/gateway.md"
NOT_RUN = {"apt install": "the lab's machines come with the packages",
           "afloat doctor": "the limits only mention its warning"}


def wait_for_copies(standby, count):
    def copies():
        return [line for line in standby.run("conntrackd", "-e").stdout.splitlines() if "ESTABLISHED" in line and SERVER in line]

    wait_until(lambda: len(copies()) >= count, 60, "conntrackd's copies", every=0.3)


def test_the_guide_for_gateways(world, guide):
    world.packages = ["conntrackd", "nftables"]
    n1, n2 = world.boot_lan("n1", "n2", clients=2, second=True)
    outside = Outside(world.lan, world.lan.clients[1])
    world.client.run("ip", "route", "add", "default", "via", VIP)
    guide.places = {"both gateways": [n1, n2]}
    guide.follow("Forward and copy the connections")
    # A lab machine cannot write to its /proc/sys.
    for machine in (n1, n2):
        machine.host.run("sysctl", "-qp", str(machine.path("/etc/sysctl.d/gateway.conf")))
    guide.run("afloat init", n1)
    guide.set("profile: vm", n1, "cluster")
    guide.paste("group: gateway", n1)
    guide.run("afloat apply", adding="--watch 0")
    guide.run("afloat invite")
    guide.run("afloat join")
    settle(n1, n2)
    asking, waiting = Flow(world.client, outside), Flow(world.client, outside)

    def use_the_flows(holder):
        wait_until(lambda: holder.host.has(VIP), 30, f"the VIP on {holder.name}")
        for _ in range(3):
            asking.request()
            waiting.push()
        fresh = Flow(world.client, outside)
        fresh.request()
        fresh.close()

    use_the_flows(n1)
    wait_for_copies(n2, 2)
    guide.run("afloat move")
    use_the_flows(n2)

    # The standby lacks the default route, which must not count against it.
    wait_until(lambda: "default" not in n1.run("ip", "route").stdout, 60, "the end of the previous holder's route", every=0.5)
    use_the_flows(n2)
    settle(n1, n2)
    guide.run("n2# afloat drain")
    use_the_flows(n1)
    guide.run("afloat undrain")

    n2.reboot()
    settle(n1, n2)
    wait_for_copies(n2, 2)
    n1.cut_power()
    use_the_flows(n2)
