"""A node's own queries, settings, certificates and logs do not spoil a failover, and are not lost by one."""

from lab import invariant
from support.postgresql.database_operator import DATA, Operated

SETTINGS = "max_standby_streaming_delay = -1\nlogging_collector = on\nssl_cert_file = 'server.crt'\nssl = off"
REPORT = "begin isolation level repeatable read; select count(*) from old; select pg_sleep(600)"


def test_reports_end_at_a_failover_and_a_node_keeps_its_files(stage):
    system = Operated(stage, SETTINGS)
    leader = system.ready_for_work()
    for machine in system.machines:
        system.shell(machine, f"cd {DATA}; echo {machine.name} | runuser -u postgres tee server.crt notes log/own.log\n"
                              "chown root:postgres server.crt; chmod 640 server.crt; sync server.crt notes log/own.log")

    system.sql(leader, "alter system set work_mem = '7MB'")
    system.wait_for_status(leader, f"ALTER SYSTEM has set work_mem on {leader.name}")
    system.sql(leader, "alter system set shared_preload_libraries = pg_stat_statements")
    system.wait_for_status(leader, "^DEGRADED.*lacks the leader's preloaded library pg_stat_statements")
    system.sql(leader, "alter system reset shared_preload_libraries")

    replicas = system.others(leader)
    system.sql(leader, "create table old as select generate_series(1, 1000)")
    for machine in replicas:
        system.wait(lambda: system.sql(machine, "select count(*) from old", check=False) == "1000", "the table")
        machine.run("systemd-run", "--uid=postgres", "psql", "-c", REPORT)
        system.wait(lambda: system.sql(machine, "select count(*) from pg_stat_activity where wait_event = 'PgSleep'") == "1", "the report")
    system.sql(leader, "delete from old")
    system.sql(leader, "vacuum old")
    system.write(100)
    system.lan.silence(leader.host)
    system.sql(leader, "set synchronous_commit = local; create table diverged as select generate_series(1, 1000)")
    system.sql(leader, "checkpoint")
    leader.cut_power()
    system.wait(lambda: system.holder() in replicas, "another leader")
    successor = system.holder()
    try:
        # Probes are WAL senders too. One that the old leader left open must end.
        system.wait(lambda: system.sql(successor, "select state from pg_stat_replication") == "streaming", "only the other replica")
    except AssertionError as error:
        rows = system.sql(successor, "select * from pg_stat_replication", check=False)
        raise AssertionError(f"{error}\n--- pg_stat_replication on {successor.name}\n{rows}") from None

    leader.boot()
    system.wait_until_ok()
    system.wait_for_rows(100)
    kept = system.shell(leader, f"cat {DATA}/server.crt /var/lib/postgresql/afloat/15-main/logs/*/own.log || true").split()
    with invariant():
        assert kept.count(leader.name) >= 2, kept
    assert kept == [leader.name] * 2
    leader.run("afloat", "service", "db", "reinit", leader.name, timeout=120)
    system.wait_until_ok()
    with invariant():
        assert system.shell(leader, f"cat {DATA}/server.crt {DATA}/notes || true").split() == [leader.name] * 2
