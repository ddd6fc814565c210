"""With `when_split: serve`: real resolvers, a killed site, cuts, and the way back."""

import time
from concurrent.futures import ThreadPoolExecutor

import dns.flags
import pytest

from lab import wait_until
from lab.name_servers import RESOLVERS, status, values
from lab.site_watch import ActiveWatch, recover
from lab.sites import STATIC, ZONE, SiteLab

FAILBACK = 3
# Sites that start within this many seconds of each other do not wait for `failback`.
COMMON_START = 30


@pytest.fixture(scope="module")
def standing():
    """One lab for the tests of failback, so that it comes of age while the other tests run."""
    with SiteLab(names={"www": {"failback": f"{FAILBACK}s"}, "eager": {}, "sticky": {"failback": "never"}}) as made:
        made.start().started = time.monotonic()
        yield made


@pytest.fixture
def lab(standing):
    """Every name is at berlin. Only a failure of helsinki brings `sticky` back."""
    def health_of_helsinki():
        return {name["candidates"][1]["health"] for name in (standing.berlin.agent.query("dns") or {}).get("names", [])}

    standing.plug_uplink("berlin")
    standing.heal()
    standing.berlin.start()
    standing.helsinki.application.stop()
    # Otherwise the news of this failure could arrive after the wait for its end.
    wait_until(lambda: health_of_helsinki() == {"unfit"}, 15, "helsinki's failure", 0.05)
    for name in standing.settings["dns"]["names"]:
        standing.wait_for("berlin", name)
    standing.helsinki.application.start()
    standing.wait_until_fit()
    return standing


def fails_over_and_back(lab, fault, repair, linger=0):
    fault()
    for name in ("www", "eager", "sticky"):
        lab.wait_for("helsinki", name, at=[lab.helsinki])
    # With the full TTL, helsinki has taken the name and no longer merely stands in.
    wait_until(lambda: lab.helsinki.ask().answer[0].ttl == 5, 10, "the full TTL", 0.1)
    # Only lookups during the split prove that helsinki was the site that served.
    lingers_until = time.monotonic() + linger
    while time.monotonic() < lingers_until:
        lab.helsinki.ask()
        time.sleep(0.05)
    repaired = time.monotonic()
    repair()
    lab.wait_for("berlin", "eager")
    wait_until(lambda: lab.helsinki.says() == "berlin", 15, "the failback", 0.05)
    assert time.monotonic() - repaired >= FAILBACK
    lab.wait_for("berlin")
    assert [site.says("sticky") for site in lab.sites] == ["helsinki", "helsinki"]


@pytest.mark.slow
def test_names_return_after_the_application_has_failed(lab):
    fails_over_and_back(lab, lab.berlin.application.stop, lab.berlin.application.start)


@pytest.mark.slow
@pytest.mark.parametrize("linger", [0.5, 1.5], ids=["short", "long"])
def test_names_return_after_a_pulled_uplink(lab, linger):
    fails_over_and_back(lab, lambda: lab.pull_uplink("berlin"), lambda: lab.plug_uplink("berlin"), linger)


@pytest.mark.slow
def test_a_relapse_starts_the_wait_for_failback_again(lab):
    for _ in range(2):
        lab.berlin.application.stop()
        lab.wait_for("helsinki", "eager")
        repaired = time.monotonic()
        lab.berlin.application.start()
        lab.wait_for("berlin", "eager")
        time.sleep(FAILBACK / 4)
    wait_until(lambda: lab.helsinki.says() == "berlin", 15, "the failback", 0.05)
    assert time.monotonic() - repaired >= FAILBACK


@pytest.mark.slow
def test_real_resolvers_resolve_the_zone(sites):
    lab = sites(names={"www": {}, "api.eu": {"prefer": ["helsinki", "berlin"]}, "@": {}}, ipv6=True).start()
    for resolver in lab.resolvers():
        for name, kind, result, records in [
                ("www.example.com", "A", "NOERROR", [lab.berlin.address]), ("www.example.com", "AAAA", "NOERROR", [lab.berlin.address6]),
                (f"eu.{ZONE}", "A", "NOERROR", []), (f"api.eu.{ZONE}", "A", "NOERROR", [lab.helsinki.address]),
                (ZONE, "A", "NOERROR", [lab.berlin.address]), (ZONE, "NS", "NOERROR", [f"ns-berlin.{ZONE}.", f"ns-helsinki.{ZONE}."]),
                (f"www.{ZONE}", "HTTPS", "NOERROR", []), (f"a.b.absent.{ZONE}", "A", "NXDOMAIN", [])]:
            answer = resolver.resolve(lab.client, name, kind)
            assert (status(answer), values(answer, kind)) == (result, records), (resolver.title, name, kind)


