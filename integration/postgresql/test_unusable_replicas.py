"""No client is led to a server that it could not use."""

import pytest

from support.postgresql.database_operator import DATA, Operated, shared_cluster

CLOSE = "add table inet own; add chain inet own in { type filter hook input priority 0; }; add rule inet own in tcp dport 5432 drop"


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
        assert "service pg replaces db" in refused.stderr and refused.returncode != 0
