#!/usr/bin/python3
"""PostgreSQL with one leader behind a VIP: time to the next acknowledged write, lost writes and double leaders after each fault.

    bench_postgresql.py [--faults power-cut partition …] [--rounds 5] [--beside patroni …] [--only] [--json FILE]

Three Debian machines with a real systemd run the database; two hosts outside write to it and read from it through the VIP. Each
round has machines of its own, and the systems take turns. `--beside` adds rivals, `--only` leaves Afloat out:

    patroni              Debian's Patroni, etcd and vip-manager with their defaults; replication is asynchronous
    patroni-fastest      with the least times that its documentation allows
    patroni-synchronous  the same with synchronous_mode: a write is acknowledged once two machines have it, as with Afloat

The outage is the longest time without an acknowledged write, for a client that can reach the majority. `return` is the longest such
time while the machine that failed comes back.
"""

from __future__ import annotations

import argparse
import json
import statistics
import sys
import traceback
from collections.abc import Callable
from dataclasses import asdict
from typing import Any

from lab import Lan, sweep
from lab.database import System
from support.postgresql.database_afloat import Afloat
from support.postgresql.database_faults import FAULTS
from support.postgresql.database_patroni import DEFAULTS, FASTEST, SYNCHRONOUS, Patroni
from support.postgresql.database_trial import Outcome, Trials

SYSTEMS: dict[str, Callable[[Any], System]] = {
    "afloat": Afloat,
    "patroni": lambda lan: Patroni(lan, DEFAULTS),
    "patroni-fastest": lambda lan: Patroni(lan, FASTEST),
    "patroni-synchronous": lambda lan: Patroni(lan, SYNCHRONOUS),
}
# Trials of one fault; None where the cluster did not come back by itself.
Seen = dict[str, dict[str, list[Outcome | None]]]


def round_of(name: str, faults: list[str], seen: Seen) -> str:
    """Every fault once. A cluster that does not become whole again is replaced. Returns its version."""
    left = list(faults)
    version = ""
    while left:
        with Lan(nodes=3, clients=2) as lan:
            system = SYSTEMS[name](lan)
            system.start()
            version = system.version()
            trials = Trials(system)
            while left:
                fault = left.pop(0)
                try:
                    outcome = trials.run(fault)
                except Exception:  # noqa: BLE001  (whatever it was, the other faults are tried)
                    print(f"{name}, {fault}:\n{traceback.format_exc()}{system.logs()}", file=sys.stderr, flush=True)
                    seen[name][fault].append(None)
                    break
                seen[name][fault].append(outcome)
                print(f"  {name:20} {FAULTS[fault][0]:42} {describe(outcome)}", flush=True)
    return version


def describe(outcome: Outcome) -> str:
    verdict = outcome.verdict
    faults = [
        (len(verdict.lost), "acknowledged writes lost"), (len(verdict.vanished), "read values vanished"),
        (len(verdict.repeated), "repeated"), (len(verdict.refused_and_there), "refused and there"),
        (verdict.stale_reads, "stale reads"), (verdict.alone, "acknowledged after a cancelled wait"),
    ]
    words = [f"{count} {what}" for count, what in faults if count]
    words += [f"{one} and {other} led together for {seconds:.1f} s" for one, other, seconds in verdict.two_leaders]
    if outcome.held_up:
        words.append(f"the lab itself was held up for {outcome.held_up:.1f} s")
    return (f"{outcome.outage:6.2f} s{' until mended' if outcome.needed_mending else ''}, return {outcome.at_return:.2f} s, "
            f"{'moved' if outcome.moved else 'stayed'}, {verdict.reigns} reigns, {verdict.acknowledged} writes; "
            + ", ".join(["sound" if verdict.sound else "UNSOUND", *words]))


def table(seen: Seen, faults: list[str]) -> None:
    print(f"\n{'':42} {'system':20} rounds  median   worst  return   lost  vanished  stale reads  two leaders")
    for fault in dict.fromkeys(faults):
        for name, outcomes in seen.items():
            found = [outcome for outcome in outcomes[fault] if outcome]
            if not found:
                print(f"{FAULTS[fault][0]:42} {name:20} {len(outcomes[fault]):6}  never whole again")
                continue
            outages = [outcome.outage for outcome in found]
            verdicts = [outcome.verdict for outcome in found]
            notes = []
            if any(outcome.needed_mending for outcome in found):
                notes.append(f"{sum(outcome.needed_mending for outcome in found)} times until mended")
            if any(outcome.held_up > 0.5 for outcome in found):
                notes.append(f"the lab itself was held up for {max(outcome.held_up for outcome in found):.1f} s")
            if len(found) < len(outcomes[fault]):
                notes.append(f"{len(outcomes[fault]) - len(found)} times never whole again")
            print(f"{FAULTS[fault][0]:42} {name:20} {len(found):6} {statistics.median(outages):6.2f}s {max(outages):6.2f}s "
                  f"{max(outcome.at_return for outcome in found):6.2f}s {sum(len(one.lost) for one in verdicts):6} "
                  f"{sum(len(one.vanished) for one in verdicts):9} {sum(one.stale_reads for one in verdicts):12} "
                  f"{sum(bool(one.two_leaders) for one in verdicts):12}  {', '.join(notes)}".rstrip())


def main() -> int:
    """The exit status is 1 if Afloat broke a promise, or did not become whole again."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS))
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--beside", nargs="+", choices=[name for name in SYSTEMS if name != "afloat"], default=[])
    parser.add_argument("--only", action="store_true", help="the systems of --beside alone")
    parser.add_argument("--json")
    options = parser.parse_args()
    sweep()
    names = [*(name for name in SYSTEMS if name == "afloat" and not options.only), *options.beside]
    seen: Seen = {name: {fault: [] for fault in options.faults} for name in names}
    versions = {}
    for number in range(options.rounds):
        print(f"round {number + 1} of {options.rounds}", flush=True)
        for name in names:
            versions[name] = round_of(name, options.faults, seen)
    table(seen, options.faults)
    for name, version in versions.items():
        print(f"{name}: {version}")
    if options.json:
        with open(options.json, "w", encoding="utf-8") as file:
            trials = {name: {fault: [one and asdict(one) for one in found] for fault, found in each.items()} for name, each in seen.items()}
            json.dump({"versions": versions, "trials": trials}, file, indent=1)
    return 0 if all(one and one.verdict.sound for found in seen.get("afloat", {}).values() for one in found) else 1


if __name__ == "__main__":
    sys.exit(main())
