"""What operators read and type: files as editors save them, narrow terminals, authors of orders, and why something is refused."""

import fcntl
import json
import os
import pty
import struct
import termios
import time

import pytest

from lab import executables, wait_until

GOOD = """cluster:
  name: zone-a
  interface: eth0
  key: file:cluster.key
  members: {n1: 192.0.2.11, n2: 192.0.2.12}
vips:
  web: {addresses: [192.0.2.100/24]}
"""


def on_terminal(host, socket, *arguments, columns=80, seconds=20):
    """What a command prints on a terminal of so many columns."""
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", 24, columns, 0, 0))
    command = [os.path.join(executables(), "afloat"), *arguments, "--socket", socket]
    process = host.start(*command, stdin=theirs, stdout=theirs, stderr=theirs, env=dict(os.environ, NO_COLOR="1"))
    os.close(theirs)
    output = b""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        try:
            output += os.read(ours, 65536)
        except OSError:
            break
    os.close(ours)
    process.wait(10)
    return output.decode().replace("\r\n", "\n")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le", "utf-16-be"])
def test_a_file_in_another_encoding_is_the_same_file(afloat, tmp_path, encoding):
    (tmp_path / "afloat.yaml").write_bytes(GOOD.replace("\n", "\r\n").encode(encoding))
    done = afloat("check", "afloat.yaml", cwd=tmp_path)
    assert (done.returncode, done.stderr) == (0, ""), done


def test_a_tab_is_named_with_the_right_line(afloat, tmp_path):
    (tmp_path / "afloat.yaml").write_text(GOOD.replace("  name:", "\tname:"))
    done = afloat("check", "afloat.yaml", cwd=tmp_path)
    assert done.returncode == 2
    assert done.stderr.splitlines()[0] == "afloat.yaml:2:1: there is a tab (U+0009) here (write `  name: zone-a`)"


def test_a_vip_without_its_prefix_length_gets_that_of_the_interface(stage):
    host = stage.lan(nodes=1).nodes[0]
    path = os.path.join(host.directory, "bare.yaml")
    with open(path, "w", encoding="utf-8") as file:
        file.write(GOOD.replace("192.0.2.100/24", "192.0.2.100"))
    done = host.run(os.path.join(executables(), "afloat"), "check", path, check=False)
    assert f"eth0 has {host.address}/24 on this node: write 192.0.2.100/24" in done.stderr


def test_a_group_that_is_not_there_is_an_error(afloat, tmp_path):
    (tmp_path / "afloat.yaml").write_text(GOOD + "api: {group: no-such-group}\n")
    done = afloat("check", "afloat.yaml", cwd=tmp_path)
    assert done.returncode == 2
    assert "api.group is no-such-group, but there is no such group on this machine" in done.stderr


def test_orders_have_the_author_that_the_kernel_names(stage):
    agent = stage.cluster(nodes=1, backends=1, extra=["api: {group: users}"]).agents[0]
    for folder in (agent.directory, os.path.dirname(agent.socket)):
        os.chmod(folder, 0o755)
    user = ["setpriv", "--reuid", "nobody", "--regid", "users", "--clear-groups"]
    order = ["curl", "-s", "--unix-socket", agent.socket, "-H", "Content-Type: application/json"]
    order += ["http://localhost/v1/server", "-d"]
    body = json.dumps({"pool": "app", "server": "b1", "state": "drain", "by": "root"})
    assert '"pending"' in agent.host.run(*user, *order, body).stdout
    body = json.dumps({"pool": "app", "server": "b1", "state": "ready", "by": "anna"})
    assert '"pending"' in agent.host.run(*order, body).stdout
    causes = [event["cause"] for event in agent.query("events") if event["kind"] == "server_ordered"]
    assert causes == ["drain by nobody", "ready by root (for anna)"]


