"""The status names each state in which a restart or a failover would go wrong, before either happens."""

import pytest

from lab import wait_until
from lab.database import VIP
from support.postgresql.database_operator import DATA, ETC, Operated

KEY = "/etc/ssl/private/ssl-cert-snakeoil.key"
LOG = "/var/log/postgresql/postgresql-15-main.log"


@pytest.mark.slow
def test_a_server_that_would_not_start_or_serve_is_named_on_another_node(stage):
    system = Operated(stage, "wal_level = logical")
    leader = system.ready_for_work()
    replica, other = system.others(leader)

    own = replica.path(f"{ETC}/conf.d/own.conf")
    for text, reason in {
        "shared_buffers = 900GB": "shared_buffers is 900GB, but this machine has",
        "shared_preload_libraries = timescaledb": "the library timescaledb is not installed",
        "ssl_ca_file = '/etc/none.pem'": "ssl_ca_file /etc/none.pem is missing",
        "wal_level = minimal": "wal_level must be replica or logical",
    }.items():
        own.write_text(text + "\n")
        system.wait_for_status(other, f"^DEGRADED.*{replica.name}: PostgreSQL would not start again.*{reason}")
    own.unlink()
    system.shell(leader, f"install -d -o postgres /srv/new; echo \"data_directory = '/srv/new'\" > {ETC}/conf.d/own.conf")
    system.wait_for_status(other, "^DEGRADED.*data_directory is /srv/new, but the server runs in")
    system.shell(leader, f"rm {ETC}/conf.d/own.conf")
    system.configure("settings: {session_preload_libraries: auto_explian}")
    system.wait_for_status(other, "^DEGRADED.*previous settings stay in effect: the library auto_explian is not installed")
    system.configure("")
    system.sql(leader, "alter role judge set session_preload_libraries = hints")
    system.wait_for_status(other, "^DEGRADED.*sessions that use session_preload_libraries would be refused: the library hints")
    system.sql(leader, "alter role judge reset all")
    system.shell(replica, f"install -m 600 /dev/null {DATA}/notes; echo 'default_transaction_read_only = on' > {ETC}/conf.d/own.conf")
    system.wait_for_status(other, "^DEGRADED.*sets default_transaction_read_only.*cannot read .*/notes")
    assert "service_left" not in leader.run("afloat", "events").stdout
    leader.run("afloat", "drain", leader.name)
    assert system.holder() is other
    other.run("afloat", "undrain", leader.name)
    own.unlink()
    system.wait_until_ok()
    leader, other = other, leader

    for mode, reason in {644: "needs the owner postgres and mode 0600", 600: "postgres cannot read ssl_key_file"}.items():
        system.shell(replica, f"chmod {mode} {KEY}")
        system.wait_for_status(other, f"^DEGRADED.*{reason}")
    system.shell(replica, f"chmod 640 {KEY}; chmod 755 {DATA}")
    system.wait_for_status(other, "^DEGRADED.*needs mode 0700 or 0750")
    system.shell(replica, f"chmod 700 {DATA}")
    system.wait_until_ok()

    replica.run("systemctl", "mask", "postgresql@15-main")
    system.wait_for_status(other, "^DEGRADED.*would not start again: postgresql@15-main.service is masked")
    replica.run("systemctl", "unmask", "postgresql@15-main")
    own.write_text("logging_collector = on\nlog_directory = '/var/log/gone'\n")
    system.wait_for_status(other, "^DEGRADED.*log_directory /var/log/gone is missing")
    own.write_text("port = 5433\n")
    replica.run("systemctl", "restart", "postgresql@15-main", check=False)
    system.wait(lambda: "5433" in replica.run("ss", "-Hltn").stdout, "the other port")
    own.unlink()
    system.wait(lambda: ":5432" in replica.run("ss", "-Hltn").stdout, "a restart on the service's port")
    system.shell(leader, "cp -a /usr/lib/locale/C.utf8 /usr/lib/locale/en_GB.utf8")
    system.sql(leader, "create database shop template template0 encoding 'UTF8' locale 'en_GB.utf8'")
    system.wait_for_status(other, "^DEGRADED.*needs the locale en_GB.utf8")
    system.sql(leader, "drop database shop")
    system.shell(replica, f"chown root:root {LOG}")
    system.wait_for_status(other, f"^DEGRADED.*would not start again: the user postgres cannot write {LOG}")
    system.shell(replica, f"chown postgres {LOG}")
    system.sql(replica, "alter system set ssl = off; select pg_reload_conf()")
    system.wait_for_status(other, f"^DEGRADED.*{replica.name} lacks the leader's ssl = on")
    system.sql(replica, "alter system reset ssl; select pg_reload_conf()")
    own.write_text("wal_level = replica\n")
    system.wait_for_status(other, f"^DEGRADED.*{replica.name} lacks the leader's wal_level")
    own.unlink()
    system.sql(leader, "select pg_create_logical_replication_slot('capture', 'test_decoding')")
    system.configure("settings: {wal_level: replica}")
    system.wait_for_status(other, "^DEGRADED.*the logical slot capture needs wal_level = logical")
    for node in ([], [leader.name]):
        assert "would not start again" in other.run("afloat", "service", "db", "restart", *node, check=False).stderr
    system.configure("")
    system.wait_until_ok()

    system.sql(leader, "create subscription inbound connection 'host=127.0.0.1 port=1' publication everything with (connect = false); "
                       "alter subscription inbound enable")
    wait_until(lambda: system.sql(other, "select subsynccommit from pg_subscription") == "on", 30, "a synchronous subscription")
    system.wait_until_ok()

    assert "pg_hba.conf differs" not in system.status(other)
    system.shell(leader, f"echo 'host app app 198.51.100.0/24 scram-sha-256' >> {ETC}/pg_hba.conf")
    system.wait_for_status(other, f"^OK.*pg_hba.conf differs from that of {leader.name}")

    for machine in (leader, other):
        system.shell(machine, "install -d -o postgres /srv/space")
    system.sql(leader, "create tablespace space location '/srv/space'")
    system.wait_for_status(other, f'^DEGRADED.*{replica.name} .*directory "/srv/space" does not exist')
    system.shell(replica, "install -d -o postgres /srv/space")
    system.wait_until_ok()

    replay = system.shell(replica, f"pgrep -P $(head -1 {DATA}/postmaster.pid) -f startup").strip()
    system.shell(replica, f"kill -STOP {replay}")
    system.wait_for_status(other, f"^DEGRADED.*{replica.name}: WAL replay has stalled")
    system.shell(replica, f"kill -CONT {replay}")

    system.configure("settings: {synchronous_commit: remote_apply, recovery_min_apply_delay: 1h}")
    system.wait_for_status(other, f"on {', '.join(sorted([replica.name, other.name]))}: recovery_min_apply_delay is 1h")
    system.wait(lambda: system.sql(leader, "show synchronous_commit") == "remote_apply", "the setting on the leader")
    client = system.lan.client.start("psql", f"host={VIP} user=judge dbname=postgres", "-c", "insert into judged values (1)", log="psql")
    system.wait_for_status(other, "^DEGRADED.*commits are stalled waiting for the synchronous replicas")
    client.kill()
