"""`afloat init` looks at the application and at the machine before it writes a file."""

from pathlib import Path

import pytest

from lab import executables, pki, wait_until

IN_AWS = "mount -t tmpfs none /sys/class; mkdir -p /sys/class/{dmi/id,net/eth0/device}; echo Amazon EC2 > /sys/class/dmi/id/sys_vendor;"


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


def test_it_names_tls_and_loopback(host, init):
    pki.self_signed("example.org").write(pem := Path(host.directory, "site.pem"))
    for end in ("0.0.0.0:8443", "127.0.0.1:8080"):
        host.start("openssl", "s_server", "-www", "-accept", end, "-cert", str(pem), log="server.log")
    wait_until(lambda: host.run("ss", "-Hltn").stdout.count("\n") == 2, 20, "both servers")
    status, errors, file = init("--app 8443")
    assert (status, file) == (3, None) and "speaks TLS" in errors
    assert "only on loopback" in init("--app 8080")[1]


def test_it_recognises_a_cloud(init):
    status, errors, file = init("", IN_AWS)
    assert (status, file) == (3, None) and "AWS" in errors and "--reach private_ip" in errors
    assert "--cloud region=" in init("--reach private_ip", IN_AWS)[1]
    assert "{process: 'a, b}'}" in init("--reach arp --follow-process 'a, b}'", IN_AWS)[2]
