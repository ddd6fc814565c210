"""Checks with headers, without verification, and the greetings of real databases."""

import glob
import shutil
import subprocess
from pathlib import Path

from lab import wait_until
from support.proxy.peers import plain
from support.proxy.tls_peers import secured, server_context
from support.proxy.tls_site import WWW

# By pool: the port, the check, and the words of its result.
CHECKS = {
    "redis": (6379, "redis: yes", "answered in"),
    "redis-locked": (6380, "redis: yes", "NOAUTH"),
    "mysql": (3306, "mysql: yes", "answered in"),
    "mysql-user": (3306, "mysql: {user: checker}", "answered in"),
    # The server switches the method. A check that left at this point would get its host blocked.
    "mysql-switch": (3306, "mysql: {user: two}", "Access denied"),
    "postgresql": (5432, "postgresql: yes", "answered in"),
    "postgresql-user": (5432, "postgresql: {user: checker}", "answered in"),
    "postgresql-stranger": (5432, "postgresql: {user: stranger}", "no pg_hba.conf entry"),
    "postgresql-trusted": (5432, "postgresql: {user: nobody}", "answered in"),
    "postgresql-no-role": (5432, "postgresql: {user: ghost}", "answered in"),
    "wrong-kind": (3306, "postgresql: yes", "does not speak"),
    "verified": (8443, "http: /, tls: yes", "TLS"),
    "unverified": (8443, "http: /, tls: {verify: no}, headers: {Authorization: Bearer x, User-Agent: mine}", "200 in"),
}
NOBODY = ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups")


def start_mariadb(host, data):
    command = [*NOBODY, "/usr/sbin/mariadbd", "--no-defaults", f"--datadir={data}", f"--tmpdir={data}", "--socket=socket",
               "--skip-name-resolve", "--skip-innodb", "--default-storage-engine=MyISAM"]
    tables = next(Path("/usr/share").glob("m*/m*_system_tables.sql")).read_text()
    subprocess.run([*command, "--bootstrap"], input=f"create database mysql;\nuse mysql;\n{tables}", text=True, check=True,
                   capture_output=True, cwd="/")
    (data / "users.sql").write_text("create user checker;\n"
                                    "create user two identified via unix_socket or mysql_native_password using password('x');\n")
    host.start(*command, f"--init-file={data}/users.sql", log="mysql.log")


def start_databases(host, folder):
    for directory in (folder, folder.parent):
        directory.chmod(0o755)
    for name in ("mysql", "postgresql"):
        (folder / name).mkdir(0o700)
        shutil.chown(folder / name, "nobody")
    for options in (["--port", "6379"], ["--port", "6380", "--requirepass", "x"]):
        host.start("redis-server", *options, "--protected-mode", "no", "--save", "", log="redis.log")
    start_mariadb(host, folder / "mysql")
    programs, data = max(glob.glob("/usr/lib/postgresql/*/bin/initdb")).removesuffix("/initdb"), folder / "postgresql"
    subprocess.run([*NOBODY, f"{programs}/initdb", "--no-sync", "--no-locale", data], check=True, capture_output=True, cwd="/")
    (data / "pg_hba.conf").write_text("host all checker 192.0.2.0/24 scram-sha-256\nhost all ghost,nobody 192.0.2.0/24 trust\n")
    host.start(*NOBODY, f"{programs}/postgres", "-D", str(data), "-h", host.address, "-k", "", log="postgresql.log")


def test_each_check_reports_its_servers_own_words(fresh):
    start_databases(fresh.backend, fresh.folder)
    web = fresh.serve(8443, secured(server_context(WWW), plain()))
    pools = "".join(f"  {name}: {{servers: {{s1: $b1:{port}}}, check: {{{check}, every: 500ms, down: 500ms, timeout: 5s}}}}\n"
                    for name, (port, check, _) in CHECKS.items())
    fresh.start(f'listeners: {{web: {{bind: ["*:80"], pool: unverified}}}}\npools:\n{pools}')

    def others():
        said = {pool["name"]: pool["servers"][0]["last_check"] for pool in fresh.agent.query("pools")}
        return {name: words for name, words in said.items() if CHECKS[name][2] not in words}

    try:
        wait_until(lambda: not others(), 40, "the expected results", every=0.5)
    except AssertionError:
        raise AssertionError(others()) from None
    assert (web.heads[0].get("authorization"), web.heads[0].get("user-agent")) == ("Bearer x", "mine")
