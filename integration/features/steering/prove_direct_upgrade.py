"""A direct cluster goes from the previous release to this one, node by node. $AFLOAT_OLDER_BIN may name the older programs."""
# mypy: disable-error-code="untyped-decorator"

import pytest

from features.steering.scenes import assert_kept, wait_for_spread
from lab.steered import DIRECT, SESSIONLESS, Steered
from support.older_builds import older_programs


@pytest.mark.parametrize("servers", [["b1", "b2"], ["n1", "n2", "n3"]], ids=["outside", "members"])
def test_an_upgrade_loses_no_query(servers: list[str]) -> None:
    older = older_programs()
    lab = Steered(members=3, servers=2, serve="holder", direct=servers, heartbeat="200ms")
    current = lab.agents[0].programs
    for agent in lab.agents:
        agent.programs = older
    try:
        lab.up()
        lab.start()
        wait_for_spread(lab, set(servers), DIRECT)
        flows = lab.flows(40, DIRECT, udp=True)
        with lab.load(SESSIONLESS, udp=True):
            for agent in lab.agents:
                agent.stop()
                agent.programs = current
                agent.start()
                lab.settle()
                wait_for_spread(lab, set(servers), DIRECT)
        if "b1" in servers:  # Pinned flows leave a voter that stops.
            assert_kept(flows, "the upgrade")
    finally:
        lab.down()
