"""The balancer proves a broken server by requests of its own, which spare healthy servers and repeat no client's URL."""

import asyncio

import pytest

from lab import wait_until
from proxy.pools import troubled_site
from proxy.pools.troubled_site import SOURCES, Cell, Site

BROKEN = [Cell("502", "backup", 1, 1), Cell("500", "source", 3, 3), Cell("pages", "cookie", 20, 1, has_monitor=True),
          Cell("502", "canary", 1, 1), Cell("hang", "backup", 1, 1, is_patient=False), Cell("hang", "cookie", is_patient=False)]
HEALTHY = [Cell("stranger", "backup", 20, 1), Cell("shared-page", "backup", 3, 3), Cell("long-polls", "cookie", is_patient=False),
           Cell("start-page", "backup", 3, 3)]


def servers(agent):
    return {pool["name"]: pool["servers"][0] for pool in agent.query("pools")}


def test_a_broken_server_stays_out_until_it_works_and_a_healthy_one_stays_in(stage):
    host, sites = stage.lan(nodes=1).nodes[0], list(map(Site, BROKEN + HEALTHY))
    broken, healthy = sites[:len(BROKEN)], sites[len(BROKEN):]

    async def scene():
        async with troubled_site.behind_afloat(host, sites, "eject: 2s") as agent:
            await troubled_site.run_all(sites, 14)
            # Each ejection has outlasted its 2 s, so no visitor meets the broken server again.
            for site in broken:
                assert {(await site.ask("/page", source, seconds=2))[1] for source in SOURCES} == {b"1"}, site.cell
                assert 0 < site.failed < site.total * (0.75 if site.cell.trouble == "hang" else 0.25), site.cell
            assert [(site.failed, site.moved) for site in healthy] == [(0, 0)] * len(healthy)
            found = await asyncio.to_thread(servers, agent)
            assert "until it does as well as its peers" in found["p0"]["last_check"]
            assert found["p4"]["abandoned"] > 0 and found["p8"]["abandoned"] > 0 and found["p0"]["abandoned"] == 0
            heads = [head for site in sites for own in site.controls for head in own]
            assert all("Host: shop.example" in head and "192.0.0.8" in head and "session" not in head for head in heads)
            assert {head.split()[1] for head in heads} == {"/"}
            assert "control request GET /," in found["p0"]["last_check"] and healthy[-1].controls[1]

            broken[0].is_troubled = False
            for _ in range(100):
                if (await broken[0].ask("/page", SOURCES[0]))[1] == b"0":
                    return
                await asyncio.sleep(0.1)
            raise AssertionError("the repaired server has not returned")

    troubled_site.run_on(host, scene())


@pytest.mark.slow
@pytest.mark.parametrize("trouble, remedy", [("sessions", "require_proof: no"), ("other-paths", "path: /cart")])
def test_errors_that_spare_the_start_page_eject_only_with_the_setting_that_the_status_names(stage, trouble, remedy):
    sites, host = [Site(Cell(trouble, "backup", 1, 1, rate=10)) for _ in range(2)], stage.lan(nodes=1).nodes[0]

    async def scene(site, setting):
        async with troubled_site.behind_afloat(host, [site], setting) as agent:
            await site.place_visitors()
            await site.run(4 if setting else 10, calm=0.5)
            assert setting or "passive." + remedy.partition(":")[0] in (await asyncio.to_thread(agent.afloat, "status")).stdout

    for site, setting in zip(sites, ("", remedy), strict=True):
        troubled_site.run_on(host, scene(site, setting))
    assert (sites[0].failed, sites[0].total) == (100, 100) and sites[1].failed < 30


@pytest.mark.slow
def test_cancelled_downloads_are_not_held_against_their_server(stage):
    host, site = stage.lan(nodes=1).nodes[0], Site(Cell("cancelled-downloads", "backup"))

    async def scene():
        async with troubled_site.behind_afloat(host, [site], "require_proof: no") as agent:
            for source in SOURCES[:10]:
                assert (await site.ask("/download", source))[1] == b"0"
            await asyncio.to_thread(wait_until, lambda: servers(agent)["p0"]["failures"] == 10, 30, "the timeouts", every=0.3)
            await asyncio.sleep(1)
            assert (await site.ask("/page", SOURCES[0]))[1] == b"0"

    troubled_site.run_on(host, scene())
