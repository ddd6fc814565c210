"""A new cluster in three subnets announces its VIP through BIRD, and the tutorial's cluster changes to BGP with FRR."""

import re

from guides.clients import wait_for_servers
from guides.guide import FILE, configure, shell
from guides.world import copy, settle
from lab import Backend, wait_until
from lab.routed import NODE_AS, ROUTER_AS, VIP, Bird, RoutedNetwork
from support import ROOT

PAGE = "guides/bgp.md"
NOT_RUN = {"afloat reload": "it follows an upgrade to FRR 10, and a lab machine has only the FRR of its Debian release"}
URL, ROUTER, BIRD_FILE = f"http://{VIP}/", "192.0.2.1", "/etc/bird/bird.conf"
# The hold time is longer than any wait of a test, so only BFD can end the session of a dead host in time.
BFD_INTERVAL, HOLD_TIME = 500, 240


def next_hops(router):
    return re.findall(r"via (\S+)", router.ask(f"show route {VIP}/32"))


def wait_for_route(router, holder):
    wait_until(lambda: next_hops(router) == [holder.host.address], 60, f"a single route, to {holder.name}", every=0.2)


def wait_for_sessions(router, members):
    wait_until(lambda: router.ask("show protocols").count("Established") == router.ask("show bfd sessions").count(" Up ") == len(members),
               60, "all sessions of BGP and BFD", every=0.2)


def try_every_voter(world, guide, router, members):
    """Steps 5 and 6, and then a power cut."""
    names = {member.name for member in members}
    wait_for_sessions(router, members)
    settle(*members)
    # The holder comes last, because a move to it fails.
    (first,) = wait_until(lambda: next_hops(router), 60, "the first route", every=0.2)
    members = sorted(members, key=lambda member: member.host.address == first)
    for member in members:
        guide.run("afloat move", members[0], adding=f"web {member.name}")
        wait_for_route(router, member)
        wait_for_servers(world.client, names, URL)
    settle(*members)
    status = guide.run("afloat status", members[0])
    *others, holder = members
    assert f"announced by BGP from {holder.name}" in status and status.count("Established") == len(members)

    holder.cut_power()
    wait_until(lambda: next_hops(router) in ([other.host.address] for other in others), 60, "the end of the dead route", every=0.2)
    wait_for_servers(world.client, names - {holder.name}, URL)


def test_a_new_cluster_with_bird(world, guide):
    network = world.lan = RoutedNetwork(backends=0, bfd=BFD_INTERVAL, hold=HOLD_TIME)
    world.stage.lans.append(network)
    # A machine has no Debian archive, so apt finds its daemon installed. The list is that of features/bgp/prove_package.py.
    world.packages = ["bird2"]
    members = n1, n2, n3 = world.boot({node.name: node for node in network.up().nodes})
    for member in members:
        Backend(member.host).start()
        guide.run("apt install bird2", member)

    n1.path(FILE).write_text((ROOT / "cluster/bgp.yaml").read_text())
    for entry in ("profile: vm", f"members: {{{', '.join(f'{one.name}: {one.host.address}' for one in members)}}}"):
        configure(n1, "cluster", entry)
    guide.set("bgp: {daemon: bird}", n1)
    shell(n1, "(umask 077; afloat keygen > /etc/afloat/cluster.key)")
    for path in (FILE, "/etc/afloat/cluster.key"):
        copy(path, n1, n2, n3)

    filters = re.findall(r"(?ms)^filter .*?^}\n", guide.run("afloat bgp setup", n1))
    assert len(filters) == 2
    for member in members:
        guide.instead[ROUTER] = member.host.sessions[0].router
        # The block's first line is Debian's kernel protocol for IPv4, with the extensions.
        rest = re.sub(r"(?ms)^protocol kernel \{.*?^}\n", "", member.path(BIRD_FILE).read_text(), count=1)
        member.path(BIRD_FILE).write_text("".join(filters) + rest + guide.block("protocol bgp leaf1"))
        assert "Reconfigur" in shell(member, guide.phrase("birdc configure"))
    for member in members:
        shell(member, "systemctl start afloat")
    try_every_voter(world, guide, network.bird, members)


def route_the_lan(lan):
    """The last client becomes the page's router, and the first client reaches the VIP only through it."""
    router = lan.clients[-1]
    router.run("ip", "address", "add", f"{ROUTER}/24", "dev", "eth0")
    router.run("sysctl", "-qw", "net.ipv4.ip_forward=1", *(f"net.ipv4.conf.{name}.send_redirects=0" for name in ("all", "eth0")))
    for host in (*lan.nodes, lan.client):
        host.run("ip", "route", "add", "default", "via", ROUTER)
    bird = Bird(router)
    bird.file.write_text(
        f"router id {ROUTER}; protocol device {{}} protocol kernel {{ ipv4 {{ export all; }}; }}\n"
        f'protocol bfd {{ interface "*" {{ interval {BFD_INTERVAL} ms; multiplier 3; }}; }}\n'
        + "".join(f"protocol bgp {node.name} {{ local {ROUTER} as {ROUTER_AS}; neighbor {node.address} as {NODE_AS}; passive; bfd on;"
                  f" hold time {HOLD_TIME}; error wait time 1, 1; ipv4 {{ import all; export none; }}; }}\n" for node in lan.nodes))
    bird.start()
    return bird


def test_a_running_cluster_with_frr(world, guide):
    world.packages = ["frr"]
    members = n1, _, _ = world.boot_lan("n1", "n2", "n3", clients=2)
    router = route_the_lan(world.lan)
    for member in members:
        Backend(member.host).start()
    world.create_cluster()

    for member in members:
        guide.run("apt install frr", member)
        for setting in (guide.phrase("bgpd=yes"), guide.phrase("bfdd=yes")):
            shell(member, f"sed -i 's/^{setting.partition('=')[0]}=.*/{setting}/' {guide.phrase('/etc/frr/daemons')}")
        guide.run("systemctl restart frr", member)
    guide.set("bgp: {daemon: frr}", n1)
    configure(n1, "vips.web", f"addresses: [{VIP}/32]")
    guide.set("reach: bgp", n1, under="vips.web")
    configure(n1, "cluster", guide.phrase("cluster.transport: unicast").removeprefix("cluster."))

    lines = guide.run("afloat bgp setup --as", n1) + guide.block("ip prefix-list")
    guide.instead["FILE"] = "/root/frr.conf"
    for member in members:
        member.path("/root/frr.conf").write_text(lines)
        shell(member, f"{guide.phrase('vtysh -f FILE')}; {guide.phrase('vtysh -w')}")
        assert "redistribute" in member.path("/etc/frr/frr.conf").read_text()
    wait_for_sessions(router, members)
    assert "changes to `reach: bgp`" in guide.run("afloat apply", n1, status=[3])
    guide.run("afloat apply", n1, adding=guide.phrase("--force"))
    try_every_voter(world, guide, router, members)
