"""Settings for all nodes, restarts, a new copy, members that never lead, strict mode, and the adoption of running standbys."""

import json

import pytest

from lab import invariant, wait_until
from lab.database import NETWORK, TABLE, at_once
from support.postgresql.database_operator import DATA, ETC, UNIT, Operated


def shown(system, name):
    return {system.sql(one, f"show {name}") for one in system.machines}


def make_strict(system, leader):
    """Returns the only synchronous replica, and the member that never leads."""
    synchronous, spare = system.others(leader)
    system.configure(f"strict: yes, members: {{{spare.name}: {{promote: no}}}}")
    wait_until(lambda: spare.name not in system.sql(leader, "show synchronous_standby_names"), 20, "one synchronous replica", every=0.5)
    system.wait_until_ok()
    return synchronous, spare


@pytest.mark.slow
def test_settings_restarts_and_strict_mode(stage):
    system = Operated(stage)
    leader = system.ready_for_work()
    for connections, moves in ((150, True), (40, False)):
        system.configure(f"settings: {{max_connections: {connections}, work_mem: 9MB}}, hba: [host all nobody {NETWORK} reject]")
        system.wait_for_status(leader, "on n1, n2, n3: a restart is needed to apply max_connections")
        leader.run("afloat", "service", "db", "restart", timeout=180)
        assert shown(system, "max_connections") == {str(connections)} and shown(system, "work_mem") == {"9MB"}
        before, leader = leader, system.wait_until_ok()
        assert (leader is not before) == moves
    assert "nobody" in system.sql(leader, "select user_name from pg_hba_file_rules")

    system.configure("settings: {work_mem: plenty}")
    system.wait_for_status(leader, '^DEGRADED.*invalid value for parameter "work_mem"')
    assert shown(system, "work_mem") == {"9MB"}

    synchronous, spare = make_strict(system, leader)
    assert "cannot lead" in leader.run("afloat", "move", "db", spare.name, check=False).stderr
    assert "move the service first" in spare.run("afloat", "service", "db", "reinit", leader.name, check=False).stderr
    assert "service db has `strict: yes`" in leader.run("afloat", "drain", synchronous.name, check=False).stderr
    stray = spare.path(f"{DATA}/stray")
    stray.mkdir()
    leader.run("afloat", "service", "db", "reinit", spare.name, timeout=180)
    assert not stray.exists() and system.rows(spare) == 0

    # A machine that shuts down while Afloat starts its server does not wait for the unit's timeout of an hour.
    spare.run("systemctl", "stop", UNIT)
    system.shell(spare, f"for i in $(seq 500); do [ -e {DATA}/postmaster.pid ] && break; sleep 0.01; done; "
                        f"timeout 30 systemctl stop {UNIT}")
    assert "KillMode=mixed" in spare.run("systemctl", "show", UNIT).stdout
    system.wait_until_ok()

    system.shell(leader, f"systemctl stop afloat {UNIT}; sleep 1; test ! -e {DATA}/postmaster.pid")
    leader.run("systemctl", "start", "afloat")
    system.wait_until_ok()
    system.write(1)


def continue_alone_only_by_command(system, leader):
    """Both replicas lose their streams, one after the other, while all three members vote."""
    behind, ahead = system.others(leader)
    for replica in (behind, ahead):
        system.write(1)
        replica.host.run("nft", "add table inet wall; add chain inet wall in { type filter hook input priority 0; }; "
                                "add rule inet wall in tcp sport 5432 drop")
    command = f"afloat resume db --from {leader.name} --accept-loss"
    system.wait_for_status(ahead, f"^CRITICAL.*commits are blocked.*{command}")
    # The write waits for longer than a leader that is not strict waits for a replica.
    write = system.ask("insert into judged (number) values (1)")
    with invariant():
        assert write.returncode != 0
    assert f"warning: until a replica streams, new writes are lost if {leader.name} is lost" in system.shell(ahead, command)
    system.write(1)

    leader.cut_power()
    choice = ("afloat", "resume", "db", "--from", behind.name, "--accept-loss")
    system.wait_for_status(behind, "^CRITICAL.*has no leader")
    assert f"{ahead.name} has all data of {behind.name} and more" in behind.run(*choice, check=False).stderr
    at_once(lambda one: one.host.run("nft", "delete table inet wall"), [behind, ahead])
    leader.boot()
    system.wait_for_rows(4)


def test_strict_mode_acknowledges_nothing_without_its_replica(stage):
    system = Operated(stage)
    continue_alone_only_by_command(system, system.ready_for_work())
    _, spare = make_strict(system, system.wait_until_ok())
    (synchronous,) = system.others(system.wait_until_ok(), spare)
    synchronous.cut_power()
    system.wait_for_status(spare, "^CRITICAL.*commits are blocked")
    write = system.ask("insert into judged (number) values (1)")
    with invariant():
        assert write.returncode != 0
    assert write.returncode == 124
    synchronous.boot()
    system.wait_until_ok()
    system.write(1)


def test_running_standbys_are_adopted_and_a_slow_archive_stays_whole(stage):
    archive = "/var/lib/postgresql/archive"
    system = Operated(stage, f"listen_addresses = '*'\narchive_mode = on\n"
                             f"archive_command = 'test ! -f {archive}/stuck && test ! -f {archive}/%f && cp %p {archive}/%f'")
    system.boot()
    system.install()
    primary, *standbys = system.machines
    at_once(lambda one: one.run("install", "-d", "-o", "postgres", archive), system.machines)
    system.shell(primary, f"echo 'host replication postgres {NETWORK} trust' >> {ETC}/pg_hba.conf; systemctl start {UNIT}")
    system.sql(primary, TABLE)
    copy = f"runuser -u postgres -- pg_basebackup -h {primary.host.address} -D {DATA} -R -c fast -C -S"
    at_once(lambda one: system.shell(one, f"rm -r {DATA}; {copy} old_{one.name}; mkdir {DATA}/own; systemctl start {UNIT}"), standbys)
    system.launch()
    assert system.wait_until_ok() is primary
    assert all(one.path(f"{DATA}/own").exists() for one in standbys), "a standby was copied anew"
    former = "select slot_name from pg_replication_slots where slot_name ~ '^old'"
    system.wait(lambda: not any(system.sql(one, former) for one in system.machines), "the end of the former slots")

    slot = "select restart_lsn from pg_replication_slots where slot_name = 'barman'"
    system.sql(primary, "select pg_create_physical_replication_slot('barman', true)")
    system.sql(primary, "select pg_replication_slot_advance('barman', pg_current_wal_lsn())")
    system.wait(lambda: all(system.sql(one, slot) == system.sql(primary, slot) for one in standbys), "the slot on every replica")

    primary.path(f"{archive}/stuck").touch()
    closed = {system.sql(primary, "insert into judged (number) values (1); select pg_walfile_name(pg_switch_wal())") for _ in range(8)}
    system.wait_for_status(standbys[0], "the archive has a backlog")
    system.move(primary, standbys[0])
    system.wait_for_archive(standbys[0], archive, closed)

    def backlogs():
        (service,) = json.loads(primary.run("afloat", "services", "--json").stdout)
        return [member.get("database", {}).get("archive_backlog") for member in service["members"]]

    wait_until(lambda: backlogs() == [0, 0, 0], 60, "no backlog", every=0.5)
    system.sql(standbys[0], "select pg_drop_replication_slot('barman')")
    system.wait(lambda: not any(system.sql(one, slot) for one in system.machines), "the end of the slot")
