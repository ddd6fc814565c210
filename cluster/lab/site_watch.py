"""Observers of sites: a client that looks for a working address, and a watch for two active sites."""

import bisect
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Self

from .name_servers import Resolver, values
from .site_web import fetch
from .sites import Site, SiteLab

# A name cannot leave a site and return within this many seconds, because each move pauses for about 0.4 s.
SHORTEST_ROUND_TRIP = 0.6
# Unbound drops a question that it has not resolved in 1.9 s, so a client must repeat it. The C library's default would be 5 s.
ASK_AGAIN_AFTER = 1
SAMPLE_EVERY = 0.02
LONGEST_WATCH = 120


@dataclass
class Recovery:
    """`seconds` is None if no page came. `misled` tells that an answer named the dead site before, the last one after `stale` seconds."""

    seconds: float | None
    misled: bool
    site: str | None = None
    stale: float = 0.0


def recover(lab: SiteLab, resolver: Resolver, dead: Site, since: float, *, name: str = "www.example.com", limit: float = 20) -> Recovery:
    """Waits for the moment `since` of the monotonic clock, then asks the resolver until an address gives a page.

    The dead site's address is not tried, so the result leaves out a browser's own patience with it.
    """
    time.sleep(max(0, since - time.monotonic()))
    misled, stale = False, 0.0
    while time.monotonic() < since + limit:
        addresses = values(resolver.resolve(lab.client, name, timeout=ASK_AGAIN_AFTER))
        if dead.address in addresses:
            misled, stale = True, time.monotonic() - since
        elif addresses and (site := fetch(lab.client, addresses[0], name=name, timeout=1).site):
            return Recovery(time.monotonic() - since, misled, site, stale)
        time.sleep(0.05)
    return Recovery(None, misled, None, stale)


@dataclass(frozen=True, order=True)
class Claim:
    """At some moment between `began` and `ended`, the site acted as the active one."""

    began: float
    ended: float
    site: str
    way: str


class ActiveWatch:
    """Samples every site from inside it: its name server, its health path, and the application behind its address."""

    def __init__(self, lab: SiteLab) -> None:
        self.claims: list[Claim] = []
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self._sample, args=(site, way), daemon=True)
                        for site in lab.sites for way in (self._answer, self._health, self._application)]

    @staticmethod
    def _answer(site: Site) -> str | None:
        return site.name if site.says(inside=True, timeout=0.2) == site.name else None

    @staticmethod
    def _health(site: Site) -> str | None:
        return site.name if site.health(inside=True, timeout=0.2) == 200 else None

    @staticmethod
    def _application(site: Site) -> str | None:
        return site.fetch(inside=True, timeout=0.2).site

    def _sample(self, site: Site, way: Callable[[Site], str | None]) -> None:
        deadline = time.monotonic() + LONGEST_WATCH
        while not self.stopping.wait(SAMPLE_EVERY) and (began := time.monotonic()) < deadline:
            if active := way(site):
                self.claims.append(Claim(began, time.monotonic(), active, way.__name__.strip("_")))

    def __enter__(self) -> Self:
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def active(self, since: float = 0) -> set[str]:
        """The sites that acted as the active one in samples begun after `since`."""
        return {claim.site for claim in list(self.claims) if claim.began > since}

    def overlap(self) -> tuple[Claim, Claim, Claim] | None:
        """Proof of two active sites: a claim of one, strictly between two close claims of another. Late samples prove nothing."""
        claims = sorted(self.claims)
        starts = [claim.began for claim in claims]
        for middle in claims:
            first, last = (bisect.bisect(starts, middle.began + span) for span in (-SHORTEST_ROUND_TRIP, SHORTEST_ROUND_TRIP))
            others = [claim for claim in claims[first:last] if claim.site != middle.site]
            for before in (claim for claim in others if claim.ended < middle.began):
                for after in others:
                    if after.site == before.site and after.began > middle.ended and after.ended - before.began < SHORTEST_ROUND_TRIP:
                        return before, middle, after
        return None
