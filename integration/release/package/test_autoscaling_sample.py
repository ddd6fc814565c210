"""The sample for autoscaling groups, on a machine with real systemd."""

import json

import pytest
import yaml

from lab import wait_until
from support import ROOT

CONFIGURATION = """
cluster: {{name: lab, interface: eth0, key: "file:cluster.key", profile: vm, members: {{{member}}}}}
vips:
  web: {{addresses: [192.0.2.100/24]}}
"""


@pytest.mark.slow
def test_a_server_stays_over_a_reboot_and_leaves_when_it_is_switched_off(machines):
    member, server = machines(2)
    member.run("sh", "-c", "umask 077; afloat keygen > /etc/afloat/cluster.key")
    member.path("/etc/afloat/afloat.yaml").write_text(CONFIGURATION.format(member=f"{member.name}: {member.host.address}"))
    member.run("systemctl", "start", "afloat")

    def states():
        return [row["state"] for row in json.loads(member.run("afloat", "members", "--all", "--json").stdout)["servers"]]

    invitation = member.run("afloat", "invite", "--label", "app").stdout.split()[-1]
    data = yaml.safe_load((ROOT / "cluster/cloud-init/user-data-autoscaling").read_text().replace("INVITATION", invitation))
    for file in data["write_files"]:
        server.run("tee", file["path"], stdin=file["content"])
    # The machine has the package already.
    server.run("sh", "-c", "\n".join(line for line in data["runcmd"] if "afloat.deb" not in line))
    for stop, expected in ((server.reboot, ["alive"]), (server.power_off, [])):
        wait_until(lambda: server.run("systemctl", "is-active", "afloat-leave", check=False).returncode == 0, 30, "the unit", every=0.2)
        stop()
        wait_until(lambda expected=expected: states() == expected, 20, f"the servers {expected}", every=0.2)
    assert "zone_left" in member.run("afloat", "events").stdout
