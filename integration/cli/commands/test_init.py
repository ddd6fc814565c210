"""`afloat init` looks at the application and at the machine before it writes a file."""

import re
import sys
from pathlib import Path

import pytest

from lab import executables, pki, wait_until

IN_AWS = "mount -t tmpfs none /sys/class; mkdir -p /sys/class/{dmi/id,net/eth0/device}; echo Amazon EC2 > /sys/class/dmi/id/sys_vendor;"

# It greets first by TCP, and lets the kernel choose the source of its datagrams.
SERVER = """
import select, socket
open("/proc/self/comm", "w").write("greeter")
datagrams = socket.socket(type=socket.SOCK_DGRAM)
datagrams.bind(("", 53))
ipv6_only = socket.create_server(("::", 2526), family=socket.AF_INET6)
listener = socket.create_server(("192.0.2.11", 2525))
clients = []
while ready := select.select([listener, datagrams], [], [], 60)[0]:
    if datagrams in ready:
        datagrams.sendto(*datagrams.recvfrom(512))
    else:
        clients.append(listener.accept()[0])
        clients[-1].send(b"220 ready")
"""


@pytest.fixture
def host(stage):
    return stage.lan(nodes=1).nodes[0]


@pytest.fixture
def init(host):
    afloat = Path(executables(), "afloat")

    def run(options, before=""):
        file = Path(host.directory, "afloat.yaml")
        file.unlink(missing_ok=True)
        command = f"hostname n1; {before} {afloat} init --vip 192.0.2.100 --config {file} --socket {host.directory}/socket {options}"
        done = host.run("unshare", "--mount", "--uts", "bash", "-ec", command, check=False)
        return done.returncode, done.stderr, file.read_text() if file.exists() else None

    return run


@pytest.mark.parametrize("detection,forwards,options,profiles", [
    ("false", 0, "", []), ("true", 0, "", ["vm-fast"]), ("true", 1, "", ["vm"]), ("true", 1, "--app 8080", ["vm-fast"]),
    ("true", 0, "--tcp --app 6443 --port 8443", ["vm"]),
])
def test_a_virtual_machine_fails_over_quickly_unless_its_vip_may_lead_to_containers(host, init, detection, forwards, options, profiles):
    host.run("sysctl", f"net.ipv4.ip_forward={forwards}")
    _, errors, file = init(options, f"mount --bind /bin/{detection} /usr/bin/systemd-detect-virt;")
    assert file and re.findall(r"profile: (\S+)", file) == profiles, errors


@pytest.mark.slow
def test_a_virtual_machine_without_the_kernel_gate_fails_over_slowly(init):
    _, errors, file = init("", "mount --bind /bin/true /usr/bin/systemd-detect-virt; setpriv --bounding-set=-bpf,-sys_admin")
    assert file and re.findall(r"profile: (\S+)", file) == ["vm"], errors


@pytest.mark.slow
def test_a_repetition_accepts_another_profile(host, init):
    first = init("", "mount --bind /bin/true /usr/bin/systemd-detect-virt;")[2]
    Path(host.directory, "saved").write_text(first)
    status, errors, file = init("", f"cp {host.directory}/{{saved,afloat.yaml}}; mount --bind /bin/false /usr/bin/systemd-detect-virt;")
    assert (status, file) == (0, first), errors


def test_it_names_tls_and_loopback(host, init):
    pki.self_signed("example.org").write(pem := Path(host.directory, "site.pem"))
    for end in ("0.0.0.0:8443", "127.0.0.1:8080"):
        host.start("openssl", "s_server", "-www", "-accept", end, "-cert", str(pem), log="server.log")
    wait_until(lambda: host.run("ss", "-Hltn").stdout.count("\n") == 2, 20, "both servers")
    status, errors, file = init("--app 8443")
    assert (status, file) == (3, None) and "speaks TLS" in errors
    assert "only on loopback" in init("--app 8080")[1]
    named = f"echo {host.address} api > {host.directory}/hosts; mount --bind {host.directory}/hosts /etc/hosts;"
    assert "speaks TLS" in init("--app 8443 --servers api", named)[1]


@pytest.mark.slow
def test_it_names_a_program_that_would_not_serve_the_vip(host, init):
    host.start(sys.executable, "-c", SERVER, log="server.log")
    wait_until(lambda: ":2525" in host.run("ss", "-Hltn").stdout, 20, "the server")
    status, errors, file = init("--app 2525")
    assert (status, file) == (3, None) and "does not speak HTTP" in errors
    _, errors, file = init("--follow-process greeter")
    assert "requires: [{process: greeter}, {port: 53/udp, at_vip: yes}]" in file
    assert f"2525/tcp listens only on {host.address}" in errors and "interface-automatic" in errors
    assert "unit dnsmask.service is unknown" in init("--follow-unit dnsmask")[1]
    assert "one --vip" in init("--vip 192.0.2.101")[1]


@pytest.mark.slow
def test_it_recognises_a_cloud(init):
    status, errors, file = init("", IN_AWS)
    assert (status, file) == (3, None) and "AWS" in errors and "--reach private_ip" in errors
    assert "allowed address pair" in init("", IN_AWS.replace("Amazon EC2", "OpenStack Foundation"))[1]
    assert "--cloud region=" in init("--reach private_ip", IN_AWS)[1]
    assert "{process: 'a, b}'}" in init("--reach arp --follow-process 'a, b}'", IN_AWS)[2]


@pytest.mark.parametrize("command", ["status", "doctor --for 1s"])
def test_before_init_the_advice_is_init_or_join(host, command):
    def run(before=""):
        fresh = "for place in /run /var/lib /etc/afloat; do test ! -d $place || mount -t tmpfs none $place; done; unset AFLOAT_SOCKET"
        done = host.run("unshare", "--mount", "bash", "-ec", f"{fresh}; {before} {executables()}/afloat {command}", check=False)
        return done.returncode, done.stdout + done.stderr

    status, text = run()
    assert status == 2 and "`afloat init`" in text and "`afloat join`" in text and "systemctl start" not in text, text
    _, text = run("mkdir /var/lib/afloat; touch /var/lib/afloat/server.key;")
    assert "systemctl start afloat" in text and "afloat init" not in text, text
