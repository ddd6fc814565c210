"""The table of areas leaves nothing out, and changed files lead to the right areas."""

import ast
import fnmatch
import subprocess
from dataclasses import replace

import pytest

import run_all
from runner import ROOT, areas, changes, plan, report
from runner.areas import Area, UsageError
from runner.jobs import Load

AREAS = areas.load()
SOURCES = [str(path.relative_to(ROOT)) for path in (ROOT / "Sources").rglob("*")]


def names(found):
    return [area.name for area in found]


def output(*command, cwd=ROOT):
    return subprocess.run(command, cwd=cwd, capture_output=True, text=True, check=True).stdout


@pytest.mark.skipif(not (ROOT / ".git").exists(), reason="only git knows which files belong to the project")
def test_every_file_belongs_to_an_area():
    files = output("git", "-c", f"safe.directory={ROOT}", "ls-files", "-z").split("\0")[:-1]
    assert [file for file in files if (ROOT / file).exists() and not areas.owners(AREAS, file)] == []


def test_the_areas_hold_every_test_and_fuzzer():
    files = {str(path.relative_to(ROOT)) for path in (ROOT / "integration").rglob("test_*.py")}
    long = {f"integration/{file}" for area in AREAS for file in area.long_tests}
    assert {file for area in AREAS for file in area.test_files()} == files - long and long <= files
    proofs = {str(path.relative_to(ROOT)) for path in (ROOT / "integration").rglob("prove_*.py")}
    assert (long | proofs) - {file for area in AREAS for file in area.proof_files()} == set()
    assert {"TidyTests", *(target for area in AREAS for target in area.unit_targets())} == areas.targets("Tests")
    assert {target for area in AREAS for target in area.fuzzers} == set(output("fuzz/run", "--list").split())


def test_only_a_listed_file_is_left_to_its_proof_and_counted(capsys):
    file = "features/apply/test_hidden_removal.py"
    area = Area("a", "", tests=[file], proofs={"longer": f"pytest integration/{file}", "script": "integration/run_all.py"})
    assert area.test_files() == [f"integration/{file}"] and areas.left_to_proofs([area]) == {}
    area = replace(area, long_tests=[file])
    assert area.test_files() == []
    report.print_left_out(areas.left_to_proofs([area]))
    count = (ROOT / "integration" / file).read_text().count("\ndef test_")
    assert capsys.readouterr().out == f"left to `make prove`: {count} tests in 1 file\n"


@pytest.mark.parametrize("words,marks", [
    ("test-all", " and not slow"), ("prove", " and slow"), ("test-all --area fitness", ""), ("integration", ""),
])
def test_only_the_test_of_all_areas_leaves_slow_tests_to_the_proofs(words, marks):
    jobs = run_all.jobs_of(run_all.parse(words.split()), AREAS)
    files = areas.slow_tests(AREAS)
    choice = f"not quiet and not alone{marks}"
    assert files and set(files) <= {word for job in jobs if choice in job.command for word in job.command}


def test_a_marked_test_gets_a_job_of_its_load_and_machines_wait_for_the_package():
    jobs = {job.name: job for job in plan.with_builds(plan.integration_jobs(areas.named(AREAS, "elector zone adopt"), plan.RELEASE))}
    assert jobs["election/elector/test_elector.py (quiet)"].load is Load.QUIET
    assert jobs["features/zone/test_thousand.py (alone)"].load is Load.ALONE
    assert "package" in jobs["features/adoption/test_adopt_systemd.py"].needs
    assert {name for job in jobs.values() for name in job.needs} <= set(jobs)


def jobs_of(words):
    options = run_all.parse(words.split())
    return {job.name: job for job in plan.with_builds(run_all.jobs_of(options, run_all.choose(options, AREAS)))}


def builds_of(words):
    return [job.command[1] for job in jobs_of(words).values() if job.command[0] == "packaging/compile"]


@pytest.mark.parametrize("words,build", [
    ("test", "quick"), ("test --build release", "release"), ("test-all", "release"),
    ("check --area tls", "debug"), ("check --area postgresql,tls", "quick"),
])
def test_a_run_makes_one_build(words, build):
    assert builds_of(words) == [build]


