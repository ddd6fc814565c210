"""Whatever an operator sets or leaves, a status of OK means that a failover works."""

from lab import invariant, wait_until
from lab.database import JUDGE_MAY_CONNECT, VIP, at_once
from support.postgresql.database_operator import ETC, UNIT, Operated

SETTINGS = """
default_transaction_isolation = serializable
password_encryption = md5
idle_session_timeout = 10min
wal_keep_size = 1GB
wal_sender_timeout = 5min
restart_after_crash = on
max_connections = 12
restore_command = 'sleep 1000'
recovery_target = immediate
recovery_target_action = promote
"""
TRAP = """
create role app; grant create on schema public to app; set role app;
create table callers (name text);
create function public.shobj_description(object oid, catalog text) returns text language sql as
  $$ insert into public.callers values (current_user); select pg_catalog.shobj_description(object, catalog::name) $$;
create function public.pg_postmaster_start_time() returns timestamptz language sql as
  $$ insert into public.callers values (current_user); select pg_catalog.pg_postmaster_start_time() $$;
grant insert on callers to public; reset role;
alter database postgres set search_path = public, pg_catalog;
"""


def test_afloat_keeps_its_own_part_and_leaves_the_rest(stage):
    system = Operated(stage, SETTINGS)
    leader = system.ready_for_work()
    prompt, delayed = system.others(leader)
    assert system.sql(prompt, "show wal_keep_size; show wal_sender_timeout; show restart_after_crash").split() == ["1GB", "5min", "off"]
    assert "overrides restart_after_crash" in system.status(prompt)
    system.sql(leader, TRAP)
    # An ordinary session calls the user's function. Afloat's sessions have an empty search_path, and call PostgreSQL's.
    assert system.sql(leader, "select from pg_postmaster_start_time(); delete from callers returning name") == "postgres"
    system.sql(leader, "begin; lock pg_shdescription; select pg_sleep(8); commit")
    assert "service_left" not in leader.run("afloat", "events").stdout

    # A firewall lets the old stream go on, and would stop the next one.
    leader.host.run("nft", "add table inet own; add chain inet own in { type filter hook input priority 0; }; "
                           f"add rule inet own in ip saddr {prompt.host.address} tcp dport 5432 tcp flags syn reject with tcp reset")
    system.wait_for_status(delayed, f"^DEGRADED.*{prompt.name} is not ready as a replica "
                           f".it cannot log in to the database on {leader.name}: .*refused")
    leader.host.run("nft", "delete table inet own")

    stranger = f"runuser -u postgres -- timeout 5 pg_receivewal -D /tmp --synchronous -d application_name={prompt.name} >/dev/null 2>&1 &"
    system.shell(leader, stranger)
    state = f"select sync_state from pg_stat_replication where application_name = '{prompt.name}' and state = 'streaming'"
    found = wait_until(lambda: system.sql(leader, state), 5, "a receiver with a member's name")
    with invariant():
        assert found == "async"

    system.sql(leader, "alter role afloat nologin password 'changed-by-policy'")
    at_once(lambda one: one.run("sh", "-ec", f"cat > {ETC}/pg_hba.conf; systemctl reload {UNIT}",
                                stdin=f"local all all scram-sha-256\r\n{JUDGE_MAY_CONNECT}\r\n"), system.machines)
    system.wait_for_status(prompt, "overrides .*pg_hba.conf")
    wait_until(lambda: system.sql(leader, "select rolcanlogin from pg_roles where rolname = 'afloat'", check=False) == "t", 20, "the role")
    system.wait_until_ok()
    with invariant():
        assert system.sql(leader, "select count(*) from callers") == "0"

    sleepers = [system.lan.client.start("psql", f"host={VIP} user=judge dbname=postgres", "-c", "select pg_sleep(200)", log="psql")
                for _ in range(12)]
    system.wait_for_status(prompt, "all non-superuser connection slots are in use")
    prompt.reboot()
    system.wait_until_ok()
    for sleeper in sleepers:
        sleeper.kill()
    system.sql(leader, "select pg_terminate_backend(pid, 1000) from pg_stat_activity where usename = 'judge'")

    # A process remembers that a locale is missing. Only a new one knows whether the server would start.
    own = prompt.path(f"{ETC}/conf.d/own.conf")
    own.write_text("lc_monetary = 'en_GB.utf8'\n")
    system.wait_for_status(prompt, "^DEGRADED.*would not start again: .*own.conf, line 1: lc_monetary")
    prompt.run("cp", "-a", "/usr/lib/locale/C.utf8", "/usr/lib/locale/en_GB.utf8")
    system.wait_until_ok()

    system.sql(delayed, "set default_transaction_isolation = 'read committed'; alter system set recovery_min_apply_delay = '1h'; "
                        "select pg_reload_conf()")
    system.wait_for_status(prompt, "recovery_min_apply_delay is 1h")
    system.configure("strict: yes")
    system.wait_for_status(prompt, f"^DEGRADED.*commits would wait for the delayed replay on {delayed.name}")
    system.configure("")
    system.write(10)
    system.wait_until_ok()
    system.assert_rows(system.fail_over(leader), 10)
