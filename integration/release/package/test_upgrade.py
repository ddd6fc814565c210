"""Three machines by the README: installed from the package, a cluster with its file, and each upgraded in turn under load."""

import re
import time

import pytest

from lab import Backend, Traffic, wait_until
from support import ROOT

README = ROOT / "README.md"
VIP = "192.0.2.100"


def file_of_readme():
    """The configuration that a reader copies."""
    return re.search(r"```yaml\n(.*?)```", README.read_text(), re.DOTALL)[1]


@pytest.fixture
def cluster(machines):
    """Three machines that serve, and how long that took from `apt install` on."""
    three = machines(3, install=False, clients=1)
    for machine in three:
        Backend(machine.host).start()
    began = time.monotonic()
    for machine in three:
        machine.run("apt-get", "install", "-y", "/root/afloat.deb")
    key = three[0].run("afloat", "keygen").stdout
    for machine in three:
        machine.run("sh", "-c", "umask 077; cat > /etc/afloat/cluster.key", stdin=key)
        machine.path("/etc/afloat/afloat.yaml").write_text(file_of_readme())
        machine.run("systemctl", "start", "afloat")
    client = three[0].host.lan.client
    ask = ["curl", "-s", "-o", "/dev/null", "-m", "1", "-w", "%{http_code}", f"http://{VIP}/"]
    wait_until(lambda: client.run(*ask, check=False).stdout == "200", 60, "an answer through the VIP")
    return three, time.monotonic() - began


def test_three_machines_serve_within_a_minute_and_are_upgraded_under_load(cluster, next_package):
    three, took = cluster
    assert took < 60
    for machine in three:
        (machine.path("/root") / "next.deb").write_bytes(next_package.read_bytes())
        wait_until(lambda machine=machine: machine.run("afloat", "status", check=False).returncode == 0, 30, "a healthy cluster")
    with Traffic(three[0].host.lan.client, VIP, clients=32, rate=1000) as traffic:
        for machine in three:
            machine.run("apt-get", "install", "-y", "/root/next.deb")
            wait_until(lambda machine=machine: machine.run("afloat", "status", check=False).returncode == 0, 30, "all is well again")
        seen = traffic.stop()
    assert seen["requests"] > 1000
    assert seen["failed"] == 0, seen
    assert len([machine for machine in three if machine.host.has(VIP)]) == 1
