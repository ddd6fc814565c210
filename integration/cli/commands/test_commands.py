"""The command line without a cluster, and what it prints with one."""

import json
import os
import re
import socket
import subprocess
import threading
import time

import pytest

from lab import executables
from lab.agent import PLAIN_QUERIES

GOOD = """cluster:
  name: zone-a
  interface: eth0
  key: file:cluster.key
  members:
    n1: 192.0.2.11
    n2: 192.0.2.12
    n3: 192.0.2.13
vips:
  web: {addresses: [192.0.2.100/24]}
listeners:
  web: {bind: ["*:80"], pool: app}
pools:
  app:
    servers: {members: true, port: 8080}
    check: {http: /healthz}
"""


@pytest.fixture
def check(tmp_path, afloat):
    def run(text, key=True):
        (tmp_path / "afloat.yaml").write_text(text)
        if key:
            (tmp_path / "cluster.key").write_text(afloat("keygen").stdout)
            os.chmod(tmp_path / "cluster.key", 0o600)
        return afloat("check", "afloat.yaml", cwd=tmp_path)

    return run


def test_check_accepts_the_minimal_file(check):
    done = check(GOOD)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.strip()


@pytest.mark.parametrize("old, new, line, words", [
    ("listeners:\n", "listners:\n", 11, "listeners"),
    ("pool: app}", "pool: ap}", 12, "app"),
    ("192.0.2.100/24", "192.0.2.100/77", 10, ""),
    ("  interface: eth0\n", "  interface: eth0\n  heartbeat: fast\n", 4, "heartbeat"),
    ("n3: 192.0.2.13", "n3: 192.0.2.12", 8, "192.0.2.12"),
    ("check: {http: /healthz}", "check: {https: /healthz}", 16, "http"),
    ("    check:", "    check: {tls: maybe}\n    #", 16, "must be yes or no"),
    ("    check:", "    check: {script: works}\n    #", 16, "is not an absolute path"),
    ("    check:", "    check: {script: /nonexistent/x}\n    #", 16, "no such file or directory"),
])
def test_check_says_where_and_what(check, old, new, line, words):
    done = check(GOOD.replace(old, new))
    output = done.stdout + done.stderr
    assert done.returncode == 2, output
    assert re.search(rf"afloat\.yaml:{line}:\d+: ", output), output
    assert words in output


def test_check_reports_all_errors_at_once(check):
    text = GOOD.replace("pool: app}", "pool: ap}").replace("listeners:\n", "colour: blue\nlisteners:\n")
    done = check(text)
    assert done.returncode == 2
    assert len(re.findall(r"afloat\.yaml:\d+:\d+: ", done.stdout + done.stderr)) >= 2


def test_check_of_nothing_and_of_no_yaml(check, afloat, tmp_path):
    assert afloat("check", str(tmp_path / "missing.yaml")).returncode == 2
    assert check("cluster: [\n").returncode == 2


def test_a_key_that_others_can_read_is_refused(check, tmp_path, afloat):
    check(GOOD)
    os.chmod(tmp_path / "cluster.key", 0o644)
    done = afloat("check", "afloat.yaml", cwd=tmp_path)
    assert done.returncode == 2
    assert "600" in done.stdout + done.stderr


def test_keygen_prints_another_key_each_time(afloat):
    keys = {afloat("keygen").stdout.strip() for _ in range(5)}
    assert len(keys) == 5 and all(len(key) >= 32 for key in keys)


def test_version(afloat):
    done = afloat("version")
    assert done.returncode == 0 and re.search(r"\d+\.\d+", done.stdout)


def test_an_order_that_takes_no_number_says_so(afloat):
    done = afloat("server", "app/s1", "drain", "5")
    assert done.returncode == 2
    assert "drain takes no number (to set a weight, run afloat server app/s1 weight 5)" in done.stderr, done.stderr


def test_commands_without_an_agent_say_so(afloat, tmp_path):
    done = afloat("status", "--socket", str(tmp_path / "none.sock"))
    assert done.returncode == 2
    assert "none.sock" in done.stdout + done.stderr


def test_a_misspelt_command_gets_a_suggestion(afloat):
    done = afloat("config", "rolback")
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr == 'afloat: there is no command "rolback" (did you mean "afloat config rollback"?)\n'


def completions(line, path):
    """What bash offers at the end of `line`, with `path` in AFLOAT_SOCKET."""
    script = """source <(afloat --generate-completion-script bash)
        COMP_WORDS=("$@") COMP_CWORD=$(($# - 1)) COMP_LINE="$*"; COMP_POINT=${#COMP_LINE}
        _afloat afloat "${@: -1}" "${@: -2:1}"; echo "${COMPREPLY[*]}" """
    environment = dict(os.environ, PATH=f"{executables()}:{os.environ['PATH']}", AFLOAT_SOCKET=str(path))
    done = subprocess.run(["bash", "-c", script, "-", "afloat", *line.split(" ")], env=environment, capture_output=True, text=True,
                          timeout=60, check=False)
    assert done.stderr == ""
    return done.stdout.split()


