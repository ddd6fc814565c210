"""At least one cell of each column that needs neither the previous release nor the guest."""

import pytest

from judge import cells, verdicts
from judge.hearing import Hearing
from judge.oracles import ORACLES
from judge.setups import SETUPS
from judge.traits import Trait
from lab import invariant
from runner import RESULTS

CHOICE = [
    "two/drain-off/holder", "three/restart/holder", "unicast/silent/holder", "quorum/freeze-all/holder", "twonet/backends/holder",
    "dual/mtu/holder", "plain/kill-agent/holder", "all/move-twice/holder", "direct/deaf/holder", "bgp/route/holder",
    "dns/late-port/standby", "members/route/standby", "outside/restart/holder", "fast/power/holder",
    "service/deaf/holder", "cloud/power/holder", "joined/reused-address/cluster", "ebpf/ebpf-restart/holder", "group/gateway/holder",
    "peer/power/holder",
]
# No other test of `make test-all` shows these moves.
FURTHER = ["plain/fw-vip/holder", "service/route/holder", "bgp/fw-lan-only/holder"]
# Other tests restate the cells without a quorum, so `make test-all` leaves those to `make prove`.
CELLS = [pytest.param(cell, marks=[] if Trait.QUORUM in cells.traits_of(cell) else pytest.mark.slow) for cell in CHOICE] + FURTHER


def test_the_choice_has_every_column():
    assert list(map(cells.setup_of, CHOICE)) == [name for name, scene in SETUPS.items() if not (Trait.MIXED | Trait.GUEST) & scene.traits]


@pytest.fixture(scope="module")
def runs(request):
    """The cells run side by side, because they mostly wait."""
    selected = [item.callspec.params["cell"] for item in request.session.items if item.function is test_a_cell_is_no_worse_than_listed]
    return Hearing(RESULTS / "judge", verdicts.read_list()).run(selected, jobs=3)


@pytest.mark.parametrize("cell", CELLS)
def test_a_cell_is_no_worse_than_listed(runs, cell):
    listed = verdicts.read_list()
    with invariant():
        assert not any(ORACLES[letter].is_invariant for run in runs[cell] for letter in run.failed), runs[cell]
    assert not verdicts.regressions({cell: verdicts.mark(runs[cell], listed.get(cell, ""))}, listed), runs[cell]
