"""Shared by the models of the quorum rules: sets of nodes, the time of a search, random histories and the command line."""

from __future__ import annotations

import argparse
import random
import time
from collections.abc import Callable, Iterator, Mapping

# The events that led to a broken promise, one a line.
Story = list[str]
# Plays one random history by the rules, or with the named fault; the story if it breaks a promise.
Play = Callable[[random.Random, str | None], Story | None]


class Search:
    """The processor time that a search may take, and how much it has looked at."""

    def __init__(self, seconds: float) -> None:
        self._end = time.process_time() + seconds
        self.seen = 0

    def goes_on(self) -> bool:
        return time.process_time() < self._end


# The broken promises that a model finds until the time is over.
Model = Callable[[str | None, Search], Iterator[Story]]


def nodes(*numbers: int) -> int:
    """A set of nodes, as bits."""
    return sum(1 << number for number in numbers)


def names(members: int) -> str:
    return "{" + " ".join(f"n{number + 1}" for number in range(members.bit_length()) if members >> number & 1) + "}"


def majority(voters: int, present: int) -> bool:
    return 2 * (voters & present).bit_count() > voters.bit_count()


def random_histories(play: Play, fault: str | None, search: Search) -> Iterator[Story]:
    """Plays the histories of the seeds 0, 1, 2 …, so each run finds the same ones."""
    while search.goes_on():
        story = play(random.Random(search.seen), fault)
        search.seen += 1
        if story:
            yield story


def command(about: str, model: Model, faults: Mapping[str, str]) -> int:
    """Runs one model as a program. The exit status is 1 if it finds a broken promise."""
    planted = "\n".join(f"  {name:18} {meaning}" for name, meaning in faults.items())
    parser = argparse.ArgumentParser(
        description=about, epilog=f"faults:\n{planted}", formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=60, help="how long to search (60)")
    parser.add_argument("--fault", choices=faults, metavar="NAME", help="break one rule, to see that the search notices")
    options = parser.parse_args()
    search = Search(options.seconds)
    shortest = min(model(options.fault, search), key=len, default=None)
    if shortest:
        print("\n".join(shortest))
    print(f"{parser.prog}: {search.seen} histories, {'a promise is broken' if shortest else 'no promise is broken'}")
    return 1 if shortest else 0
