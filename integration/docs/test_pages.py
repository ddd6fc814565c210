"""The examples and links of every page. DocumentedCommandsTests.swift parses the `afloat` command lines."""

import json
import re
import subprocess
import textwrap

import pytest
import yaml

from support import ROOT

PAGES = {str(path.relative_to(ROOT)): path.read_text() for path in sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")])}
FENCE = re.compile(r"^ *```([^\n]*)\n(.*?)^ *```$", re.DOTALL | re.MULTILINE)
RECORD = re.compile(r"docs/internals/decisions/(?!README)(.+)")
CLUSTER = {"name": "a", "interface": "eth0", "key": "file:cluster.key", "members": "{n1: 192.0.2.11, n2: 192.0.2.12, n3: 192.0.2.13}"}


def examples(language):
    found = [
        pytest.param(textwrap.dedent(block[2]), id=f"{page}:{len(text[: block.start()].splitlines()) + 1}")
        for page, text in PAGES.items()
        for block in FENCE.finditer(text)
        if re.fullmatch(language, block[1])
    ]
    assert found, language
    return pytest.mark.parametrize("example", found)


def completed(example):
    """Adds the cluster and the pools that a fragment takes for granted. The example's own text stays as it is."""
    written = yaml.safe_load(example)
    pools = dict.fromkeys(re.findall(r"\bpool: ([\w.-]+)", example), "{servers: {s1: 192.0.2.21:8080}}")
    # The examples of sites are whole files of lone servers.
    for section, usual in () if "sites" in written else (("cluster", CLUSTER), ("pools", pools)):
        missing = [f"{key}: {value}" for key, value in usual.items() if key not in written.get(section, {})]
        if section not in written:
            example += f"{section}:\n"
        example = re.sub(rf"(?m)^{section}: *(#.*)?$", "\n  ".join([f"{section}:", *missing]), example)
        example = re.sub(rf"(?m)^{section}: *\{{", f"{section}: {{" + ", ".join([*missing, ""]), example)
    return example


@examples("yaml")
def test_a_configuration_passes_the_check(afloat, tmp_path, example):
    (tmp_path / "afloat.yaml").write_text(completed(example))
    done = afloat("check", tmp_path / "afloat.yaml")
    assert done.returncode == 0 and not re.search("is void|literal|never reached|bypass", done.stdout), done.stdout + done.stderr


@examples("sh")
def test_a_script_is_valid_shell(example):
    subprocess.run(["bash", "-n"], input=example, text=True, check=True)


@examples(r"json|yaml \w+")
def test_other_data_is_well_formed(example):
    rest = example.strip()
    if not rest.startswith(("{", "[")):
        assert yaml.safe_load(rest)
        return
    while rest:
        rest = rest[json.JSONDecoder().raw_decode(rest)[1] :].strip()


def anchors(path):
    headings = re.findall(r"(?m)^#+ (.*)", FENCE.sub("", path.read_text()))
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def test_links_and_anchors_exist():
    broken = []
    for page, text in PAGES.items():
        for link in re.findall(r"\]\(([^):\s]+)\)", FENCE.sub("", text)):
            file, _, anchor = link.partition("#")
            target = (ROOT / page).parent / file if file else ROOT / page
            if not target.exists() or (anchor and anchor not in anchors(target)):
                broken.append(f"{page}: {link}")
    assert not broken, "\n".join(broken)


def test_make_targets_exist():
    text = "\n".join(PAGES.values())
    named = re.findall(r"`make ([a-z][\w-]*)", text)
    named += [target for _, block in FENCE.findall(text) for target in re.findall(r"(?m)^[ $]*make ([a-z][\w-]*)", block)]
    assert set(named) <= set(re.findall(r"(?m)^([\w-]+):", (ROOT / "Makefile").read_text()))


def test_the_index_lists_every_page():
    pages = [page for page in PAGES if page.startswith("docs/") and not RECORD.fullmatch(page)]
    assert len(pages) > 40
    index = "docs/README.md"
    assert f"({index})" in PAGES["README.md"]
    assert [page for page in pages if page != index and f"({page.removeprefix('docs/')})" not in PAGES[index]] == []


def test_the_index_of_decisions_lists_every_record():
    records = [match[1] for match in map(RECORD.fullmatch, PAGES) if match]
    assert records
    assert [record for record in records if f"]({record})" not in PAGES["docs/internals/decisions/README.md"]] == []


def test_the_program_has_the_messages_that_troubleshooting_quotes():
    source = "".join(path.read_text() for path in ROOT.glob("Sources/**/*.swift"))
    messages = re.findall(r"(?m)^\| `(.+?)`", PAGES["docs/guides/troubleshooting.md"])
    assert messages
    assert [message for message in messages if message not in source] == []


def test_no_page_has_the_markers_of_a_merge_conflict():
    assert [page for page, text in PAGES.items() if re.search(r"(?m)^(<{7}|>{7}) ", text)] == []
