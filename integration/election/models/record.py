#!/usr/bin/python3
"""Model of a service's record: each later leader has every write that clients have seen, whoever tries to lead.

Databases write, copy from a leader and lead; witnesses only vote. The leases, which normally keep all nodes but one from trying,
are left out, and an old leader goes on until its copies are sealed. A candidate seals a majority, reads the record, leads anew or
goes on as before, and writes the record. The search plays random histories, each from its seed, in clusters of several sizes.
A leader's disk may return from a snapshot that is older than the voters' watermarks.

--fault plants one of the faults that --help lists.
"""

from __future__ import annotations

import random
import sys
from collections.abc import Container, Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from election.models.model_search import Search, Story, command, random_histories

FAULTS = {
    "memory": "instead of a record, voters remember the last candidate until they restart",
    "longest-log": "candidates compare the newest reign and the length of their logs, not the registered history",
    "early-gate": "the gate opens before the copies have all that the leader had at its promotion",
    "restored-leader": "the last leader leads again with whatever its disk has, whatever the voters' watermarks say",
    "marks-in-dumps": "a restored dump sets the marks back, so that copies cannot tell how much of the last reign they have",
}
STEPS = 250
LONGEST_LOG = 9


class Size(NamedTuple):
    databases: int
    witnesses: int
    # How many copies acknowledge each write.
    synchronous: int


SIZES = (Size(3, 0, 1), Size(3, 0, 1), Size(3, 0, 1), Size(2, 1, 1), Size(4, 1, 2), Size(5, 0, 2))


class Entry(NamedTuple):
    """A write, or with number 0 the promotion that begins a reign."""

    reign: int
    number: int


Log = tuple[Entry, ...]


class Record(NamedTuple):
    ballot: int
    leader: int
    # The leader's log when its reign began.
    history: Log
    reign: int


@dataclass(slots=True)
class Node:
    record: Record
    log: Log = ()
    # The ballot that sealed it: it refuses lower ones, and copies from that candidate only.
    sealed: int = 0
    # The ballot with which it leads.
    leads: int | None = None
    # For the fault `memory`: the ballot of the last candidate.
    remembered: int | None = 0
    # The newest write that clients had seen when this voter last heard from a leader.
    watermark: Entry | None = None


class Answer(NamedTuple):
    """A node's report once it is sealed."""

    record: Record
    log: Log
    remembered: int | None
    # It leads, by whatever ballot: copies may go on to acknowledge its writes, so its log says little.
    leads: bool
    watermark: Entry | None


@dataclass(slots=True)
class Candidacy:
    candidate: int
    answers: dict[int, Answer] = field(default_factory=dict)
    # Registered by the winner, and the voters that have it on their disks.
    record: Record | None = None
    accepted_by: set[int] = field(default_factory=set)
    # How much of the leader's log each copy has.
    copied: dict[int, int] = field(default_factory=dict)


def shared(one: Log, other: Log) -> int:
    """The length of the beginning that both have."""
    length = 0
    while length < min(len(one), len(other)) and one[length] == other[length]:
        length += 1
    return length


def held(log: Log, record: Record, unmarked: Container[int] = ()) -> int:
    """How much the log has of the registered history and of the reign after it."""
    length = shared(log, record.history)
    if length == len(record.history) and record.reign not in unmarked:
        while length < len(log) and log[length].reign == record.reign:
            length += 1
    return length


def newest(log: Log) -> tuple[int, int]:
    return (log[-1].reign if log else 0, len(log))


