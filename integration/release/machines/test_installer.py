"""The installer of dependencies: each purpose gets its own packages, and no new server runs on a host with systemd."""

import shutil
import subprocess

import pytest

from lab import Machine, wait_until
from support import ROOT

SERVERS = {"nginx", "haproxy", "keepalived", "varnish", "bind9", "unbound", "knot", "knot-resolver", "gdnsd", "prometheus", "chromium"}
POLICY = "/usr/sbin/policy-rc.d"
# It allows every start.
OWN_POLICY = "#!/bin/sh\nexit 0\n"


def packages_of(target):
    """What a target of the Makefile would install."""
    planned = subprocess.run(["make", "--dry-run", target], cwd=ROOT, capture_output=True, text=True, check=True).stdout.splitlines()
    purposes = [word for line in planned if line.startswith("cluster/lab/install-dependencies") for word in line.split()[1:]]
    return set(subprocess.check_output([ROOT / "cluster/lab/install-dependencies", "--list", *purposes], text=True).split())


@pytest.mark.parametrize("target,servers", [
    ("build", set()), ("debug", set()), ("install", set()), ("package", set()), ("lint", set()), ("unit", set()), ("sim", set()),
    ("release", set()),
    ("demo", {"nginx"}), ("demo-sites", {"nginx", "bind9", "unbound", "knot", "knot-resolver"}), ("test", {"nginx"}),
    ("test-all", SERVERS - {"gdnsd"}), ("bench-dns", SERVERS - {"varnish", "prometheus", "chromium"})])
def test_a_target_installs_its_own_servers_and_no_others(target, servers):
    assert packages_of(target) & SERVERS == servers


@pytest.fixture(scope="module")
def archive(tmp_path_factory):
    """A Debian archive with nginx, because a machine has no way out of its lab. apt's lists are kept apart from the host's."""
    directory = tmp_path_factory.mktemp("archive")
    script = 'mkdir -p lists/partial; apt="apt-get -qq -o Dir::State::Lists=$PWD/lists -o Dir::Cache=$PWD/lists"; ' \
        "$apt update; $apt download nginx nginx-common; rm -r lists; dpkg-scanpackages . > Packages"
    subprocess.run(["sh", "-ec", script], cwd=directory, check=True)
    return directory


@pytest.fixture
def host(stage, archive):
    """A machine that runs a mail server already."""
    machine = Machine(stage.lan(nodes=1).nodes[0], ["exim4-daemon-light"]).boot()
    shutil.copytree(archive, machine.path("/srv/archive"))
    machine.run("sh", "-ec", "chmod 755 /srv/archive; rm -f /etc/apt/sources.list.d/*; "
                             "echo 'deb [trusted=yes] file:/srv/archive ./' > /etc/apt/sources.list")
    shutil.copy(ROOT / "cluster/lab/install-packages", machine.path("/root"))
    return machine


def state(machine, unit):
    return [machine.run("systemctl", question, unit, check=False).stdout.strip() for question in ("is-enabled", "is-active")]


def mail_server(machine):
    return state(machine, "exim4"), machine.run("pgrep", "--oldest", "exim4").stdout


@pytest.mark.slow
def test_a_new_server_stays_off_and_an_earlier_one_stays_on(host):
    host.path(POLICY).write_text(OWN_POLICY)
    host.path(POLICY).chmod(0o755)
    before = mail_server(host)
    host.run("/root/install-packages", "nginx", "exim4-daemon-light")
    assert state(host, "nginx") == ["disabled", "inactive"]
    assert not list(host.path("/etc").glob("rc?.d/S*nginx"))
    assert mail_server(host) == before
    assert host.path(POLICY).read_text() == OWN_POLICY

    host.path(POLICY).unlink()
    host.run("apt-get", "install", "--reinstall", "-y", "nginx", "nginx-common")
    assert state(host, "nginx") == ["disabled", "inactive"], "an upgrade brought it back"
    host.reboot()
    assert state(host, "nginx") == ["disabled", "inactive"]
    assert state(host, "exim4") == before[0]

    # The owner may want it after all.
    host.run("systemctl", "enable", "--now", "nginx")
    assert host.run("/root/install-packages", "nginx").stdout == ""
    assert state(host, "nginx") == ["enabled", "active"]


@pytest.mark.slow
def test_the_next_run_finishes_one_that_was_killed(host):
    host.path("/etc/apt/apt.conf.d/kill").write_text('DPkg::Post-Invoke {"pkill -KILL -f install-package[s]";};\n')
    assert host.run("/root/install-packages", "nginx", check=False).returncode != 0
    wait_until(lambda: host.run("pgrep", "apt-get", check=False).returncode, what="the end of apt")
    assert state(host, "nginx") == ["enabled", "inactive"]
    assert host.run(POLICY, "exim4", "start", check=False).returncode == 0, "the leftover policy hinders the host's own services"
    host.run("/root/install-packages", "nginx")
    assert state(host, "nginx") == ["disabled", "inactive"]
    assert not host.path(POLICY).exists()


@pytest.mark.parametrize("name", ["HUP", "INT", "TERM"])
@pytest.mark.slow
def test_a_signal_between_unpacking_and_configuring_leaves_the_server_off(host, name):
    # A terminal signals apt as well.
    host.path("/etc/dpkg/dpkg.cfg.d/signal").write_text(
        f"post-invoke=if [ $DPKG_HOOK_ACTION = unpack ]; then pkill -{name} -f 'install-package[s]|apt-ge[t]'; fi\n")
    assert host.run("env", "--default-signal", "/root/install-packages", "nginx", check=False).returncode != 0
    host.run("dpkg", "--configure", "-a")
    assert state(host, "nginx") == ["disabled", "inactive"]
    assert not host.path(POLICY).exists()


@pytest.mark.slow
def test_a_unit_of_the_hosts_own_keeps_its_state(host):
    host.path("/etc/systemd/system/nginx.service").write_text("[Service]\nExecStart=sleep 1000\n[Install]\nWantedBy=multi-user.target\n")
    host.run("systemctl", "enable", "--now", "nginx")
    host.run("env", "PATH=/usr/bin:/bin", "/root/install-packages", "nginx")
    assert state(host, "nginx") == ["enabled", "active"]


@pytest.mark.slow
def test_a_server_that_was_removed_does_not_come_back(host):
    host.run("sh", "-ec", "apt-get update; apt-get install -y nginx; apt-get remove -y nginx")
    host.run("/root/install-packages", "nginx")
    host.reboot()
    assert state(host, "nginx") == ["disabled", "inactive"]
