"""A VPS fails over to a computer behind a NAT router. Cloudflare's API and the address service are the lab's imitations."""

from contextlib import closing

from guides.clients import wait_for_servers
from guides.guide import configure, shell
from guides.websites import Website, boot_sites, wait_for_status, write_program
from guides.world import copy, settle, write_secret
from lab import wait_until
from lab.dns_hosts import Cloudflare, Record
from lab.home_site import HomeLab
from lab.name_servers import ask, values
from lab.sites import PARENT

PAGE = "guides/home.md"
WWW, SERVICE = f"www.{PARENT}", "address.example.net"
# The VPS admits only its website and the port of step 2.
FIREWALL = """table inet vps { chain input {
  type filter hook input priority 0; policy drop; iif lo accept; ct state established,related accept; meta l4proto { icmp, icmpv6 } accept
  tcp dport 80 accept; udp dport 7078 accept; }; }
"""


def test_the_guide_for_a_computer_at_home(world, guide):
    lab = HomeLab()
    service_host = lab.add("service", "internet", 22)
    machines = vps, home = boot_sites(world, lab, ["vps", "home"])
    service = Website(service_host, SERVICE, r'return 200 "$remote_addr\n";')
    service.be_trusted_by(home)

    def wait_for_visitors(address, machine, names=(WWW,)):
        """They ask the DNS host itself, because a resolver would keep the previous answer for a minute."""
        for name in names:
            wait_until(lambda name=name: values(ask(lab.client, lab.parent.address, name)) == [address], 60, f"{name} at {address}", 0.2)
            wait_for_servers(lab.client, {machine.name}, f"http://{name}/", "--resolve", f"{name}:80:{address}")

    with closing(Cloudflare(lab, [PARENT, "example.net"])) as cloudflare:
        cloudflare.put(Record(SERVICE, "A", [service.address]), zone="example.net")
        lab.resolvers("unbound")
        for machine in machines:
            guide.paste("home: dynamic", machine)
            configure(machine, "dns.update", f'endpoint: "{cloudflare.url}"')
            # The default would make a stall of the test machine a failover.
            configure(machine, "dns", f"{guide.phrase('dns.dead_after').removeprefix('dns.')}: {guide.phrase('5s')}")
            write_secret(machine, "/etc/afloat/dns.token", f"{cloudflare.secret}\n")
        guide.set("site: home", home, under="dns")
        guide.run("afloat keygen", vps)
        copy("/etc/afloat/sites.key", vps, home)
        vps.host.run("nft", "-f", "-", input=FIREWALL)
        write_program(home, guide.phrase("/etc/afloat/public-address"), guide.block("#!/bin/sh"))

        # The reader has forgotten step 3.
        lab.forward()
        for machine in machines:
            shell(machine, "systemctl start afloat")
        closed = f"TCP port 80 of {lab.home.address} cannot be reached from outside"
        for machine in machines:
            wait_for_status(machine, closed)
            assert closed in " ".join(guide.run("afloat dns", machine, status=[0, 1]).split())
        lab.forward(80)
        settle(vps, home)
        for machine in machines:
            assert lab.home.address in guide.run("afloat dns", machine)
        wait_for_visitors(lab.berlin.address, vps)

        shell(vps, "systemctl stop afloat")
        wait_for_visitors(lab.home.address, home)
        # Only the page's program can find this address.
        lab.reconnect()
        wait_for_visitors(lab.home.address, home)

        for machine in machines:
            configure(machine, "dns.names", guide.phrase('"@"') + ": {prefer: [home, vps], requires: [{pool: app}], ttl: 60s}")
        shell(home, "afloat reload")
        shell(vps, "systemctl start afloat")
        settle(vps, home)
        wait_for_visitors(lab.home.address, home, [PARENT])
        home.cut_power()
        wait_for_visitors(lab.berlin.address, vps, [PARENT, WWW])
