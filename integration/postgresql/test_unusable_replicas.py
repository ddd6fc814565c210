"""No client is led to a server that it could not use."""

import time

import pytest

from lab import invariant
from support.postgresql.database_operator import DATA, ETC, Operated, shared_cluster

CLOSE = "add table inet own; add chain inet own in { type filter hook input priority 0; }; add rule inet own in tcp dport 5432 drop"
COPY = "/var/lib/postgresql/copy"
AS_POSTGRES = "runuser -u postgres --"
CONTROL_COPY = f"{AS_POSTGRES} /usr/lib/postgresql/15/bin/pg_ctl --pgdata={COPY} --log={COPY}.log --silent"
# It reads the member's own configuration, and so overwrites Debian's file with the member's process ID.
COPY_OPTIONS = f"-c config_file={ETC}/postgresql.conf -c data_directory={COPY} -c port=5440 -c cluster_name=copy"
MAKE_COPY = f"cp -a {DATA} {COPY} || test -e {COPY}/global/pg_control; rm {COPY}/postmaster.pid"
SERVER = f"$(head -1 {DATA}/postmaster.pid)"
RECEIVER_LIBRARY = "/usr/lib/postgresql/15/lib/libpqwalreceiver.so"
STARTED = "select pg_postmaster_start_time()"


def reconnect_slowly(system, replica):
    """The replica's slot stays free for a while, and its permit is open meanwhile."""
    receiver = system.sql(replica, "select pid from pg_stat_wal_receiver")
    system.shell(replica, f"kill -STOP {SERVER}; kill {receiver}; sleep 3; kill -CONT {SERVER}")


def start_copy_with_password(system, replica):
    password = replica.path(f"{ETC}/afloat.pass").read_text().strip().rpartition(":")[2]
    system.shell(replica, f"PGPASSWORD='{password}'; export PGPASSWORD; {CONTROL_COPY} --options='{COPY_OPTIONS}' restart")


def strand(system, replica):
    """The running server can start no further WAL receiver, as after an update of its package."""
    receiver = system.sql(replica, "select pid from pg_stat_wal_receiver")
    system.shell(replica, f"chmod 600 {RECEIVER_LIBRARY}; kill {receiver}")


@pytest.mark.slow
def test_a_leader_whose_firewall_closes_its_port_hands_over(stage):
    system = Operated(stage)
    leader = system.ready_for_work()
    leader.host.run("nft", CLOSE.replace("tcp dport", "iif != lo tcp flags syn tcp dport"))
    system.wait_for_status(leader, "^CRITICAL.*no replica can reach the port")
    system.wait(lambda: system.holder() not in (leader, None), "another leader")
    system.write(1)


def test_a_leader_whose_wal_files_were_removed_survives_a_crash_and_gets_its_replicas_back(stage):
    system = Operated(stage)
    leader = system.ready_for_work()
    system.write(100)
    system.shell(leader, f"rm {DATA}/pg_wal/0000*")
    system.wait(lambda: "WAL files needed for crash recovery were removed" in leader.run("afloat", "events").stdout, "the event")
    system.wait(lambda: system.ask("insert into judged (number) values (0)").returncode == 0, "a write")
    position = system.sql(leader, "select pg_current_wal_lsn()")
    reached = f"select count(*) from pg_stat_replication where flush_lsn >= '{position}'"
    system.wait(lambda: system.sql(leader, reached) == "2", "both replicas")
    current = system.wait_until_ok()
    system.assert_leader_has("count(*) > 100 from judged")
    assert current is leader
    count = system.rows(leader)
    assert count > 100
    system.assert_rows(system.fail_over(leader), count)
    leader.boot()
    system.wait_for_rows(count)


def test_no_failover_relies_on_commits_that_a_copy_with_the_password_has_acknowledged(stage):
    system = Operated(stage)
    system.ready_for_work()
    system.configure("strict: yes")
    leader = system.wait_until_ok()
    replica, other = system.others(leader)
    system.shell(replica, MAKE_COPY)
    start_copy_with_password(system, replica)
    other.cut_power()
    system.wait(lambda: other.name not in system.sql(leader, "show synchronous_standby_names"), "one synchronous replica")
    receiver = system.sql(replica, "select pid from pg_stat_wal_receiver")
    system.shell(replica, f"kill -STOP {SERVER}; kill {receiver}; while grep -qa walreceiver /proc/{receiver}/cmdline; do sleep 0.1; done")
    system.write(100)
    system.shell(replica, f"kill -CONT {SERVER}")
    system.wait(lambda: f"barred {replica.name}" in system.sql(leader, "show synchronous_standby_names"), "the bar")
    # The bar outlasts the process of the hooks, although the member's own server cannot be probed now.
    replica.host.run("nft", CLOSE.replace("tcp dport 5432 drop", "meta length > 0 tcp dport 5432 reject"))
    leader.run("systemctl", "kill", "--signal=KILL", "afloat-postgresql-15-main:agent-*")
    time.sleep(3)
    replica.host.run("nft", "delete table inet own")
    waiting = leader.run("timeout", "1", "runuser", "-u", "postgres", "--", "psql", "-c", "create table late ()", check=False)
    with invariant():
        assert waiting.returncode == 124
    assert system.rows(replica) == 0

    leader.cut_power()
    other.boot()
    system.wait_for_status(other, "^CRITICAL.*lacks acknowledged writes")
    with invariant():
        assert system.holders() == []
    system.shell(replica, f"{CONTROL_COPY} --mode=immediate stop; head -1 {DATA}/postmaster.pid > /run/postgresql/15-main.pid")
    leader.boot()
    system.wait_for_rows(100)


