"""Debian's Galera and Redis with Sentinel, with one server on each node of a lab."""

import contextlib
import os
import re
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pymysql
import redis
from redis.sentinel import Sentinel

from lab import Host, Lan, wait_until

NOBODY = ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups")
# A client gives its connection up after this many seconds. Every failover is shorter.
TIMEOUT = 12
# Writes one key, and raises an exception unless the server has acknowledged it.
Write = Callable[[str], object]

# Galera insists on a program for state transfers. This one only lets a returning node fetch the missing transactions.
TRANSFER = """#!/bin/sh
while [ $# -gt 0 ]; do
  case $1 in --role) role=$2;; --address) address=$2;; --gtid) gtid=$2;; --bypass) bypass=yes;; esac
  shift
done
file=$(dirname "$0")/transferred
if [ "$role" = joiner ]; then
  rm -f "$file"; echo "ready $address"
  for _ in $(seq 600); do [ -s "$file" ] && exec cat "$file"; sleep 0.1; done
  exit 1
fi
[ -n "$bypass" ] || exit 1
echo continue; echo "$gtid 0" > "$file"; echo "done $gtid 0"
"""


class Galera:
    pool, port, listener = "db", 3306, 3307
    errors: tuple[type[Exception], ...] = (pymysql.MySQLError, OSError)
    haproxy_check = "option mysql-check user haproxy post-41\n  stick-table type ip size 1000\n  stick on dst"
    haproxy_server = "check inter 1s backup on-marked-down shutdown-sessions"

    def __init__(self, lan: Lan, users: str) -> None:
        """`users` is the SQL that creates the user of Afloat's check."""
        self.lan, self.folder = lan, Path(lan.directory, "galera")
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        (self.folder / "n1").mkdir(parents=True)
        (self.folder / "wsrep_sst_lab").write_text(TRANSFER)
        (self.folder / "wsrep_sst_lab").chmod(0o755)
        for directory in (self.folder, self.folder / "n1"):
            shutil.chown(directory, "nobody")
        tables = next(Path("/usr/share").glob("m*/m*_system_tables.sql")).read_text()
        script = (f"create database mysql;\nuse mysql;\n{tables}\nflush privileges;\n{users}\ncreate user haproxy;\n"
                  "grant all on *.* to app identified by 'app';\ncreate database app;\n"
                  "create table app.ledger (id varchar(40) primary key, n int default 0);\n")
        subprocess.run([*self._server(lan.nodes[0]), "--bootstrap"], input=script, text=True, check=True, capture_output=True, cwd="/")
        # The other nodes begin with a cold copy of a cluster of one, so none needs a full state transfer.
        self._start(lan.nodes[0], "--wsrep-new-cluster")
        self._await_synced(lan.nodes[:1])
        self.processes["n1"].terminate()
        self.processes["n1"].wait(60)
        for host in lan.nodes[1:]:
            subprocess.run(["cp", "-a", self.folder / "n1", self.folder / host.name], check=True)
        for count, host in enumerate(lan.nodes, 1):
            self._start(host, *(["--wsrep-new-cluster"] if count == 1 else []))
            self._await_synced(lan.nodes[:count])

    def _await_synced(self, hosts: list[Host]) -> None:
        try:
            wait_until(lambda: self._are_synced(hosts), 60, f"Galera on {hosts[-1].name}", every=0.2)
        except AssertionError as error:
            lines = Path(hosts[-1].directory, "database.log").read_text(errors="replace").splitlines()
            error.add_note("\n".join(line for line in lines if "[Note]" not in line)[-4000:])
            raise

    def _server(self, host: Host) -> list[str]:
        return [*NOBODY, "/usr/sbin/mariadbd", "--no-defaults", "--skip-name-resolve", "--innodb-buffer-pool-size=16M",
                "--innodb-log-file-size=8M", "--innodb-use-native-aio=0", "--innodb-flush-log-at-trx-commit=2", "--socket=socket",
                f"--tmpdir={self.folder / host.name}", f"--datadir={self.folder / host.name}", "--max-connect-errors=1000000"]

    def _node(self, host: Host) -> list[str]:
        # Without retries, a client sees every certification conflict.
        return [*self._server(host), "--binlog-format=ROW", "--wsrep-on", "--wsrep-provider=/usr/lib/galera/libgalera_smm.so",
                f"--wsrep-node-address={host.address}", "--wsrep-provider-options=gcache.size=32M", "--wsrep-retry-autocommit=0",
                "--wsrep-sst-method=lab", f"--wsrep-cluster-address=gcomm://{','.join(one.address for one in self.lan.nodes)}"]

    def _start(self, host: Host, *options: str) -> None:
        environment = {**os.environ, "PATH": f"{self.folder}:{os.environ['PATH']}"}
        self.processes[host.name] = host.start(*self._node(host), *options, log="database.log", env=environment, cwd="/")

    def kill(self, host: Host) -> None:
        self.processes[host.name].kill()
        self.processes[host.name].wait(10)

    def boot(self, host: Host) -> None:
        """Recovers the node's position first, as Debian's unit does."""
        printed = host.run(*self._node(host), "--wsrep-recover", cwd="/").stderr
        position = re.findall(r"Recovered position: ([-0-9a-f]+:-?\d+)", printed)[-1]
        self._start(host, f"--wsrep-start-position={position}")

    def _ask(self, host: Host, statement: str) -> list[tuple[Any, ...]]:
        with pymysql.connect(unix_socket=str(self.folder / host.name / "socket"), user="app", password="app", read_timeout=30) as link:
            cursor = link.cursor()
            cursor.execute("set wsrep_sync_wait = 1")
            cursor.execute(statement)
            return list(cursor.fetchall())

    def _are_synced(self, hosts: list[Host]) -> bool:
        question = "show status where variable_name in ('wsrep_cluster_size', 'wsrep_local_state_comment')"
        try:
            return all({value for _, value in self._ask(host, question)} == {str(len(hosts)), "Synced"} for host in hosts)
        except self.errors:
            return False

    def is_whole(self) -> bool:
        return self._are_synced(self.lan.nodes)

    def keys(self) -> set[str]:
        return set.intersection(*({row[0] for row in self._ask(host, "select id from app.ledger")} for host in self.lan.nodes))

    def connect(self, address: str, port: int) -> Write:
        """All clients of one port also update one row, so two writers conflict."""
        cursor = pymysql.connect(host=address, port=port, user="app", password="app", autocommit=True, connect_timeout=TIMEOUT,
                                 read_timeout=TIMEOUT).cursor()
        statement = "insert into app.ledger (id) values (%s), (%s) on duplicate key update n = n + 1"
        return lambda key: cursor.execute(statement, (key, str(port)))

    def is_conflict(self, error: Exception) -> bool:
        return error.args[:1] == (1213,)


