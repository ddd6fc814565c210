#!/usr/bin/python3
"""Crosses set-ups with faults, planned work and harmless events, and judges each cell by what clients and operators see.

The exit status is 1 if a cell fails that integration/judge/failing.txt does not list, and 2 if the request was wrong.
"""

import argparse
import os
import sys
from collections.abc import Mapping, Sequence

from judge import cells, table, verdicts
from judge.hearing import Hearing
from judge.oracles import ORACLES
from judge.traits import Trait
from lab import guest, sweep
from run_all import positive
from runner.areas import UsageError
from support import ROOT, older_builds

RESULTS = ROOT / ".build" / "judge"
MOST_JOBS, MOST_HISTORIES = 32, 1000
MARKS = {**{letter: oracle.promise for letter, oracle in ORACLES.items()}, verdicts.HOLDS: "The cell holds.",
         verdicts.BY_CHANCE: "No oracle failed twice.", verdicts.UNDECIDED: "The lab did not start, or the row could not be carried out."}


def parse(words: Sequence[str]) -> argparse.Namespace:
    legend = "marks; a letter names a broken promise:\n" + "\n".join(f"  {mark}  {meaning}" for mark, meaning in MARKS.items())
    parser = argparse.ArgumentParser(description=__doc__, epilog=legend, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cells", default="", help="patterns such as three, */mtu or all/loss/standby, or a history to replay")
    parser.add_argument("--list", action="store_true", help="print the selected cells or histories, and run nothing")
    parser.add_argument("--resume", action="store_true", help="keep the results of earlier runs")
    parser.add_argument("--jobs", type=positive, default=min(6 * len(os.sched_getaffinity(0)), MOST_JOBS), help="most labs at a time")
    parser.add_argument("--histories", type=positive, default=0, help="run this many histories of the selected cells instead")
    parser.add_argument("--seed", type=positive, default=1, help="the seed of the first history")
    parser.add_argument("--steps", type=positive, default=10, help="the length of each history")
    options = parser.parse_args(words)
    for name, limit in (("jobs", MOST_JOBS), ("histories", MOST_HISTORIES), ("steps", cells.MOST_STEPS)):
        if getattr(options, name) > limit:
            parser.error(f"--{name} is at most {limit}")
    return options


def choose(options: argparse.Namespace, listed: Mapping[str, str]) -> list[str]:
    names = cells.select(options.cells.replace(",", " ").split() or ["*"])
    histories = {seed: cells.history(seed, options.steps, names, listed) for seed in range(options.seed, options.seed + options.histories)}
    for seed, history in {} if options.list else histories.items():
        print(f"seed {seed}: {history}")
    return cells.select(list(histories.values())) or names


def report(runs: Mapping[str, list[verdicts.Run]], listed: Mapping[str, str]) -> int:
    marks = {name: verdicts.mark(own, listed.get(name, "")) for name, own in runs.items()}
    print("", *table.lines(marks), sep="\n")
    for name, letters in verdicts.improvements(marks, listed).items():
        print(f"{name} now holds by {letters}: update {verdicts.LIST.relative_to(ROOT)}")
    failed = verdicts.regressions(marks, listed)
    for name in failed:
        print(f"FAILED {marks[name]}: make judge CELLS={name}", *(f"    {run.seen}" for run in runs[name]), sep="\n")
    print(f"{len(failed)} unlisted failures; the logs are in {RESULTS.relative_to(ROOT)}")
    return 1 if failed else 0


def main(words: Sequence[str]) -> int:
    options = parse(words)
    try:
        listed = verdicts.read_list()
        names = choose(options, listed)
        if os.geteuid() and not options.list:
            raise UsageError("The judge makes network namespaces: run it as root.")
    except UsageError as error:
        print(error, file=sys.stderr)
        return 2
    if options.list:
        print(*names, sep="\n")
        return 0
    if any(Trait.MIXED in cells.traits_of(name) for name in names):
        older_builds.older_programs()
    if any(Trait.GUEST in cells.traits_of(name) for name in names):
        guest.prepare()
        # Unlike a lab on the host, a guest keeps a core busy.
        options.jobs = min(options.jobs, len(os.sched_getaffinity(0)))
    sweep()
    try:
        return report(Hearing(RESULTS, listed, options.resume, avoids_load=True).run(names, options.jobs), listed)
    except KeyboardInterrupt:
        print("The run was interrupted. ARGS=--resume continues it.", file=sys.stderr)
        return 130


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
