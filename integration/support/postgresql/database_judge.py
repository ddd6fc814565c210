"""The verdict on a database behind a VIP, by what its clients saw: lost writes, two leaders, stale reads, time without service."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, field
from itertools import accumulate, pairwise

from lab import Violation

# Numbers of one client host are below its first number plus this.
RANGE = 10**9


@dataclass(frozen=True)
class Write:
    """An insert that ended. `at` is the server's time of it, by the clock that all hosts of a lab share."""

    number: int
    began: float
    ended: float
    result: str
    node: str = ""
    timeline: int = 0
    at: float = 0.0
    error: str = ""


@dataclass(frozen=True)
class Read:
    """All numbers of one client host above `above`, as `node` answered."""

    numbers: frozenset[int]
    above: int
    node: str
    began: float
    ended: float
    # 0 on a replica.
    timeline: int = 0


@dataclass
class Verdict:
    """What was wrong; every list is empty where all is well."""

    acknowledged: int = 0
    # Acknowledged, or read, and not there at the end.
    lost: list[int] = field(default_factory=list)
    vanished: list[int] = field(default_factory=list)
    repeated: list[int] = field(default_factory=list)
    # Refused with an error, and there.
    refused_and_there: list[int] = field(default_factory=list)
    # Two nodes that accepted writes at one time, and for how many seconds at least.
    two_leaders: list[tuple[str, str, float]] = field(default_factory=list)
    # Reads that lack a write which had been acknowledged before they began.
    stale_reads: int = 0
    # Acknowledged with PostgreSQL's warning that no copy may have it, because something cancelled the wait.
    alone: int = 0
    # Times that a server led, on a timeline of its own each.
    reigns: int = 0

    @property
    def sound(self) -> bool:
        return not (self.lost or self.vanished or self.repeated or self.refused_and_there or self.two_leaders or self.stale_reads)

    def assert_sound(self, after: str = "") -> None:
        """`after` names the fault or the step, for the message."""
        if not self.sound:
            found = {name: f"{len(value)}: {value[:10]}" if isinstance(value, list) else value for name, value in asdict(self).items()}
            raise Violation(f"the clients were wronged{after and f' after {after}'}: {found}")


def two_leaders(writes: Iterable[Write]) -> list[tuple[str, str, float]]:
    """Reigns that overlap. A reign certainly lasted from its first acknowledgement to the server's time of its last write that was
    acknowledged."""
    reigns: dict[tuple[str, int], list[float]] = {}
    for write in writes:
        if write.result in ("acknowledged", "alone"):
            reign = reigns.setdefault((write.node, write.timeline), [write.ended, write.at])
            reign[0] = min(reign[0], write.ended)
            reign[1] = max(reign[1], write.at)
    found = []
    ordered = sorted(reigns.items(), key=lambda item: item[1])
    for place, (one, (_, end)) in enumerate(ordered):
        for other, (start, other_end) in ordered[place + 1:]:
            if start < min(end, other_end) and one[0] != other[0]:
                found.append((f"{one[0]} on timeline {one[1]}", f"{other[0]} on timeline {other[1]}", min(end, other_end) - start))
    return found


def stale_reads(writes: Iterable[Write], reads: Iterable[Read]) -> int:
    """Reads that lack what was acknowledged to the same client host before they began."""
    acknowledged: dict[int, list[Write]] = defaultdict(list)
    for write in writes:
        if write.result == "acknowledged":
            acknowledged[write.number // RANGE].append(write)
    for found in acknowledged.values():
        found.sort(key=lambda write: write.number)
    count = 0
    for read in reads:
        mine = acknowledged[(read.above + 1) // RANGE]
        count += any(write.number > read.above and write.ended < read.began and write.number not in read.numbers
                     for write in _above(mine, read.above))
    return count


def reads_of_deposed(writes: Iterable[Write], reads: Iterable[Read]) -> list[Read]:
    """Reads that a primary answered after a later timeline had acknowledged a write, to any client host."""
    acknowledged = sorted((write.ended, write.timeline) for write in writes if write.result == "acknowledged")
    newest = [0, *accumulate((timeline for _, timeline in acknowledged), max)]
    return [read for read in reads if 0 < read.timeline < newest[bisect_left(acknowledged, (read.began, 0))]]


def longest_overstay(late: Iterable[Read]) -> float:
    """The longest time from a deposed primary's first late read to its last. A frozen machine's time thus begins when it wakes."""
    began: dict[tuple[str, int], list[float]] = defaultdict(list)
    for read in late:
        began[read.node, read.timeline].append(read.began)
    return max((max(times) - min(times) for times in began.values()), default=0.0)


def _above(writes: Sequence[Write], number: int) -> Sequence[Write]:
    low, high = 0, len(writes)
    while low < high:
        middle = (low + high) // 2
        low, high = (middle + 1, high) if writes[middle].number <= number else (low, middle)
    return writes[low:]


def judge(writes: Sequence[Write], reads: Sequence[Read], there: Sequence[int]) -> Verdict:
    """`there`: the numbers in the database at the end."""
    rows = Counter(there)
    acknowledged = [write for write in writes if write.result == "acknowledged"]
    read = {number for one in reads for number in one.numbers}
    return Verdict(
        acknowledged=len(acknowledged),
        lost=sorted(write.number for write in acknowledged if write.number not in rows),
        vanished=sorted(read - set(rows)),
        repeated=sorted(number for number, count in rows.items() if count > 1),
        refused_and_there=sorted(write.number for write in writes if write.result == "refused" and write.number in rows),
        two_leaders=two_leaders(writes),
        stale_reads=stale_reads(writes, reads),
        alone=sum(write.result == "alone" for write in writes),
        reigns=len({(write.node, write.timeline) for write in acknowledged}),
    )


def longest_gap(writes: Iterable[Write], since: float, until: float) -> float:
    """Seconds without an acknowledgement: the longest time between two of them, or an end of the span."""
    moments = sorted(write.ended for write in writes if write.result == "acknowledged" and since < write.ended < until)
    edges = [since, *moments, until]
    return max(after - before for before, after in pairwise(edges))
