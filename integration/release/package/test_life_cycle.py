"""The installed service from its installation to its purge, on machines with a real systemd."""

import re
import time

import pytest

from lab import wait_until

LONE = 'listeners:\n  web: {{bind: ["*:80"], routes: [{{match: {{path: /}}, respond: {{body: "{}"}}}}]}}\n'
VIP = "192.0.2.100"


def configure(machines, key=None):
    """The example of the package, for these machines; the application is the balancer's own answer."""
    key = key or machines[0].run("afloat", "keygen").stdout
    members = "".join(f"    {one.name}: {one.host.address}\n" for one in machines)
    for machine in machines:
        text = machine.path("/etc/afloat/afloat.yaml.example").read_text()
        text = re.sub(r"  members:\n(    .*\n)+", f"  members:\n{members}", text)
        text = re.sub(r"pool: app}\n\npools:(.*\n)+", 'routes: [{match: {path: /}, respond: {body: "here"}}]}\n', text)
        machine.run("sh", "-c", "umask 077; cat > /etc/afloat/cluster.key", stdin=key)
        machine.path("/etc/afloat/afloat.yaml").write_text(text)


def holders(machines):
    return [one for one in machines if one.host.has(VIP)]


def one_holder(machines, timeout=30):
    return wait_until(lambda: (lambda found: found[0] if len(found) == 1 else None)(holders(machines)), timeout, "one holder")


def main_pid(machine):
    return machine.run("systemctl", "show", "--property=MainPID", "--value", "afloat").stdout.strip()


def test_from_installation_to_purge(machines):
    (machine,) = machines(install=False)
    older = machine.path("/usr/local/bin/afloat")
    older.touch()
    said = machine.run("apt-get", "install", "-y", "/root/afloat.deb")
    assert "/usr/local/bin/afloat hides the program of this package" in said.stdout + said.stderr
    older.unlink()

    # Without a configuration the service waits, and says for what.
    assert machine.run("systemctl", "is-system-running").stdout == "running\n"
    assert "/etc/afloat/afloat.yaml was not met" in machine.run("systemctl", "status", "afloat", check=False).stdout
    configure([machine])
    machine.run("systemctl", "start", "afloat")
    assert machine.run("systemctl", "is-active", "afloat").stdout == "active\n"
    assert machine.run("curl", "-s", "-m", "10", f"http://{VIP}/").stdout == "here"
    assert "kernel-gate" in machine.run("afloat", "vips").stdout, "the unit's limits keep the kernel gate out"
    table = machine.run("ps", "-eo", "user,group,supgrp,args").stdout.splitlines()
    processes = [line.split() for line in table if "afloat" in line]
    assert [(user, group) for user, group, *_ in processes] == [("root", "root"), ("afloat", "afloat"), ("afloat", "afloat")]
    assert not [process for process in processes if "afloat-admin" in process[2]]
    machine.run("useradd", "--groups", "afloat-admin", "ann")
    for user, status in (("ann", 0), ("nobody", 2)):
        assert machine.run("runuser", "-u", user, "--", "afloat", "status", check=False).returncode == status

    # A reload that is refused says why, and changes nothing.
    file = machine.path("/etc/afloat/afloat.yaml")
    good = file.read_text()
    file.write_text(good.replace("here", "there"))
    machine.run("systemctl", "reload", "afloat")
    assert machine.run("curl", "-s", "-m", "10", f"http://{VIP}/").stdout == "there"
    file.write_text(good + "nonsense: 1\n")
    assert machine.run("systemctl", "reload", "afloat", check=False).returncode == 1
    assert 'unknown key "nonsense"' in machine.run("systemctl", "status", "afloat").stdout
    file.write_text(good)

    machine.run("systemctl", "stop", "afloat")
    assert machine.host.addresses() == [machine.host.address]
    machine.run("systemctl", "start", "afloat")
    machine.run("apt-get", "remove", "-y", "afloat")
    assert machine.host.addresses() == [machine.host.address]
    assert file.read_text() == good
    assert machine.path("/var/lib/afloat/events.jsonl").exists()
    machine.run("apt-get", "purge", "-y", "afloat")
    left = machine.run("find", "/etc", "/var", "/usr", "/run", "/lib/systemd", "-xdev", "-name", "*afloat*").stdout.splitlines()
    assert left == []
    assert "afloat" not in machine.run("getent", "passwd").stdout + machine.run("getent", "group").stdout


@pytest.mark.slow
def test_no_client_is_refused_while_a_lone_balancer_restarts(machines, stage):
    (machine,) = machines(clients=1)
    machine.path("/etc/afloat/afloat.yaml").write_text(LONE.format("here"))
    machine.run("systemctl", "start", "afloat")
    client = machine.host.lan.client
    log = client.start(
        "sh", "-c", f"for i in $(seq 1000); do curl -s -m 20 http://{machine.host.address}/ || echo refused; echo; done",
        log="answers")
    # An upgrade restarts it as well.
    for command in (["systemctl", "restart", "afloat"], ["apt-get", "install", "--reinstall", "-y", "/root/afloat.deb"]):
        before = main_pid(machine)
        machine.run(*command)
        assert main_pid(machine) != before
    # A stop closes the port, also for clients that come while it lasts.
    log.terminate()
    log.wait(10)
    with open(f"{client.directory}/answers", encoding="utf-8") as file:
        answers = file.read().split()
    assert len(answers) > 1
    assert set(answers) == {"here"}
    machine.run("systemctl", "stop", "afloat")
    assert client.run("curl", "-s", "-m", "10", f"http://{machine.host.address}/", check=False).returncode == 7