def test_clients_behind_real_resolvers_leave_a_killed_site(sites):
    lab = sites(names={"www": {"ttl": "2s"}}).start()
    fresh, cached = lab.resolvers(), lab.resolvers()
    for resolver in fresh:
        assert status(resolver.resolve(lab.client, f"absent.{ZONE}")) == "NXDOMAIN"
    for resolver in cached:
        assert values(resolver.resolve(lab.client, "www.example.com")) == [lab.berlin.address]
    lab.berlin.kill()
    lab.wait_for("helsinki", at=[lab.helsinki], timeout=5)
    with ThreadPoolExecutor(2 * len(RESOLVERS)) as pool:
        seen = list(pool.map(lambda resolver: recover(lab, resolver, lab.berlin, time.monotonic()), fresh + cached))
    assert [one.site for one in seen] == ["helsinki"] * len(seen), seen
    assert not any(one.misled for one in seen[:len(fresh)]), seen


@pytest.mark.parametrize("cut", ["both ways", "from berlin", "from helsinki"])
def test_both_sites_serve_during_a_cut_and_the_better_one_afterwards(sites, cut):
    lab = sites(names={"www": {"failback": "never"}}).start()
    with ActiveWatch(lab) as watch:
        lab.block({"both ways": [("berlin", "helsinki"), ("helsinki", "berlin")], "from berlin": [("berlin", "helsinki")],
                   "from helsinki": [("helsinki", "berlin")]}[cut])
        lab.wait_for("helsinki", at=[lab.helsinki])
        time.sleep(1.5)
    assert [(site.says(), site.fetch().site, site.health()) for site in lab.sites] == [(site.name, site.name, 200) for site in lab.sites]
    # This also proves that the watch of the tests of `majority` can see two active sites.
    assert watch.overlap()
    lab.heal()
    lab.wait_for("berlin")


@pytest.mark.slow
def test_a_stand_in_answer_lasts_one_second(sites):
    lab = sites(changes={"dns": {"dead_after": "4s"}}).start()
    lab.cut_between("berlin", "helsinki")
    answer = wait_until(lambda: values(one := lab.helsinki.ask()) == [lab.helsinki.address] and one, 10, "helsinki's own address")
    assert answer.answer[0].ttl == 1
    lab.heal()
    lab.wait_for("berlin")


@pytest.mark.slow
def test_questions_go_to_tcp_while_a_sign_of_life_is_late(sites):
    lab = sites(changes={"dns": {"dead_after": "4s"}}).start()
    lab.isolate("berlin")
    for _ in range(3):
        answer = lab.helsinki.ask()
        assert answer.flags & dns.flags.TC and not answer.answer
    assert values(lab.helsinki.ask(tcp=True)) == [lab.helsinki.address]


@pytest.mark.slow
def test_the_last_resort_is_the_answer_while_no_site_is_fit(sites):
    names = {"www": {"last_resort": STATIC}, "copy": {"last_resort": ["192.0.2.60", "2001:db8:5::60"]}, "plain": {}}
    lab = sites(names=names).start()
    for site in lab.sites:
        site.application.stop()
    lab.wait_for(f"{STATIC}.")
    lab.wait_for("192.0.2.60", "copy")
    lab.wait_for("berlin", "plain")
    assert values(lab.helsinki.ask("copy", "AAAA"), "AAAA") == ["2001:db8:5::60"]
    # A CNAME stands for every type.
    assert all(values(lab.berlin.ask("www", kind), "CNAME") == [f"{STATIC}."] for kind in ("AAAA", "MX", "CNAME", "ANY"))
    for resolver in lab.resolvers():
        assert values(resolver.resolve(lab.client, "www.example.com")) == [lab.static_address], resolver.title
    lab.helsinki.application.start()
    for name in names:
        lab.wait_for("helsinki", name)


def test_names_return_after_a_site_was_killed(lab):
    time.sleep(max(0, lab.started + COMMON_START + 1 - time.monotonic()))
    fails_over_and_back(lab, lab.berlin.kill, lab.berlin.revive)
