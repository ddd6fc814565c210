"""New clusters at the lab's imitations of Hetzner, DigitalOcean and AWS, and the sample's VIPs in a running cluster.

Every configuration names the imitation's `endpoint` and `metadata` before an agent reads it, so no default address is called.
"""

import json
import re
import textwrap
from contextlib import closing

import pytest

from guides.clients import wait_for_servers
from guides.editing import entries
from guides.guide import configure, shell
from guides.world import settle, write_secret
from lab import wait_until
from lab.cloud_aws import AWS
from lab.cloud_json import DigitalOcean, Hetzner
from support import ROOT

PAGE = "guides/cloud.md"
VIP = "203.0.113.20"
URL = f"http://{VIP}/"
NAMES = {"n1", "n2", "n3"}
# The DMI data of each provider's machines.
FIRMWARE = {Hetzner: {"sys_vendor": "Hetzner", "product_name": "vServer"}, DigitalOcean: {"sys_vendor": "DigitalOcean"},
            AWS: {"sys_vendor": "Amazon EC2"}}


def show_firmware(machine, fields):
    """The mount belongs to the machine alone."""
    shell(machine, "mkdir -p /run/class/dmi/id; cp -a /sys/class/net /run/class/")
    for name, value in fields.items():
        machine.path(f"/run/class/dmi/id/{name}").write_text(f"{value}\n")
    shell(machine, "mount --bind /run/class /sys/class")


def endpoints(cloud):
    return {"endpoint": cloud.url} | ({"metadata": cloud.metadata_url} if isinstance(cloud, AWS) else {})


def try_every_member(world, guide, cloud, members, address=VIP):
    """Steps 5 and 6. The holder comes last, because a move to it fails."""
    settle(*members)
    for member in members:
        # Only the findings about the test machine's limits and load may be warnings.
        findings = re.findall(r"(?m)^(\S.*?)? +(?:warning|failure)  ", guide.run("afloat doctor", member, status=[0, 1]))
        assert set(findings) <= {"real time", "scheduling"}
    for member in sorted(members, key=lambda member: member.name == cloud.target(address)):
        guide.instead["NODE"] = member.name
        guide.run("afloat move web NODE", members[0])
        assert cloud.target(address) == member.name
        wait_for_servers(world.client, NAMES, f"http://{address}/")
        assert f"the cloud points VIP web at {member.name}" in guide.run("afloat vips", members[0])


@pytest.mark.parametrize("provider, permission", [(Hetzner, "Read & Write"), (DigitalOcean, "reserved_ip:update"),
                                                  (AWS, "ec2:AssociateAddress")])
def test_a_new_cluster(world, guide, provider, permission):
    members = n1, n2, n3 = world.boot_lan("n1", "n2", "n3", clients=2)
    token = guide.phrase("/etc/afloat/cloud.token")
    with closing(provider(world.lan)) as cloud:
        cloud.add(VIP)
        show_firmware(n1, FIRMWARE[provider])
        options = [f"--cloud {key}={url}" for key, url in endpoints(cloud).items()]
        if provider is AWS:
            options.append(guide.phrase("--cloud region="))
        else:
            write_secret(n1, token, f"{cloud.token}\n")
        guide.run("afloat init", adding=" ".join(options))
        for joiner in (n2, n3):
            guide.instead["n2"] = joiner.name
            guide.run("afloat invite")
            guide.run("afloat join")
        assert permission in guide.run("afloat cloud setup", n1)

        # The token expires early here, so the moves prove that every member has the new one.
        if provider is not AWS:
            settle(*members)
            cloud.token = "lab-second-token-9876543210"
            wait_until(lambda: "put a valid token" in n1.run("afloat", "status", check=False).stdout, 90, "a report of the token", every=1)
            wait_for_servers(world.client, NAMES, URL)
            write_secret(n1, token, f"{cloud.token}\n")
            guide.run("afloat apply", n1)
            assert n3.path(token).read_text() == f"{cloud.token}\n"
        try_every_member(world, guide, cloud, members)

        holder = world.machines[cloud.target(VIP)]
        shell(holder, f"afloat drain {holder.name}")
        assert cloud.target(VIP) in NAMES - {holder.name}
        holder.power_off()
        wait_for_servers(world.client, NAMES - {holder.name}, URL)


def test_a_running_cluster_gets_the_keys_of_the_sample(world, guide):
    members = n1, _, _ = world.boot_lan("n1", "n2", "n3", clients=2)
    world.create_cluster()
    sample = dict(entries((ROOT / "cluster/cloud.yaml").read_text()))
    addresses = {VIP: "public_ip", "192.0.2.100": "private_ip", "198.51.100.5": "route_tables"}
    with closing(AWS(world.lan)) as cloud:
        for address, reach in addresses.items():
            cloud.add(address, reach, tuple(re.findall(r"rtb-\w+", sample["vips"])))
        configure(n1, "", sample["cloud"])
        # The sample's VIP `app` has the address of the tutorial's `web`, which keeps its name.
        vips = dict(entries(textwrap.dedent(sample["vips"].partition("\n")[2])))
        for entry in (vips["web"].replace("web:", "public:"), vips["app"].replace("app:", "web:", 1)):
            configure(n1, "vips", entry)
        configure(n1, "cluster", re.findall(r"transport: \w+", sample["cluster"])[0])
        for key, url in endpoints(cloud).items():
            configure(n1, "cloud", f"{key}: {json.dumps(url)}")
        guide.run("afloat apply", n1)
        assert guide.phrase("quorum") in vips["jobs"]
        configure(n1, "vips", vips["jobs"])
        guide.run("afloat apply", n1)
        printed = guide.run("afloat cloud setup", n1)
        assert all(f"ec2:{action}" in printed for action in ("AssociateAddress", "AssignPrivateIpAddresses", "ReplaceRoute"))
        try_every_member(world, guide, cloud, members, "192.0.2.100")
        for address in addresses:
            wait_for_servers(world.client, NAMES, f"http://{address}/")
