"""A name server, an HAProxy and TLS servers each get a VIP on two fresh machines."""

from pathlib import Path

import pytest

from guides.clients import URL, VIP, fetch
from guides.guide import FILE, shell
from guides.old_pair import HAPROXY, PACKAGES
from guides.world import settle
from lab import pki, wait_until
from lab.cloud_json import Hetzner
from lab.name_servers import ask, values

PAGE = "guides/plain-vip.md"
NOT_RUN = {"afloat invite": "the sentence names `afloat invite --member`, which runs"}
# Debian's unit passes --local-service too.
DNSMASQ = "systemd-run --unit dnsmasq dnsmasq -k --no-resolv --local-service --txt-record=who.example,$HOSTNAME"


@pytest.fixture(autouse=True)
def packages(world):
    world.packages = PACKAGES


def moves_when_it_stops(n1, n2, unit, responder):
    settle(n1, n2)
    wait_until(lambda: responder() == "n1", 20, "a response of n1", every=0.3)
    shell(n1, f"systemctl stop {unit}")
    wait_until(lambda: responder() == "n2", 20, "a response of n2", every=0.3)


def name_at(client, address):
    return "".join(values(ask(client, address, "who.example", "TXT", timeout=1), "TXT")).strip('"')


def name_server_pair(world, guide, address, options=""):
    n1, n2 = world.machines["n1"], world.machines["n2"]
    for machine in (n1, n2):
        shell(machine, f"{DNSMASQ} {options}")
    guide.follow("A name server")
    assert "{check: dns}" in n1.path(FILE).read_text()
    moves_when_it_stops(n1, n2, "dnsmasq", lambda: name_at(world.client, address))


def start_api(host):
    pki.self_signed("kubernetes").write(pem := Path(host.directory, "api.pem"))
    server = host.start("openssl", "s_server", "-www", "-accept", "6443", "-cert", str(pem), log="api.log")
    wait_until(lambda: ":6443" in host.run("ss", "-ltn").stdout, 20, f"the API on {host.name}", every=0.1)
    return server


def api_survives(world, server, endpoint):
    n1, n2 = world.machines["n1"], world.machines["n2"]
    settle(n1, n2)
    server.kill()
    n1.cut_power()
    wait_until(lambda: n2.host.has(VIP), 20, "the failover")
    assert all("s_server" in fetch(world.client, "-k", f"https://{endpoint}/") for _ in range(4))


@pytest.mark.slow
def test_a_name_server(world, guide):
    world.boot_lan("n1", "n2")
    name_server_pair(world, guide, VIP)


@pytest.mark.slow
def test_a_name_server_in_a_cloud_on_hosts_without_a_network(world, guide):
    n1, n2 = world.boot_lan("n1", "n2", clients=2)
    address, cloud = "203.0.113.20", Hetzner(world.lan)
    try:
        cloud.add(address)
        for host in (n1.host, n2.host):
            host.run("ip", "-batch", "-", input=f"address del {host.address}/24 dev eth0\naddress add {host.address}/32 dev eth0\n"
                     f"route add {cloud.router.address} dev eth0\nroute add default via {cloud.router.address}\n")
        shell(n1, f"umask 077; echo {cloud.token} > /etc/afloat/cloud.token")
        guide.instead = {VIP: f"{address} {guide.phrase('--reach')} public_ip --cloud provider=hetzner --cloud endpoint={cloud.url}"}
        name_server_pair(world, guide, address, f"--{guide.phrase('interface=')}eth0")
    finally:
        cloud.close()


@pytest.mark.slow
def test_an_existing_haproxy(world, guide):
    n1, n2 = world.boot_lan("n1", "n2")
    for machine in (n1, n2):
        with machine.path(HAPROXY).open("a") as file:
            file.write(f"frontend web\n bind :80\n http-request return content-type text/plain string {machine.name}\n")
        shell(machine, "systemctl restart haproxy")
    guide.follow("An existing HAProxy")
    moves_when_it_stops(n1, n2, "haproxy", lambda: fetch(world.client, "-m", "1", URL))


@pytest.mark.slow
def test_a_kubernetes_api_on_other_machines(world, guide):
    world.boot_lan("n1", "n2", backends=2)
    for number, host in enumerate(world.lan.backends, 21):
        host.run("ip", "address", "add", f"192.0.2.{number}/24", "dev", "eth0")
    first, _ = map(start_api, world.lan.backends)
    guide.follow("A Kubernetes API")
    api_survives(world, first, guide.phrase("--control-plane-endpoint").split()[1])


@pytest.mark.slow
def test_a_kubernetes_api_on_the_members(world, guide):
    first, _ = (start_api(machine.host) for machine in world.boot_lan("n1", "n2"))
    port = guide.phrase("--port 8443")
    guide.instead = {"--servers 192.0.2.21,192.0.2.22": port}
    guide.follow("A Kubernetes API")
    api_survives(world, first, f"{VIP}:{port.split()[1]}")
