"""The samples for Ansible and cloud-init, as the package ships them, on lab machines."""

import json
import os
import re
import subprocess
from pathlib import Path

import pytest
import yaml

from lab import Backend, wait_until

VIP = "192.0.2.100"


@pytest.fixture
def examples(package, tmp_path):
    subprocess.run(["dpkg-deb", "--extract", package, tmp_path / "package"], check=True)
    return tmp_path / "package/usr/share/doc/afloat/examples"


@pytest.fixture
def play(examples, package, tmp_path):
    """Runs the sample playbook with its inventory. Returns the count of changes for each host, and the output."""
    (examples / "ansible/afloat.deb").symlink_to(package.resolve())
    environment = {
        **os.environ, "LC_ALL": "C.UTF-8", "LAB_MACHINES": str(tmp_path), "ANSIBLE_HOME": str(tmp_path / "home"),
        "ANSIBLE_SSH_EXECUTABLE": str(Path(__file__).with_name("ssh-by-nsenter")), "ANSIBLE_SSH_ARGS": "-q",
        "ANSIBLE_SSH_TRANSFER_METHOD": "piped", "ANSIBLE_REMOTE_USER": "root", "ANSIBLE_PYTHON_INTERPRETER": "/usr/bin/python3",
    }

    def run(machines, *options):
        for machine in machines:
            (tmp_path / machine.host.address).write_text(machine.path("/").parent.name)
        done = subprocess.run(
            ["ansible-playbook", "-v", "playbook.yml", *options], cwd=examples / "ansible", env=environment, timeout=300,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        assert done.returncode == 0, done.stdout[-8000:]
        return {host: int(count) for host, count in re.findall(r"(?m)^(\S+) +: ok=\d+ +changed=(\d+)", done.stdout)}, done.stdout

    return run


def wait_for_responses(client, servers):
    seen = set()

    def all_have_responded():
        seen.update(client.run("curl", "-s", "-m", "1", f"http://{VIP}/?[1-20]", check=False).stdout.split())
        return seen >= {server.name for server in servers}

    wait_until(all_have_responded, 20, "a response from each server through the VIP", every=0.2)


def join_by_cloud_init(sample, member, server):
    """Carries out the sample's files and commands. The package is in its place already, since the lab has no web server for it."""
    assert sample.startswith("#cloud-config\n")
    invitation = member.run("afloat", "invite", "--label", "app").stdout.split()[-1]
    data = yaml.safe_load(sample.replace("INVITATION", invitation))
    for file in data["write_files"]:
        server.path(file["path"]).write_text(file["content"])
    server.run("mv", "/root/afloat.deb", "/var/cache/afloat.deb")
    server.run("sh", "-c", "\n".join(line for line in data["runcmd"] if not line.startswith("curl ")))


@pytest.mark.slow
def test_the_samples_build_a_zone_and_a_second_run_changes_nothing(machines, play, examples, tmp_path):
    *everyone, witness, by_cloud_init = machines(10, install=False, packages=["python3"], clients=1)
    first, servers = everyone[0], everyone[3:]
    for server in [*servers, by_cloud_init]:
        Backend(server.host).start()

    def members():
        return {one["name"]: one["role"] for one in json.loads(first.run("afloat", "members", "--json").stdout)}

    template = examples / "ansible/afloat.yaml.j2"
    template.write_text(template.read_text() + "api: {listen: member:7780, tls: auto, read_token: file:read.token}\n")
    changes, output = play(everyone)
    assert len(changes) == 8 and all(changes.values()), changes
    assert '"invitation' not in output
    assert members() == {"n1": "voter", "n2": "voter", "n3": "voter"}
    wait_for_responses(first.host.lan.client, servers)

    again, output = play(everyone)
    assert again == dict.fromkeys(changes, 0), output
    assert "Make an invitation" not in output

    # A later member and a changed template arrive in one run, and the template must keep that member.
    later = {"afloat_members": {"hosts": {"later": {"ansible_host": witness.host.address, "afloat_witness": True}}}}
    (tmp_path / "later.yml").write_text(yaml.safe_dump(later))
    template.write_text(template.read_text().replace("/healthz", "/ready"))
    no_trial = json.dumps({"afloat_apply_options": ["--watch", 0]})
    play([witness], "-i", "inventory.yml", "-i", tmp_path / "later.yml", "--limit", "later", "-e", no_trial)
    assert members() == {"n1": "voter", "n2": "voter", "n3": "voter", witness.name: "witness"}
    assert "/ready" in everyone[2].run("afloat", "config", "show").stdout

    join_by_cloud_init((examples / "cloud-init/user-data").read_text(), first, by_cloud_init)
    wait_for_responses(first.host.lan.client, [*servers, by_cloud_init])
