"""`make test-all` runs every test whose oracle is a lost write, two leaders or a wrong access, but soaks and version matrices."""

import ast

from runner import ROOT, areas

TOP = ROOT / "integration"
# These raise lab.Violation. Crashes are not meant: every lab checks for those.
ORACLES = {"Violation", "invariant", "assert_sound", "assert_rows", "assert_leader_has", "assert_never_two", "assert_one_leader",
           "wait_for_rows", "wait_for_archive", "customers", "Ledger", "Soak", "Trials", "Upkeep"}
# A file, or one function of it.
EXEMPT = {
    "features/apply/prove_secrets_upgrade.py": "versions: release 0.3.0, for the secrets of test_witness_secrets.py",
    "guides/prove_writers.py": "soak: 100 of the faults in guides/test_galera.py and guides/test_redis.py",
    "guides/test_postgresql_upgrade.py": "versions: PostgreSQL 15 to 17",
    "postgresql/prove_agency.py::test_no_write_is_lost": "soak: three rounds of the events in guides/test_agency.py",
    "postgresql/prove_lived_in.py": "soak: 200 random steps",
    "postgresql/prove_slow_disk.py": "soak: the power cut and the move of test_postgresql.py, with flushes of 200 ms",
    "postgresql/test_soak.py": "soak: five steps of prove_lived_in.py",
    "postgresql/test_version_18.py": "versions: PostgreSQL 18",
    "release/portable/prove_image.py": "versions: the container's image, for the fence of test_service_ports.py",
}


def names(node):
    return {getattr(one, "id", None) or getattr(one, "attr", None) for one in ast.walk(node)}


def left_out_oracles(source, is_left_out):
    """Tests that reach an oracle, also by helpers of their file, and that are slow or in a file that is left out. `main` is a test."""
    body = ast.parse(source).body
    definitions = {node.name: node for node in body if isinstance(node, ast.FunctionDef | ast.ClassDef)}
    judging = set(ORACLES)
    while more := {name for name, node in definitions.items() if names(node) & judging} - judging:
        judging |= more
    is_left_out |= any({"pytestmark", "slow"} <= names(node) for node in body)
    return [name for name, node in definitions.items() if name in judging and (name.startswith("test_") or name == "main")
            and (is_left_out or any("slow" in names(decorator) for decorator in node.decorator_list))]


def test_only_soaks_and_version_matrices_keep_an_oracle_out_of_make_test_all():
    usual = {ROOT / file for area in areas.load() for file in area.test_files()}
    found = {f"{path.relative_to(TOP)}::{name}" for pattern in ("test_*.py", "prove_*.py") for path in TOP.rglob(pattern)
             for name in left_out_oracles(path.read_text(), path not in usual)}
    excused = {entry: {test for test in found if entry in (test, test.partition("::")[0])} for entry in EXEMPT}
    assert sorted(found.difference(*excused.values())) == [], "let `make test-all` run these"
    assert [entry for entry, tests in excused.items() if not tests] == [], "remove these from EXEMPT"
