"""What tests of several directories, benchmarks and proofs share. A helper of one directory stays beside its tests."""

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def child_arguments(user: str) -> list[str]:
    """The arguments that an agent gives its elector and its balancer."""
    (version,) = re.findall(r'version = "(.*)"', (ROOT / "Sources/Model/Control/Software.swift").read_text())
    return ["--user", user, "--agent", version]
