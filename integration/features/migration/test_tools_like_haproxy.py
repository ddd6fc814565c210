"""Real monitors and deploy tools get the same results from HAProxy on n1, and from its imported file on n2."""

import csv
import fcntl
import json
import os
import pty
import re
import struct
import subprocess
import termios
import threading
import time
from contextlib import closing
from pathlib import Path

import pytest

from features.migration.both_balancers import both_balancers
from lab import Lan, Traffic, invariant, wait_until
from support.debian_files import debian_file
from support.proxy.peers import Server, request_loop
from support.python_tools import environment

BACKEND = "app:v1"
STATES = {"web:1": "UP", "web:2": "UP", "spare": "UP", "last": "DOWN", "BACKEND": "UP"}


def respond(_server, wire, head, _body):
    time.sleep(0.3 if "/slow" in head.first else 0)
    wire.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")


@pytest.fixture(scope="module")
def lan(afloat):
    with Lan(nodes=2, backends=1) as lan:
        lan.servers = {f"web:{number}": Server(lan.backends[0], request_loop(respond), 9000 + number) for number in (1, 2, 3)}
        with both_balancers(afloat, lan, ["tools.cfg"]) as (lan.agent, report):
            assert {note["kind"] for note in report["notes"]} == {"changed"}
            wait_until(lambda: all(states(node) == STATES for node in lan.nodes), 30, "the first checks", every=0.3)
            yield lan


def socat(node, line, name="admin"):
    # With a bare path, socat would create a file where the socket is still missing.
    return subprocess.run(["socat", "-t5", "stdio", f"unix-connect:{node.directory}/{name}.sock"], input=line + "\n", text=True,
                          capture_output=True, timeout=20).stdout


def rows(text):
    return list(csv.DictReader(text.lstrip("# ").splitlines()))


def states(node):
    return {row["svname"]: row["status"] for row in rows(socat(node, "show stat")) if row.get("pxname") == BACKEND}


def agreed(lan, ask):
    theirs, ours = (ask(node) for node in lan.nodes)
    assert ours == theirs
    return ours


def curl(host, url, *options):
    return host.run("curl", "-sm10", "--noproxy", "*", *options, url, check=False).stdout


def test_the_csv_has_the_same_columns_names_and_states(lan):
    def facts(node):
        return [[row[key] for key in ("pxname", "svname", "status", "weight", "act", "bck", "type", "sid")]
                for row in rows(socat(node, f"show stat {BACKEND} -1 -1"))]

    agreed(lan, facts)
    theirs, ours = (socat(node, "show stat").splitlines() for node in lan.nodes)
    assert theirs[0].startswith(ours[0]) and {len(row) for row in csv.reader(ours[:-1])} == {101}
    assert not re.search(r"\d  s", "".join(ours)), "microseconds read as seconds"


@pytest.mark.parametrize("target", ["8404/stats;csv", "8404/stats/;csv;norefresh", "80/haproxy?stats;csv", "80/haproxy?stats/;csv"])
def test_monitors_find_the_csv(lan, target):
    found = agreed(lan, lambda node: {row["svname"]: row["status"] for row in rows(
        curl(lan.client, f"http://{node.address}:{target}", "-umonitor:example")) if row["pxname"] == BACKEND})
    assert found == STATES


def test_the_page_keeps_its_password_and_access_rules(lan):
    def status(target, *options):
        return agreed(lan, lambda node: curl(lan.client, f"http://{node.address}:{target}", "-o/dev/null", "-w%{http_code}", *options))

    assert status("8404/stats", "-umonitor:example") == "200" and status("8404/other") == "503"
    assert "<td>web:1</td><td>UP</td>" in curl(lan.client, f"http://{lan.nodes[1].address}/haproxy?stats")
    assert curl(lan.client, f"http://{lan.nodes[1].address}/haproxy") == "ok"
    seen = [status("8404/stats;csv"), status("8404/stats", "-umonitor:wrong"), status("8404/stats", "-umonitor:example", "-HX-Outsider: 1")]
    directly = lan.nodes[1].run("setpriv", "--reuid=4711", "curl", "-sm5", "--noproxy", "*", "http://127.0.0.1:7781/;csv", check=False)
    seen.append(status("80/haproxy?stats", "-HX-Outsider: 1"))
    scoped = agreed(lan, lambda node: {row["pxname"] for row in rows(curl(
        lan.client, f"http://{node.address}/haproxy?stats;csv", "-HX-Statistics-Scope: web", "-HConnection: X-Statistics-Scope"))})
    with invariant():
        assert seen == ["401", "401", "403", "403"] and directly.stdout == "" and scoped == {BACKEND}


