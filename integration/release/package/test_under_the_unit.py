"""Every command and every kind of hook under the package's unit, and the ways back from a file with errors."""

import json
import subprocess

import pytest

from lab import wait_until
from lab.agent import executables

FILE = "/etc/afloat/afloat.yaml"
SITE = 'listeners: {web: {bind: ["*:80"], %s: [{match: {path: /}, respond: {body: %s}}]}}\n'
CLUSTER = """
cluster:
  name: lab
  interface: eth0
  key: file:cluster.key
  profile: vm
  apply: yes
  members: {n1: 192.0.2.11, n2: 192.0.2.12, n3: 192.0.2.13}
vips:
  web: {addresses: [192.0.2.100/24], prefer: [n1], on_change: /usr/local/bin/mounts}
  held: {addresses: [192.0.2.101/24], requires: [{script: /usr/local/bin/writes}]}
services:
  job: {run: {check: /usr/local/bin/job, promote: /usr/local/bin/job, demote: /usr/local/bin/job}}
listeners:
  web: {bind: ["*:80"], pool: app, routes: [{name: page, match: {path: /page}, pool: app, cache: yes}]}
pools:
  app: {servers: {s1: "127.0.0.1:8080", s2: "127.0.0.1:8081"}, check: none}
  next: {servers: {s1: "127.0.0.1:8082"}, check: none}
  checked: {servers: {s1: "127.0.0.1:8083"}, check: {script: /bin/true}}
alerts: [{run: /usr/local/bin/alarm, on: [certificate]}]
"""
HOOKS = {
    "mounts": "test -e /run/allowed || exec mount -t tmpfs none /mnt",
    "writes": "test -e /run/allowed || touch /etc/probe",
    "alarm": "test -e /run/allowed || touch /usr/probe",
    "job": 'test "$1" != promote || test -e /run/allowed || touch /etc/probe',
}
# In an order in which each one can succeed. The others need a second kind of machine, and have tests of their own under the unit.
COMMANDS = [
    "status", "members", "vips", "services", "pools", "listeners", "certificates", "explain vip web", "alerts test", "top --once",
    "events", "drain n2", "undrain n2 --rebalance", "move web n3", "pause job", "resume job", "server app/s1 drain",
    "server app/s1 ready", "switch page next", "reload", "reload --all", "config list", "config show", "invite --label app", "check",
    "cache", "cache purge", "drill web --watch 1s", "risk-table",
    "errors", "top --clients --once", "block 203.0.113.9", "blocks", "unblock 203.0.113.9",
    "keygen", "version", "agent --check", "import --help", "init --help", "apply --watch 1s", "invite --member", "key rotate",
]
ELSEWHERE = {"join", "leave", "forget", "label", "adopt", "service", "recover", "dns", "cloud", "bgp", "direct", "help"}


def served(machine):
    return machine.run("curl", "-s", "http://127.0.0.1/").stdout


@pytest.mark.slow
def test_a_rollback_that_needs_a_restart_writes_the_file(machines):
    (machine,) = machines()
    file = machine.path(FILE)
    for threads in (1, 2):
        file.write_text(SITE % ("routes", "first") + f"balancer: {{threads: {threads}}}\n")
        machine.run("systemctl", "restart", "afloat")
    done = machine.run("afloat", "config", "rollback", check=False)
    assert done.returncode == 2 and "needs a restart of the agent" in done.stderr and "threads: 1" in file.read_text()


@pytest.mark.slow
def test_a_file_with_errors_keeps_no_agent_down_and_rollback_writes_the_file(machines):
    (machine,) = machines()
    file = machine.path(FILE)
    file.write_text(SITE % ("routes", "first"))
    machine.run("systemctl", "start", "afloat")
    file.write_text(SITE % ("routes", "second"))
    machine.run("afloat", "reload")
    machine.run("afloat", "config", "rollback")
    assert "first" in file.read_text() and served(machine) == "first"

    file.write_text(SITE % ("ruotes", "third"))
    machine.run("dpkg", "-i", "/root/afloat.deb")
    status = machine.run("afloat", "status", check=False).stdout
    assert served(machine) == "first" and status.startswith("DEGRADED") and "last accepted" in status and "afloat check" in status
    assert "ruotes" not in status + machine.run("afloat", "events").stdout and "ruotes" in machine.run("journalctl", "-u", "afloat").stdout
    assert "before-rollback" in machine.run("afloat", "config", "rollback").stdout and "first" in file.read_text()
    machine.run("afloat", "status")

    machine.run("systemd-run", "--unit=other", "systemd-socket-activate", "-l", "7000", "true")
    file.write_text((SITE % ("routes", "fourth")).replace('"*:80"', '"*:80", "*:7000"'))
    machine.run("systemctl", "restart", "afloat")
    assert served(machine) == "first" and "7000" in machine.run("afloat", "status", check=False).stdout
    machine.run("afloat", "config", "rollback")
    file.write_text(SITE % ("ruotes", "fifth"))
    assert machine.run("afloat", "reload", check=False).returncode == 2
    machine.run("afloat", "config", "rollback")
    assert "first" in file.read_text()

    machine.run("systemctl", "stop", "afloat")
    assert len(json.loads(machine.run("afloat", "config", "list", "--json").stdout)) == 3
    assert "second" in machine.run("afloat", "config", "show", "2").stdout
    file.unlink()
    machine.run("afloat", "config", "rollback", "2")
    machine.run("systemctl", "start", "afloat")
    assert served(machine) == "second"


