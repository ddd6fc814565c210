"""The page about conditions has every code of the program, and no other."""

import re

from support import ROOT


def test_every_code_has_a_row():
    source = (ROOT / "Sources/Model/APIModel/Condition+Code.swift").read_text()
    codes = {text or name for name, text in re.findall(r'^    case (\w+)(?: = "(\w+)")?$', source, re.MULTILINE)}
    tables = (ROOT / "docs/reference/conditions.md").read_text().partition("## ")[2]
    cells = [line.split("|")[1] for line in tables.splitlines() if line.startswith("| `")]
    assert len(codes) > 50 and set(re.findall(r"`(\w+)`", "".join(cells))) == codes
