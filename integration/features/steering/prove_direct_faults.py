"""Faults of direct mode that the health checks miss, and direct flows in the statistics."""
# mypy: disable-error-code="untyped-decorator"

import json
import re
import time
from collections import Counter
from pathlib import Path

import pytest

from features.steering.scenes import Make, assert_kept, wait_for_spread
from lab import wait_until
from lab.agent import Agent, executables
from lab.lan import Lan
from lab.routed import processes
from lab.steered import DIRECT, Steered, lost, servers_of

BOTH = {"b1", "b2"}


def start(steered: Make, members: int = 3) -> Steered:
    lab = steered(members=members, servers=2, serve="holder", direct=sorted(BOTH), heartbeat="200ms")
    wait_for_spread(lab, BOTH, DIRECT)
    time.sleep(4)  # for the first responses to the probes
    return lab


def get(agent: Agent, path: str) -> str:
    return str(agent.host.run("curl", "-s", "--unix-socket", agent.socket, f"http://localhost{path}").stdout)


def faults(agent: Agent) -> str:
    return "\n".join(one["message"] for one in agent.query("status")["conditions"] if one["code"].startswith("direct_"))


def wait_for(lab: Steered, *texts: str) -> None:
    """Until every member shows all the texts, or no fault if there are none."""
    def shows(shown: str) -> bool:
        return all(text in shown for text in texts) if texts else not shown

    began = time.monotonic()
    wait_until(lambda: all(shows(faults(agent)) for agent in lab.agents), 30, f"the conditions {texts}", every=0.5)
    print(f"{texts} after {time.monotonic() - began:.1f} s")


def test_a_server_that_loses_the_vip_leaves_the_table(steered: Make) -> None:
    lab = start(steered)
    server, holder = lab.lan["b2"], lab.holder().name
    server.run("sysctl", "net.ipv4.ip_forward=1")
    for prefix in (f"{lab.vips[0]}/32", f"{lab.vips[1]}/128"):
        server.run("ip", "addr", "del", prefix, "dev", "lo")
    wait_for(lab, *(f"{holder} {fault}{family}/b2" for fault in ("gets no response from udp", "cannot connect to tcp") for family in "46"))
    assert servers_of(lab.flows(40, DIRECT) + lab.flows(40, DIRECT, udp=True)) == {"b1"}
    server.run("ip", "addr", "add", f"{lab.vips[0]}/32", "dev", "lo", "scope", "host")
    server.run("ip", "addr", "add", f"{lab.vips[1]}/128", "dev", "lo", "preferred_lft", "0")
    wait_for(lab)
    wait_for_spread(lab, BOTH, DIRECT)

    flows = lab.flows(40, DIRECT, udp=True)
    server.run("sysctl", "net.ipv4.icmp_echo_ignore_all=1", "net.ipv6.icmp.echo_ignore_all=1")
    time.sleep(10)
    assert not faults(lab.holder())
    assert_kept(flows, "pings filtered")


def start_without_expect(steered: Make, members: int = 3) -> Steered:
    lab = start(steered, members)
    for agent in lab.agents:
        agent.write(lab.configuration().replace(', "expect": " 4"}, "every": "1s", "timeout": "900ms"', "}"))
        lab.afloat("reload", on=agent)
    lab.settle()
    return lab


def test_a_stopping_holder_waits_for_a_starting_voter(steered: Make) -> None:
    lab = start_without_expect(steered, members=2)
    holder, standby = lab.holder(), lab.standbys()[0]
    standby.stop()
    # Only a silent server makes the first check take its whole timeout.
    for server in lab.lan.backends:
        rule = f"ip daddr {server.address} meta l4proto udp drop"
        server.run("nft", f"table ip quiet {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}")
    standby.start()
    wait_until(lambda: standby.holder() == holder.name, 30, "the standby's start")
    holder.stop()
    assert standby.name in standby.query("vips")[0]["eligible"]
    assert servers_of(lab.flows(40, DIRECT, udp=True)) == BOTH


