"""A member's state disk hangs: drains go on without it, a join waits for it, and a rolling run is refused for good."""

import os
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from lab import Volume, wait_until
from lab.zone import Zone, ask, refused, succeeded


@contextmanager
def sick(tmp_path: Path) -> Iterator[tuple[Zone, Volume, Path]]:
    """A core of two members, the disk of n1, and its mount point."""
    with Zone(nodes=2, heartbeat="250ms") as zone:
        state, disk = Path(zone["n1"].directory, "state"), Volume(tmp_path / "disk", "/", 64 << 20)
        subprocess.check_call(["mount", "-o", "loop", disk.image, state])
        try:
            yield zone.start(), disk, state
        finally:
            disk.work()
            zone.stop()
            subprocess.call(["umount", "--lazy", state])


def test_a_server_is_drained_and_a_refused_run_never_begins(tmp_path: Path) -> None:
    with sick(tmp_path) as (zone, disk, state):
        n1, (server, _) = zone["n1"], zone.add(2)
        disk.hang(state)
        assert "applied on n1, but not saved to its disk" in succeeded(n1.afloat("drain", server.name))
        succeeded(n1.afloat("undrain", server.name))
        assert "could not be recorded" in refused(n1.afloat("rolling", "--label", "app", "--", "touch", str(tmp_path / "ran"), timeout=60))
        disk.work()
        wait_until(lambda: not any("in memory" in line for line in ask(n1, "status")["warnings"]), 20, "a saved registry")
        time.sleep(2)
        n1.stop()
        n1.start()
        zone.wait_for_core()
        assert "has no rolling run" in refused(n1.afloat("rolling", "--status"))
        assert not os.path.exists(tmp_path / "ran") and ask(n1, "drains") == []


def test_a_slow_disk_only_delays_a_join(tmp_path: Path) -> None:
    with sick(tmp_path) as (zone, disk, state):
        invitation, server = zone.invite("app"), zone.server()
        zone["n2"].stop()
        disk.hang(state)
        with ThreadPoolExecutor(1) as thread:
            joining = thread.submit(server.join, invitation)
            time.sleep(6)
            disk.work()
            succeeded(joining.result())
        assert server.name in zone.rows(zone["n1"])