@pytest.mark.parametrize("line", [
    f"get weight {BACKEND}/web:1", f"disable server {BACKEND}/nobody", "disable server nothing/web:1", "enable server web:1",
    f"set server {BACKEND}/web:1 state gone", f"enable agent {BACKEND}/web:1; disable agent {BACKEND}/web:1",
    f"set weight {BACKEND}/web:1 50%; get weight {BACKEND}/web:1; set server {BACKEND}/web:1 weight 10; get weight {BACKEND}/web:1",
    f"prompt\nset timeout cli 60\nget weight {BACKEND}/last\nquit"])
def test_socat_gets_the_same_responses(lan, line):
    assert agreed(lan, lambda node: socat(node, line))


def test_a_server_without_weight_has_the_same_state(lan):
    def state(node):
        socat(node, f"set weight {BACKEND}/web:1 0")
        shown = states(node)
        socat(node, f"set weight {BACKEND}/web:1 100%")
        return shown

    agreed(lan, state)


def test_the_csv_shows_an_outage_between_two_reads(lan):
    def counts(node):
        return {row["svname"]: {key: int(row[key]) for key in ("qcur", "lastchg", "chkdown", "downtime")}
                for row in rows(socat(node, f"show stat {BACKEND} -1 -1"))}

    wait_until(lambda: all(counts(node)["last"]["downtime"] > 1 for node in lan.nodes), 20, "some downtime", every=0.5)
    before = {node.name: counts(node)["spare"]["chkdown"] for node in lan.nodes}
    for verb, state in (("disable", "maint"), ("enable", "backup")):
        agreed(lan, lambda node, verb=verb: socat(node, f"{verb} server {BACKEND}/spare"))
        wait_until(lambda state=state: lan.agent.server_states("app-v1")["spare"] == state, 20, state, every=0.2)
    for node in lan.nodes:
        after = counts(node)
        assert after["spare"]["chkdown"] > before[node.name] and after["spare"]["lastchg"] < after["last"]["lastchg"], after
    assert "cannot disable" in socat(lan.nodes[1], f"disable health {BACKEND}/spare")


def test_a_socket_below_the_level_admin_changes_nothing(lan):
    agreed(lan, lambda node: [(one.st_uid, one.st_gid, one.st_mode) for one in map(
        os.stat, [*sorted(Path(node.directory).glob("*r.sock")), Path(node.directory, "admin.sock")])])
    said = agreed(lan, lambda node: [socat(node, f"{command} {BACKEND}/web:1 {value}", "user").strip()
                                     for command, value in (("disable server", ""), ("set weight", 1), ("set server", "state drain"))])
    after = agreed(lan, states)
    with invariant():
        assert set(said) == {"Permission denied"} and after == STATES
    assert "afloat apply" in socat(lan.nodes[1], "show errors")


@pytest.mark.slow
def test_ansible_deploys_without_a_failed_request(lan, tmp_path):
    module = debian_file("ansible", "*/community/general/plugins/modules/haproxy.py")

    def task(node, **arguments):
        common = {"socket": f"{node.directory}/admin.sock", "wait": True, "wait_interval": 1, "fail_on_not_found": True, "backend": BACKEND}
        (file := tmp_path / "arguments").write_text(json.dumps({"ANSIBLE_MODULE_ARGS": common | arguments}))
        result = json.loads(subprocess.check_output(["/usr/bin/python3", module, file], timeout=60))
        return result["changed"], result["state_after"][0]["status"], result["output"]

    loads = [Traffic(lan.client, node.address, clients=4, rate=10, path="/slow") for node in lan.nodes]
    with loads[0], loads[1]:
        for name in ("web:1", "web:2"):
            assert agreed(lan, lambda node, name=name: task(node, host=name, state="disabled", drain=True))[:2] == (True, "MAINT")
            lan.servers[name].close()
            lan.servers[name] = Server(lan.backends[0], request_loop(respond), 9000 + int(name[-1]))
            assert agreed(lan, lambda node, name=name: task(node, host=name, state="enabled"))[:2] == (True, "UP")
        for seen in (load.lap() for load in loads):
            assert seen["requests"] > 0 and seen["failed"] == 0, seen


@pytest.mark.slow
def test_haproxyadmin_reads_and_changes_servers(lan):
    here = Path(__file__).parent
    python = environment("haproxyadmin", here / "requirements.txt")
    report = agreed(lan, lambda node: json.loads(subprocess.check_output(
        [python, here / "haproxyadmin_deploy.py", f"{node.directory}/admin.sock", BACKEND, "web:1"], timeout=60)))
    assert report["states"] == [[True, "DRAIN"], [True, "MAINT"], [True, "UP"]] and report["weights"] == [[True, "5"], [True, "10"]]
    assert {name: status for backend, name, status in report["servers"] if backend == BACKEND} | {"BACKEND": "UP"} == STATES


