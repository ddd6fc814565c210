#!/usr/bin/python3
"""Style of everything that is checked in: swift-format strict, Python compiles and is tidy, shell parses.

Python files also pass ruff, and mypy unless they are tests; the older ones, which OLDER lists, need not yet.
"""

import ast
import os
import subprocess
import sys

from support import ROOT, lint_tools

OLDER = "integration/lint-older-files.txt"
LONGEST_LINE = 140


def tracked():
    # The folder may belong to somebody else, which git would refuse.
    command = ["git", "-c", f"safe.directory={ROOT}", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    output = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
    return [name for name in output.decode().split("\0") if name and os.path.exists(os.path.join(ROOT, name))]


def interpreter(path):
    with open(path, "rb") as file:
        first = file.readline(80)
    return first[2:].decode(errors="replace").strip() if first.startswith(b"#!") else ""


def python_faults(name, text):
    try:
        tree = ast.parse(text, name)
    except SyntaxError as error:
        yield f"{name}:{error.lineno}: {error.msg}"
        return
    if not ast.get_docstring(tree) and text.strip():
        yield f"{name}:1: no docstring that says what the file is for"
    imported = {}
    for node in ast.walk(tree):
        if isinstance(node, (ast.Import, ast.ImportFrom)) and getattr(node, "module", "") != "__future__":
            for alias in node.names:
                imported[(alias.asname or alias.name).split(".")[0]] = node.lineno
    used = {node.id for node in ast.walk(tree) if isinstance(node, ast.Name)}
    exported = "__all__" in text
    for symbol, line in imported.items():
        if symbol not in used and not exported:
            yield f"{name}:{line}: {symbol} is imported and not used"


def plain_faults(name, text):
    for number, line in enumerate(text.splitlines(), 1):
        if line != line.rstrip():
            yield f"{name}:{number}: white space at the end of the line"
        if len(line) > LONGEST_LINE:
            yield f"{name}:{number}: {len(line)} characters, at most {LONGEST_LINE}"


def older_files():
    with open(os.path.join(ROOT, OLDER), encoding="utf-8") as file:
        return file.read().split()


def main():
    files = tracked()
    older = older_files()
    faults = [f"{OLDER}: there is no {name} any more: remove the line" for name in older if name not in files]
    modern = []
    swift = [name for name in files if name.endswith(".swift")]
    done = subprocess.run([os.environ.get("SWIFT", "swift"), "format", "lint", "--strict", "--parallel", *swift], cwd=ROOT)
    if done.returncode != 0:
        faults.append("swift format lint --strict found faults (above); `make format` mends most")
    checked = {"Swift": len(swift), "Python": 0, "shell": 0}
    for name in files:
        path = os.path.join(ROOT, name)
        started_by = interpreter(path)
        if name.endswith(".py") or "python" in started_by:
            checked["Python"] += 1
            if name not in older:
                modern.append(name)
            with open(path, encoding="utf-8") as file:
                text = file.read()
            faults += list(python_faults(name, text)) + list(plain_faults(name, text))
        elif name.endswith(".sh") or started_by.endswith("sh"):
            checked["shell"] += 1
            with open(path, encoding="utf-8") as file:
                faults += list(plain_faults(name, file.read()))
            parsed = subprocess.run(["bash", "-n", path], capture_output=True, text=True)
            if parsed.returncode != 0:
                faults.append(parsed.stderr.strip())
    sys.stdout.flush()
    faults += lint_tools.faults(modern)
    for fault in faults:
        print(fault)
    print("lint: " + ", ".join(f"{count} {kind}" for kind, count in checked.items()) + f" files, {len(faults)} faults")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
