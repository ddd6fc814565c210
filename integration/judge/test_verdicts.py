"""The judge's own logic: the choice of cells, their marks, and the list of failing ones."""

import pytest

from judge import cells, links, table, verdicts
from judge.hearing import Hearing
from judge.verdicts import Run
from runner.areas import UsageError

CELL = "two/mtu/holder"
BROKEN_OFF = Run("", is_complete=False)


@pytest.mark.parametrize("runs,listed,expected", [
    ([], "", "?"), ([Run("")], "", "."), ([Run("")], "S", "."), ([Run("S")], "", "?"), ([Run("SM")], "Sm", "SM"), ([Run("SH")], "S", "?"),
    ([Run("ST"), Run("SH")], "", "S"), ([Run("S"), Run("")], "", "~"), ([BROKEN_OFF] * 3, "", "?"), ([BROKEN_OFF, Run("")], "", "."),
    ([Run("Q")], "", "Q"), ([Run("S"), Run("C", is_complete=False)], "", "C"),
])
def test_a_new_failure_counts_the_second_time_unless_it_breaks_an_invariant(runs, listed, expected):
    assert verdicts.mark(runs, listed) == expected


@pytest.mark.parametrize("mark,listed,fails,holds_now", [
    (".", "", False, ""), ("~", "", False, ""), ("S", "", True, ""), ("?", "S", True, ""), ("ST", "ST", False, ""),
    ("SH", "ST", True, "T"), (".", "Sm", False, "S"), ("M", "m", False, ""),
])
def test_only_listed_failures_pass_and_repaired_cells_are_named(mark, listed, fails, holds_now):
    assert verdicts.regressions({CELL: mark}, {CELL: listed}) == [CELL] * fails
    assert verdicts.improvements({CELL: mark}, {CELL: listed}).get(CELL, "") == holds_now


@pytest.mark.parametrize("line", ["two/mut/holder S", "three/mtu/holder X", "three/mtu/holder", f"{CELL} T"])
def test_a_wrong_line_of_the_list_is_named(tmp_path, line):
    file = tmp_path / "list"
    file.write_text(f"\ufeff{CELL}\tSt  # a reason\r\n\r\n")
    assert verdicts.read_list(file) == {CELL: "St"}
    file.write_text(file.read_text() + line)
    with pytest.raises(UsageError, match="list:3: "):
        verdicts.read_list(file)


@pytest.mark.parametrize("pattern", ["thre", "two/cable2", "two/ufw/cluster+power/holder", "two/power/holder+"])
def test_a_pattern_without_cells_is_refused(pattern):
    with pytest.raises(UsageError):
        cells.select(["two", pattern])


def test_the_guest_runs_only_link_rows_and_only_on_request():
    assert not {"bond", "vlan"} & set(map(cells.setup_of, cells.select(["*", "*/mtu"])))
    assert {cell.split("/")[1] for cell in cells.select(["bond", "vlan"])} == set(links.LINK_ROWS)
    assert [cell for cell in cells.CELLS if "port-switch" in cell] == ["bond/port-switch/holder", "bond/port-switch/standby"]


def test_a_seed_gives_one_history_that_can_be_replayed():
    listed = verdicts.read_list()
    histories = [cells.history(seed, 10, cells.select(["two", "bgp"]), listed) for seed in (1, 1, 2, 3)]
    assert cells.select(histories) == histories[1:]
    assert all(len(steps) == 10 and not set(steps) & set(listed) for steps in map(cells.steps_of, histories))


def test_a_resumed_run_repeats_nothing(tmp_path):
    (tmp_path / "two_mtu_holder.1.json").write_text('{"failed": "S", "seen": "stored"}')
    assert Hearing(tmp_path, {CELL: "S"}, resumes=True).run([CELL], 1) == {CELL: [Run("S", "stored")]}


def test_the_score_leaves_out_the_peer():
    assert list(table.lines({CELL: "ST", "two/mtu/standby": "~", "peer/mtu/holder": "."})) == [
        "holder/standby  two     peer", "mtu             ST/~    ./-", "hold            1 of 2  1 of 1", "\n1 of 2 cells hold"]
