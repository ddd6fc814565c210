"""HAProxy judges every cell of the statistics, every line of `show info`, and every response of the runtime socket."""

import pytest

from features.migration import statistics_views as views
from features.migration.statistics_history import live_through


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
def test_both_programs_show_the_same_history(seed):
    live_through(seed)


def test_the_table_of_differences_excuses_nothing_essential():
    exceptions = views.Exceptions()
    places = ["frontend", "backend", "server", "show info", "show servers state", views.RETURNED, views.DRAINED_WHILE_DOWN]
    assert {where for where, _ in exceptions.patterns} <= {*places, "any row", "response"}
    assert exceptions.excuses("show info", "Version")
    assert [(where, name) for where in places for name in views.ESSENTIAL if exceptions.excuses(where, name)] == []
