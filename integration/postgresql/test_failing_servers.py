"""Servers that still run but cannot work: full disks, a pending shutdown, removed shared memory or WAL files."""

from support.postgresql.database_operator import DATA, Operated


def test_disks_that_fill_together_leave_a_leader(stage):
    system = Operated(stage)
    leader = system.ready_for_work()
    system.write(1)
    abandoned = system.others(leader)[0]
    system.shell(abandoned, f"install -d -o postgres {DATA}/afloat.new")
    system.wait(lambda: not abandoned.path(f"{DATA}/afloat.new").exists(), "the removal of an abandoned copy")
    for machine in [leader, *system.others(leader)]:
        system.shell(machine, f"fallocate -l $(($(df -B1 --output=avail {DATA} | tail -1) - 24000000)) /var/lib/postgresql/ballast")
    system.wait_for_status(leader, f"^DEGRADED.*{leader.name} is the leader, but is not healthy .the disk of {DATA} is full")
    assert system.holder() is leader
    system.assert_rows(system.fail_over(leader), 1)
    system.wait(lambda: system.ask("select 1").returncode == 0, "a read through the VIP")


def test_servers_that_only_seem_to_work_are_replaced_or_healed(stage):
    system = Operated(stage)
    system.start()
    for harm in (f"kill $(head -1 {DATA}/postmaster.pid)", "rm /dev/shm/PostgreSQL.*"):
        leader = system.wait_until_ok()
        system.shell(leader, harm)
        system.wait(lambda leader=leader: system.holder() not in (None, leader), f"another leader after {harm}")
        system.write(1)

    leader = system.wait_until_ok()
    system.sql(leader, "alter role postgres nologin")
    system.wait(lambda: system.sql(leader, "select 1", check=False) == "1", "the login of postgres")
    for replica in system.others(leader):
        system.shell(replica, f"rm {DATA}/pg_wal/????????????????????????")
    system.wait(lambda: all("newest WAL file was removed" in one.run("afloat", "events").stdout for one in system.others(leader)),
                "new receivers")
    system.write(1)
    system.wait_for_rows(3)
    system.assert_rows(system.fail_over(leader), 3)
