"""Turns areas into the jobs of a check, a test run or a proof."""

import ast
import math
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from . import RESULTS, ROOT, costs, unit_build
from .areas import Area
from .jobs import MARKED_LOADS, Cost, Job, Load
from .oracles import PLAINLY_JUDGING, judging_tests

PYTEST = ("/usr/bin/python3", "-m", "pytest", "-q", "--tb=short", "-p", "no:cacheprovider")
SIMULATOR = "afloat-sim"
DEBUG_UNIT_TESTS = ".build/debug/afloatPackageTests.xctest"
MINUTE = 60
# Scripts find `lab` and `support` by this. pytest has the same directories in pytest.ini.
SCRIPT_ENVIRONMENT = {"PYTHONPATH": f"{ROOT}/cluster:{ROOT}/integration"}
# Where the caller turns Python's cache off, each of some hundred jobs would compile the lab again.
BYTECODE_CACHE = {"PYTHONDONTWRITEBYTECODE": ""}
# These unit tests live in real time. They run one at a time, or they would hold up each other's threads for seconds.
TIMED_TARGETS = ("AgentTests", "BalancerTests", "ElectorTests", "GateTests", "KernelTests", "ServicesFeatureTests")
# The cost of a search or a proof. It keeps a core busy, and its time has not been measured.
ONE_CORE = Cost(10 * MINUTE, 10 * MINUTE)
# The quick build simulates this share of an area's seeds.
QUICK_SHARE = 0.1


@dataclass(frozen=True)
class Build:
    """One argument of packaging/compile."""

    name: str
    # The directory of its programs, from the root.
    directory: str

    def job(self) -> Job:
        return Job(self.job_name, self.job_name, ["packaging/compile", self.name], Load.SHARED, 60 * MINUTE, is_test=False,
                   cost=costs.of(self.job_name, Cost(5 * MINUTE, 10 * MINUTE)))

    @property
    def job_name(self) -> str:
        return f"{self.name} build"

    def own(self, name: str) -> str:
        """The name of a job that has another cost and another log on the quick build."""
        return f"quick {name}" if self is QUICK else name

    @property
    def environment(self) -> dict[str, str]:
        """A caller may name other programs for tests of the release build."""
        return {} if self is RELEASE else {"AFLOAT_BIN": str(ROOT / self.directory)}


RELEASE, QUICK, DEBUG = Build("release", ".build/release"), Build("quick", ".build/quick/release"), Build("debug", ".build/debug")


def _preparation(name: str, module: str, function: str, load: Load) -> Job:
    """A test would make the same on demand, but its job would then wait with a share of the machine."""
    command = [PYTEST[0], "-c", f"import {module}; {module}.{function}()"]
    return Job(name, "lab", command, load, 20 * MINUTE, environment=SCRIPT_ENVIRONMENT, is_test=False, cost=costs.of(name))


def machine_preparations(build: Build) -> list[Job]:
    package = _preparation(build.own("package"), "lab.package", "build_package", Load.SHARED)
    return [_preparation("root file system", "lab.machines", "root_layers", Load.BACKGROUND),
            replace(package, needs=[build.job_name], environment=SCRIPT_ENVIRONMENT | build.environment)]


def _once(items: Iterable[str]) -> list[str]:
    return list(dict.fromkeys(items))


def unit_jobs(areas: Sequence[Area], build: Build) -> list[Job]:
    targets = _once(["TidyTests", *(target for area in areas for target in area.unit_targets())])
    jobs, program, needed = [], DEBUG_UNIT_TESTS, build.job_name
    if build is not DEBUG:
        program, needed = str(unit_build.program(ROOT / build.directory)), build.own("unit build")
        # At idle priority, it may last as long as all integration tests together.
        jobs.append(Job(needed, "unit build", [PYTEST[0], "-m", unit_build.__name__, build.directory, *targets], Load.BACKGROUND,
                        120 * MINUTE, [build.job_name], SCRIPT_ENVIRONMENT, is_test=False, cost=costs.of(needed)))
    for name, is_timed, load in ((build.own("unit"), False, Load.BACKGROUND), (build.own("unit-timed"), True, Load.SHARED)):
        if chosen := [target for target in targets if (target in TIMED_TARGETS) == is_timed]:
            report = RESULTS / f"{name}.xml"
            command = [program, "--testing-library", "swift-testing", "--quiet", "--filter", f"^({'|'.join(chosen)})\\.",
                       "--xunit-output", str(report), *(["--no-parallel"] if is_timed else [])]
            jobs.append(Job(name, "unit", command, load, 60 * MINUTE, [needed], report=report, cost=costs.of(name)))
    return jobs


def pytest_job(name: str, arguments: Sequence[str], load: Load, build: Build) -> Job:
    report = RESULTS / f"{name.replace('/', '-')}.xml"
    environment = BYTECODE_CACHE | build.environment
    return Job(name, "integration", [*PYTEST, *arguments, f"--junitxml={report}"], load, 20 * MINUTE, [build.job_name], environment, report,
               cost=costs.of(name))


