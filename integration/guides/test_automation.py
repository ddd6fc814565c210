"""The package's samples build a zone: Ansible over SSH from a controller, and cloud-init at a server's first boot."""

import json
import re
import shutil

import yaml

from guides import editing
from guides.clients import no_request_fails, wait_for_servers
from guides.fresh import AUTOMATION, Fresh, hand_over, installed, user_data
from guides.guide import FILE, configure, shell
from guides.world import settle
from lab.package import build_package

PAGE = "guides/automation.md"
API = "api: {listen: member:7780, tls: auto, read_token: file:read.token}\n"
SERVICE = "\nservices: {job: {run: {check: /bin/true, promote: /bin/true, demote: /bin/true}}}\n{% endif %}\n"
# A playbook, or a first boot with an installation, takes minutes on a busy test machine.
STEP_TIMEOUT = 600


def test_the_guide_for_automation(world, guide, monkeypatch):
    monkeypatch.setattr("guides.guide.COMMAND_TIMEOUT", STEP_TIMEOUT)
    monkeypatch.setattr("lab.machines.BOOT_TIMEOUT", STEP_TIMEOUT)
    later = build_package("99.0")
    world.lan = world.stage.lan(nodes=9)
    fresh, client, (*hosts, first_boot, too_late) = Fresh(world, AUTOMATION), world.client, world.lan.nodes
    names = ("n1", "n2", "n3", "web-1", "web-2", "witness", "controller")
    n1, n2, n3, *servers, witness, controller = fresh.boot(dict(zip(names, hosts, strict=True)))

    # The copy is root's home directory, where the page's commands run.
    examples = guide.phrase("/usr/share/doc/afloat/examples")
    hand_over(world.package, controller)
    shell(controller, f"dpkg-deb --extract afloat_*.deb /srv; cp -r /srv{examples}/ansible/. .")
    package, inventory, template = (controller.path("/root") / name for name in (
        guide.phrase("afloat.deb"), guide.phrase("inventory.yml"), guide.phrase("afloat.yaml.j2")))
    shutil.copy(world.package, package)
    inventory.write_text(re.sub(r" +web-[3-5]:.*\n", "", inventory.read_text()))

    def list_in_inventory(under, entry):
        inventory.write_text(editing.put(inventory.read_text(), ["all", *under.split(".")], entry))

    def play(options=""):
        """The number of changes for each host, and the output."""
        output = guide.run("ansible-playbook", controller, adding=f"-v {options}")
        return {host: int(count) for host, count in re.findall(r"(?m)^(\S+) +: ok=\d+ +changed=(\d+)", output)}, output

    def roles():
        return {member["name"]: member["role"] for member in json.loads(n1.run("afloat", "members", "--json").stdout)}

    list_in_inventory("vars", guide.phrase("ansible_user: root"))
    assert guide.phrase("apply: yes") in template.read_text() and guide.phrase("afloat_member_list") in template.read_text()
    # This profile tolerates the stalls of a busy test machine.
    template.write_text(template.read_text().replace("vm-fast", "vm") + API + guide.phrase("afloat_voter_count") + SERVICE)
    changes, output = play()
    assert len(changes) == 5 and all(changes.values()), changes
    assert '"invitation' not in output
    assert roles() == {"n1": "voter", "n2": "voter", "n3": "voter"}
    wait_for_servers(client, {"web-1", "web-2"})
    assert "job" in shell(n2, "afloat services")

    again, output = play()
    assert again == dict.fromkeys(changes, 0)
    assert "Make an invitation" not in output

    # A later member and a changed template arrive in one run. The template keeps that member, and replaces a manual change.
    configure(n1, "cluster", "max_draining: 2")
    shell(n1, "afloat apply --watch 0")
    list_in_inventory("children.afloat_members.hosts", f"witness: {{ansible_host: {witness.host.address}, afloat_witness: true}}")
    list_in_inventory("vars", "afloat_apply_options: [--watch, 0]")
    template.write_text(template.read_text().replace("/healthz", "/ready"))
    play("--limit witness")
    assert roles() == {"n1": "voter", "n2": "voter", "n3": "voter", "witness": "witness"}
    running = shell(n3, "afloat config show")
    assert "/ready" in running and "max_draining" not in running

    # Upgrades
    configure(n1, "cluster", "max_draining: 2")
    shell(n1, "afloat apply --watch 0")
    list_in_inventory("vars", guide.phrase("afloat_apply: false"))
    shutil.copy(later, package)
    settle(n1, n2, n3)
    with no_request_fails(client):
        play()
    assert {installed(machine) for machine in (n1, n2, n3, witness, *servers)} == {"99.0"}
    assert yaml.safe_load(n3.path(FILE).read_text())["cluster"]["max_draining"] == 2

    # cloud-init
    shutil.copy(later, fresh.published / "afloat.deb")
    data = user_data(controller.path(f"/srv{examples}/cloud-init/user-data"), guide.run("afloat invite --label", n1))
    (joined,) = fresh.boot({"web-3": first_boot}, data)
    shell(joined, "cloud-init status; test ! -e /run/afloat-invitation")
    wait_for_servers(client, {"web-1", "web-2", "web-3"})
    guide.run("afloat invite --revoke", n1)
    (refused,) = fresh.boot({"web-4": too_late}, data)
    assert "revoked" in refused.path(guide.phrase("cloud-init-output.log")).read_text()
    wait_for_servers(client, {"web-1", "web-2", "web-3"})
