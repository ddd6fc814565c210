"""Unbound and rsyslog behind a plain VIP, on other hosts and on the members. Some servers pass their checks but fail at the VIP."""

import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from guides.clients import VIP
from guides.guide import FILE, configure, shell
from guides.udp_servers import Server, Terminal, log, logged, wait_for_responders
from guides.world import copy, settle
from lab import wait_until

PAGE = "guides/udp.md"
# With this setting, Unbound responds from the host's own address.
WRONG_SOURCE = "interface: 0.0.0.0"
SHORT_TRIAL = "--watch 5s"


def plain_pair(world):
    n1, n2 = world.boot_lan("n1", "n2", backends=2)
    shell(n1, f"afloat init --vip {VIP}")
    # A stall of the test machine must not move the VIP.
    configure(n1, "cluster", "heartbeat: 200ms")
    shell(n1, "afloat apply --watch 0")
    shell(n2, shell(n1, "afloat invite --member"))
    return n1, n2


def start_servers(guide, hosts):
    return [Server(host, guide.phrase("interface-automatic")) for host in hosts]


def follow_the_steps(world, guide, n1, n2):
    servers = start_servers(guide, world.lan.backends)
    settle(n1, n2)
    guide.paste("mode: direct", n1)
    guide.run("afloat direct setup")
    for server in map(Terminal, world.lan.backends):
        copy("/root/afloat-direct.sh", n1, server)
        guide.run("sh afloat-direct.sh", server)
    guide.run("afloat apply", adding=SHORT_TRIAL)
    assert re.search(r"SOA\s+b[12]\. ", guide.run("dig", Terminal(world.client)))
    guide.run("logger", Terminal(world.client))
    wait_until(lambda: sum(logged("hello", *servers)) == 1, 10, "the guide's message")
    return servers


def wait_for_status(machine, *texts):
    def is_shown():
        shown = " ".join(machine.run("afloat", "status", check=False).stdout.split())
        return all(text in shown for text in texts)

    wait_until(is_shown, 60, f"the status {texts}", every=1)


def holder_of(*members):
    (holder,) = (member for member in members if member.host.has(VIP))
    return holder


def test_the_guide_for_dns_and_syslog(world, guide):
    n1, n2 = plain_pair(world)
    client, without_listeners = world.client, n1.path(FILE).read_text()
    good, bad = follow_the_steps(world, guide, n1, n2)
    wait_for_responders(client, good, bad)
    wait_for_responders(client, good, bad, options=["+tcp"])

    # A server that fails at the VIP loses its clients, unless all servers fail.
    bad.start_unbound(WRONG_SOURCE)
    bad.start_rsyslog(bad.host.address)
    holder = holder_of(n1, n2).name
    wait_for_status(n1, f"{holder} gets no response from dns/b at {VIP}:53/udp", f"{holder} finds {VIP}:514/udp closed on log/b")
    wait_for_responders(client, good)
    log(client, "later", 20)
    wait_until(lambda: logged("later", good, bad) == [20, 0], 10, "all messages at the other server")
    good.start_unbound(WRONG_SOURCE)
    wait_for_status(n1, "none is removed")
    wait_for_responders(client, good, bad, options=["+tcp"])

    # The programs run on the members, and the new listener loses no message.
    n1.path(FILE).write_text(without_listeners)
    shell(n1, "afloat apply --watch 0 --force")
    good, bad = start_servers(guide, [n1.host, n2.host])
    settle(n1, n2)
    guide.paste("mode: direct", n1)
    for pool, port in (("dns", "53"), ("log", "514")):
        configure(n1, f"pools.{pool}", guide.phrase("members: yes").replace("53", port))
    with ThreadPoolExecutor() as threads:
        applied = threads.submit(lambda: guide.run("afloat apply", adding=SHORT_TRIAL))
        sent = log(client, "steady", 3000, until=lambda: applied.done() and (applied.exception() or all(logged("steady", good, bad))))
        applied.result()
    wait_until(lambda: sum(logged("steady", good, bad)) == sent, 10, f"all {sent} messages")

    # Each member grades its own server.
    bad.start_unbound(WRONG_SOURCE)
    wait_for_status(n1, f"dns/n2 does not respond from {VIP}:53/udp")
    wait_for_responders(client, good)
    bad.start_unbound(guide.phrase("interface-automatic"))
    wait_for_responders(client, good, bad)


@pytest.mark.slow
@pytest.mark.parametrize("at_vip", [False, True])
def test_a_stopped_log_server_leaves_although_the_holders_logs_use_up_its_errors(world, guide, at_vip):
    n1, n2 = plain_pair(world)
    running, stopped = follow_the_steps(world, guide, n1, n2)
    with ThreadPoolExecutor() as threads:
        threads.submit(log, holder_of(n1, n2).host, "own", 600, VIP if at_vip else stopped.host.address)
        stopped.stop("rsyslogd")
        # The server must leave within this time.
        time.sleep(15)
        log(world.client, "later", 300)
    wait_until(lambda: logged("later", running, stopped) == [300, 0], 10, "all messages at the other server")
