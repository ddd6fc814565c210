#!/usr/bin/python3
"""The demonstration of sites: one is killed, and clients behind Unbound, BIND and Knot Resolver find the other.

Berlin is a cluster of two nodes, and helsinki a lone server. Every line that is printed was measured in this run, and the exit
status is 0 only if all of them held.
"""

import re
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from lab.demo import Story, paint, took
from lab.lan import become_root, sweep
from lab.name_servers import Resolver, values
from lab.site_watch import recover
from lab.site_web import fetch
from lab.sites import PARENT, ZONE, SiteLab

NAME = f"www.{PARENT}"
TTL, FAILBACK, DETECTION = 5, 5, 1
# A resolver picks name servers by chance, and may try the dead one several times. `make bench-dns` has the exact bars.
RESOLVER_RETRIES = 5


class Demo:
    def __init__(self, lab: SiteLab, story: Story) -> None:
        self.lab, self.story = lab, story
        self.resolvers: list[Resolver] = []

    def show(self, text: str) -> None:
        for line in text.rstrip().splitlines():
            self.story.note(f"│ {line}")

    def visit(self, resolver: Resolver) -> str | None:
        """The site whose application answers a client of this resolver."""
        addresses = values(resolver.resolve(self.lab.client, NAME))
        return fetch(self.lab.client, addresses[0]).site if addresses else None

    def come_up(self) -> None:
        lab, story = self.lab, self.story
        story.step("Two sites come up, and the zone is delegated to them")
        began = time.monotonic()
        lab.start()
        story.see(True, f"both name servers answer with berlin, {took(time.monotonic() - began)} after the agents were started")
        agent = lab.berlin.agent
        printed = agent.afloat("dns", "setup", "--config", agent.configuration, "--no-check").stdout
        records = re.findall(r"(?m)^.*\sIN\s.*$", printed)
        self.show("\n".join(records))
        lab.publish([record.strip() for record in records])
        self.resolvers = lab.resolvers()
        done = agent.afloat("dns", "setup", "--config", agent.configuration, "--resolver", self.resolvers[0].address)
        story.see(done.returncode == 0, f"{PARENT} has these lines of `afloat dns setup`, whose check exits with {done.returncode}")
        for resolver in self.resolvers:
            site = self.visit(resolver)
            story.see(site == "berlin", f"a client of {resolver.title} gets http://{NAME}/ from {site}")

    def the_application_fails(self) -> None:
        lab, story = self.lab, self.story
        story.step("The application in berlin stops")
        lab.berlin.application.stop()
        forwarded = story.within(lambda: lab.berlin.fetch().site == "helsinki", 10)
        story.see(forwarded is not None, f"clients that still go to berlin are forwarded to helsinki after {took(forwarded)}")
        moved = story.within(lambda: {site.says() for site in lab.sites} == {"helsinki"}, 10)
        story.see(moved is not None, "both name servers answer with helsinki")
        lab.berlin.application.start()
        back = story.within(lambda: {site.says() for site in lab.sites} == {"berlin"}, 30)
        story.see(back is not None and back >= FAILBACK - 0.1, f"running again, it has the name after {took(back)} (failback: {FAILBACK}s)")

    def the_site_is_killed(self) -> None:
        lab, story = self.lab, self.story
        story.step("Berlin loses its power: every process dies, and packets to it vanish")
        fresh = lab.resolvers()
        for resolver in fresh:
            resolver.resolve(lab.client, f"absent.{ZONE}")
        cached = lab.resolvers()
        story.see(all(self.visit(resolver) == "berlin" for resolver in cached), f"three resolvers have just cached berlin for {TTL} s")
        killed = time.monotonic()
        lab.berlin.kill()
        with ThreadPoolExecutor(len(fresh) + len(cached)) as pool:
            groups: Sequence[tuple[str, list[Resolver], float, float]] = [
                (f"nothing cached, asks {DETECTION} s after the kill", fresh, killed + DETECTION, RESOLVER_RETRIES),
                ("berlin cached, asks from the kill on", cached, killed, DETECTION + TTL + RESOLVER_RETRIES)]
            visits = [(resolver, words, limit, pool.submit(recover, lab, resolver, lab.berlin, since))
                      for words, resolvers, since, limit in groups for resolver in resolvers]
            noticed = story.within(lambda: lab.helsinki.says() == "helsinki", 10)
            story.see(noticed is not None, f"helsinki answers with itself {took(time.monotonic() - killed)} after the kill")
            for resolver, words, limit, visit in visits:
                seen = visit.result()
                story.see(seen.site == "helsinki" and seen.seconds is not None and seen.seconds < limit,
                          f"{resolver.title + ',':15}{words}: a page from {seen.site} after {took(seen.seconds)}")

    def the_survivor_tells(self) -> None:
        self.story.step("afloat dns, typed in helsinki")
        done = self.lab.helsinki.agent.afloat("dns")
        self.show(done.stdout)
        self.story.see(done.returncode == 1 and "unreachable" in done.stdout,
                       f"exit status {done.returncode}, because a site is unreachable")

    def the_site_returns(self) -> None:
        lab, story = self.lab, self.story
        story.step("Berlin has power again")
        lab.berlin.revive()
        back = story.within(lambda: {site.says(timeout=0.5) for site in lab.sites} == {"berlin"}, 40)
        story.see(back is not None, f"both name servers answer with berlin after {took(back)}")
        home = story.within(lambda: all(self.visit(resolver) == "berlin" for resolver in self.resolvers), 20)
        story.see(home is not None, f"clients of all three resolvers are in berlin {took(home)} later")
        story.see(lab.helsinki.agent.afloat("dns").returncode == 0, "afloat dns exits with 0")


def main() -> int:
    become_root()
    sweep()
    story = Story()
    print(paint("1", "Afloat at two sites of network namespaces, with a router, a parent zone and Debian's resolvers between them"))
    with SiteLab({"berlin": 2, "helsinki": 1}, names={"www": {"ttl": f"{TTL}s", "failback": f"{FAILBACK}s"}}) as lab:
        demo = Demo(lab, story)
        try:
            for step in (demo.come_up, demo.the_application_fails, demo.the_site_is_killed, demo.the_survivor_tells, demo.the_site_returns):
                step()
        except (AssertionError, OSError, RuntimeError) as error:
            story.see(False, f"{type(error).__name__}: {error}")
        if story.broken:
            print("\n" + lab.logs())
    print("\n" + paint("1;31" if story.broken else "1;32", f"{story.held} of {story.held + story.broken} observations held"))
    return 1 if story.broken else 0


if __name__ == "__main__":
    sys.exit(main())
