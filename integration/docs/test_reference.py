"""docs/reference/configuration.md against the parser: its keys, ranges, choices and defaults.

The parser shows its own tables in its errors ("valid keys: …", "from 1 to 100"), so the tests plant a wrong value under each key.
A default is right if a running agent sees no change when the file spells it out.
"""

import copy
import re
import subprocess
from pathlib import Path

import pytest
import yaml

from lab import wait_until
from lab.agent import Agent
from support import ROOT

HERE = Path(__file__).resolve().parent
BASE, VARIANTS = yaml.safe_load_all((HERE / "skeleton.yaml").read_text())
WRONG = "zzzzzzzz"
# The parser knows this key only to say where it belongs.
MISPLACED = {"listeners.NAME.bind": {"tls"}}


def read_rows():
    """Maps each whole key to its default and its values."""
    rows = {}
    text = (ROOT / "docs/reference/configuration.md").read_text()
    for prefix, table in re.findall(r"^\| key(?: under `(.+?)`)? \|.*\n.*\n((?:\|.*\n)+)", text, re.MULTILINE):
        for line in table.splitlines():
            key, meaning, default, values, page = (cell.strip() for cell in line.strip("|").split("|"))
            assert meaning and default and values and page, line
            rows[f"{prefix}.{key.strip('`')}".lstrip(".")] = {"default": default, "values": values}
    return rows


ROWS = read_rows()
PATHS = sorted({".".join(key.split(".")[:length]) for key in ROWS for length in range(key.count(".") + 2)})


def children(path):
    return {other.rpartition(".")[2] for other in PATHS if other and other.rpartition(".")[0] == path} - {"NAME"}


def planted(file, path, value, replace=True):
    """A copy of the file with a value at the path. A list stands for its first entry."""
    node = result = copy.deepcopy(file)
    *parents, last = path.lstrip(".").split(".")
    for key in parents:
        holder, place = (node[key], 0) if isinstance(node.get(key), list) else (node, key)
        if key not in node or not isinstance(holder[place], dict):
            holder[place] = {}
        node = holder[place]
    if replace or last not in node:
        node[last] = value
    return result


def files_for(path):
    """The skeleton, and its variants that concern the path."""
    yield BASE
    for place, values in VARIANTS.items():
        if f"{path}.".startswith(f"{place}."):
            yield from (planted(BASE, place, value) for value in values)


@pytest.fixture
def complaints(afloat, tmp_path):
    def run(path, value):
        for file in files_for(path):
            (tmp_path / "afloat.yaml").write_text(yaml.dump(planted(file, path, value), Dumper=yaml.CSafeDumper))
            done = afloat("check", tmp_path / "afloat.yaml")
            assert done.returncode in {0, 2}, done.stderr
            said = (done.stdout + done.stderr).replace("[0]", "")
            yield said
            # The key's own reader has answered, so further variants add nothing.
            if f": {path.removesuffix('.' + WRONG)} must be " in said and "must be a list" not in said:
                return

    return run


@pytest.mark.slow
def test_every_map_has_the_documented_keys(complaints):
    faults = []
    for path in PATHS:
        said = "".join(complaints(f"{path}.{WRONG}", 1))
        known = {key for keys in re.findall(rf'"{WRONG}" .*valid keys: (.*)\)', said) for key in keys.split(", ")}
        alias = re.search(r"keys of `(.+?)`", ROWS.get(path, {}).get("values", ""))
        documented = children(alias[1]) - {"not"} if alias else children(path) | MISPLACED.get(path, set())
        # With a map as its value, a key such as `servers.port` is the name of a server.
        is_a_name = not documented and known == children(path.rpartition(".")[0] + ".NAME")
        if known != documented and not is_a_name:
            faults.append(f"{path}: undocumented {known - documented or ''}, unknown to the parser {documented - known or ''}")
    assert not faults, "\n".join(faults)


def test_no_table_of_the_parser_is_out_of_the_skeletons_reach():
    source = "".join(path.read_text() for path in (ROOT / "Sources/Model/Settings").rglob("*.swift"))
    keys = set(re.findall(r'"(\w+)"', "".join(re.findall(r"\bKeys\(\s*\[(.*?)\]", source, re.DOTALL))))
    assert len(keys) > 100
    assert keys <= {path.rpartition(".")[2] for path in PATHS}


@pytest.mark.slow
def test_ranges_and_choices_are_the_parsers(complaints):
    faults, count = [], 0
    for path, row in ROWS.items():
        said = "".join(complaints(path, WRONG))
        for kind, huge in (("duration", "10000h"), ("size", "1024GiB")):
            if f"{path} must be a {kind}" in said:
                said = "".join(complaints(path, huge))
        own = rf": {re.escape(path)} .*"
        wanted = set(re.findall(own + r"from (\d[\w%]* to \d[\w%]*)", said))
        for choices in re.findall(own + r"choose from (.*)\)", said):
            wanted |= {f"`{word.lower()}`" for word in choices.split(", ") if re.fullmatch(r"[\w-]+", word)}
        count += len(wanted)
        faults += [f"{path} lacks {words}" for words in wanted if f" {words} " not in f" {row['values'].replace(',', '')} "]
    assert not faults, "\n".join(faults)
    assert count > 100, "the parser's messages have changed their form"


@pytest.mark.slow
def test_a_default_that_is_spelled_out_changes_nothing(stage, afloat):
    agent = Agent(stage.lan(nodes=1).nodes[0], yaml.safe_dump(BASE), key=afloat("keygen").stdout)
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a.example -keyout a.key -out a.crt"
    subprocess.run([*request.split(), "-addext", "subjectAltName=DNS:a.example"], cwd=agent.directory, check=True, capture_output=True)
    token = Path(agent.directory, "api.token")
    token.touch(0o600)
    token.write_text(afloat("keygen").stdout)
    in_force = BASE

    def changes_nothing(file, path):
        nonlocal in_force
        spelled = planted(file, path, WRONG, replace=False)
        # A test must not order certificates.
        if spelled == file or "acme" in str(file):
            return False
        if file != in_force:
            agent.write(yaml.safe_dump(file))
            # The variant with a label leaves its pool empty.
            done = agent.afloat("reload", "--force")
            assert done.returncode == 0, done.stderr
            in_force = file
        agent.write(yaml.safe_dump(spelled).replace(WRONG, ROWS[path]["default"].split("`")[1]))
        return (agent.query("reload", "--check", "--force") or {}).get("changes") == []

    agent.start()
    try:
        wait_until(lambda: agent.query("pools"), 30, "an agent")
        literal = [path for path, row in ROWS.items() if row["default"].startswith("`")]
        assert len(literal) > 70
        assert [path for path in literal if not any(changes_nothing(file, path) for file in files_for(path))] == []
    finally:
        agent.stop()
        agent.clear_away()
