"""A job is one command, with its share of the machine. Its outcome is a list of test cases."""

import enum
import re
import xml.etree.ElementTree as ET
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path


class Load(enum.Enum):
    """What a job needs of the machine. Jobs start in this order."""

    # It only computes, at idle priority, so it takes the time that the others leave.
    BACKGROUND = enum.auto()
    # It runs beside others, as far as their costs leave room.
    SHARED = enum.auto()
    # A stall of 30 ms fails it, and a virtual machine stalls most often when all its cores are busy. It needs little CPU.
    QUIET = enum.auto()
    # It needs all processors, or it would disturb other labs.
    ALONE = enum.auto()


# The marks of pytest by which a test asks for more than a share of the machine.
MARKED_LOADS = {"quiet": Load.QUIET, "alone": Load.ALONE}


@dataclass(frozen=True)
class Cost:
    seconds: float
    cpu_seconds: float

    @property
    def cores(self) -> float:
        return self.cpu_seconds / self.seconds


# A job has this cost until it has been measured.
TYPICAL_COST = Cost(60, 20)


@dataclass(frozen=True)
class Job:
    name: str
    stage: str
    command: Sequence[str]
    load: Load
    # Seconds until it is ended, and fails.
    limit: float
    # Names of the jobs that must succeed before it starts.
    needs: Sequence[str] = ()
    environment: Mapping[str, str] = field(default_factory=dict)
    # The JUnit file that it writes. A job without one is a single test, judged by its exit status.
    report: Path | None = None
    # A pattern in its output that shows that it did some work.
    evidence: str = ""
    # A build is no test, and counts only if it fails.
    is_test: bool = True
    # Its choice of tests may be empty.
    may_be_empty: bool = False
    # A run that is out of time skips it. No other job needs it.
    may_be_dropped: bool = False
    # Its output goes to the terminal as well.
    is_shown: bool = False
    cost: Cost = TYPICAL_COST


class Result(enum.Enum):
    PASSED = "passed"
    FAILED = "failed"
    SKIPPED = "skipped"


@dataclass(frozen=True)
class Case:
    name: str
    result: Result
    seconds: float = 0.0
    # pytest can run it again by its name.
    is_repeatable: bool = False
    # One line about a failure.
    cause: str = ""
    # It raised lab.Violation, which no second try makes good.
    is_violation: bool = False


@dataclass
class Outcome:
    job: Job
    cases: list[Case]
    # Monotonic seconds.
    began: float = 0.0
    ended: float = 0.0
    cpu_seconds: float = 0.0

    def having(self, result: Result) -> list[Case]:
        return [case for case in self.cases if case.result is result]


PYTEST_HAS_FAILURES = 1
PYTEST_HAS_NO_TESTS = 5
LONGEST_CAUSE = 200
# The property that conftest.py gives a test case in the JUnit file.
VIOLATION = "violation"


def _cause(element: ET.Element) -> str:
    for child in element:
        if child.tag in ("failure", "error"):
            place = re.search(r"\.py:(\d+):", child.text or "")
            return (f"line {place[1]}: " if place else "") + child.get("message", "").partition("\n")[0][:LONGEST_CAUSE]
    return ""


def _case(element: ET.Element) -> Case:
    kinds = {child.tag for child in element}
    result = Result.FAILED if kinds & {"failure", "error"} else Result.SKIPPED if "skipped" in kinds else Result.PASSED
    owner, name, seconds = element.get("classname", ""), element.get("name", ""), float(element.get("time", 0))
    if owner.startswith("integration."):
        is_violation = element.find(f"properties/property[@name='{VIOLATION}']") is not None
        return Case(f"{owner.replace('.', '/')}.py::{name}", result, seconds, is_repeatable=True, cause=_cause(element),
                    is_violation=is_violation)
    return Case(f"{owner} {name}".strip(), result, seconds)


def cases_of(job: Job, status: int, log: Path) -> list[Case]:
    """The cases of a job that has ended. A job that broke off, or reported nothing, gets a failed case of its own."""
    broken = Case(f"{job.name} (exit status {status})", Result.FAILED)
    if status == 0 and not re.search(job.evidence, log.read_text(errors="replace"), re.MULTILINE):
        return [Case(f"{job.name} (its output lacks '{job.evidence}')", Result.FAILED)]
    if job.report is None:
        return [broken] if status != 0 else [Case(job.name, Result.PASSED)] if job.is_test else []
    try:
        cases = [_case(element) for element in ET.parse(job.report).iter("testcase")]
    except (OSError, ET.ParseError):
        return [Case(f"{job.name} (exit status {status}, no readable report)", Result.FAILED)]
    if not cases:
        is_fine = job.may_be_empty and status in (0, PYTEST_HAS_NO_TESTS)
        return [] if is_fine else [Case(f"{job.name} (exit status {status}, no test ran)", Result.FAILED)]
    is_explained = status == 0 or (status == PYTEST_HAS_FAILURES and any(case.result is Result.FAILED for case in cases))
    return cases if is_explained else [*cases, broken]
