"""A short run of prove_lived_in.py."""

from support.postgresql.database_soak import Soak


def test_routine_work_loses_nothing(stage):
    soak = Soak(stage.lan(nodes=4, clients=2), seed=1)
    for name in ("snapshot", "move", "roles"):
        soak.step(name)
    soak.step("password", cuts=True)
    soak.step("blackout-restore")
