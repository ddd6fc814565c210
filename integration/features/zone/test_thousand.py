"""A full zone: 1,000 servers of a crowd. Outputs and the event log stay short, and clients notice no mass silence."""

import time

import pytest

from lab import wait_until
from lab.crowd import Crowd
from lab.zone import ask, pool, refused, succeeded, wait_for_words

ZONE = {"ipv6": True, "pools": {"app": pool(check=None), "unchecked": pool(check="none")}}

pytestmark = pytest.mark.alone


@pytest.fixture(scope="module", autouse=True)
def crowd(core):
    made = Crowd(core, 1000)
    core.wait_until_serving(made.names)
    return made


def assert_short(agent):
    for command in ("members", "status"):
        text = agent.afloat(command).stdout
        assert "n3" in text and len(text.splitlines()) <= 50 and len(text) < 5000, text


@pytest.mark.slow
def test_lists_are_short_and_pages_hold_every_server_once(zone, crowd):
    assert_short(zone["n1"])
    assert "1000 alive" in zone["n1"].afloat("members").stdout.replace(",", "")
    assert succeeded(zone["n2"].afloat("members", "--all")).count("web-") == 1000
    pages = [zone["n3"].query("members", "--limit", "400")]
    while pages[-1]["next"]:
        pages.append(zone["n3"].query("members", "--limit", "400", "--after", pages[-1]["next"]))
    assert [row["name"] for page in pages for row in page["servers"]] == crowd.names


@pytest.mark.slow
def test_a_full_zone_refuses_another_server(zone):
    assert "limit of 1000" in refused(zone.server().join(zone.invite()))


@pytest.mark.optimized
@pytest.mark.slow
def test_all_fall_silent_and_return_without_a_failed_request_or_a_flood_of_events(zone, crowd):
    holder = zone.wait_for_holder()
    with zone.traffic(80) as checked, zone.traffic(81) as unchecked:
        crowd.vanish()
        wait_for_words(holder, "1000 of 1000 servers are unreachable")
        assert_short(holder)
        # A lone silent server would have left the pool by then.
        time.sleep(2)
        assert set(holder.server_states("unchecked").values()) == {"up"}
        crowd.come_back()
        zone.wait_until_serving(crowd.names)
        assert (checked.stop()["failed"], unchecked.stop()["failed"]) == (0, 0)

    def summarised():
        return {event["kind"] for event in ask(holder, "events?limit=1000") if " more: web-" in event["cause"]}

    wait_until(lambda: summarised() >= {"zone_joined", "zone_silent"}, 10, "summaries", every=0.2)
    kinds = [event["kind"] for event in holder.query("events", "--limit", "1000")]
    assert len(kinds) < 300, {kind: kinds.count(kind) for kind in kinds}
