"""The commands of the guide for plain VIPs, on fresh machines: in a LAN, in a cloud, and behind a firewall."""

import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from lab import Backend, pki, wait_until
from lab.cloud_json import Hetzner
from support import ROOT

VIP = "192.0.2.100"
DNSMASQ = "systemd-run --unit dnsmasq dnsmasq -k --no-resolv --txt-record=who.example,$HOSTNAME"


def shell(machine, command):
    return machine.run("bash", "-eo", "pipefail", "-c", command, timeout=120).stdout


def follow(section, nodes, vip=VIP):
    text = (ROOT / "docs/guides/plain-vip.md").read_text().split(f"## {section}\n")[1].split("\n## ")[0]
    printed = ""
    for number, command in re.findall(r"^n(\d)# (.*)$", text, re.MULTILINE):
        printed = shell(nodes[int(number) - 1], printed if "member-…" in command else command.replace(VIP, vip))
    wait_until(lambda: all(one.run("afloat", "status", check=False).returncode == 0 for one in nodes), 40, "the status OK", every=1)


def moves_when_it_stops(nodes, unit, *request):
    def responder():
        return nodes[0].host.lan.client.run(*request, check=False).stdout.strip('"\n')

    wait_until(lambda: responder() == "n1", 20, "a response of n1", every=0.3)
    shell(nodes[0], f"systemctl stop {unit}")
    wait_until(lambda: responder() == "n2", 20, "a response of n2", every=0.3)


def name_server_pair(nodes, address, options=""):
    for node in nodes:
        shell(node, DNSMASQ)
    follow("A name server", nodes, f"{address} {options}")
    moves_when_it_stops(nodes, "dnsmasq", "dig", "+short", "+time=1", "+tries=1", f"@{address}", "who.example", "TXT")


def test_a_name_server_gets_a_vip_in_three_commands(machines):
    name_server_pair(machines(2, packages=["dnsmasq-base"]), VIP)


@pytest.mark.slow
def test_so_does_one_in_a_cloud_on_hosts_without_a_network(machines):
    nodes = machines(2, packages=["dnsmasq-base"], clients=2)
    cloud = Hetzner(nodes[0].host.lan)
    try:
        cloud.add("203.0.113.20")
        for host in (node.host for node in nodes):
            host.run("ip", "-batch", "-", input=f"address del {host.address}/24 dev eth0\naddress add {host.address}/32 dev eth0\n"
                     f"route add {cloud.router.address} dev eth0\nroute add default via {cloud.router.address}\n")
        shell(nodes[0], f"umask 077; echo {cloud.token} > /etc/afloat/cloud.token")
        name_server_pair(nodes, "203.0.113.20", f"--reach public_ip --cloud provider=hetzner --cloud endpoint={cloud.url}")
    finally:
        cloud.close()


@pytest.mark.slow
def test_an_existing_haproxy_gets_a_vip(machines):
    nodes = machines(2, packages=["haproxy"])
    for node in nodes:
        with node.path("/etc/haproxy/haproxy.cfg").open("a") as file:
            file.write(f"frontend web\n bind :80\n http-request return content-type text/plain string {node.name}\n")
        shell(node, "systemctl restart haproxy")
    follow("An existing HAProxy", nodes)
    moves_when_it_stops(nodes, "haproxy", "curl", "-sm1", f"http://{VIP}/")


@pytest.mark.slow
def test_tls_servers_on_other_machines_get_a_vip(machines):
    nodes = machines(2, backends=2)
    lan = nodes[0].host.lan
    pki.self_signed("kubernetes").write(pem := Path(lan.client.directory, "api.pem"))
    servers = [host.start("openssl", "s_server", "-www", "-accept", "6443", "-cert", str(pem), log="api.log") for host in lan.backends]
    for number, host in enumerate(lan.backends, 21):
        host.run("ip", "address", "add", f"192.0.2.{number}/24", "dev", "eth0")
    follow("A Kubernetes API", nodes)
    servers[0].kill()
    nodes[0].cut_power()
    wait_until(lambda: nodes[1].host.has(VIP), 20, "the failover")
    assert all("s_server" in lan.client.run("curl", "-skm5", f"https://{VIP}:6443/").stdout for _ in range(4))


@pytest.mark.slow
@pytest.mark.parametrize("manager, start", [("firewalld", "systemctl restart firewalld"), ("ufw", "ufw --force enable")])
def test_the_printed_command_opens_the_firewall(machines, manager, start):
    nodes = machines(2, packages=[manager, "nftables"])

    def prepare(node):
        for file in ("/etc/protocols", "/etc/services"):
            shutil.copy(file, node.path(file))
        Backend(node.host).start()
        shell(node, start)

    with ThreadPoolExecutor() as pool:
        list(pool.map(prepare, nodes))
    init = f"afloat init --vip {VIP} --app 8080"
    refused = nodes[0].run(*init.split(), check=False)
    (command,) = set(re.findall(rf"with {manager}, run: (.*)\)", refused.stderr))
    assert refused.returncode and "error: " in refused.stderr
    for node in nodes:
        shell(node, command)
    shell(nodes[0], init)
    shell(nodes[1], shell(nodes[0], "afloat invite --member"))
    assert nodes[0].host.lan.client.run("curl", "-sm5", f"http://{VIP}/").stdout.strip() in {"n1", "n2"}
    assert re.search(r"^firewall +ok", report := nodes[1].run("afloat", "doctor", check=False).stdout, re.MULTILINE), report
    wait_until(lambda: all(one.run("afloat", "status", check=False).returncode == 0 for one in nodes), 40, "the status OK", every=1)
