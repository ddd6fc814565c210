"""The dashboard of a zone with 1,000 servers, which needs the token even to look."""

import pytest

from lab import dashboard, invariant
from lab.crowd import Crowd
from lab.zone import Zone, pool
from support.browser import ENTER, PHONE


@pytest.fixture(scope="module")
def site():
    with Zone(nodes=1, ipv6=True, pools={"app": pool(check="none")}, extra=[dashboard.section(view="token")]) as zone:
        zone.token = dashboard.write_token(zone.agents)
        yield zone.start()


@pytest.fixture(scope="module")
def crowd(site):
    made = Crowd(site, 1000)
    site.wait_until_serving(made.names)
    return made


def test_nothing_is_shown_without_the_token(site, page):
    page.wait_for("h1", "Sign in")
    with invariant():
        assert "n1" not in page.text("body")
    page.inspect("sign-in-phone", PHONE)
    page.press(site.token + ENTER)
    page.wait_for("h1", "CRITICAL")
    page.tab_to("Sign out")
    page.press(ENTER)
    page.wait_for("h1", "Sign in")


@pytest.mark.slow
def test_a_thousand_servers_make_a_short_page_with_the_silent_ones_first(site, page, crowd):
    page.wait_for("h1", "Sign in")
    page.press(site.token + ENTER)
    page.wait_for("#pools", "1,000 up")
    crowd.vanish(3)
    with site.traffic(80):
        page.wait_for("#zone", "3 unreachable")
        page.wait_for("#pools", "997 up")
        page.wait_for(".pool dl", " ms")
    assert page.value("document.querySelectorAll('*').length") < 1000
    assert "down" in page.text("#pools tbody tr")
    page.inspect("thousand")
    page.tab_to("Find a server")
    page.press(crowd.names[876])
    assert page.text("#pools tbody").count("web-") == 1 and crowd.names[876] in page.text("#pools tbody")
    page.click('[aria-label="Drain a server"]')
    page.press(crowd.names[876])
    page.wait_for("dialog", f"stops sending new clients to app/{crowd.names[876]}")


@pytest.mark.slow
def test_the_servers_of_the_zone_are_listed_page_by_page(site, page, crowd):
    page.wait_for("h1", "Sign in")
    page.press(site.token + ENTER)
    page.wait_for("#zone", "Page 1 · up to 10 servers per page")
    assert page.text("#zone thead") == "Server State Address Labels Version"
    assert page.value("[...document.querySelectorAll('#zone tbody th')].map((cell) => cell.innerText)") == crowd.names[:10]
    page.tab_to("Next page")
    page.press(ENTER)
    page.wait_for("#zone tbody tr", f"{crowd.names[10]} alive")
    assert page.focused() == "Next page" and page.text('#zone td[data-label="Labels"]') == "app"
    page.inspect("zone-servers")
    page.inspect("zone-servers-phone-dark", PHONE, "dark")
    page.type_into('[aria-label="Name starts with"]', crowd.names[876])
    page.wait_for("#zone tbody tr", crowd.names[876])
    assert page.text("#zone tbody").count("web-") == 1
    assert page.value("document.querySelectorAll('#zone button[aria-disabled]').length") == 2
