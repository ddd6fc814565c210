"""Checks that know roles, against the real Galera, MariaDB, PostgreSQL, Redis and Sentinel."""

import glob
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from lab import invariant, wait_until
from lab.agent import keygen
from support.proxy.tls_site import Site

NOBODY = ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups")
PASSWORD = "two words"
TIMES = "every: 200ms, down: 200ms, timeout: 1s"


@pytest.fixture
def site():
    with Site() as made:
        for directory in (made.folder, made.folder.parent):
            directory.chmod(0o755)
        (made.folder / "data").mkdir()
        shutil.chown(made.folder / "data", "nobody")
        (made.folder / "password").write_text(PASSWORD + "\n")
        (made.folder / "password").chmod(0o600)
        yield made


def configuration(ports, **checks):
    """The first check is that of the listener's pool."""
    servers = ", ".join(f"{name}: $b1:{port}" for name, port in zip("abc", ports, strict=False))
    pools = "".join(f"  {name}: {{servers: {{{servers}}}, check: {{{check}, {TIMES}}}, on_down: reset}}\n"
                    for name, check in checks.items())
    return f'listeners: {{db: {{bind: ["*:7000"], mode: tcp, pool: {next(iter(checks))}}}}}\npools:\n{pools}'


def expect(site, pool, *wanted):
    """Each of `wanted` is a server's state, and a part of its last check."""
    seen = []

    def matches():
        servers = next(one["servers"] for one in site.agent.query("pools") if one["name"] == pool)
        seen[:] = [(one.get("exclusion", one["state"]), one["last_check"]) for one in servers]
        pairs = zip(seen, (text.partition(" ") for text in wanted), strict=True)
        return all(state == first and rest in words for (state, words), (first, _, rest) in pairs)

    try:
        wait_until(matches, 60, "the checks", every=0.2)
    except AssertionError:
        raise AssertionError(f"pool {pool} has {seen}, not {wanted}") from None


def conditions(site):
    return {one["code"] for one in site.agent.query("status")["conditions"] if one["severity"] != "warning"}


def requiring(site, check):
    """A cluster of one member, whose VIP requires this check of the backend."""
    (site.folder / "key").write_text(keygen())
    (site.folder / "key").chmod(0o600)
    return (f"cluster: {{name: lab, interface: eth0, key: file:$dir/key, members: {{n1: {site.address}}}}}\n"
            f"vips: {{db: {{addresses: [192.0.2.100/24], requires: [{{check: {{{check}, timeout: 5s, fall: 1}}, address: $b1}}]}}}}\n")


def expect_vip(site, cause):
    """An empty cause means that the member is eligible."""
    def matches():
        vip = site.agent.query("vips")[0]
        return cause in (vip.get("ineligible") or "") if cause else vip["eligible"] == ["n1"]

    wait_until(matches, 60, f"the requirement's result {cause!r}", every=0.2)


def start_galera(site):
    options = ["/usr/sbin/mariadbd", "--no-defaults", "--skip-name-resolve", "--innodb-buffer-pool-size=8M",
               "--innodb-log-file-size=4M", "--innodb-use-native-aio=0", "--socket=socket", f"--tmpdir={site.folder}/data"]
    data = site.folder / "data/0"
    subprocess.run([*NOBODY, "mkdir", data], check=True)
    tables = next(Path("/usr/share").glob("m*/m*_system_tables.sql")).read_text()
    users = f"flush privileges;\ncreate user afloat identified by '{PASSWORD}';\n"
    users += "grant all on *.* to admin@localhost identified by 'x';\n"
    subprocess.run([*NOBODY, *options, f"--datadir={data}", "--bootstrap"],
                   input=f"create database mysql;\nuse mysql;\n{tables}\n{users}", text=True, check=True, capture_output=True, cwd="/")
    return site.backend.start(
        *NOBODY, *options, f"--datadir={data}", "--binlog-format=ROW", "--wsrep-on", "--wsrep-provider=/usr/lib/galera/libgalera_smm.so",
        f"--wsrep-node-address={site.backend.address}", "--wsrep-cluster-address=gcomm://",
        "--wsrep-provider-options=gcache.size=4M;evs.suspect_timeout=PT3S", log="galera.log")


def test_galera_and_mariadb(site):
    def sql(statement):
        command = ["mariadb", "--no-defaults", f"--socket={site.folder}/data/0/socket", "-uadmin", "-px", "-NBe", statement]
        return subprocess.run(command, check=True, capture_output=True, text=True).stdout

    node, address = start_galera(site), site.backend.address
    site.start(configuration((3306,), galera='galera: {password: "file:$dir/password"}',
                             mysql='mysql: {role: primary, password: "file:$dir/password"}', stranger="galera: yes")
               + requiring(site, 'galera: {password: "file:$dir/password"}'))
    expect(site, "galera", "up synced")
    expect(site, "stranger", "down Access denied")
    expect_vip(site, "")
    sql("set global wsrep_desync = on")
    expect(site, "galera", "down Donor/Desynced")
    expect_vip(site, "Donor/Desynced")
    expect(site, "mysql", "up writable")
    sql("set global wsrep_desync = off, global read_only = on")
    expect(site, "mysql", "replica read-only")
    sql("set global read_only = off")
    arbitrator = site.backend.start("garbd", "--group=my_wsrep_cluster", f"--address=gcomm://{address}:4567",
                                    f"--options=gmcast.listen_addr=tcp://{address}:4577", log="garbd.log", cwd=site.folder)
    wait_until(lambda: sql("show status like 'wsrep_cluster_size'").split()[1] == "2", 30, "the arbitrator", every=0.3)
    expect(site, "galera", "up synced")
    # One of two members has no majority.
    arbitrator.kill()
    expect(site, "galera", "down outside the primary component")
    node.send_signal(signal.SIGSTOP)
    expect(site, "mysql", "down no response within 1 s")
    # A hung server keeps the logins waiting, so their sockets show their users. `ss` leaves out the user root.
    sockets = wait_until(lambda: (found := site.lan.nodes[0].run("ss", "-Htnpe", "state", "established", "dport", "3306").stdout)
                         and "afloat-login" in found and found, 30, "the requirement's login", every=0.2)
    with invariant():
        assert all(" uid:" in line for line in sockets.splitlines()), sockets
        assert "libmariadb" not in Path(f"/proc/{site.agent.pid}/maps").read_text()
    node.kill()
    expect(site, "mysql", "down Can't connect")
    expect_vip(site, "Can't connect")