def repetition(job: Job, test: str, number: int) -> Job:
    """One test of this job again, alone."""
    return replace(pytest_job(f"second try {number}", [test], Load.ALONE, RELEASE), needs=(), environment=job.environment)


def integration_jobs(areas: Sequence[Area], build: Build, marks: str = "", has_promises: bool = True) -> list[Job]:
    """A job for each file, and another for its tests with each mark of MARKED_LOADS.

    `marks` is an expression of pytest that narrows the choice.
    """
    narrowed = f" and {marks}" if marks else ""
    unmarked = " and ".join(f"not {mark}" for mark in MARKED_LOADS)
    on_machines = {file for area in areas if area.machines for file in area.test_files()}
    left_out = [] if has_promises else [f"integration/{test}" for area in areas for test in area.promises]
    jobs = []
    for file in _once(file for area in areas for file in area.test_files()):
        name, text = file.removeprefix("integration/"), (ROOT / file).read_text()
        deselected = [f"--deselect={test}" for test in left_out if test.startswith(f"{file}::")]
        own = [pytest_job(name, ["-m", unmarked + narrowed, *deselected, file], Load.SHARED, build)]
        own += [pytest_job(f"{name} ({mark})", ["-m", mark + narrowed, file], load, build)
                for mark, load in MARKED_LOADS.items() if f"pytest.mark.{mark}" in text]
        needs = [job.name for job in machine_preparations(build)] if file in on_machines else []
        has_oracle = name in PLAINLY_JUDGING or bool(judging_tests(ast.parse(text).body))
        jobs += [replace(job, needs=[*job.needs, *needs], may_be_empty=True, may_be_dropped=not has_oracle) for job in own]
    return jobs


def promise_jobs(areas: Sequence[Area], build: Build) -> list[Job]:
    """A job for the main promises of each area."""
    jobs = []
    for area in (area for area in areas if area.promises):
        job = pytest_job(build.own(area.name), [f"integration/{test}" for test in area.promises], Load.SHARED, build)
        preparations = machine_preparations(build) if area.machines else []
        jobs.append(replace(job, needs=[*job.needs, *(one.name for one in preparations)]))
    return jobs


def simulation_jobs(areas: Sequence[Area], build: Build, seeds: int | None = None) -> list[Job]:
    """The simulator stops at the first seed that breaks an invariant, so a simulation is one test.

    The quick build leaves out the simulations of a single seed, which cannot be shortened.
    """
    jobs = []
    for area in areas:
        for name, arguments in area.simulations.items():
            words, title = arguments.split(), build.own(f"simulation {name}")
            if "--seeds" in words:
                place = words.index("--seeds") + 1
                words[place] = str(seeds or math.ceil(int(words[place]) * (QUICK_SHARE if build is QUICK else 1)))
            elif build is QUICK:
                continue
            limit = 24 * 60 * MINUTE if seeds else 60 * MINUTE
            jobs.append(Job(title, "simulation", [f"{build.directory}/{SIMULATOR}", *words], Load.BACKGROUND, limit, [build.job_name],
                            evidence=r"^seeds +[1-9]", cost=costs.of(title)))
    return jobs


def fuzz_jobs(areas: Sequence[Area], seconds: int) -> list[Job]:
    """A fuzzer counts its CPU time, so it does the same work in the background."""
    jobs = []
    for target in _once(target for area in areas for target in area.fuzzers):
        name, build = f"fuzz {target}", f"fuzz {target} build"
        jobs += [Job(build, "fuzz build", ["fuzz/run", target, "--build"], Load.BACKGROUND, 60 * MINUTE, is_test=False,
                     cost=costs.of(build)),
                 Job(name, "fuzz", ["fuzz/run", target, str(seconds)], Load.BACKGROUND, 2 * seconds + 60 * MINUTE, [build],
                     evidence=r"number_of_executed_units: [1-9]", cost=Cost(seconds, seconds))]
    return jobs


def proof_jobs(areas: Sequence[Area]) -> list[Job]:
    """Simulators run in the background, searches by the clock get a core each, and proofs in the lab get the machine."""
    jobs = []
    for area in areas:
        for name, command in area.proofs.items():
            words = shlex.split(command)
            is_search = words[0] == "fuzz/run" or words[0].startswith("integration/election/models/")
            load = Load.BACKGROUND if words[0] == SIMULATOR else Load.SHARED if is_search else Load.ALONE
            first = f"{RELEASE.directory}/{SIMULATOR}" if words[0] == SIMULATOR else words[0]
            program = [PYTEST[0], first] if first.endswith(".py") else [first]
            jobs.append(Job(f"proof {area.name} {name}", "proof", [*program, *words[1:]], load, 180 * MINUTE, [RELEASE.job_name],
                            SCRIPT_ENVIRONMENT, cost=ONE_CORE))
    return jobs


def with_builds(jobs: Sequence[Job]) -> list[Job]:
    """Adds the builds and preparations that these jobs need."""
    needed = {name for job in jobs for name in job.needs}
    offered = {job.name: job for job in (RELEASE.job(), QUICK.job(), DEBUG.job(), *machine_preparations(RELEASE),
                                         *machine_preparations(QUICK))}
    return [*(job for name, job in offered.items() if name in needed), *jobs]
