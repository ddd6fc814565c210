"""A fresh machine joins a zone, and one run reboots it and the whole core, with real systemd."""

import json

import pytest

from lab import wait_until

CONFIGURATION = """
cluster: {{name: lab, interface: eth0, key: "file:cluster.key", profile: vm, members: {{{members}}}}}
vips:
  web: {{addresses: [192.0.2.100/24], quorum: majority}}
listeners:
  web: {{bind: ["*:80"], routes: [{{match: {{path: /}}, respond: {{body: here}}}}]}}
"""


def is_well(machine):
    return machine.run("afloat", "status", check=False).returncode == 0


@pytest.mark.slow
def test_a_server_joins_and_a_run_reboots_it_and_the_core_with_its_own_node(machines):
    everyone = machines(4)
    *core, server = everyone
    own = core[0]
    key = own.run("afloat", "keygen").stdout
    members = ", ".join(f"{machine.name}: {machine.host.address}" for machine in core)
    for machine in core:
        machine.run("sh", "-c", "umask 077; cat > /etc/afloat/cluster.key", stdin=key)
        machine.path("/etc/afloat/afloat.yaml").write_text(CONFIGURATION.format(members=members))
        machine.run("systemctl", "start", "afloat")
    wait_until(lambda: all(map(is_well, core)), 30, "a healthy core", every=0.2)

    invitation = json.loads(own.run("afloat", "invite", "--label", "app", "--json").stdout)
    server.run("afloat", "join", ",".join(invitation["core"]), invitation["invitation"])
    assert server.run("systemctl", "is-active", "afloat").stdout == "active\n"
    wait_until(lambda: is_well(server), 30, "a server that the core hears", every=0.2)

    own.run("afloat", "rolling", "--node", *(machine.name for machine in everyone), "--reboot", "--timeout", "1m", "--detach")
    # A machine of the lab ends at its reboot, and the test switches it on again.
    for machine in [*everyone[1:], own]:
        wait_until(lambda: not all(one.running() for one in everyone), 60, f"the reboot of {machine.name}")
        assert [one for one in everyone if not one.running()] == [machine]
        machine.boot()
    assert "rolling reboot finished: 4 of 4 done" in own.run("afloat", "rolling").stdout
    wait_until(lambda: all(map(is_well, everyone)), 30, "a healthy zone without drains", every=0.2)