def test_the_nagios_plugin_gives_the_same_verdict(lan):
    def check(node, *options):
        done = subprocess.run(["/usr/lib/nagios/plugins/check_haproxy_stats", "-s", f"{node.directory}/user.sock", "-p", BACKEND, *options],
                              text=True, capture_output=True, timeout=20)
        return done.returncode, done.stdout.partition("|")[0]

    # The plugin omits the check's status while HAProxy's next check runs.
    theirs = wait_until(lambda: "check status" in (verdict := check(lan.nodes[0]))[1] and verdict, 20, "a finished check", every=0.1)
    assert check(lan.nodes[1]) == theirs and theirs[0] == 2
    assert agreed(lan, lambda node: check(node, "-i", "last"))[0] == 0


@pytest.mark.parametrize("port, source", [(9101, "unix:{}/user.sock"), (9102, "http://monitor:example@127.0.0.1:8404/stats;csv")])
def test_the_prometheus_exporter_sees_the_same_servers(lan, port, source):
    def scrape(node):
        exporter = node.start("prometheus-haproxy-exporter", f"--web.listen-address=127.0.0.1:{port}",
                              "--haproxy.scrape-uri=" + source.format(node.directory), log="exporter.log")
        text = wait_until(lambda: curl(node, f"http://127.0.0.1:{port}/metrics"), 20, "the exporter", every=0.2)
        exporter.terminate()
        wanted = rf"(?m)^haproxy_up .*|^haproxy_(?:server|backend)_(?:up|weight).*{BACKEND}.*|^.*parse_fail.*l \d+$"
        return sorted(re.findall(wanted, text))

    found = agreed(lan, scrape)
    assert "haproxy_up 1" in found and f'haproxy_server_up{{backend="{BACKEND}",server="last"}} 0' in found


def test_hatop_shows_the_same_servers(lan):
    def screen(node):
        ours, theirs = pty.openpty()
        fcntl.ioctl(ours, termios.TIOCSWINSZ, struct.pack("4H", 50, 120, 0, 0))
        program = subprocess.Popen(["hatop", "-s", f"{node.directory}/admin.sock", "-p", BACKEND], stdin=theirs, stdout=theirs,
                                   stderr=theirs, env={**os.environ, "TERM": "vt100"})
        os.close(theirs)
        limit, shown = threading.Timer(20, program.kill), ""
        limit.start()
        with closing(os.fdopen(ours, "r+b", 0)) as terminal:
            while "BACKEND" not in shown or "QUIT" not in shown:
                shown += terminal.read(65536).decode()
            terminal.write(b"q")
            assert program.wait() == 0
        limit.cancel()
        return re.findall(r"(web:\d|spare|last) +(\d+) +(UP|DOWN)", re.sub(r"\x1b[\[(][\d;?]*\w|\x0f", " ", shown))

    assert len(agreed(lan, screen)) == 4


def test_debians_rsyslog_rule_files_the_same_lines(lan):
    host = lan.backends[0]
    log, settings = Path(host.directory, "haproxy.log"), Path(host.directory, "rsyslog.conf")
    rule = re.sub(r"\$AddUnixListenSocket.*", "", Path("/etc/rsyslog.d/49-haproxy.conf").read_text())
    rule = rule.replace("/var/log/haproxy.log", str(log))
    settings.write_text('module(load="imudp")\ninput(type="imudp" port="514")\n$ActionFileDefaultTemplate Own\n'
                        .replace("$A", '$template Own,"%fromhost-ip% %syslogfacility-text% %programname%%msg%\\n"\n$A') + rule)
    host.start("rsyslogd", "-n", "-iNONE", "-f", str(settings), log="rsyslog.log")

    def line(node):
        curl(lan.client, f"http://{node.address}/logged", "-HHost: www.example.org", '-HX-Note: a|b "}')
        text = log.read_text() if log.exists() else ""
        return re.search(rf"(?m)^{node.address} (\S+ \S+) .* 200 \d+ - - ---- \S+ \S+ (.*/logged.*)", text)

    assert agreed(lan, lambda node: wait_until(lambda: line(node), 20, "a line", every=0.3).groups()) == (
        "local2 haproxy", '{www.exam|a#7Cb #22#7D} {2} "GET /logged HTTP/1.1"')
