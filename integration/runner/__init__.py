"""The runner behind `make check`, `make test` and `make prove`: areas become jobs, which share the machine."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
RESULTS = ROOT / ".build" / "results"
