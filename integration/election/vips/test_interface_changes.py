"""What happens to a VIP when its interface gets another hardware address or name, or joins and leaves a bridge."""

import time

import pytest

from lab import ArpWatch, wait_until

VIP = "198.51.100.100"
ADDRESS = "02:00:5e:00:53:77"


def events(agent, text):
    return [one for one in agent.query("events") or [] if text in one["cause"]]


@pytest.mark.parametrize("family", ["IPv4", "IPv6"])
def test_another_hardware_address_is_announced_at_once_for_every_vip(stage, family):
    six = family == "IPv6"
    vips = ["2001:db8::100", "2001:db8::101"] if six else ["192.0.2.100", "192.0.2.101"]
    length = 64 if six else 24
    cluster = stage.cluster(nodes=1, ipv6=six, vip=vips[0], vips=[f'  more: {{addresses: ["{vips[1]}/{length}"]}}'])
    host, client = cluster.agents[0].host, cluster.lan.client
    wait_until(lambda: all(host.has(vip) for vip in vips), 10, "both VIPs")
    # The burst of the start is over.
    time.sleep(2)
    for vip in vips:
        assert client.run("ping", "-c", "1", "-W", "2", vip).returncode == 0
        assert client.neighbour(vip) == host.mac()
    host.run("ip", "link", "set", "eth0", "address", ADDRESS)
    # Nobody asks meanwhile: the neighbour entries change by announcements alone.
    for vip in vips:
        wait_until(lambda: client.neighbour(vip) == ADDRESS, 5, f"the client's knowledge of {vip}")


@pytest.mark.slow
def test_the_new_hardware_address_is_announced_in_a_burst(stage):
    cluster = stage.cluster(nodes=1)
    time.sleep(2)
    with ArpWatch(cluster.lan.client, cluster.vip, period=5) as watch:
        changed = time.time()
        cluster.agents[0].host.run("ip", "link", "set", "eth0", "address", ADDRESS)
        def told():
            return [one for one in watch.claims(changed, announcements=True) if one["mac"] == ADDRESS]

        wait_until(lambda: len(told()) >= 5, 10, "five announcements")


def two_networks(stage, nodes=2):
    return stage.cluster(nodes=nodes, second=True, vip=VIP, vip_options={"interface": "eth1"}, start=False).start()


def holders(cluster):
    return [agent for agent in cluster.agents if VIP in agent.host.run("ip", "-4", "-o", "addr", "show").stdout]


@pytest.mark.slow
def test_a_port_that_leaves_a_bridge_is_still_an_interface(stage):
    cluster = two_networks(stage)
    (holder,) = wait_until(lambda: holders(cluster) if len(holders(cluster)) == 1 else None, 20, "a holder")
    cluster.give_time_to_settle()
    host = holder.host
    host.run("ip", "link", "add", "br9", "type", "bridge", "forward_delay", "0")
    for _ in range(3):
        host.run("ip", "link", "set", "eth1", "master", "br9")
        host.run("ip", "link", "set", "eth1", "nomaster")
    time.sleep(1)
    assert holders(cluster) == [holder]
    assert not events(holder, "eth1"), "nothing has gone and come back"


@pytest.mark.slow
@pytest.mark.parametrize("interface", ["eth0", "eth1"])
def test_an_interface_that_is_renamed_is_gone_and_status_says_so(stage, interface):
    cluster = two_networks(stage, nodes=3)
    (holder,) = wait_until(lambda: holders(cluster) if len(holders(cluster)) == 1 else None, 20, "a holder")
    cluster.give_time_to_settle()
    wait_until(lambda: holder.query("status")["verdict"] == "OK", 20, "a cluster that is well")

    def rename(old, new):
        for change in (["down"], ["name", new]):
            holder.host.run("ip", "link", "set", old, *change)
        holder.host.run("ip", "link", "set", new, "up")

    rename(interface, "lan0")
    (successor,) = wait_until(lambda: [one for one in holders(cluster) if one is not holder], 20, "a successor")
    status = wait_until(lambda: (lambda done: done if f"there is no interface {interface}" in done.stdout else None)(
        holder.afloat("status")), 10, "the reason")
    assert status.returncode == 1 and status.stdout.startswith("DEGRADED"), status.stdout
    rename("lan0", interface)
    wait_until(lambda: holder.query("status")["verdict"] == "OK", 20, "the end of the complaint")
    assert holders(cluster) == [successor]
