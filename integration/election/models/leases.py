#!/usr/bin/python3
"""Model of the leases: never two holders at one time, also while the voters change.

Five nodes ask for one lease, renew it, release it and restart, in whole units of time. Messages are lost, come late and overtake
each other; partitions come and go. Meanwhile nodes lead ballots that replace the voters' document, which travels with the
requests as well. The search plays random histories, each from its seed.

--fault plants one of five faults: `release-frees-all`, `released-counts`, `old-document`, `no-restart-wait` and
`no-settling-wait`.
"""

from __future__ import annotations

import heapq
import random
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from election.models.model_search import Search, Story, command, majority, names, nodes, random_histories

FAULTS = {
    "release-frees-all": "a release frees promises that rest on newer requests too",
    "released-counts": "a node counts answers to requests that it has released",
    "old-document": "voters grant requests that rest on an older document than theirs",
    "no-restart-wait": "a voter that has restarted grants at once",
    "no-settling-wait": "the old voters are dropped while leases may rest on them alone",
}
NODES = range(5)
DURATION = 200
# Most messages arrive soon, some after a short lease.
DELAYS = (0, 0, 1, 1, 2, 3, 12)
LOSS = 0.1
# Ballots whose leaders still go on.
RECENT = 5
# Lists of three overlap least, so they are the most frequent.
LISTS = [members for members in range(1 << len(NODES)) for _ in range((0, 0, 0, 3, 1, 1)[members.bit_count()])]


class Document(NamedTuple):
    ballot: int
    old: int
    new: int

    def quorum(self, present: int) -> bool:
        return majority(self.old, present) and majority(self.new, present)

    def says_the_same(self, other: Document) -> bool:
        return self[1:] == other[1:]

    def __str__(self) -> str:
        return names(self.new) if self.old == self.new else f"{names(self.old)} to {names(self.new)}"


NO_DOCUMENT = Document(-1, 0, 0)


@dataclass(slots=True)
class Node:
    wants: bool
    # On the disk.
    document: Document
    ballot: int = 0
    # As a voter: the promise, the newest request that it rests on, and the requests that each node has released.
    promised_to: int | None = None
    promised_until: int = 0
    newest_request: int = -1
    released: dict[int, int] = field(default_factory=dict)
    silent_until: int = 0
    # As a holder: when it sent the newest request that each voter has granted. Older ones than `counts_after` are void.
    granted: dict[int, int] = field(default_factory=dict)
    counts_after: int = -1

    def holds(self, now: int, lease: int) -> bool:
        if not self.granted:
            return False
        return self.document.quorum(nodes(*[voter for voter, sent in self.granted.items() if sent + lease > now]))


@dataclass(slots=True)
class Ballot:
    """One attempt to bring the voters' document forward."""

    number: int
    leader: int
    wanted: int
    answers: dict[int, Document] = field(default_factory=dict)
    chosen_at: int | None = None
    proposed: bool = False


