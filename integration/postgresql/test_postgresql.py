"""PostgreSQL under Afloat, as outside clients see it: a power cut, a partition and a planned move lose nothing and are soon over."""

from database_afloat import Afloat
from database_trial import Trials


def test_a_power_cut_a_partition_and_a_planned_move(stage):
    trials = Trials(Afloat(stage.lan(nodes=3, clients=2)))
    trials.system.start()
    for fault in ("move", "power-cut", "partition"):
        outcome = trials.run(fault)
        assert outcome.verdict.sound, outcome
        assert outcome.moved, outcome
        # On a quiet machine each takes less than a second.
        assert outcome.outage < 10, outcome
