"""An HAProxy outside the cluster keeps the pools that it had for Patroni, and its readers never reach a fenced primary."""

from pathlib import Path

from lab import invariant, wait_until
from support.postgresql.database_operator import Operated

POOL = "listen {0}\n bind :{1}\n option httpchk GET {2}\n default-server check port 8008 inter 300ms rise 1 fall 1\n"
SERVICE = "{kind: postgresql, vip: db, health_port: 8008, open_replicas: yes}"
ADDRESS = "select inet_server_addr()"


def test_pools_follow_the_roles_and_only_replicas_are_open(stage):
    system = Operated(stage)
    system.boot()
    system.install()
    for machine in system.machines:
        file = machine.path("/etc/afloat/afloat.yaml")
        file.write_text(file.read_text().split("services:")[0] + f"services:\n  db: {SERVICE}\n")
    system.launch()
    first = system.wait_until_ok()
    second, third = system.others(first)
    system.sql(first, "create role judge login")
    client = system.lan.client
    servers = "".join(f" server {one.name} {one.host.address}:5432\n" for one in system.machines)
    (settings := Path(client.directory, "haproxy.cfg")).write_text(
        "defaults\n mode tcp\n timeout connect 2s\n timeout client 1m\n timeout server 1m\n"
        + POOL.format("writes", 5000, "/primary") + servers + POOL.format("reads", 5001, "/replica?lag=16MB") + servers
        + POOL.format("synchronous", 5002, "/sync?lag=1.5GB&replication_state=streaming") + servers)
    client.start("haproxy", "-db", "-n", "100", "-f", str(settings), log="haproxy.log")

    def expect(port, *machines):
        wait_until(lambda: {system.ask(ADDRESS, f"host=127.0.0.1 port={port}").stdout.strip() for _ in range(4)}
                   == {one.host.address for one in machines}, 30, f"the servers of port {port}", every=0.5)

    expect(5000, first)
    expect(5001, second, third)
    expect(5002, second, third)
    for path, status in {"/quorum": "200", "/readiness": "200", "/async": "503", "/replica?tag_rack=1": "503"}.items():
        assert client.run("curl", "-sm5", "--noproxy", "*", "-X", "OPTIONS", "-o", "/dev/null", "-w", "%{http_code}",
                          f"http://{second.host.address}:8008{path}").stdout == status, path
    system.move(first, second)
    expect(5000, second)
    # The new primary was open as a replica a moment ago. It now loses its peers, and keeps its clients.
    system.lan.cut([second.host], [first.host, third.host])
    system.lan.cut([first.host, third.host], [second.host])
    wait_until(lambda: system.ask(ADDRESS, "host=127.0.0.1 port=5000").stdout.strip() in (first.host.address, third.host.address), 30,
               "the next primary", every=0.3)
    recovering = system.ask("select pg_is_in_recovery()", f"host={second.host.address}").stdout.strip()
    with invariant():
        assert recovering != "f"
    # No gate keeps the programs on that machine from a primary.
    system.wait(lambda: system.sql(second, "select pg_is_in_recovery()", check=False) == "t", "the demotion of the cut-off primary")
    assert "received fast shutdown request" in second.path("/var/log/postgresql/postgresql-15-main.log").read_text()
