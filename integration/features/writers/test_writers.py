"""`balance: one` with servers that are no members. They are independent Redis servers, so each knows its own name."""

import contextlib
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lab import invariant, wait_until
from lab.signals import pause
from support.proxy.tls_site import Site
from support.writers.site import writer_of

PORT = 7000
CHECK = "{redis: yes, every: 300ms, down: 300ms}"
WITHOUT_LIBRARY = 'mount --bind /dev/null /usr/lib/*/libmariadb.so.3; exec "$@"'


def start_server(host):
    return host.start("redis-server", "--protected-mode", "no", "--save", "", "--dbfilename", host.name, log="redis.log")


def start(stage, nodes):
    cluster = stage.cluster(nodes=nodes, clients=4, start=False)
    hosts = dict(zip("abc", cluster.lan.clients[1:], strict=True))
    servers = {name: start_server(host) for name, host in hosts.items()}
    for host in hosts.values():
        wait_until(lambda: host.run("redis-cli", "ping", check=False).returncode == 0, 20, "a server")
    listed = ", ".join(f"{name}: {host.address}:6379" for name, host in hosts.items())
    for agent in cluster.agents:
        agent.write(cluster.configuration(extra=[f'listeners: {{db: {{bind: ["*:{PORT}"], mode: tcp, pool: db}}}}',
                                                 f"pools: {{db: {{balance: one, servers: {{{listed}}}, check: {CHECK}}}}}"]))
    cluster.start()
    expect(cluster.agents, "a")
    return cluster, hosts, servers


def expect(agents, name):
    wait_until(lambda: writer_of(agents, "db") == name, 30, f"the writer {name}", every=0.1)


def connect(agent):
    return agent.host.lan.client.connect(agent.host.address, PORT, timeout=30)


def reached(connection):
    """The name of the host that responds on this connection, or None."""
    with contextlib.suppress(ConnectionError):
        connection.sendall(b"CONFIG GET dbfilename\r\n")
        return (connection.recv(200).decode().split() or [None])[-1]
    return None


def test_three_voters_keep_one_writer(stage):
    cluster, hosts, servers = start(stage, 3)
    n1, n2, n3 = cluster.agents
    kept = [connect(agent) for agent in cluster.agents]
    assert [reached(one) for one in kept] == [hosts["a"].name] * 3

    # A stopped balancer cannot confirm the change, and must forward nothing when it continues.
    pause(balancer := n3.balancer)
    kept[2].sendall(b"SET late 1\r\n")
    moved = n1.afloat("move", "db", "b")
    assert "the writer of db moved from a to b" in moved.stdout, moved
    assert reached(connect(n1)) == hosts["b"].name
    assert hosts["a"].run("redis-cli", "exists", "late").stdout.strip() == "0", "the balancer has stopped too late"
    os.kill(balancer, signal.SIGCONT)
    with invariant():
        assert [reached(one) for one in kept] == [None] * 3
        assert hosts["a"].run("redis-cli", "exists", "late").stdout.strip() == "0"
    assert "because an operator has moved it there" in n2.afloat("status").stdout
    assert "`afloat move pool/db a` makes it the writer" in n2.afloat("explain", "server", "db/a").stdout
    assert "b is the writer" in n2.afloat("events").stdout

    # A client that comes during a failover waits for the next writer, which never fails back.
    servers["b"].kill()
    servers["b"].wait()
    assert reached(connect(n2)) == hosts["a"].name
    start_server(hosts["b"])
    assert n1.afloat("server", "db/a", "maint").returncode == 0
    name = wait_until(lambda: (found := writer_of(cluster.agents, "db")) != "a" and found, 30, "another writer")
    assert n1.afloat("server", "db/a", "ready").returncode == 0

    # The writer survives a restart of all members. From here on, n3 is a witness.
    cluster.stop()
    address = n3.host.address
    for agent in cluster.agents:
        agent.write(Path(agent.configuration).read_text().replace(f"n3: {address}", f"n3: {{address: {address}, role: witness}}"))
    cluster.start()
    expect(cluster.agents, name)

    # The holder alone loses the writer.
    holder = cluster.wait_for_holder()
    cluster.give_time_to_settle()
    cluster.lan.partition([holder.host], [hosts[name]])
    cluster.wait_for_holder(60, other_than=holder)
    assert writer_of(cluster.agents, "db") == name
    cluster.lan.heal()

    # The minority ends its connections, and its new clients wait for the majority. That majority needs the witness.
    wait_until(lambda: n1.server_states("db")[name] == "up", 30, "the writer's check")
    assert reached(connection := connect(n1)) == hosts[name].name
    cluster.lan.partition([n1.host], [n2.host, n3.host])
    wait_until(lambda: "it needs the vote of n2" in n1.afloat("status").stdout, 30, "the condition", every=0.3)
    with invariant():
        assert reached(connection) is None
    other = next(one for one in "abc" if one != name)
    wait_until(lambda: n2.afloat("move", "db", other).returncode == 0, 30, "a move by n2 and the witness", every=0.5)
    assert reached(connect(n2)) == hosts[other].name
    with ThreadPoolExecutor() as threads:
        waiting = threads.submit(reached, connect(n1))
        cluster.lan.heal()
        with invariant():
            assert waiting.result() == hosts[other].name


