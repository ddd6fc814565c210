#!/usr/bin/python3
"""Faults and routine work from a seed, on a PostgreSQL cluster with a past, under continuous writes.

Clients run on another host and on every member. A deposed primary may answer only its own machine, within the grace period.
After each step no acknowledged write may be gone, the archive must become whole, and the logical consumer must have seen every row
unless Afloat has reported its slot as lost. After some steps the leader loses its power as soon as `afloat status` says OK.
"""

from __future__ import annotations

import argparse
import sys
import time
import traceback

from lab import Lan
from support.postgresql.database_soak import Soak, SoakError
from support.postgresql.database_steps import STEPS


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--steps", type=int, default=200)
    parser.add_argument("--without", nargs="+", default=[], choices=STEPS, metavar="STEP", help=f"leave out some of: {' '.join(STEPS)}")
    parser.add_argument("--replay", nargs="+", choices=[*STEPS, *(f"{name}+cut" for name in STEPS)], metavar="STEP",
                        help="run these steps, as a failure lists them; STEP+cut adds the power cut")
    options = parser.parse_args()
    began = time.monotonic()
    with Lan(nodes=4, clients=2) as lan:
        try:
            soak = Soak(lan, options.seed)
            print(f"seed {options.seed}: the cluster is up after {time.monotonic() - began:.0f} s", flush=True)
            for word in options.replay or ():
                soak.step(word.removesuffix("+cut"), word.endswith("+cut"))
            for _ in range(0 if options.replay else options.steps):
                soak.step(*soak.choose([name for name in STEPS if name not in options.without]))
        except SoakError:
            traceback.print_exc()
            return 1
    print(f"seed {options.seed}: passed in {time.monotonic() - began:.0f} s, with {len(soak.ledger.promised)} rows kept "
          f"and {soak.upkeep.slots_lost} reported losses of the slot")
    return 0


if __name__ == "__main__":
    sys.exit(main())