@pytest.mark.slow
def test_a_terminal_gets_what_fits(stage):
    cluster = stage.cluster(nodes=2, backends=2, pools=["  green: {servers: {g1: 192.0.2.52:80}, check: none}"])
    agent = cluster.agents[0]
    host, socket = agent.host, agent.socket
    for _ in range(12):
        agent.afloat("server", "app/b1", "drain")
        agent.afloat("server", "app/b1", "ready")
    everything = agent.afloat("events").stdout.splitlines()
    shown = on_terminal(host, socket, "events").splitlines()
    assert len(everything) > 24 and len(shown) == 21 and shown[:20] == everything[-20:], shown
    assert on_terminal(host, socket, "events", "-n", "3").splitlines() == everything[-3:]
    assert on_terminal(host, socket, "events", "--since", "1h").splitlines() == everything
    top = on_terminal(host, socket, "top", "--once").splitlines()
    assert max(map(len, top)) <= 80 and any(line.startswith("app ") for line in top), top
    assert agent.afloat("switch", "web/default", "green").returncode == 0
    assert "switched route web/default goes to pool green" in agent.afloat("status").stdout


@pytest.mark.slow
def test_a_move_to_a_drained_node_says_what_to_do(stage):
    cluster = stage.cluster(nodes=2)
    holder = cluster.wait_for_holder()
    other = next(agent for agent in cluster.agents if agent is not holder)
    assert holder.afloat("drain", other.name).returncode == 0
    refused = wait_until(lambda: (lambda done: done if done.returncode else None)(holder.afloat("move", "web", other.name)))
    assert f"web cannot be moved to {other.name}: that node is drained (run afloat undrain first)" in refused.stderr


@pytest.mark.slow
def test_a_previous_holder_says_that_it_keeps_the_address(stage):
    cluster = stage.cluster(nodes=2, backends=1)
    holder = cluster.wait_for_holder()
    other = next(agent for agent in cluster.agents if agent is not holder)
    with cluster.lan.client.connect(cluster.vip, 80) as connection:
        connection.sendall(b"GET / HTTP/1.1\r\nHost: a\r\n")
        time.sleep(0.2)
        assert holder.afloat("move", "web", other.name).returncode == 0
        words = "this node has handed over VIP web, " \
                "but keeps the address, without answering ARP or NDP for it, until the open connections close"
        if holder.query("vips")[0]["fence"] == "kernel-gate":
            assert words in holder.afloat("vips").stdout
        assert words not in other.afloat("vips").stdout


@pytest.mark.slow
def test_every_member_explains_a_move_a_dead_member_and_a_server_on_loopback(stage):
    cluster = stage.cluster(backends=1, heartbeat="100ms", listeners=['  own: {bind: "*:81", pool: own}'],
                            pools=["  own: {servers: {a: 192.0.2.12:8081, b: 192.0.2.13:8081}, check: {http: /, down: 500ms}}"])
    first = cluster.holder()
    second, third = (agent for agent in cluster.agents if agent is not first)

    def explains(agent):
        checks = {one["name"]: one["last_check"] for pool in agent.query("pools") for one in pool["servers"]}
        return checks["a"] == "connection refused; the program listens only on loopback, so make it listen on 192.0.2.12:8081 too" \
            and checks["b"] == "connection refused" and checks["a"] in agent.afloat("status").stdout

    with cluster["n2"].host.socket() as program:
        program.bind(("127.0.0.1", 8081))
        program.listen()
        wait_until(lambda: all(explains(agent) for agent in cluster.agents), 20, "the cause on every member")
    wait_until(lambda: not any("loopback" in str(agent.query("pools")) for agent in cluster.agents), 20, "the end of the advice")

    def last_move(agent):
        return [one["cause"] for one in agent.query("events") if (one["kind"], one["subject"]) == ("vip_moved", "web")][-1:]

    def round_trip(agent):
        return next(one["rtt_ms"] for one in agent.query("members") if one["name"] == second.name)

    assert first.afloat("move", "web", second.name).returncode == 0
    planned = [f"from {first.name} to {second.name}: moved by an operator"]
    wait_until(lambda: last_move(first) == last_move(third) == planned, 20, "the move on the other members")
    assert round_trip(first) is not None
    cluster.lan.silence(second.host)
    holder = wait_until(lambda: next((one for one in (first, third) if one.host.has(cluster.vip)), None), 20, "a new holder")
    other = third if holder is first else first
    wait_until(lambda: last_move(other) == [f"from {second.name} to {holder.name}: {second.name} became unreachable"], 20, "the failover")
    wait_until(lambda: round_trip(first) is None, 5, "no round-trip time of the dead member")
