"""The tree of integration tests: shared code is in the package `support`, and no file arranges its own import path."""

import ast
import os
import subprocess
import sys

from support import ROOT

TOP = ROOT / "integration"
AREAS = {path.name for path in TOP.iterdir() if path.is_dir()} - {"runner", "support"}
FILES = {path.relative_to(TOP): list(ast.walk(ast.parse(path.read_text()))) for path in sorted(TOP.rglob("*.py"))}


def imports(nodes):
    """Dotted names: `from a import b` gives `a.b`."""
    for node in nodes:
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and not node.level:
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


def test_no_file_touches_the_import_path():
    def names(nodes):
        return {*imports(nodes), *(ast.unparse(node) for node in nodes if isinstance(node, ast.Attribute))}

    assert [str(file) for file, nodes in FILES.items() if names(nodes) & {"sys.path", "site.addsitedir"}] == []


def test_the_top_level_has_no_helper_module():
    assert {path.name for path in TOP.glob("*.py")} == {"conftest.py", "lint.py", "run_all.py"}


def test_only_its_own_directory_imports_a_helper_outside_support():
    foreign = [f"{file}: {name}" for file, nodes in FILES.items() for name in imports(nodes)
               if name.split(".")[0] in AREAS and not name.startswith(".".join(file.parent.parts) + ".")]
    assert foreign == []


def test_a_stand_alone_script_loads_the_database_cluster_without_support():
    environment = {**os.environ, "PYTHONPATH": "cluster:integration/postgresql"}
    subprocess.run([sys.executable, "-c", "import database_afloat"], cwd=ROOT, env=environment, check=True)