@pytest.mark.slow
def test_commands_work_and_hooks_that_the_sandbox_stops_say_so(machines):
    everyone = machines(3, packages=["ufw"])
    own, keys = everyone[0], {}
    for machine in everyone:
        keys = keys or {name: machine.run("afloat", "keygen").stdout for name in ("cluster.key", "apply.key")}
        for name, key in keys.items():
            machine.run("sh", "-c", f"umask 077; cat > /etc/afloat/{name}", stdin=key)
        for name, text in HOOKS.items():
            machine.run("install", "-m", "755", "/dev/stdin", f"/usr/local/bin/{name}", stdin=f"#!/bin/sh\n{text}\n")
        machine.path(FILE).write_text(CLUSTER)
        machine.run("systemctl", "start", "afloat")

    def explains(*command):
        return any("sandbox of afloat.service" in done.stdout + done.stderr and "systemd-run" in done.stdout + done.stderr
                   for done in (machine.run("afloat", *command, check=False) for machine in everyone))

    for command in (["vips", "--json"], ["services", "job", "--json"], ["alerts", "test"]):
        wait_until(lambda command=command: explains(*command), 30, f"the sandbox in {command}", every=0.5)
    events = "".join(one.run("afloat", "events").stdout for one in everyone)
    assert any("hook_failed  web" in line and "sandbox" in line for line in events.splitlines())
    for machine in everyone:
        machine.run("touch", "/run/allowed")
        # A failed hook degrades the status until a reload.
        machine.run("afloat", "reload")
    wait_until(lambda: own.run("afloat", "status", check=False).returncode == 0, 60, "status OK", every=0.5)
    for command in COMMANDS:
        own.run("afloat", *command.split())

    script = 'echo "$AFLOAT_NODE $WORD $PWD $1" > /etc/rolled; mount -t tmpfs none /mnt; echo last line'
    rolling = ["afloat", "rolling", "--node", "n2", "--", "sh", "-ec", script, "sh", "$HOME %h"]
    said = own.run("sh", "-c", 'cd /usr/share; WORD="a b" exec "$@"', "sh", *rolling)
    assert "last line" in said.stdout and own.path("/etc/rolled").read_text() == "n2 a b /usr/share $HOME %h\n"
    own.run("mountpoint", "/mnt")
    restarting = "systemctl restart afloat; sleep 3; echo after; touch /root/ended; exit 9"
    done = own.run("afloat", "rolling", "--node", "n1", "--", "sh", "-c", restarting, check=False)
    assert done.returncode == 4 and own.path("/root/ended").exists(), done
    own.run("afloat", "rolling", "--cancel", check=False)
    own.run("afloat", "undrain", "n1")
    late = own.run("afloat", "rolling", "--node", "n2", "--timeout", "5s", "--", "sh", "-c", "sleep 777; true", check=False)
    assert late.returncode == 4 and own.run("pgrep", "-f", "sleep 777", check=False).returncode == 1

    own.run("sh", "-ec", "ufw allow 7076; ufw allow to 224.0.0.0/4 proto igmp; ufw --force enable")
    assert "drops client connections to listener web" in \
            " ".join(own.run("afloat", "doctor", "--for", "1s", check=False).stdout.split())
    own.run("ufw", "allow", "80/tcp")
    assert "drops" not in own.run("afloat", "doctor", "--for", "1s", check=False).stdout


def test_every_command_is_listed():
    described = json.loads(subprocess.check_output([f"{executables()}/afloat", "--experimental-dump-help"]))
    names = {one["commandName"] for one in described["command"]["subcommands"]}
    assert names == {command.split()[0] for command in COMMANDS} | {"rolling", "doctor"} | ELSEWHERE


def test_static_files_are_served_and_no_link_leads_out(machines):
    (machine,) = machines()
    machine.run("sh", "-ec", "umask 022; mkdir -p /srv/www/sub /srv/www2; cd /srv/www; echo home > index.html; echo secret > ../www2/x;"
                "ln -s ../index.html sub/inside; ln -s ../www2/x beside; ln -s /etc outside; ln -s www /srv/current")
    machine.path(FILE).write_text('listeners: {web: {bind: ["*:80"], routes: [{static: {root: /srv/current}}]}}\n')
    machine.run("systemctl", "start", "afloat")
    assert served(machine) == "home\n"
    for path, status in {"sub/inside": "200", "sub": "301", "beside": "404", "outside/passwd": "404", "none": "404"}.items():
        assert machine.run("curl", "-so", "/dev/null", "-w", "%{http_code}", f"http://127.0.0.1/{path}").stdout == status, path


@pytest.mark.slow
def test_an_imported_notify_script_writes_to_etc_and_runs_at_a_shutdown(machines):
    (machine,) = machines()
    machine.run("install", "-m", "755", "/dev/stdin", "/usr/local/bin/notify", stdin='echo "$3" >> /etc/states\n[ "$3" != MASTER ]\n')
    machine.path("/root/k.conf").write_text("vrrp_instance a {\n interface eth0\n notify /usr/local/bin/notify\n"
                                            " virtual_ipaddress {\n 192.0.2.100/24\n }\n}\n")
    machine.run("afloat", "import", "/root/k.conf", "--member=n1=192.0.2.11", "-o", FILE)
    machine.run("sh", "-ec", f"sed -i /adopt:/d {FILE}; umask 077; afloat keygen > /etc/afloat/cluster.key; systemctl start afloat")
    wait_until(lambda: "hook of VIP a failed" in machine.run("afloat", "status", check=False).stdout, 30, "the failure", every=0.5)
    machine.reboot()
    assert machine.run("cat", "/etc/states").stdout.split()[:3] == ["BACKUP", "MASTER", "STOP"]