def test_udp_flows_leave_a_draining_host_that_is_switched_off(steered: Make) -> None:
    lab = start_without_expect(steered)
    flows = lab.flows(40, DIRECT, udp=True)
    assert servers_of(flows) == BOTH
    for pool in lab.direct_pools:
        lab.afloat("server", f"{pool}/b2", "drain")
    lab.lan.pull_cable(lab.lan["b2"])
    for flow in flows:
        flow.server = "b1"
    wait_until(lambda: not lost(flows, timeout=1), 15, "all flows at b1")
    wait_for(lab)


def test_a_dead_host_leaves_despite_a_check_without_expect(steered: Make) -> None:
    lab = start_without_expect(steered)
    dead = f"{lab.holder().name} cannot pass packets to"
    lab.lan.pull_cable(lab.lan["b2"])
    wait_for(lab, f"{dead} udp4/b2", f"{dead} udp6/b2")
    assert servers_of(lab.flows(40, DIRECT, udp=True)) == {"b1"}
    lab.lan.pull_cable(lab.lan["b1"])
    wait_for(lab, f"{dead} udp4/b1")


def test_a_starting_agent_finds_a_dead_host_and_an_unconfirmed_vip(steered: Make) -> None:
    lab = start_without_expect(steered)
    agent = lab.standbys()[0]
    agent.stop()
    for address in (lab.lan["b2"].address, lab.lan["b2"].address6):  # The checks keep passing until these entries expire.
        agent.host.run("ip", "neigh", "replace", address, "lladdr", "02:00:00:00:00:01", "dev", "eth0")
    lab.lan.pull_cable(lab.lan["b2"])
    lab.lan["b1"].run("sysctl", "net.ipv4.icmp_echo_ignore_all=1")
    agent.start()
    wait_until(lambda: agent.query("status"), 30, "the API of the new agent")
    dead = f"{agent.name} cannot pass packets to"
    wait_for(lab, f"{dead} udp4/b2", f"{dead} udp6/b2", f"{agent.name} cannot confirm the VIP {lab.vips[0]} on udp4/b1")


def test_probes_rarely_listen_to_ip_packets(steered: Make) -> None:
    lab = start(steered)
    # A holder watches the handshakes of a proxied listener all the time.
    for agent in lab.agents:
        agent.write(re.sub(r'(?<=listeners: {)"app": {.*?}, ', "", lab.configuration()))
        lab.afloat("reload", "--force", on=agent)
    sockets = Path(f"/proc/{processes(lab.holder())[0]}/net/packet")
    for ignores in (0, 1):
        lab.lan["b2"].run("sysctl", f"net.ipv4.icmp_echo_ignore_all={ignores}", f"net.ipv6.icmp.echo_ignore_all={ignores}")
        time.sleep(8 * ignores)
        seen: Counter[str] = Counter()
        for _ in range(10_000):
            seen.update({line.split()[3] for line in sockets.read_text().splitlines()})
            time.sleep(0.003)
        print(f"listening, in 10,000 samples: IPv4 {seen['0800']}, IPv6 {seen['86dd']}, both {seen['0003']}")
        assert max(seen["0800"], seen["86dd"], seen["0003"]) < 2_000


def test_on_down_resets_the_flows_of_a_stopped_voter(steered: Make) -> None:
    lab = steered(members=3, serve="holder", direct=["n3", "b1"])
    for agent in lab.agents:
        agent.write(lab.configuration().replace('"check": "tcp"', '"check": "tcp", "on_down": "reset"')
                    .replace("threads: 1", "threads: 1, stop_timeout: 1s"))
        lab.afloat("reload", on=agent)
    lab.move(lab.agents[0])
    wait_for_spread(lab, set(lab.direct), DIRECT)
    flows = lab.flows(40, DIRECT)
    assert servers_of(flows) == set(lab.direct)
    assert "After=afloat.service" in lab.agents[2].afloat("doctor", "--config", lab.agents[2].configuration).stdout
    lab.agents[2].stop()
    for flow in (one for one in flows if one.server == "n3"):
        flow.channel.settimeout(30)
        flow.channel.sendall(b"\n")
        with pytest.raises(ConnectionResetError):
            flow.channel.recv(200)
    assert_kept([one for one in flows if one.server == "b1"], "on the other server")