def test_continuous_integration_runs_every_test_once():
    whole, first, rest = jobs_of("test-all"), jobs_of("test --build release"), jobs_of("test-all --without test")
    assert not any(rest[name].is_test for name in set(first) & set(rest))
    assert all(first[name].command == job.command for name, job in whole.items() if name not in rest)
    promised = sorted(word for name, job in first.items() if name not in whole for word in job.command if "::" in word)
    added = sorted(word for name, job in rest.items() for word in job.command if word not in whole[name].command)
    assert promised and added == [f"--deselect={test}" for test in promised]


def test_every_promise_is_a_test_of_its_area_that_may_run_beside_others():
    promises = [(area, *promise.split("::")) for area in AREAS for promise in area.promises]
    assert promises
    for area, file, name in promises:
        assert f"integration/{file}" in area.test_files()
        # pytest deselects by the start of a name.
        (test,) = (node for node in ast.parse((ROOT / "integration" / file).read_text()).body if getattr(node, "name", "").startswith(name))
        assert [mark for mark in map(ast.unparse, test.decorator_list) if not mark.startswith("pytest.mark.parametrize")] == []


def test_the_table_names_nothing_that_is_gone():
    for area in AREAS:
        assert [module for module in area.modules if module not in areas.targets("Sources")] == []
        assert [pattern for pattern in area.paths if pattern.startswith("Sources/") and not fnmatch.filter(SOURCES, pattern)] == []
        assert [entry for entry in area.tests if not (ROOT / "integration" / entry).exists()] == []
    programs = [job.command[1] for job in plan.proof_jobs(AREAS) if job.command[1].endswith(".py")]
    assert programs and all((ROOT / program).exists() for program in programs)


@pytest.mark.parametrize("path,expected", [
    ("Sources/Base/TLS/Tickets.swift", ["tls"]),
    ("Tests/Base/TLSTests/New.swift", ["tls"]),
    ("Sources/Agent/Agent/Supervisor/Supervisor.swift", ["agent"]),
    ("Sources/Features/Sites/SitesFeature/SiteLoop.swift", ["sites"]),
    ("integration/election/heartbeats/test_datagrams.py", ["heartbeats"]),
    ("integration/proxy/balancer/test_balancer_tcp.py", ["balancer"]),
    ("integration/support/proxy/balancer_harness.py", ["balancer", "pools"]),
    ("docs/reference/tls.md", ["docs"]),
    ("notes.txt", []),
])
def test_a_file_leads_to_its_areas(path, expected):
    assert names(areas.owners(AREAS, path)) == expected


def test_a_changed_module_has_its_unit_tests_whatever_the_area():
    changed = ["Sources/Proxy/Balancer/Streams/New.swift", "Sources/C/CCurl/CCurl.c", "README.md"]
    assert areas.unit_tests_of(changed).unit_targets() == ["BalancerTests"]


def test_a_wrong_name_is_refused_with_the_right_ones():
    assert names(areas.named(AREAS, "zone, tls zone")) == ["zone", "tls"]
    for words in ("tls,tsl", ","):
        with pytest.raises(UsageError, match=r"(?s)There is no area '(tsl|,)'.*\btls\b"):
            areas.named(AREAS, words)


def test_changes_count_from_the_fork_and_include_the_working_tree(tmp_path):
    def git(*words):
        output("git", "-c", "user.name=Test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false", *words, cwd=tmp_path)

    def commit(*files):
        for file in files:
            (tmp_path / file).write_text(file)
        git("add", ".")
        git("commit", "-m", "step")

    with pytest.raises(UsageError, match="no git checkout"):
        changes.changed_files(tmp_path, "main")
    git("init", "--initial-branch=main")
    commit("same", "edited", "old name")
    git("branch", "work")
    commit("only on main")
    git("switch", "work")
    commit("committed")
    git("mv", "old name", "new näme")
    (tmp_path / "edited").write_text("other")
    (tmp_path / "untracked").touch()
    assert changes.default_base(tmp_path) == "main"
    assert changes.changed_files(tmp_path, "main") == ["committed", "edited", "new näme", "old name", "untracked"]
    assert "committed" not in changes.changed_files(tmp_path, "HEAD")
    with pytest.raises(UsageError, match="'mian' is no commit"):
        changes.changed_files(tmp_path, "mian")
