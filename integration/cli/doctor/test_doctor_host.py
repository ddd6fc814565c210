"""`afloat doctor` on hosts that are as most are (a default bridge, any arp_ignore), and on state folders with faults."""

import json
import os

import pytest

from lab import Agent, executables
from lab.agent import keygen

CONFIGURATION = """cluster:
  name: lab
  interface: eth0
  key: file:cluster.key
  members: {n1: 192.0.2.11, n2: 192.0.2.12}
vips: {web: {addresses: [192.0.2.100/24]}}
"""


def findings(agent, area, *options, prefix=()):
    """What a doctor on the agent's host says of an area: (level, message, remedy) each."""
    command = [os.path.join(executables(), "afloat"), "doctor", "--config", agent.configuration, "--node", agent.name,
               "--socket", agent.socket, "--for", "1s", "--json", *options]
    told = json.loads(agent.host.run(*prefix, *command, check=False).stdout)
    return [(one["level"], one["message"], one.get("remedy") or "") for one in told["findings"] if one["area"] == area]


def test_a_default_bridge_is_no_fault(stage):
    host = stage.lan(nodes=1).nodes[0]
    agent = Agent(host, CONFIGURATION, key=keygen())
    host.run("ip", "link", "set", "eth0", "down")
    host.run("ip", "link", "set", "eth0", "name", "port0")
    host.run("ip", "link", "add", "eth0", "type", "bridge", "forward_delay", "0")
    host.run("sysctl", "-w", "net.ipv6.conf.eth0.disable_ipv6=1")
    host.run("ip", "link", "set", "port0", "master", "eth0", "up")
    host.run("ip", "link", "set", "eth0", "up")
    host.run("ip", "addr", "flush", "dev", "port0")
    host.run("ip", "addr", "add", f"{host.address}/24", "dev", "eth0")
    assert findings(agent, "interfaces") == [("ok", f"eth0 is up ({host.address}/24)", "")]


@pytest.mark.slow
@pytest.mark.parametrize("value, answers", [(3, True), (7, True), (8, False)])
def test_the_doctor_and_the_kernel_agree_on_arp_ignore(stage, value, answers):
    cluster = stage.cluster(nodes=2)
    holder = cluster.wait_for_holder()
    holder.host.run("sysctl", "-w", f"net.ipv4.conf.all.arp_ignore={value}")
    asked = cluster.lan.client.run("arping", "-c", "2", "-w", "2", "-I", "eth0", cluster.vip, check=False)
    assert (asked.returncode == 0) == answers, asked.stdout
    failures = [one for one in findings(holder, "interfaces") if "arp_ignore" in one[1]]
    assert (not failures) == answers, failures


def test_a_state_folder_that_a_reboot_empties_and_one_of_another_user(stage):
    host = stage.lan(nodes=1).nodes[0]
    agent = Agent(host, CONFIGURATION, key=keygen())
    state = f"{agent.directory}/state"
    script = 'mount -t tmpfs -o size="$1",uid="$2",mode=0700 none "$0" && shift 2 && exec "$@"'

    def look(size, owner):
        prefix = ["unshare", "-m", "--propagation", "private", "sh", "-c", script, state, size, owner]
        return findings(agent, "state", "--state-dir", state, prefix=prefix)

    assert any("is in memory (tmpfs)" in message for _, message, _ in look("64m", "0"))
    found = look("512k", "65534")
    assert any("belongs to nobody" in message and "chown -R root: " in remedy for _, message, remedy in found), found
    assert any(level == "failure" and message.startswith("512 KiB are free") for level, message, _ in found), found
