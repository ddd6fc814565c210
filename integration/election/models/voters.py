#!/usr/bin/python3
"""Model of the voters' document: all documents that are ever chosen form one chain.

A document names the voters that decide on its successor. Five nodes agree on it in ballots; any of them may lead one, hear any of
the others and be accepted by any. The search goes through every history of one ballot, then of two, and so on, until the time is
over or MOST_STATES are reached. Ballots come in ascending order only, because a node that answers one accepts nothing lower
afterwards.

--fault plants one of two faults: `one-majority` and `hasty`.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from typing import NamedTuple

from election.models.model_search import Search, Story, command, majority, names, nodes

FAULTS = {
    "one-majority": "a majority of one list decides, and a change may follow a document that was only accepted",
    "hasty": "a change follows a document that may not have been chosen",
}
NODES = range(5)
# Every set of nodes that may answer or accept.
SETS = range(1, 1 << len(NODES))
FIRST = nodes(0, 1, 2)
# About 300 MB. Beyond that, the states reached are still checked, but nothing follows from them.
MOST_STATES = 500_000
# Lists that overlap in much and in little.
LISTS = (FIRST, nodes(0, 1, 3), nodes(0, 3, 4), nodes(2, 3, 4), nodes(0, 1, 2, 3))


class Document(NamedTuple):
    old: int
    new: int

    def quorum(self, present: int) -> bool:
        return majority(self.old, present) and majority(self.new, present)

    def __str__(self) -> str:
        return names(self.new) if self.old == self.new else f"{names(self.old)} to {names(self.new)}"


# A document behind all those that it follows from.
Chain = tuple[Document, ...]


class Accepted(NamedTuple):
    """The last acceptance of one node. Of the ballots only the order counts."""

    ballot: int
    chain: Chain


NOTHING = Accepted(0, ())


class State(NamedTuple):
    accepted: tuple[Accepted, ...]
    # The longest chain that a quorum has accepted.
    chosen: Chain


class Step(NamedTuple):
    """The ballot that led to a state."""

    before: State
    proposed: Chain
    acceptors: int


def changes(document: Document, answered: int) -> Iterator[Document]:
    """The successors that a leader may propose once it knows that `document` is chosen."""
    if document.old != document.new:
        yield Document(document.new, document.new)
        return
    for wanted in LISTS:
        if wanted != document.new and majority(wanted, answered):
            yield Document(document.new, wanted)


def proposals(accepted: tuple[Accepted, ...], fault: str | None) -> set[Chain]:
    """All that the leader of the next ballot may propose, for every set of nodes that may answer it."""
    found: set[Chain] = set()
    for answered in SETS:
        last = max(accepted[node] for node in NODES if answered >> node & 1)
        if last == NOTHING:
            continue
        document = last.chain[-1]
        if fault == "one-majority":
            if majority(document.new, answered):
                found |= {(*last.chain, Document(document.new, wanted)) for wanted in LISTS if wanted != document.new}
        elif document.quorum(answered):
            found.add(last.chain)
            agreeing = nodes(*(node for node in NODES if answered >> node & 1 and accepted[node] == last))
            if document.quorum(agreeing) or fault == "hasty":
                found |= {(*last.chain, change) for change in changes(document, answered)}
    return found


def one_chain(one: Chain, other: Chain) -> bool:
    return all(mine == theirs for mine, theirs in zip(one, other, strict=False))


def after(state: State, proposed: Chain, acceptors: int, fault: str | None) -> State:
    """The state once these nodes have accepted the proposal in the highest ballot so far."""
    newest = Accepted(len(NODES) + 1, proposed)
    accepted = [newest if acceptors >> node & 1 else state.accepted[node] for node in NODES]
    document = proposed[-1]
    decided = majority(document.old, acceptors) if fault == "one-majority" else document.quorum(acceptors)
    chosen = proposed if decided and len(proposed) > len(state.chosen) else state.chosen
    return simplified(accepted, chosen)


def simplified(accepted: list[Accepted], chosen: Chain) -> State:
    """Numbers the ballots anew and drops the documents that all chains begin with: many histories then end in one state."""
    order = {ballot: place for place, ballot in enumerate(sorted({0, *(one.ballot for one in accepted)}))}
    chains = [chosen, *(one.chain for one in accepted if one.chain)]
    shared = 0
    while all(len(chain) > shared + 1 and chain[shared] == chosen[shared] for chain in chains):
        shared += 1
    return State(tuple(Accepted(order[one.ballot], one.chain[shared:]) for one in accepted), chosen[shared:])


def story(steps: dict[State, Step | None], state: State, conflicting: Chain) -> Story:
    """The ballots up to a proposal that contradicts the chosen document."""
    ballots: Story = []
    chosen = state.chosen[-1]
    step = steps[state]
    while step:
        ballots.insert(0, f"{names(step.acceptors)} accept {step.proposed[-1]}")
        step = steps[step.before]
    return [*ballots, f"{chosen} is chosen, and yet all may accept {conflicting[-1]}, which does not follow from it"]


def broken(fault: str | None, search: Search) -> Iterator[Story]:
    """The shortest history with two chosen documents of which neither follows from the other."""
    first = (Document(FIRST, FIRST),)
    start = State(tuple(Accepted(1, first) if FIRST >> node & 1 else NOTHING for node in NODES), first)
    steps: dict[State, Step | None] = {start: None}
    reached = [start]
    while reached:
        newer: list[State] = []
        for state in reached:
            if not search.goes_on():
                return
            search.seen += 1
            possible = proposals(state.accepted, fault)
            for proposed in possible:
                if not one_chain(proposed, state.chosen):
                    yield story(steps, state, proposed)
                    return
            for proposed in possible if len(steps) < MOST_STATES else ():
                for acceptors in SETS:
                    following = after(state, proposed, acceptors, fault)
                    if following not in steps:
                        steps[following] = Step(state, proposed, acceptors)
                        newer.append(following)
        reached = newer


if __name__ == "__main__":
    sys.exit(command("Searches every short history of the voters' document for two that contradict each other.", broken, FAULTS))