class History:
    def __init__(self, chance: random.Random, fault: str | None) -> None:
        self.chance = chance
        self.fault = fault
        self.size = chance.choice(SIZES)
        # How many ballots back a message may belong, 1 being the newest.
        self.lateness = chance.choice(((1, 1, 1, 1, 1, 1, 1, 2), (1, 1, 1, 2, 3)))
        first = Record(0, 0, (), 0)
        self.nodes = [Node(first) for _ in range(self.size.databases + self.size.witnesses)]
        self.nodes[0].leads = 0
        self.candidacies = [Candidacy(0, record=first, accepted_by=set(range(len(self.nodes))))]
        self.registered = 0
        self.written = 0
        self.visible: set[Entry] = set()
        self.lost: set[Entry] = set()
        # Reigns whose mark a dump has removed, and ballots whose candidate has lost power.
        self.unmarked: set[int] = set()
        self.ended: set[int] = set()
        self.events: list[tuple[str, tuple[Any, ...]]] = []

    def play(self) -> Story | None:
        moves = (
            self.stand, *[self.seal] * 4, *[self.decide] * 2, *[self.accept] * 3, self.write, *[self.copy] * 3,
            *[self.restart] * (self.fault == "memory"), *[self.restore_dump] * (self.fault == "marks-in-dumps"),
            *[self.restore_disk] * (self.fault in (None, "restored-leader")),
        )
        for _ in range(STEPS):
            self.chance.choice(moves)()
            if self.lost:
                self.note("lost: {}", sorted(tuple(entry) for entry in self.lost))
                return [text.format(*values) for text, values in self.events]
        return None

    def note(self, text: str, *values: Any) -> None:
        self.events.append((text, values))

    def any_database(self) -> int:
        return self.chance.randrange(self.size.databases)

    def any_ballot(self) -> int:
        """Mostly the newest; others are those whose messages come late."""
        return max(0, len(self.candidacies) - self.chance.choice(self.lateness))

    def has_majority(self, voters: int) -> bool:
        return 2 * voters > len(self.nodes)

    # Candidacies.

    def stand(self) -> None:
        candidate = self.any_database()
        self.note("n{} begins ballot {}", candidate + 1, len(self.candidacies))
        self.candidacies.append(Candidacy(candidate))

    def seal(self) -> None:
        ballot = self.any_ballot()
        number = self.chance.randrange(len(self.nodes))
        node = self.nodes[number]
        if node.sealed < ballot:
            self.note("n{} is sealed by ballot {}", number + 1, ballot)
            answer = Answer(node.record, node.log, node.remembered, node.leads is not None, node.watermark)
            self.candidacies[ballot].answers[number] = answer
            node.sealed = node.remembered = ballot

    def decide(self) -> None:
        """The candidate goes on as before, leads anew or must leave it to another."""
        ballot = self.any_ballot()
        candidacy = self.candidacies[ballot]
        node = self.nodes[candidacy.candidate]
        ready = candidacy.candidate in candidacy.answers and node.sealed == ballot and self.has_majority(len(candidacy.answers))
        if candidacy.record or not ready or ballot in self.ended:
            return
        last = self.last_record(candidacy)
        mine = self.candidacies[node.leads].record if node.leads is not None else None
        if mine and self.still_registered(candidacy, mine, last):
            candidacy.record = mine._replace(ballot=ballot)
            self.note("n{} goes on with its reign {} in ballot {}", candidacy.candidate + 1, mine.reign, ballot)
        elif self.may_lead(candidacy, last):
            candidacy.record = Record(ballot, candidacy.candidate, node.log, ballot)
            node.log = (*node.log, Entry(ballot, 0))
            self.note("n{} begins reign {} after {}", candidacy.candidate + 1, ballot, [tuple(entry) for entry in node.log[:-1]])
        else:
            return
        node.leads = ballot

    def last_record(self, candidacy: Candidacy) -> Record:
        """The record that counts. With the fault `memory` the last candidate that anybody remembers takes its place."""
        if self.fault != "memory":
            return max(answer.record for answer in candidacy.answers.values())
        ballot = max(answer.remembered or 0 for answer in candidacy.answers.values())
        return Record(ballot, self.candidacies[ballot].candidate, (), ballot)

    def still_registered(self, candidacy: Candidacy, mine: Record, last: Record) -> bool:
        """Whether the reign that the candidate's process still leads is the last one."""
        if self.fault == "memory":
            remembered = [answer.remembered for answer in candidacy.answers.values() if answer.remembered is not None]
            return all(self.candidacies[ballot].candidate == candidacy.candidate for ballot in remembered)
        return (last.leader, last.reign) == (mine.leader, mine.reign)

    def may_lead(self, candidacy: Candidacy, last: Record) -> bool:
        """Whether its copy has all that clients have seen: it led last, or no copy among enough of them has more."""
        log = self.nodes[candidacy.candidate].log
        if self.fault != "restored-leader" and any(one.watermark not in (None, *log) for one in candidacy.answers.values()):
            return False
        if last.leader == candidacy.candidate and self.fault != "memory":
            return True
        copies = {number: answer.log for number, answer in candidacy.answers.items()
                  if number < self.size.databases and number != last.leader and not answer.leads}
        if candidacy.candidate not in copies or len(copies) <= self.size.databases - 1 - self.size.synchronous:
            return False
        if self.fault in ("memory", "longest-log"):
            return newest(copies[candidacy.candidate]) == max(map(newest, copies.values()))
        reach = {number: held(log, last, self.unmarked) for number, log in copies.items()}
        return reach[candidacy.candidate] == max(reach.values())

    def accept(self) -> None:
        ballot = self.any_ballot()
        candidacy = self.candidacies[ballot]
        number = self.chance.randrange(len(self.nodes))
        node = self.nodes[number]
        if not candidacy.record or node.sealed > ballot or number in candidacy.accepted_by:
            return
        self.note("n{} has the record of ballot {}", number + 1, ballot)
        node.sealed = ballot
        node.record = candidacy.record
        candidacy.accepted_by.add(number)
        if self.has_majority(len(candidacy.accepted_by)) and ballot > self.registered:
            self.registered = ballot
            leader = self.nodes[candidacy.candidate]
            if leader.leads == ballot:
                self.lost = self.visible - set(leader.log)

    # Databases.

    def write(self) -> None:
        number = self.any_database()
        node = self.nodes[number]
        if node.leads is None or len(node.log) >= LONGEST_LOG:
            return
        record = self.candidacies[node.leads].record
        assert record
        self.written += 1
        node.log = (*node.log, Entry(record.reign, self.written))
        self.note("n{} writes {}", number + 1, tuple(node.log[-1]))

    def copy(self) -> None:
        """One node receives some of a leader's log, in place of all that differs."""
        leader, number = self.any_database(), self.any_database()
        ballot, log, copy = self.nodes[leader].leads, self.nodes[leader].log, self.nodes[number]
        if ballot is None or number == leader or copy.sealed != ballot:
            return
        length = self.chance.randint(shared(copy.log, log), len(log))
        copy.log = log[:length]
        copy.leads = None
        self.candidacies[ballot].copied[number] = length
        self.note("n{} has {} of the {} entries of n{}", number + 1, length, len(log), leader + 1)
        self.answer_clients(leader, ballot)

    def answer_clients(self, leader: int, ballot: int) -> None:
        """Once the gate is open, clients see all that enough copies have, and all that the leader had at its promotion."""
        candidacy = self.candidacies[ballot]
        record, log = candidacy.record, self.nodes[leader].log
        assert record
        chosen = self.has_majority(len(candidacy.accepted_by)) or self.fault == "memory"
        if not chosen or len(candidacy.copied) < self.size.synchronous:
            return
        copied = sorted(candidacy.copied.values())[-self.size.synchronous]
        promotion = Entry(record.reign, 0)
        inherited = log.index(promotion) + 1 if promotion in log else 0
        if copied < inherited and self.fault != "early-gate":
            return
        fresh = set(log[:max(copied, inherited)]) - self.visible
        if not fresh:
            return
        self.note("clients of n{} see {}", leader + 1, sorted(tuple(entry) for entry in fresh))
        self.visible |= fresh
        successor = self.candidacies[self.registered].candidate
        if ballot < self.registered and successor != leader:
            self.lost = fresh - set(self.nodes[successor].log)

    def restore_dump(self) -> None:
        record = self.candidacies[self.registered].record
        assert record
        self.unmarked.add(record.reign)
        self.note("a dump removes the mark of reign {}", record.reign)

    def restore_disk(self) -> None:
        """The leader has led long enough for every voter to have its record and its watermark. Then its disk goes back in time."""
        candidacy = self.candidacies[self.registered]
        node = self.nodes[candidacy.candidate]
        seen = [entry for entry in node.log if entry in self.visible]
        is_settled = len(candidacy.accepted_by) == len(self.nodes) and all(one.sealed == self.registered for one in self.nodes)
        if not seen or node.leads is None or not is_settled:
            return
        for voter in self.nodes:
            voter.watermark = seen[-1]
        node.log, node.leads, node.watermark = node.log[:self.chance.randrange(len(node.log))], None, None
        self.ended |= {ballot for ballot, one in enumerate(self.candidacies) if one.candidate == candidacy.candidate}
        self.note("n{} is restored with {} entries", candidacy.candidate + 1, len(node.log))

    def restart(self) -> None:
        """A voter loses its memory, not its disk."""
        number = self.chance.randrange(len(self.nodes))
        self.nodes[number].remembered = None
        self.note("n{} restarts", number + 1)


def play(chance: random.Random, fault: str | None) -> Story | None:
    return History(chance, fault).play()


def broken(fault: str | None, search: Search) -> Iterator[Story]:
    """Histories that lose a write after clients have seen it."""
    return random_histories(play, fault, search)


if __name__ == "__main__":
    sys.exit(command("Searches random histories of leaders for one that loses a write after clients have seen it.", broken, FAULTS))
