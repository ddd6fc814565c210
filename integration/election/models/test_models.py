"""The models of the quorum rules find no broken promise, and notice each planted fault."""

import pytest

from election.models import leases
from election.models import record
from election.models import voters
from election.models.model_search import Search

MODELS = {"voters": voters, "leases": leases, "record": record}
# The histories are the same at each run, so the limit is for a slow machine alone: most faults show within a second.
SLOW = 60


@pytest.mark.parametrize("name", MODELS)
def test_the_rules_keep_their_promise(name):
    search = Search(seconds=3)
    assert next(MODELS[name].broken(None, search), None) is None
    assert search.seen > 10


@pytest.mark.slow
@pytest.mark.parametrize("name,fault", [(name, fault) for name, model in MODELS.items() for fault in model.FAULTS])
def test_a_planted_fault_shows(name, fault):
    assert next(MODELS[name].broken(fault, Search(SLOW)), None)