def test_a_completion_is_empty_without_an_agent_and_with_a_hung_one(afloat, tmp_path):
    with socket.socket(socket.AF_UNIX) as hung:
        hung.bind(str(tmp_path / "hung"))
        hung.listen()
        for name in ("absent", "hung"):
            done = afloat("---completion", "drain", "--", "positional@0", "4", "0", "afloat", "drain", "--socket", str(tmp_path / name), "")
            assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


def test_the_time_of_a_drain_includes_a_slow_request(afloat, tmp_path):
    drain = {"node": "n1", "phase": "drained", "by": "root", "reason": "", "since": "2027-01-01T00:00:00.000Z", "deadline": None,
             "until_reboot": False, "blocking": []}
    body = json.dumps({"node": "n1", "recorded": True, "steps": [], "drain": drain})

    def respond(listener):
        with listener.accept()[0] as client:
            client.recv(65536)
            time.sleep(1.1)
            client.sendall(f"HTTP/1.1 200 OK\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())

    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path / "slow"))
        listener.listen()
        threading.Thread(target=respond, args=[listener], daemon=True).start()
        done = afloat("drain", "--socket", str(tmp_path / "slow"))
    assert re.fullmatch(r"n1 is drained \([1-9]\d* s\)\n", done.stdout), done


def test_status_and_its_parts(stage):
    cluster = stage.cluster(backends=2)
    agent = cluster.agents[0]
    from lab import wait_until
    wait_until(lambda: (agent.query("status") or {}).get("verdict") == "OK", 15, "the verdict OK")
    done = agent.afloat("status")
    assert done.returncode == 0 and done.stdout.startswith("OK")
    status = agent.query("status")
    assert status["node"] == "n1"
    vip = status["vips"][0]
    assert vip["name"] == "web" and vip["holder"] == cluster.holder().name and vip["addresses"] == ["192.0.2.100/24"]
    assert {server["name"] for server in status["pools"][0]["servers"]} == {"b1", "b2"}
    assert {member["name"] for member in status["members"]} == {"n1", "n2", "n3"}
    assert json.loads(agent.afloat("status", "--json").stdout).keys() == status.keys()
    # The checks get their first grades in these seconds, so two responses may differ.
    for part in set(PLAIN_QUERIES) - {"status"}:
        wait_until(lambda: agent.query(part) == json.loads(agent.afloat(part, "--json").stdout), 10, f"the API's JSON from afloat {part}")
    for command in ("members", "vips", "pools"):
        plain = agent.afloat(command)
        assert plain.returncode == 0 and plain.stdout.strip()
    pool = status["pools"][0]["name"]
    for line, path, names in (
            ("drain ", agent.socket, "n1 n2 n3"), ("move w", agent.socket, "web"), ("move web n", agent.socket, "n1 n2 n3"),
            ("explain server ", agent.socket, f"{pool}/b1 {pool}/b2"), (f"switch --socket {agent.socket} route ", "absent", pool)):
        wait_until(lambda: completions(line, path) == names.split(), 15, f"the names after `afloat {line}`")
    # One node less: degraded or worse, and exit status 1 or 2 with it.
    next(one for one in cluster.agents if one is not agent and one is not cluster.holder()).kill()
    wait_until(lambda: agent.afloat("status").returncode in (1, 2), 15, "a verdict that is not OK")
    assert not agent.afloat("status").stdout.startswith("OK")


def test_the_api_answers_on_its_socket(stage):
    cluster = stage.cluster(nodes=1)
    agent = cluster.agents[0]
    for path in ("status", "members", "vips", "pools"):
        done = agent.host.run("curl", "-s", "-f", "--unix-socket", agent.socket, f"http://localhost/v1/{path}")
        json.loads(done.stdout)
    mode = os.stat(agent.socket).st_mode & 0o777
    assert mode & 0o007 == 0, f"the socket is open to everybody ({mode:o})"


@pytest.mark.parametrize("command", [["keygen"], ["version"], ["--help"]])
def test_output_that_cannot_be_written_is_an_error(afloat, command):
    with open("/dev/full", "w", encoding="utf-8") as full:
        done = afloat(*command, capture_output=False, stdout=full, stderr=subprocess.PIPE)
    assert done.returncode == 1 and "no space left" in done.stderr, done
