"""The runtime socket in a cluster and across restarts, `afloat server --wait`, and pools whose check selects one server."""

import csv
import socket
from contextlib import closing
from pathlib import Path

import pytest
import yaml

from lab import wait_until
from support.proxy.peers import Server, plain


def send(agent, line):
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(20)
        if connection.connect_ex(f"{agent.directory}/new/admin.sock"):
            return None
        connection.sendall(line.encode() + b"\n")
        return connection.makefile().read()


def codes(agent):
    return {one["code"] for one in (agent.query("status") or {}).get("conditions", [])}


def test_changes_act_on_the_whole_cluster_and_last(stage):
    cluster = stage.cluster(nodes=2, backends=2, heartbeat="100ms", start=False)
    for agent in cluster.agents:
        file = yaml.safe_load(cluster.configuration())
        file["listeners"]["web"]["mode"] = "tcp"
        file["pools"]["app"].pop("affinity", None)
        file["vips"]["web"]["requires"] = [{"pool": "app", "strict": True}]
        file["haproxy"] = {"sockets": [{"listen": f"{agent.directory}/new/admin.sock", "level": "admin"}]}
        agent.write(yaml.safe_dump(file))
    cluster.start()
    cluster.wait_for_holder()
    holder = cluster.holder()
    (standby,) = (agent for agent in cluster.agents if agent is not holder)
    wait_until(lambda: all(agent.afloat("status").returncode == 0 for agent in cluster.agents), 30, "the status OK", every=0.3)
    assert send(standby, "disable server app/b2") == "\n" and holder.server_states()["b2"] == "maint"
    assert "holder" in send(standby, "disable server app/b1") and holder.server_states()["b1"] == "up"

    with closing(cluster.lan.client.connect(cluster.vip, 80)) as client:
        client.sendall(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")
        assert client.recv(65536).startswith(b"HTTP/1.1 200")
        assert standby.afloat("server", "app/b2", "ready", "--wait").returncode == 0
        late = standby.afloat("server", "app/b1", "drain", "--wait", "--timeout", "2s")
        assert late.returncode == 4 and "1 open connection" in late.stderr, late
        assert send(standby, "shutdown sessions server app/b1") == "\n"
        with pytest.raises(ConnectionResetError):
            client.recv(65536)
    assert standby.afloat("server", "app/b1", "maint", "--wait").returncode == 0

    # A killed agent leaves its socket behind.
    standby.kill()
    standby.clear_away()
    standby.start()
    wait_until(lambda: ",MAINT," in (send(standby, "show stat app 4 1") or ""), 30, "the socket of the next agent", every=0.3)


@pytest.mark.slow
def test_a_server_starts_in_maintenance_until_it_is_enabled(stage):
    cluster = stage.cluster(nodes=2, backends=2, heartbeat="100ms", start=False)
    for agent in cluster.agents:
        file = yaml.safe_load(cluster.configuration())
        file["pools"]["app"]["servers"]["b2"] = {"address": file["pools"]["app"]["servers"]["b2"], "maintenance": True}
        file["haproxy"] = {"sockets": [{"listen": f"{agent.directory}/new/admin.sock", "level": "admin"}]}
        agent.write(yaml.safe_dump(file))
    cluster.start()
    first, second = cluster.agents

    def wait_for(state):
        wait_until(lambda: all(agent.server_states() == {"b1": "up", "b2": state} for agent in cluster.agents), 30, state, every=0.2)

    wait_for("maint")
    assert send(first, "set weight app/b2 5") == "\n" and first.server_states()["b2"] == "maint"
    assert send(first, "enable server app/b2") == "\n"
    wait_for("up")
    assert first.afloat("reload").returncode == 0
    kept = Path(first.configuration).read_text()
    first.write(kept.replace("b2:", "b3:"))
    refused = first.afloat("reload")
    assert refused.returncode != 0 and "would be in maintenance again as app/b3" in refused.stderr, refused
    for text in (kept.replace("maintenance: true", "maintenance: false"), kept):
        first.write(text)
        reloaded = first.afloat("reload")
    assert "app/b2 is not in maintenance, because of an earlier override" in reloaded.stdout + reloaded.stderr, reloaded
    second.stop()
    second.start()
    wait_for("up")
    assert second.afloat("server", "app/b2", "maint").returncode == 0
    wait_for("maint")


def test_a_command_about_one_server_or_backend_gets_its_rows_of_the_whole(lone):
    agent = lone(plain()).agent
    Path(agent.directory, "new").mkdir()
    file = yaml.safe_load(Path(agent.configuration).read_text())
    for name, ports in (("main", (1, 2)), ("spare", (3, 4))):
        servers = {f"s{port}": {"address": f"192.0.2.51:{port}", "weight": port} for port in ports}
        file["pools"][name] = {"servers": servers, "check": "none"}
    file["haproxy"] = {"sockets": [{"listen": f"{agent.directory}/new/admin.sock"}],
                       "names": {"pools": {"main": "shop", "spare": "shop"}, "servers": {"spare/s4": "s1:b"}}}
    agent.write(yaml.safe_dump(file))
    assert agent.afloat("reload").returncode == 0

    def rows(words=""):
        cells = csv.DictReader(send(agent, f"show stat {words}").removeprefix("# ").splitlines())
        return [[row[name] for name in ("pxname", "svname", "iid", "sid", "weight", "bck", "status", "addr")] for row in cells]

    wait_until(lambda: send(agent, "show info") and sum(bool(row[-1]) for row in rows()) == 5, 10, "all servers' states", every=0.2)
    shop = [row for row in rows() if row[0] == "shop"]
    assert [row[1] for row in shop] == ["s1", "s2", "s3", "s1:b", "BACKEND"] and rows("shop -1 -1") == shop
    assert [rows(f"{shop[0][2]} 4 {number}") for number in (0, 2, 3, 5)] == [[], [shop[1]], [shop[2]], []]
    assert rows("shop 2 -1") == [shop[4]] and rows("shop 6 1") == [shop[0], shop[4]] and rows("-1 1 -1") == rows()[:1]
    responses = [send(agent, line).strip() for line in ("get weight shop/s1:b", "get weight shop/s4", "show stat main -1 -1")]
    assert responses == ["4 (initial 4)", "No such server.", "No such proxy."]


def test_the_socket_of_a_running_program_is_left_alone(lone):
    one = lone(plain())
    agent = one.agent
    (directory := Path(agent.directory, "new")).mkdir()
    with socket.socket(socket.AF_UNIX) as former:
        former.bind(f"{directory}/admin.sock")
        former.listen()
        agent.write(Path(agent.configuration).read_text() + f"haproxy: {{sockets: [{{listen: {directory}/admin.sock}}]}}\n")
        assert agent.afloat("reload").returncode == 0
        assert "port_not_open" in codes(agent) and agent.afloat("status").returncode == 0
    wait_until(lambda: "Version: 2.6" in (send(agent, "show info") or ""), 10, "the takeover", every=0.2)
    assert "port_not_open" not in codes(agent)


def test_a_pool_of_roles_is_healthy_with_its_expected_servers(lone):
    one = lone(plain(), plain())
    agent, file = one.agent, yaml.safe_load(Path(one.agent.configuration).read_text())
    pool = file["pools"]["app"]
    with closing(Server(one.lan.backends[0], plain(), 8008)):
        for count, status in ((2, 1), (1, 0)):
            pool.update(check={"http": "/primary", "port": 8008, "fall": 1, "every": "100ms"}, expect_up=count)
            agent.write(yaml.safe_dump(file))
            assert agent.afloat("reload").returncode == 0
            wait_until(lambda: sorted(agent.server_states().values()) == ["down", "up"], 20, "the checks", every=0.2)
            assert agent.afloat("status").returncode == status
    wait_until(lambda: "pool_outage" in codes(agent), 20, "the outage", every=0.2)
