"""Plays one cell or history in this process, in a fresh lab. It prints the result as JSON, and its log to standard error."""

import json
import os
import sys
import traceback
from dataclasses import asdict
from pathlib import Path

from judge import cells, oracles
from judge.oracles import Observation
from judge.procedure import Procedure
from judge.rows import Environment
from judge.scene import Scene
from judge.setups import SETUPS
from judge.traits import Trait
from judge.verdicts import Run
from lab import Violation, guest


def _play(scene: Scene, steps: list[str], observations: list[Observation]) -> None:
    """Stops at the first step that fails, whose observation is then the last."""
    scene.has_default_timing = any(cells.row_of(step).has_default_timing for step in steps)
    scene.build_network()
    first = cells.row_of(steps[0])
    assert not isinstance(first, Environment) or first.arrange(scene), "the row had no effect"
    try:
        scene.start()
    except AssertionError as error:
        if isinstance(error, Violation) or not isinstance(first, Environment):
            raise
        observations[-1].reactions.append(str(error))
        return
    for number, step in enumerate(steps, 1):
        observations.append(seen := Observation(notes=[f"step {number}, {step}"] if steps[1:] else []))
        print(f"step {number}: {step}", file=sys.stderr)
        Procedure(scene, seen, Trait.LONG_WATCH in scene.traits and not steps[1:]).run(cells.row_of(step), step.split("/")[2])
        if oracles.failed(seen):
            break


def play(name: str) -> Run:
    scene, observations, is_complete = SETUPS[cells.setup_of(name)](), [Observation()], True
    try:
        with scene.cleanup:
            try:
                _play(scene, cells.steps_of(name), observations)
            finally:
                for log in sorted(Path(scene.lan.directory).glob("*/*.log")):
                    print(f"--- {log.parent.name}/{log.name}\n{log.read_text(errors='replace')}", file=sys.stderr)
    except Exception as error:  # noqa: BLE001  (the result names it)
        traceback.print_exc()
        is_complete = False
        observations[-1].has_crash = isinstance(error, Violation)
        observations[-1].notes.append(repr(error))
    seen = observations[-1]
    # keepalived has neither a status nor alerts.
    letters = "".join(letter for letter in oracles.failed(seen) if Trait.PEER not in scene.traits or letter == "S")
    return Run(letters, "; ".join([*seen.notes, *seen.damage, *seen.reactions]), is_complete)


if __name__ == "__main__":
    if Trait.GUEST in cells.traits_of(sys.argv[1]) and not guest.is_inside():
        sys.exit(guest.run(["python3", "-m", "judge.play", sys.argv[1]], time_limit=guest.TIME_LIMIT * len(cells.steps_of(sys.argv[1]))))
    print(json.dumps(asdict(play(sys.argv[1]))), flush=True)
    # An orderly exit would wait for the clients' timeouts.
    os._exit(0)
