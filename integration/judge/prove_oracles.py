"""Each oracle fails on a planted fault."""

from pathlib import Path

from judge.hearing import Hearing
from judge.oracles import ORACLES
from judge.plants import EXPECTED
from judge.verdicts import mark


def test_each_oracle_notices_its_planted_fault(tmp_path: Path) -> None:
    assert set("".join(EXPECTED.values())) == set(ORACLES)
    runs = Hearing(tmp_path, EXPECTED).run(list(EXPECTED), jobs=len(EXPECTED))
    assert {cell: mark(own, EXPECTED[cell]) for cell, own in runs.items()} == EXPECTED, runs
