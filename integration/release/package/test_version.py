"""The package of a later commit has a higher version, by dpkg's own comparison."""

import os
import re
import shutil
import subprocess
from itertools import pairwise

import pytest

from support import ROOT


def output(*command, **options):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, **options).stdout.strip()


def version(tree):
    return output(tree / "packaging/version", "0.3.0")


def assert_rising(*versions):
    for older, newer in pairwise(versions):
        output("dpkg", "--validate-version", newer)
        assert subprocess.run(["dpkg", "--compare-versions", older, "lt", newer]).returncode == 0, (older, newer)


def commit(tree, second):
    output("git", "add", ".", cwd=tree)
    output("git", "-c", "user.name=Test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false", "commit", "--allow-empty",
           "-m", "step", cwd=tree, env={**os.environ, "GIT_COMMITTER_DATE": f"{1_800_000_000 + second} +0900"})
    return version(tree)


@pytest.fixture
def tree(tmp_path):
    made = tmp_path / "tree"
    (made / "packaging").mkdir(parents=True)
    shutil.copy(ROOT / ".gitattributes", made)
    script = made / "packaging/version"
    # These tests may run in an archive, whose script has its commit filled in.
    script.write_text(re.sub(r"<<< '\d+ \w+'", "<<< '$Format:%ct %H$'", (ROOT / "packaging/version").read_text()))
    script.chmod(0o755)
    output("git", "init", "--quiet", cwd=made)
    return made


def test_versions_rise_also_within_a_second_and_under_a_late_clock(tree):
    assert_rising("0.2.0", *(commit(tree, second) for second in [0, *[1] * 10, -500, 90]), "0.3.0")


def test_shallow_clones_and_archives_sort_among_full_clones(tree, tmp_path):
    before, _ = commit(tree, 0), commit(tree, 1)
    output("git", "clone", "--quiet", "--depth=1", tree.as_uri(), tmp_path / "shallow")
    output("git", "archive", "--prefix=archive/", "-o", tmp_path / "archive.tar", "HEAD", cwd=tree)
    output("tar", "-xf", "archive.tar", cwd=tmp_path)
    assert version(tmp_path / "shallow") == version(tmp_path / "archive")
    assert_rising(before, version(tmp_path / "archive"), commit(tree, 2))


def test_a_tree_without_git_has_the_lowest_version_even_inside_a_checkout(tree):
    first = commit(tree, 0)
    shutil.copytree(tree / "packaging", tree / "copy/packaging")
    assert_rising("0.2.0", version(tree / "copy"), first)


def test_the_changelog_begins_with_the_programs_version_and_a_release_gets_no_further_change():
    (own,) = re.findall(r'version = "(.*)"', (ROOT / "Sources/Model/Control/Software.swift").read_text())
    sections = re.findall(r"^## (\S+) \((.*)\)$", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
    assert sections[0][0] == own and "unreleased" not in [date for _, date in sections[1:]]
    assert_rising(*(name for name, _ in reversed(sections)))
    if sections[0][1] != "unreleased" and (ROOT / ".git").exists():
        git = ["git", "-c", f"safe.directory={ROOT}", "-C", ROOT]
        release = output(*git, "log", "-1", "--format=%H", f"-S## {own} ({sections[0][1]})", "--", "CHANGELOG.md")
        changed = output(*git, "diff", "--name-only", release, "--", "Sources") if release else ""
        assert not changed, f"{own} is released: raise the version in Software.swift, and open its section of the changelog"
