"""A lived-in PostgreSQL under Afloat, as clients see it: a power cut, a partition and a planned move lose nothing and are soon over."""

from support.postgresql.database_lived_in import LivedIn
from support.postgresql.database_trial import Trials
from support.postgresql.database_upkeep import Upkeep


def test_a_power_cut_a_partition_and_a_planned_move(stage):
    system = LivedIn(stage.lan(nodes=3, clients=2), profile="lan")
    system.start()
    trials, upkeep = Trials(system), Upkeep(system)
    leader = system.wait_until_calm()
    upkeep.check(leader, [], keeps_slot=True)
    upkeep.advance_slot(leader)
    for fault in ("move", "power-cut", "partition"):
        outcome = trials.run(fault)
        outcome.verdict.assert_sound(fault)
        assert outcome.moved, outcome
        # On a quiet machine each takes less than a second.
        assert outcome.outage < 10, outcome
        leader = system.wait_until_calm()
        upkeep.check(leader, upkeep.rows(leader), keeps_slot=fault == "move")
        upkeep.check_links()
