"""The judge of databases sees each kind of failure that is planted in a history."""

import pytest

from support.postgresql.database_judge import RANGE, Read, Write, judge, longest_gap, longest_overstay, reads_of_deposed


def write(number, at, node="n1", timeline=1, result="acknowledged"):
    return Write(number, at, at + 0.2, result, node, timeline, at + 0.1)


HISTORY = [write(number, number) for number in range(1, 10)]
ALL = [one.number for one in HISTORY]


def read(numbers, began, above=0):
    return Read(frozenset(numbers), above, "n1", began, began + 0.1)


def test_a_good_history_is_sound():
    after_a_move = [write(number, number, "n2", 2) for number in range(10, 20)]
    unknown = [write(20, 20, result="unknown"), write(21, 21, result="unknown")]
    verdict = judge([*HISTORY, *after_a_move, *unknown], [read([1, 2, 3], 3.5), read([3, 4], 4.1, above=2)], [*range(1, 21)])
    assert verdict.sound
    assert verdict.acknowledged == 19


@pytest.mark.parametrize("fault, writes, reads, there", [
    ("lost", HISTORY, [], ALL[:-1]),
    ("vanished", HISTORY, [read([11], 1)], ALL),
    ("repeated", HISTORY, [], [*ALL, 3]),
    ("refused_and_there", [*HISTORY, write(10, 10, result="refused")], [], [*ALL, 10]),
    ("two_leaders", [*HISTORY, write(10, 4, "n2", 2), write(11, 20, "n2", 2)], [], [*ALL, 10, 11]),
    ("two_leaders", [*HISTORY, write(10, 4, "n2", 2), write(11, 5, "n2", 2)], [], [*ALL, 10, 11]),
    ("stale_reads", HISTORY, [read([1, 2, 3], 5)], ALL),
], ids=["lost", "vanished", "repeated", "refused", "overlap", "within", "stale"])
def test_a_planted_fault_is_found(fault, writes, reads, there):
    verdict = judge(writes, reads, there)
    assert getattr(verdict, fault)
    assert not verdict.sound


def test_hosts_do_not_miss_each_others_writes():
    other = RANGE
    assert judge([*HISTORY, write(other, 1)], [Read(frozenset([other]), other - 1, "n1", 5, 5.1)], [*ALL, other]).stale_reads == 0


def test_a_read_of_a_deposed_primary_is_found():
    writes = [*HISTORY, write(RANGE, 10, "n2", 2)]
    early, late, replica, successor = (Read(frozenset(), 0, "n1", at, at + 0.1, line) for at, line in ((10, 1), (11, 1), (11, 0), (11, 2)))
    assert reads_of_deposed(writes, [early, late, replica, successor]) == [late]


def test_each_deposed_primary_overstays_from_its_own_first_late_read():
    late = [Read(frozenset(), 0, f"n{line}", at, at + 0.1, line) for line, at in ((1, 10), (1, 11), (2, 50), (2, 57))]
    assert [longest_overstay(late[:count]) for count in (0, 3, 4)] == [0, 1, 7]


def test_the_gap_counts_from_and_to_the_edges():
    assert longest_gap([write(1, 1), write(2, 5)], 0, 6) == pytest.approx(4)
    assert longest_gap([write(1, 1)], 0, 9) == pytest.approx(7.8)
    assert longest_gap([], 3, 9) == 6
