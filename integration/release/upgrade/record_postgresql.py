"""Records the files that the PostgreSQL hooks of a commit keep outside the database, after a planned move.

A replica's permit is not among them: it lies below /run, and ends with its agent.
"""

from __future__ import annotations

import os
import shutil
import tempfile
from pathlib import Path

from lab import Lan, Machine, wait_until
from lab.database import DATA, VERSION
from support.older_builds import older_package
from support.postgresql.database_upgradable import Upgradable

# For each directory of a sample: its place on a machine, and the patterns of Afloat's files there.
PLACES = {
    "etc": (f"/etc/postgresql/{VERSION}/main", ["afloat*", "conf.d/*afloat*"]),
    "store": (f"{DATA}/afloat/{VERSION}-main", ["*"]),
}


def _save(machine: Machine, target: Path) -> None:
    for name, (place, patterns) in PLACES.items():
        directory = machine.path(place)
        for file in (file for pattern in patterns for file in directory.glob(pattern) if file.is_file()):
            copy = target / name / file.relative_to(directory)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(file, copy)


def record(commit: str, target: Path) -> None:
    with tempfile.TemporaryDirectory(prefix="afloat-older-") as directory, Lan(nodes=3) as lan:
        os.environ["AFLOAT_PACKAGE"] = str(older_package(commit, Path(directory)))
        system = Upgradable(lan, settings="wal_level = logical")
        system.start()
        former = system.wait_until_calm()
        system.sql(former, "select pg_create_logical_replication_slot('orders', 'pgoutput')")
        system.wait_until_calm()
        leader = system.others(former)[0]
        wait_until(lambda: former.run("afloat", "move", "db", leader.name, check=False).returncode == 0, 60, "the move", every=1)
        system.wait_until_calm()
        _save(leader, target / "leader")
        _save(former, target / "replica")