def test_udp_flows_wait_briefly_for_a_silent_voter(steered: Make) -> None:
    lab = steered(members=3, serve="holder", direct=["n3", "b1"])
    lab.move(lab.agents[0])
    wait_for_spread(lab, set(lab.direct), DIRECT)
    flows = lab.flows(40, DIRECT, udp=True)
    assert servers_of(flows) == set(lab.direct)
    lab.lan.pull_cable(lab.lan["n3"])
    for _ in range(5):
        lost(flows, timeout=0.2)
    lab.lan.plug_cable(lab.lan["n3"])
    wait_until(lambda: not lost(flows, timeout=0.5), 10, "all flows at their own servers")
    lab.cut_power(lab.agents[2])
    for flow in flows:
        flow.server = "b1"
    wait_until(lambda: not lost(flows, timeout=0.5), 15, "all flows at b1")


def test_all_members_show_the_faults_of_the_holder(steered: Make) -> None:
    lab = start(steered)
    holder = lab.holder()
    holder.host.run("ip", "link", "set", "eth0", "mtu", "1400")
    holder.host.run("ip", "route", "add", "prohibit", lab.lan["b2"].address)
    wait_for(lab, "its MTU is 1400", f"{holder.name} has a smaller MTU than tcp4/b1", f"{holder.name} has failing checks of tcp4/b2")
    holder.host.run("ip", "route", "del", "prohibit", lab.lan["b2"].address)
    for host in lab.lan.nodes + lab.lan.backends:
        host.run("ip", "link", "set", "eth0", "mtu", "1400")
    wait_for(lab)
    for host in lab.lan.nodes + lab.lan.backends:
        host.run("ip", "link", "set", "eth0", "mtu", "9000" if host.name == "b1" else "1500")
    wait_for(lab, *(f"{holder.name} has a smaller MTU than tcp{family}/b1, and loses jumbo frames" for family in (4, 6)))


def test_direct_flows_are_in_the_statistics(steered: Make) -> None:
    lab = start(steered)
    holder, standby = lab.holder(), lab.standbys()[0]
    flows = lab.flows(40, DIRECT)

    def live(agent: Agent) -> int:
        return next(int(one["connections"]) for one in agent.query("listeners") if one["name"] == "tcp4")

    wait_until(lambda: live(holder) == 20, 20, "the listener's flows")
    assert live(standby) == 0
    assert {one["name"]: one["connections"] for one in holder.query("top", "--once")["listeners"]}["tcp4"] == 20
    assert 'listener_connections{listener="tcp4"} 20' in get(holder, "/metrics")
    nodes = json.loads(get(standby, "/v1/activity"))["nodes"]
    servers = [one for node in nodes for one in node["servers"] if one["name"].startswith("tcp4/")]
    assert sum(one["connections"] for one in servers) == 20 <= sum(one["requests"] for one in servers)
    assert_kept(flows, "counted")


def test_setup_keeps_another_balancers_vip_hidden() -> None:
    sample, other = Path(__file__).parents[3] / "cluster/direct.yaml", "192.0.2.199"
    with Lan(0, 1) as lan:
        server = lan["b1"]
        server.run("sysctl", "net.ipv4.conf.all.arp_ignore=0", "net.ipv4.conf.eth0.arp_ignore=1")
        server.run("ip", "addr", "add", f"{other}/32", "dev", "lo")
        server.run("sh", input=server.run(f"{executables()}/afloat", "direct", "setup", "--config", str(sample)).stdout)
        lan.client.run("ping", "-c1", "-W5", server.address)
        assert lan.client.run("ping", "-c1", "-W2", other, check=False).returncode == 1
