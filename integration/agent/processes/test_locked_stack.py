"""A locked stack cannot grow under a low limit of locked memory, so the elector reserves its stack beforehand."""

import re
from pathlib import Path


def test_the_electors_stack_has_room_or_may_grow(stage):
    process = Path("/proc", str(stage.cluster().agents[0].elector))
    start, end = re.search(r"^(\w+)-(\w+) .*\[stack]$", (process / "maps").read_text(), re.MULTILINE).groups()
    is_unlimited = re.search(r"Max locked memory +unlimited", (process / "limits").read_text())
    assert is_unlimited or int(end, 16) - int(start, 16) >= 1 << 20