class History:
    def __init__(self, chance: random.Random, fault: str | None) -> None:
        self.chance = chance
        self.fault = fault
        self.now = 0
        self.lease = chance.choice((8, 16))
        self.promise = self.lease * 5 // 4
        # How many nodes want the lease, and how often they change their minds.
        self.eagerness = chance.choice((0.4, 0.8))
        self.mood_rate = chance.choice((0.1, 0.1, 0.4))
        # From one change of the voters in many leases to several in one.
        self.ballot_rate = chance.choice((0.05, 0.05, 0.2, 0.5))
        first = Document(0, nodes(0, 1, 2), nodes(0, 1, 2))
        self.nodes = [Node(chance.random() < self.eagerness, first if number < 3 else NO_DOCUMENT) for number in NODES]
        self.ballots: list[Ballot] = []
        self.side = 0
        self.messages: list[tuple[int, int, Callable[..., None], int, int, tuple[Any, ...]]] = []
        self.sent = 0
        self.events: list[tuple[int, str, tuple[Any, ...]]] = []

    def play(self) -> Story | None:
        for self.now in range(DURATION):
            self.disturb()
            for number in NODES:
                self.ask_or_release(number)
            if self.chance.random() < self.ballot_rate:
                self.begin_ballot()
            for ballot in self.ballots[-RECENT:]:
                self.propose(ballot)
            self.deliver()
            holders = [number for number in NODES if self.nodes[number].holds(self.now, self.lease)]
            if len(holders) > 1:
                self.note("{} hold the lease", names(nodes(*holders)))
                return [f"{at:4} " + text.format(*values) for at, text, values in self.events]
        return None

    def note(self, text: str, *values: Any) -> None:
        self.events.append((self.now, text, values))

    # The world.

    def disturb(self) -> None:
        chance = self.chance
        if chance.random() < 0.05:
            self.side = chance.choice((0, 0, chance.randrange(1 << len(NODES))))
        if chance.random() < self.mood_rate:
            node = chance.choice(self.nodes)
            node.wants = not node.wants and chance.random() < 2 * self.eagerness
        if chance.random() < 0.01:
            self.restart(chance.choice(NODES))

    def restart(self, number: int) -> None:
        """The memory is lost, the disk is not."""
        self.note("n{} restarts", number + 1)
        before = self.nodes[number]
        silent_until = 0 if self.fault == "no-restart-wait" else self.now + self.promise
        self.nodes[number] = Node(before.wants, before.document, before.ballot, silent_until=silent_until, counts_after=self.now)

    def send(self, sender: int, receiver: int, receive: Callable[..., None], *content: Any) -> None:
        delay = 0
        if sender != receiver:
            if (self.side >> sender ^ self.side >> receiver) & 1 or self.chance.random() < LOSS:
                return
            delay = self.chance.choice(DELAYS)
        self.sent += 1
        heapq.heappush(self.messages, (self.now + delay, self.sent, receive, receiver, sender, content))

    def deliver(self) -> None:
        while self.messages and self.messages[0][0] <= self.now:
            _, _, receive, receiver, sender, content = heapq.heappop(self.messages)
            receive(receiver, sender, *content)

    # Leases.

    def ask_or_release(self, number: int) -> None:
        node = self.nodes[number]
        if node.wants:
            if node.document != NO_DOCUMENT and self.chance.random() < 0.5:
                for voter in NODES:
                    if (node.document.old | node.document.new) >> voter & 1:
                        self.send(number, voter, self.on_request, self.now, node.document)
        elif node.granted:
            self.note("n{} releases", number + 1)
            node.granted = {}
            if self.fault != "released-counts":
                node.counts_after = self.now
            for voter in NODES:
                self.send(number, voter, self.on_release, self.now)

    def on_request(self, number: int, asker: int, sent: int, document: Document) -> None:
        self.on_accept(number, asker, document)
        voter = self.nodes[number]
        if document.ballot < voter.document.ballot and not document.says_the_same(voter.document) and self.fault != "old-document":
            self.send(number, asker, self.on_accept, voter.document)
            return
        bound = voter.promised_to not in (None, asker) and voter.promised_until > self.now
        if bound or voter.document == NO_DOCUMENT or self.now < voter.silent_until or sent <= voter.released.get(asker, -1):
            return
        voter.newest_request = max(sent, voter.newest_request) if voter.promised_to == asker else sent
        voter.promised_to = asker
        voter.promised_until = self.now + self.promise
        self.note("n{} grants what n{} asked at {}", number + 1, asker + 1, sent)
        self.send(number, asker, self.on_grant, sent)

    def on_grant(self, number: int, voter: int, sent: int) -> None:
        node = self.nodes[number]
        if sent > node.counts_after:
            node.granted[voter] = max(sent, node.granted.get(voter, -1))

    def on_release(self, number: int, holder: int, covered: int) -> None:
        voter = self.nodes[number]
        voter.released[holder] = max(covered, voter.released.get(holder, -1))
        if voter.promised_to == holder and (voter.newest_request <= covered or self.fault == "release-frees-all"):
            voter.promised_to = None

    # The voters' document.

    def begin_ballot(self) -> None:
        # Mostly the same node, which then finishes what it began.
        leader = self.ballots[-1].leader if self.ballots and self.chance.random() < 0.8 else self.chance.choice(NODES)
        ballot = Ballot(len(self.ballots) + 1, leader, self.chance.choice(LISTS))
        self.ballots.append(ballot)
        for voter in NODES:
            self.send(ballot.leader, voter, self.on_prepare, ballot)

    def on_prepare(self, number: int, leader: int, ballot: Ballot) -> None:
        voter = self.nodes[number]
        if ballot.number > voter.ballot:
            voter.ballot = ballot.number
            self.send(number, leader, self.on_answer, ballot, voter.document)

    def on_answer(self, _: int, voter: int, ballot: Ballot, document: Document) -> None:
        ballot.answers[voter] = document

    def propose(self, ballot: Ballot) -> None:
        if ballot.proposed or not ballot.answers:
            return
        document = max(ballot.answers.values())
        if document == NO_DOCUMENT or not document.quorum(nodes(*ballot.answers)):
            return
        following = document
        if document.quorum(nodes(*(voter for voter, answer in ballot.answers.items() if answer == document))):
            if document.old != document.new:
                ballot.chosen_at = self.now if ballot.chosen_at is None else ballot.chosen_at
                if self.now < ballot.chosen_at + self.promise and self.fault != "no-settling-wait":
                    return
                following = Document(0, document.new, document.new)
            elif majority(ballot.wanted, nodes(*ballot.answers)):
                following = Document(0, document.new, ballot.wanted)
            else:
                return
        ballot.proposed = True
        for voter in NODES:
            self.send(ballot.leader, voter, self.on_accept, following._replace(ballot=ballot.number))

    def on_accept(self, number: int, _: int, document: Document) -> None:
        voter = self.nodes[number]
        if document.ballot >= voter.ballot and document.ballot > voter.document.ballot:
            if not document.says_the_same(voter.document):
                self.note("n{} accepts the voters {}", number + 1, document)
            voter.ballot = document.ballot
            voter.document = document


def play(chance: random.Random, fault: str | None) -> Story | None:
    return History(chance, fault).play()


def broken(fault: str | None, search: Search) -> Iterator[Story]:
    """Histories that end with two holders."""
    return random_histories(play, fault, search)


if __name__ == "__main__":
    sys.exit(command("Searches random histories of one lease for two holders at one time.", broken, FAULTS))