class Redis:
    pool, port, listener = "cache", 6379, 6380
    errors: tuple[type[Exception], ...] = (redis.RedisError, OSError)
    haproxy_check = "option tcp-check\n  tcp-check send info\\ replication\\r\\n\n  tcp-check expect string role:master"
    haproxy_server = "check inter 1s on-marked-down shutdown-sessions"

    def __init__(self, lan: Lan) -> None:
        self.lan = lan
        self.processes: dict[str, list[subprocess.Popen[bytes]]] = {}
        first = lan.nodes[0]
        for host in lan.nodes:
            common = f"dir {host.directory}\nprotected-mode no\n"
            Path(host.directory, "redis.conf").write_text(
                f'{common}unixsocket {host.directory}/redis.sock\nsave ""\nappendonly yes\nrepl-diskless-sync-delay 0\n'
                + ("" if host is first else f"replicaof {first.address} {self.port}\n"))
            Path(host.directory, "sentinel.conf").write_text(
                f"{common}unixsocket {host.directory}/sentinel.sock\nsentinel monitor mymaster {first.address} {self.port} 2\n"
                "sentinel down-after-milliseconds mymaster 3000\nsentinel failover-timeout mymaster 4000\n")
            self.boot(host)
        wait_until(self.is_whole, 60, "Redis and its Sentinels", every=0.2)

    def kill(self, host: Host) -> None:
        for process in self.processes[host.name]:
            process.kill()
            process.wait(10)

    def boot(self, host: Host) -> None:
        self.processes[host.name] = [
            host.start("redis-server", f"{host.directory}/redis.conf", log="database.log"),
            host.start("redis-server", f"{host.directory}/sentinel.conf", "--sentinel", log="sentinel.log")]

    def _local(self, host: Host, name: str) -> Any:
        return redis.Redis(unix_socket_path=f"{host.directory}/{name}.sock", socket_timeout=TIMEOUT, decode_responses=True)

    def is_whole(self) -> bool:
        """Each Sentinel knows the same master, and two linked replicas that it could promote."""
        try:
            sentinels = [self._local(host, "sentinel") for host in self.lan.nodes]
            masters = [one.sentinel_master("mymaster") for one in sentinels]
            replicas = [replica for one in sentinels for replica in one.sentinel_slaves("mymaster")]
            roles = sorted(self._local(host, "redis").info("replication").get("master_link_status", "") for host in self.lan.nodes)
        except self.errors:
            return False
        return (roles == ["", "up", "up"] and len({one["ip"] for one in masters}) == 1
                and all((one["flags"], one["num-other-sentinels"]) == ("master", 2) for one in masters)
                and [(one["flags"], one["master-link-status"]) for one in replicas] == [("slave", "ok")] * 6)

    def fail_over(self, host: Host) -> None:
        def is_accepted() -> bool:
            # A Sentinel refuses while its last news of the replicas is too old.
            with contextlib.suppress(redis.ResponseError):
                return bool(self._local(host, "sentinel").execute_command("SENTINEL", "FAILOVER", "mymaster"))
            return False

        wait_until(is_accepted, 30, f"a failover by the Sentinel on {host.name}", every=0.5)

    def keys(self) -> set[str]:
        (master,) = (one for one in (self._local(host, "redis") for host in self.lan.nodes) if one.role()[0] == "master")
        return set(master.smembers("ledger"))

    def connect(self, address: str, port: int) -> Write:
        link = redis.Redis(address, port, socket_timeout=TIMEOUT, single_connection_client=True)
        return lambda key: link.sadd("ledger", key)

    def connect_by_sentinels(self) -> Write:
        link = Sentinel([(host.address, 26379) for host in self.lan.nodes], socket_timeout=1).master_for("mymaster")
        return lambda key: link.sadd("ledger", key)

    def is_conflict(self, error: Exception) -> bool:
        return False
