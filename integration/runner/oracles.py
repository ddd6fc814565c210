"""Finds the tests that can notice a lost write, two leaders or a wrongly granted access."""

import ast
from collections.abc import Sequence

# These raise lab.Violation. Crashes are not meant: every lab checks for those.
ORACLES = {"Violation", "invariant", "assert_sound", "assert_rows", "assert_leader_has", "assert_never_two", "assert_one_leader",
           "wait_for_rows", "wait_for_archive", "customers", "Ledger", "Soak", "Trials", "Upkeep"}
# These files judge fences or access by plain assertions.
PLAINLY_JUDGING = {"agent/processes/test_privileges.py", "election/gate/test_further_interfaces.py", "election/models/test_models.py",
                   "features/apply/test_passwords.py", "release/upgrade/test_frames.py"}


def names(node: ast.AST) -> set[str | None]:
    return {getattr(one, "id", None) or getattr(one, "attr", None) for one in ast.walk(node)}


def judging_tests(body: Sequence[ast.stmt]) -> list[ast.FunctionDef | ast.ClassDef]:
    """The tests of a file that reach an oracle, also by helpers of that file. `main` is a test."""
    definitions = {node.name: node for node in body if isinstance(node, ast.FunctionDef | ast.ClassDef)}
    judging = set(ORACLES)
    while more := {name for name, node in definitions.items() if names(node) & judging} - judging:
        judging |= more
    return [node for name, node in definitions.items() if name in judging and (name.startswith("test_") or name == "main")]