@pytest.mark.slow
def test_a_killed_process_comes_back_and_leaves_no_address(machines):
    (machine,) = machines()
    configure([machine])
    machine.run("systemctl", "start", "afloat")
    one_holder([machine])
    for name in ("agent", "elector", "balancer"):
        before = main_pid(machine)
        pattern = {"agent": "^/usr/bin/afloat agent"}.get(name, f"afloat-{name} ")
        machine.run("pkill", "--signal", "KILL", "--full", pattern)
        if name == "agent":
            wait_until(lambda: main_pid(machine) not in ("0", before), 20, "another agent")
        wait_until(lambda: machine.run("afloat", "status", check=False).returncode == 0, 30, f"all is well after {name} was killed")
        one_holder([machine])
    machine.run("systemctl", "stop", "afloat")
    assert machine.host.addresses() == [machine.host.address]


@pytest.mark.slow
def test_an_agent_that_hangs_is_replaced(machines):
    (machine,) = machines()
    machine.path("/etc/afloat/afloat.yaml").write_text(LONE.format("here"))
    machine.run("mkdir", "/etc/systemd/system/afloat.service.d")
    machine.path("/etc/systemd/system/afloat.service.d/quick.conf").write_text("[Service]\nWatchdogSec=2\n")
    machine.run("systemctl", "daemon-reload")
    machine.run("systemctl", "start", "afloat")
    before = main_pid(machine)
    time.sleep(3)
    assert main_pid(machine) == before, "an agent that is well was replaced"
    machine.run("kill", "-STOP", before)
    wait_until(lambda: main_pid(machine) not in ("0", before), 30, "another agent")


@pytest.mark.slow
def test_a_stop_may_take_longer_than_systemd_allows_by_itself(machines):
    (machine,) = machines(clients=1)
    listener = 'listeners: {raw: {mode: tcp, bind: ["*:81"], pool: app}}\npools: {app: {servers: {s: "127.0.0.1:82"}, check: none}}\n'
    machine.path("/etc/afloat/afloat.yaml").write_text("balancer: {stop_timeout: 6s}\n" + listener)
    machine.run("mkdir", "/etc/systemd/system/afloat.service.d")
    machine.path("/etc/systemd/system/afloat.service.d/quick.conf").write_text("[Service]\nTimeoutStopSec=2\n")
    machine.run("systemctl", "daemon-reload")
    machine.run("systemctl", "start", "afloat")
    with machine.host.socket() as server:
        server.bind(("127.0.0.1", 82))
        server.listen()
        with machine.host.lan.client.connect(machine.host.address, 81) as client:
            client.sendall(b"something")
            server.accept()[0].recv(9)
            began = time.monotonic()
            machine.run("systemctl", "stop", "afloat")
    assert time.monotonic() - began > 5
    assert machine.run("systemctl", "show", "--property=Result", "--value", "afloat").stdout == "success\n"


@pytest.mark.slow
def test_the_access_log_is_rotated_and_goes_on(machines):
    (machine,) = machines()
    log = "log: {access: {to: /var/log/afloat/access.log}}\n"
    machine.path("/etc/afloat/afloat.yaml").write_text(LONE.format("here") + log)
    machine.run("systemctl", "start", "afloat")
    folder = machine.path("/var/log/afloat")

    def logged(name, path):
        machine.run("curl", "-s", f"http://{machine.host.address}{path}")
        return (folder / name).exists() and path in (folder / name).read_text()

    wait_until(lambda: logged("access.log", "/first"), what="a line")
    assert (folder / "access.log").group() == "adm"
    machine.run("logrotate", "--force", "/etc/logrotate.d/afloat")
    wait_until(lambda: logged("access.log", "/second"), what="a line in the new file")
    assert "/first" in (folder / "access.log.1").read_text()


@pytest.mark.slow
def test_the_network_may_come_after_the_service(machines):
    (machine,) = machines()
    configure([machine])
    machine.run("systemctl", "start", "afloat")
    machine.power_off()
    machine.boot(network=False)
    time.sleep(1)
    machine.host.bring_up_network()
    one_holder([machine])


@pytest.mark.parametrize("cut", [False, True], ids=["reboot", "power cut"])
@pytest.mark.slow
def test_each_node_in_turn_holds_goes_and_comes_back(machines, cut):
    three = machines(3)
    configure(three)
    for machine in three:
        machine.run("systemctl", "start", "afloat")
    one_holder(three)
    for machine in three:
        wait_until(
            lambda one=machine: holders(three) == [one] or one.run("afloat", "move", "web", one.name, check=False).returncode == 0,
            30, "a move", every=0.2)
        if cut:
            machine.cut_power()
        else:
            machine.power_off()
        successor = one_holder([one for one in three if one is not machine])
        machine.boot()
        wait_until(lambda one=machine: one.run("afloat", "status", check=False).returncode == 0, 30, "all is well on its return")
        assert holders(three) == [successor]


@pytest.mark.slow
def test_a_server_lives_by_one_pasted_line_and_no_file(machines):
    core, server = machines(2)
    configure([core])
    assert "is configured as a member" in core.run("afloat", "join", core.host.address, "00", check=False).stderr
    core.run("systemctl", "start", "afloat")
    line = core.run("afloat", "invite", "--label", "app").stdout
    assert f"as {server.name} (app); connected to {core.name}" in server.run("sh", "-c", line).stdout
    assert "needs none" in server.run("afloat", "check").stdout

    before = main_pid(server)
    assert "afloat.yaml" not in server.run("dpkg", "-i", "/root/afloat.deb").stdout
    assert main_pid(server) not in ("0", before)
    wait_until(lambda: server.run("afloat", "status", check=False).returncode == 0, 20, "a server that is heard again")
    assert "has not left its zone" in server.run("dpkg", "--purge", "afloat").stderr
    assert not server.path("/var/lib/afloat").exists()
