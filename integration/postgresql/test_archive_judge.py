"""The judge of a WAL archive, which needs no lab."""

import pytest

from support.postgresql.database_archive import Archive, segments_along

HISTORY = "1\t0/280000\tno recovery target specified\n\n3\t0/400000\tbefore 2026-03-14 09:26:00+00\n"
FIRST, LAST = "000000010000000000000001", "000000040000000000000004"


def test_a_recovery_reads_the_segment_of_a_switch_from_the_new_timeline():
    assert segments_along(HISTORY, FIRST, LAST) == [FIRST, "000000030000000000000002", "000000030000000000000003", LAST]


@pytest.mark.parametrize("history,complaints", [(HISTORY, []), ("2\t0/400000\t-\n", ["00000004.history (the archive has another one)"])])
def test_the_judge_finds_a_gap_and_the_history_of_another_promotion(tmp_path, history, complaints):
    archive = Archive(tmp_path / "repository")
    directory = archive.directory / "archive/db/15-1/0000000100000000"
    directory.mkdir(parents=True)
    (directory.parent / "00000004.history").write_text(history)
    (directory / f"{FIRST}.00000028.backup").touch()
    for segment in (FIRST, "000000010000000000000002", "000000030000000000000003", LAST):
        (directory / f"{segment}-{'0' * 40}.lz4").touch()
    assert archive.missing(HISTORY, LAST) == ["000000030000000000000002", *complaints]
