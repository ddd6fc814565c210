"""What tests of several directories, benchmarks and proofs share. A helper of one directory stays beside its tests."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
