"""The benchmark's faults of processes, machines and disks, once each under writes: no write is lost, and no two nodes lead."""

from support.postgresql.database_afloat import Afloat
from support.postgresql.database_trial import Trials


def test_no_fault_of_the_leader_loses_a_write(stage):
    system = Afloat(stage.lan(nodes=3, clients=2), profile="vm")
    system.start()
    trials = Trials(system)
    for fault in ("cable", "database", "agent", "manager", "frozen", "suspended", "disk-full", "disk-hung", "promotion"):
        print(fault)
        trials.run(fault).verdict.assert_sound(fault)
