"""The files that `make reference` generates: the page of commands, and the JSON Schema of the configuration."""

import json
import re
import subprocess
import sys

import jsonschema
import pytest
import yaml

from support import ROOT

SCHEMA_TEXT = (ROOT / "packaging/afloat.schema.json").read_text()
SAMPLES = sorted([*ROOT.glob("cluster/*.yaml"), ROOT / "packaging/debian/afloat.yaml.example"])


def generated(script, source):
    return subprocess.run([sys.executable, ROOT / "packaging" / script], input=source, stdout=subprocess.PIPE, text=True, check=True).stdout


def errors(text):
    # PyYAML reads the key `on` as True; editors and Afloat read it as text.
    document = yaml.safe_load(re.sub(r"\bon:", '"on":', text))
    return [error.message for error in jsonschema.Draft7Validator(json.loads(SCHEMA_TEXT)).iter_errors(document)]


def test_the_page_of_commands_is_current(afloat):
    page = generated("commands_page.py", afloat("--experimental-dump-help").stdout)
    assert page == (ROOT / "docs/reference/commands.md").read_text(), "run make reference"


def test_the_tables_of_the_preflight_are_current(afloat):
    assert (ROOT / "docs/reference/preflight.md").read_text().partition("-->\n")[2] == afloat("risk-table").stdout, "run make reference"


def test_statuses_that_commands_share_become_one_table():
    text = "Run it as root.\nExit status: 0 done; 2 wrong usage, or a bad file; 3 refused.\nExample: afloat one"
    commands = [{"commandName": name, "abstract": "Do it.", "discussion": text, "shouldDisplay": True} for name in ("one", "two")]
    page = generated("commands_page.py", json.dumps({"command": {"subcommands": commands}}))
    assert "| 0 | done |\n| 2 | wrong usage, or a bad file |\n| 3 | refused |\n" in page
    assert page.count("(#exit-statuses)") == 2 and "Exit status:" not in page


def test_the_schema_is_current_and_well_formed():
    assert generated("schema.py", (ROOT / "docs/reference/configuration.md").read_text()) == SCHEMA_TEXT, "run make reference"
    jsonschema.Draft7Validator.check_schema(json.loads(SCHEMA_TEXT))


@pytest.mark.parametrize("sample", SAMPLES, ids=lambda path: path.name)
def test_the_schema_accepts_a_sample(sample):
    assert errors(sample.read_text()) == []


@pytest.mark.parametrize("text, wrong, right", [
    ("%s: {}", "listners", "listeners"),
    ("cluster: {members: {n1: {%s: 192.0.2.11}}}", "adress", "address"),
    ("listeners: {web: {routes: [{match: {not: {%s: /}}}]}}", "paht", "path"),
    ("defaults: {pools: {check: {%s: 1s}}}", "evry", "every"),
    ("pools: {app: {servers: {s1: {%s: 1}}}}", "wieght", "weight"),
    ("listeners: {web: {mode: %s}}", "htpp", "http"),
    ("alerts: [{on: [%s]}]", "criticl", "critical"),
])
def test_the_schema_rejects_a_misspelling(text, wrong, right):
    assert wrong in "".join(errors(text % wrong))
    assert errors(text % right) == []
