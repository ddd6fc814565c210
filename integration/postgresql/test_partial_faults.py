"""Faults that a server's own checks do not meet: further disks, missing packages, and the way to the clients."""

from pathlib import Path

from lab import Volume
from support.postgresql.database_operator import Operated

SPACE, STATE = "/srv/space", "/var/lib/afloat"


def test_each_fault_is_named_and_a_leader_that_cannot_serve_hands_over(stage):
    system = Operated(stage)
    for machine in system.machines:
        machine.volumes += [Volume(Path(machine.host.directory, f"{Path(inside).name}.img"), inside, 64 << 20) for inside in (SPACE, STATE)]
    leader = system.ready_for_work()
    replica, other = system.others(leader)
    for machine in system.machines:
        system.shell(machine, f"install -d -o postgres {SPACE}/a; ip route add default via {system.lan.client.address}")
    system.sql(leader, f"create tablespace a location '{SPACE}/a'")
    system.write(100)

    system.shell(replica, "rm /usr/share/postgresql/15/extension/citext*")
    system.wait_for_status(other, f"on {replica.name}: the extension citext is not installed")
    ballast = Volume.fill(leader.path(SPACE))
    replica.volumes[-1].hang(replica.path(STATE))
    try:
        system.wait_for_status(other, f"^DEGRADED.*{leader.name}: the disk of {SPACE}/a is full")
        system.wait_for_status(other, f"^DEGRADED.*{replica.name}: the disk of {STATE} hangs")
    finally:
        replica.volumes[-1].work()
    ballast.unlink()
    assert system.wait_until_ok() is leader

    system.shell(leader, "ip route del default")
    system.wait(lambda: system.holder() in (replica, other), "a leader with a route")
    system.assert_leader_has("count(*) >= 100 from judged")
    system.wait_for_status(other, f"^DEGRADED.*{leader.name} has no IPv4 default route")
    assert "has no IPv4 default route" in other.run("afloat", "move", "db", leader.name, check=False).stderr
    system.shell(leader, f"ip route add default via {system.lan.client.address}")
    leader = system.wait_until_ok()

    system.shell(leader, f"mount -o remount,abort {SPACE}")
    system.wait(lambda: system.holder() in system.others(leader), "a leader with a working disk")
    system.assert_rows(system.holder(), 100)