@pytest.mark.slow
def test_postgresql(site):
    programs, data = Path(max(glob.glob("/usr/lib/postgresql/*/bin/initdb"))).parent, site.folder / "data/0"
    subprocess.run([*NOBODY, programs / "initdb", "--no-sync", "--no-locale", data], check=True, capture_output=True, cwd="/")
    subprocess.run([*NOBODY, programs / "postgres", "--single", "-D", data, "postgres"],
                   input=f"create user afloat password '{PASSWORD}'", text=True, check=True, capture_output=True, cwd="/")
    (data / "pg_hba.conf").write_text("host all afloat 192.0.2.0/24 scram-sha-256\n")
    subprocess.run(["cp", "-a", data, standby := data.with_name("1")], check=True)
    (standby / "standby.signal").touch()
    servers = [site.backend.start(*NOBODY, f"{programs}/postgres", "-D", str(one), "-h", site.backend.address, "-p", str(port), "-k", "",
                                  "-c", "fsync=off", log="postgresql.log") for one, port in ((data, 5432), (standby, 5433))]
    text = configuration((5432, 5433), db='postgresql: {role: primary, password: "file:$dir/password"}')
    site.start(text)
    expect(site, "db", "up primary", "replica standby")
    assert not conditions(site) and " replica " in site.agent.afloat("pools").stdout
    assert not [one for one in site.agent.query("events") if "standby" in one["cause"]]
    subprocess.run([*NOBODY, programs / "pg_ctl", "promote", "-D", standby], check=True, capture_output=True, cwd="/")
    wait_until(lambda: conditions(site) == {"too_many_up"}, 30, "a condition for two primaries", every=0.2)
    servers[1].send_signal(signal.SIGSTOP)
    expect(site, "db", "up primary", "down no response within 1 s")
    assert conditions(site) == {"server_down"}
    servers[1].send_signal(signal.SIGCONT)
    (site.folder / "password").write_text("wrong")
    site.reload(text)
    expect(site, "db", "down password authentication failed", "down password authentication failed")
    for server in servers:
        server.send_signal(signal.SIGINT)
        server.wait(30)


def test_redis_follows_a_majority_of_its_sentinels(site):
    address = site.backend.address

    def start(port, *lines, options=()):
        file = site.folder / f"{port}.conf"
        file.write_text("\n".join([f"port {port}", f"dir {site.folder}", f'requirepass "{PASSWORD}"', *lines, ""]))
        return site.backend.start("redis-server", str(file), *options, log="redis.log")

    def redis(port, *lines):
        return start(port, f'masterauth "{PASSWORD}"', 'save ""', f"dbfilename {port}.rdb", "repl-diskless-sync-delay 0", *lines)

    def ask(host, port, *words):
        return site.lan.client.run("redis-cli", "-h", host, "-p", str(port), "-a", PASSWORD, *words, check=False).stdout.strip()

    master, _ = redis(6379), redis(6380, f"replicaof {address} 6379")
    sentinels = ", ".join(f"$b1:{port}" for port in range(26379, 26382))
    login = 'password: "file:$dir/password"'
    site.start(configuration(
        (6379, 6380), agreed=f"redis: {{{login}, sentinels: {{master: m, at: [{sentinels}], {login}}}}}",
        own=f"redis: {{{login}, role: primary}}",
        dialogue=f"""tcp: [{{send: "AUTH '{PASSWORD}'\\r\\nINFO replication\\r\\n"}}, {{expect: "role:master"}}]"""))
    expect(site, "agreed", "down only 0 of 3 Sentinels", f"replica of {address}:6379")
    expect(site, "dialogue", "up answered", "down role:slave")
    watchers = [start(port, f"sentinel monitor m {address} 6379 2", f'sentinel auth-pass m "{PASSWORD}"',
                      "sentinel down-after-milliseconds m 2000", "sentinel failover-timeout m 3000", options=["--sentinel"])
                for port in range(26379, 26382)]
    expect(site, "agreed", "up confirmed", "replica of")
    assert not conditions(site)
    wait_until(lambda: all("slaves=1,sentinels=3" in ask(address, port, "info", "sentinel") for port in range(26379, 26382)), 30,
               "Sentinels that know each other", every=0.5)
    master.kill()
    expect(site, "agreed", "down ", "up confirmed")

    # This former master refuses the Sentinels' correction, so the test cannot miss the time in which it calls itself master.
    redis(6379, 'rename-command SLAVEOF ""', 'rename-command REPLICAOF ""')
    expect(site, "own", "up master", "up master")
    expect(site, "agreed", f"down name another master, {address}:6380", "up confirmed")
    watchers[0].send_signal(signal.SIGSTOP)
    replies = [ask(site.address, 7000, "incr", "count") for _ in range(8)]
    with invariant():
        assert ask(address, 6379, "exists", "count") == "0"
    assert replies[-1] == "8"
    watchers[1].kill()
    expect(site, "agreed", "down only 0 of 3", "down only 1 of 3")
