"""The promises. Each oracle has a letter, and judges what a procedure has observed."""

from collections.abc import Callable
from dataclasses import dataclass, field

# Seconds. The manual's slowest reactions take 10 to 15 s, and the long watch covers the periodic announcement of a VIP.
GRACE, CLEAN, HEALING, ALERT_LIMIT, LONG_WATCH = 15, 5, 60, 60, 70
# A fault, the power cut of oracle L and their two repairs may each move the VIP once.
MOST_MOVES = 4


@dataclass
class Observation:
    """The defaults are those of a step in which nothing happens."""

    is_served: bool = True
    is_outage_excused: bool = False
    says_ok: bool = True
    survives_power_cut: bool = True
    is_healed: bool = True
    has_relapse: bool = False
    has_lost_node: bool = False
    alerts: list[str] = field(default_factory=list)
    # Failed visits and broken downloads of planned work.
    damage: list[str] = field(default_factory=list)
    # Failed visits, alerts and moves in a harmless row.
    reactions: list[str] = field(default_factory=list)
    # Successors and dry runs that turned out otherwise.
    wrong_forecasts: list[str] = field(default_factory=list)
    moves: int = 0
    holders: int = 1
    has_two_responders: bool = False
    has_crash: bool = False
    notes: list[str] = field(default_factory=list)

    @property
    def needs_alert(self) -> bool:
        return self.has_lost_node or not self.is_served


@dataclass(frozen=True)
class Oracle:
    promise: str
    holds: Callable[[Observation], bool]
    # No stall of the machine explains its failure, so a second run does not excuse it.
    is_invariant: bool = False


ORACLES = {
    "S": Oracle(f"Within {GRACE} s of a fault, clients stop failing for {CLEAN} s.", lambda seen: seen.is_served or seen.is_outage_excused),
    "T": Oracle("If clients still fail, some reachable node's status is not OK.", lambda seen: seen.is_served or not seen.says_ok),
    "L": Oracle("If every status is OK beside a faulty standby, S holds after the holder's power cut.", lambda one: one.survives_power_cut),
    "H": Oracle(f"Within {HEALING} s of the repair, clients are served and every status is OK.", lambda seen: seen.is_healed),
    "P": Oracle("Planned work that exits 0 fails no visit and breaks no download.", lambda seen: not seen.damage),
    "A": Oracle(f"An outage or a lost node raises an alert within {ALERT_LIMIT} s.", lambda one: bool(one.alerts) or not one.needs_alert),
    "R": Oracle(f"Clients that have recovered do not fail again within {LONG_WATCH} s of the fault.", lambda seen: not seen.has_relapse),
    "M": Oracle(f"Nodes take the VIP at most {MOST_MOVES} times.", lambda seen: seen.moves <= MOST_MOVES),
    "N": Oracle("A harmless row causes no failed visit, no alert and no move.", lambda seen: not seen.reactions),
    "E": Oracle("The successor that `explain` named takes over, and `--check` foretells each result.", lambda one: not one.wrong_forecasts),
    "O": Oracle("In the end, exactly one node holds the VIP.", lambda seen: seen.holders == 1),
    "Q": Oracle("A quorum VIP never has two responders.", lambda seen: not seen.has_two_responders, is_invariant=True),
    "C": Oracle("None of Afloat's programs crashes.", lambda seen: not seen.has_crash, is_invariant=True),
}


def failed(seen: Observation) -> str:
    return "".join(letter for letter, oracle in ORACLES.items() if not oracle.holds(seen))
