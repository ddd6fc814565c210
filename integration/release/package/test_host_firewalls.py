"""Behind firewalld or ufw, `afloat init` prints the command that opens the firewall."""

import re
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import Backend, wait_until

VIP = "192.0.2.100"


def shell(machine, command):
    return machine.run("bash", "-eo", "pipefail", "-c", command, timeout=120).stdout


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
