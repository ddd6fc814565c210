"""The runner behind `make check`, `make test`, `make test-all` and `make prove`: areas become jobs, which share the machine."""

from support import ROOT

__all__ = ["RESULTS", "ROOT"]

RESULTS = ROOT / ".build" / "results"