def test_the_survivor_of_a_pair_decides_alone(stage):
    cluster, hosts, _ = start(stage, 2)
    holder = cluster.wait_for_holder()
    (other,) = (agent for agent in cluster.agents if agent is not holder)
    other.write(Path(other.configuration).read_text().replace("{a: ", "{first: "))
    assert other.afloat("reload").returncode == 0
    expect([other], "first")
    assert reached(kept := connect(other)) == hosts["a"].name

    # The former writer still runs, so only the fence can end this connection.
    cluster.lan.silence(holder.host)
    wait_until(lambda: other.holder() == other.name, 30, "the takeover")
    wait_until(lambda: other.afloat("move", "db", "b").returncode == 0, 30, "the survivor's move", every=0.5)
    assert reached(connect(other)) == hosts["b"].name
    with invariant():
        assert reached(kept) is None
    cluster.lan.restore(holder.host)
    expect(cluster.agents, "b")

    # A renamed pool does not fail back.
    for agent in cluster.agents:
        agent.write(Path(agent.configuration).read_text().replace("pool: db", "pool: main").replace("pools: {db:", "pools: {main:"))
        assert agent.afloat("reload").returncode == 0
    assert wait_until(lambda: writer_of(cluster.agents, "main"), 30, "the renamed pool's writer", every=0.1) == "b"


def test_a_standalone_node_drops_late_bytes_and_old_verdicts():
    """The writer has no check, so clients keep trying its closed port."""
    with Site() as site:
        text = (f'listeners: {{db: {{bind: ["*:{PORT}"], mode: tcp, pool: db}}}}\n'
                "pools: {db: {balance: one, servers: {a: $b1:6379, b: $b1:6380, c: $b1:6381}, check: none}}\n")
        site.agent.launcher = ["unshare", "--mount", "sh", "-ec", WITHOUT_LIBRARY, "sh"]
        site.start(text)
        expect([site.agent], "a")
        leaving, staying = (site.lan.client.connect(site.address, PORT, timeout=30) for _ in range(2))
        leaving.sendall(b"SET late 1\r\n")
        leaving.close()
        wait_until(lambda: site.agent.query("listeners")[0]["accepted"] == 2 and site.agent.query("listeners")[0]["connections"] == 1,
                   10, "the end of the client that has left")
        start_server(site.backend)
        assert reached(staying) == site.backend.name
        with invariant():
            assert site.backend.run("redis-cli", "exists", "late").stdout.strip() == "0"

        # The last verdict must not outlive a check that can no longer be made, or it would outvote the other members.
        site.reload(text.replace("check: none", "check: galera"))
        wait_until(lambda: set(site.agent.server_states("db").values()) == {"starting"}, 30, "the end of the last passes", every=0.3)
        assert "install the package libmariadb3" in site.agent.afloat("status").stdout
        assert reached(staying) == site.backend.name and writer_of([site.agent], "db") == "a"