@pytest.mark.slow
def test_a_delayed_replica_or_one_in_a_pause_is_not_restarted_for_its_missing_stream(stage):
    system = Operated(stage)
    leader = system.ready_for_work()
    delayed, paused = system.others(leader)
    started = [system.sql(one, STARTED) for one in (delayed, paused)]
    system.sql(delayed, "alter system set recovery_min_apply_delay = '100ms'; select pg_reload_conf()")
    # The restart is due after 10 s.
    strand(system, delayed)
    time.sleep(16)
    leader.run("afloat", "pause", "db")
    strand(system, paused)
    time.sleep(16)
    assert [system.sql(one, STARTED) for one in (delayed, paused)] == started
    leader.run("afloat", "resume", "db")
    system.wait(lambda: system.sql(paused, STARTED, check=False) not in ("", started[1]), "the restart after the pause")
    assert system.sql(delayed, STARTED) == started[0]


@pytest.fixture(scope="module")
def system():
    with shared_cluster() as cluster:
        yield cluster


def test_a_replica_with_a_damaged_segment_streams_again(system):
    leader = system.wait_until_ok()
    before = system.rows(leader)
    replica = system.others(leader)[0]
    system.sql(replica, "select pg_wal_replay_pause()")
    for _ in range(2):
        system.write(100)
        system.sql(leader, "select pg_switch_wal()")
    system.write(100)
    position, name = system.sql(leader, "select pg_current_wal_lsn(), pg_walfile_name(pg_current_wal_lsn())").split("|")
    system.wait(lambda: system.sql(replica, f"select pg_last_wal_receive_lsn() >= '{position}'") == "t", "the WAL")
    system.shell(replica, f"dd if=/dev/zero of={DATA}/pg_wal/{name} bs=8k count=1 conv=notrunc")
    system.sql(replica, "select pg_wal_replay_resume()")
    system.wait_for_rows(before + 300)
    assert system.wait_until_ok() is leader


@pytest.mark.slow
def test_a_replica_that_could_follow_and_gets_no_stream_is_restarted(system):
    leader = system.wait_until_ok()
    replica, other = system.others(leader)
    started = [system.sql(one, STARTED) for one in (replica, other)]
    strand(system, replica)
    system.wait_for_status(other, f"^DEGRADED.*could follow {leader.name}, but gets no stream: could not .*libpqwalreceiver")
    system.wait(lambda: system.sql(replica, STARTED, check=False) not in ("", started[0]), "the restart")
    replica.run("chmod", "644", RECEIVER_LIBRARY)
    assert system.wait_until_ok() is leader
    assert system.sql(other, STARTED) == started[1]


def test_a_copy_of_a_replica_gets_no_stream_and_one_with_the_password_is_named(system):
    leader = system.wait_until_ok()
    replica = system.others(leader)[0]
    source = system.sql(replica, "show primary_conninfo")
    system.shell(replica, MAKE_COPY)
    system.shell(replica, f"{CONTROL_COPY} --options='{COPY_OPTIONS}' start")
    reconnect_slowly(system, replica)
    system.wait(lambda: system.sql(replica, "select status from pg_stat_wal_receiver") == "streaming", "the replica's own stream")
    log = replica.path(f"{COPY}.log").read_text()
    assert "could not connect to the primary server" in log
    # Copies from earlier releases name these files.
    earlier = [replica.run("runuser", "-u", "postgres", "--", "psql", "-w", "-c", "IDENTIFY_SYSTEM",
                           f"{source} replication=true dbname=replication passfile={file}", check=False)
               for file in (f"{ETC}/afloat.pass", "/run/afloat-postgresql/15-main/stream.pass")]
    with invariant():
        assert "started streaming" not in log
        assert [done.returncode != 0 and "password" in done.stderr for done in earlier] == [True, True]

    system.wait_until_ok()
    start_copy_with_password(system, replica)
    reconnect_slowly(system, replica)
    system.wait_for_status(leader, f"^DEGRADED.*another server than that of {replica.name} streams with its name")
    with invariant():
        assert "afloat_" + replica.name not in system.sql(leader, "show synchronous_standby_names")
    system.shell(replica, f"{CONTROL_COPY} --mode=immediate stop; rm -r {COPY}")
    system.shell(replica, f"head -1 {DATA}/postmaster.pid > /run/postgresql/15-main.pid")
    assert system.wait_until_ok() is leader


def test_a_replica_with_a_closed_port_gets_neither_a_move_nor_a_failover(system):
    leader = system.wait_until_ok()
    before = system.rows(leader)
    closed, other = system.others(leader)

    def assert_move_is_refused():
        refused = leader.run("afloat", "move", "db", closed.name, check=False)
        assert refused.returncode == 1 and f"{leader.name} cannot log in to the database on {closed.name}" in refused.stderr

    # The agent cannot evaluate this rule, so only the logins find it.
    closed.host.run("nft", CLOSE.replace("tcp dport", "meta length > 0 tcp dport"))
    system.wait_for_status(leader, f"{leader.name} cannot log in to the database on {closed.name}")
    system.wait_for_status(leader, f"it cannot log in to the database on {closed.name}")
    # The replica may still be synchronous now. The refusal names the same cause afterwards.
    assert_move_is_refused()
    system.wait(lambda: f"{closed.name} follower no" in " ".join(system.shell(leader, "afloat services db").split()), "it not to count")
    assert_move_is_refused()
    system.write(100)
    successor = system.fail_over(leader)
    system.assert_rows(successor, before + 100)
    assert successor is other

    for machine in (closed, other):
        system.shell(machine, "sed -i '/^  db: {kind/s/db:/pg:/' /etc/afloat/afloat.yaml")
        refused = machine.run("afloat", "reload", check=False)
        assert "first remove service db on all members" in refused.stderr and refused.returncode != 0
