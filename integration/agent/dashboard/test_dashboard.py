"""The dashboard of a small cluster. The browser looks at n1, which does not hold the VIP and has no part in most faults."""

import os
import re
import signal
from pathlib import Path

import pytest

from lab import Backend, Cluster, Lan, Traffic, dashboard, local_api, wait_until
from lab.agent import keygen
from lab.zone import ask, succeeded, wait_for_words
from support.browser import DOWN, ENTER, ESCAPE, LAPTOP, PHONE

HOSTILE = '<img src=x onerror="document.title=1"></td>\u202e' + "W" * 120
PROGRAM = """#!/bin/sh
case $1 in
  promote) touch $0.$AFLOAT_NODE ;;
  demote) rm -f $0.$AFLOAT_NODE ;;
  check) [ "$AFLOAT_ROLE" = follower ] || test -e $0.$AFLOAT_NODE ;;
esac
"""


@pytest.fixture(scope="module")
def site():
    with Lan(nodes=3, backends=3) as lan:
        program = Path(lan.directory, "queue")
        program.write_text(PROGRAM)
        program.chmod(0o755)
        hooks = ", ".join(f"{hook}: {program}" for hook in ("check", "promote", "demote"))
        backends = [Backend(host).start() for host in lan.backends]
        broken = Backend(lan.backends[0], name="broken", port=8081).start()
        broken.fall_ill()
        cluster = Cluster(
            lan, backends, heartbeat="100ms", vip_options={"prefer": "[n2, n3, n1]"}, cluster={"paths": "report"},
            listener='{bind: ["*:80"], pool: app}',
            listeners=['  shop: {bind: ["*:81"], pool: shop}', '  till: {bind: ["*:82"], pool: till}'],
            pools=[f"  shop: {{servers: {{b2: {backends[1].address}}}, check: tcp}}",
                   f"  till: {{servers: {{broken: {broken.address}}}, check: tcp}}",
                   f"  store: {{balance: one, servers: {{first: {backends[0].address}}}, check: none}}"],
            extra=[dashboard.section(), "services:", f"  queue: {{run: {{{hooks}, demote_timeout: 1s}}, ports: [5672], lease: 1s}}"])
        cluster.token = dashboard.write_token(cluster.agents)
        succeeded(cluster["n1"].afloat("check", cluster["n1"].configuration))
        try:
            cluster.start().wait_for_service(timeout=60)
            cluster.give_time_to_settle()
            cluster["n1"].afloat("move", "web", "n2")
            with Traffic(lan.client, cluster.vip, clients=4, rate=120, cookies=False):
                yield cluster
        finally:
            cluster.stop()


def assert_on_first_screen(page, name, words):
    page.wait_for("#verdict", words)
    bottom = "[...document.querySelectorAll('#verdict > ul li')].find((li) => li.innerText.includes(arguments[0]))"
    for size in (PHONE, LAPTOP):
        page.emulate(size)
        assert page.value(f"{bottom}.getBoundingClientRect().bottom + scrollY", words) < size[1]
    page.screenshot(name)


def begin(page, title):
    page.tab_to(title)
    page.press(ENTER)


def requests_by_step(agent):
    traffic = local_api.get(agent.socket, "traffic", timeout=10) or {"points": []}
    return {point["time"]: point["requests"] for point in traffic["points"] if point["requests"]}


def confirm(page, verb, outcome, ready="Preflight passed"):
    page.wait_for("dialog", ready)
    begin(page, verb)
    page.wait_for("dialog", outcome)
    page.press(ESCAPE)


def test_a_calm_cluster_shows_the_traffic_and_the_takeover_of_another_node(page):
    page.wait_for("h1", "OK")
    page.wait_for(".pool dl", " ms")
    wait_until(lambda: 80 < float(page.text(".pool dd")) < 160, 20, "the client's rate", every=0.5)
    page.wait_for("#pools", "writer first")
    assert "because it is the pool's first choice" in page.text("#pools")
    assert not page.text("#sites") and not page.text("#names")
    page.inspect("calm-light")
    page.inspect("calm-phone-dark", PHONE, "dark")
    page.tab_to("Find an event")
    page.press("took")
    assert re.search(r"n2 took web.*activate [\d.]+ ms", page.text("#timeline"))
    assert all(name.startswith(dashboard.URL) for name in page.value("performance.getEntriesByType('resource').map((one) => one.name)"))


@pytest.mark.slow
def test_the_theme_follows_the_system_until_one_is_chosen(page):
    colour = "getComputedStyle(document.body).backgroundColor"
    page.emulate(scheme="dark")
    dark = page.value(colour)
    page.emulate(scheme="light")
    assert page.value(colour) != dark
    begin(page, "Theme: auto")
    assert page.value(colour) == dark


def test_a_move_by_keyboard_needs_the_token_and_a_preflight(site, page):
    page.wait_for("h1", "OK")
    begin(page, "Move web")
    page.press("wrong" + ENTER)
    page.wait_for("dialog", "This token is wrong")
    page.press(site.token + ENTER)
    page.wait_for("dialog", "Preflight passed")
    page.press(DOWN)
    page.wait_for("dialog .outcome", "n3")
    page.inspect("preflight")
    assert site["n1"].holder() == "n2"
    confirm(page, "Move", "web has moved to n3")
    page.wait_for("#timeline", "n3 took web")
    assert site["n3"].host.has(site.vip) and page.focused() == "Move web"
    assert site.token not in page.value("location.href + document.cookie + JSON.stringify(localStorage) + document.body.outerHTML")


@pytest.mark.slow
def test_servers_and_services_are_taken_out_and_put_back(site, page):
    page.wait_for("#pools", "b3")
    page.click('[aria-label="Change app/b3"]')
    page.press(site.token + ENTER)
    confirm(page, "Change", "set to drain")
    page.wait_for("#pools", "1 drain")
    assert page.focused() == "Change app/b3", "the focus follows its row to the top"
    page.press(ENTER)
    confirm(page, "Change", "set to ready")
    for verb in ("Pause", "Resume"):
        page.wait_for("#services", verb)
        page.click(f'[aria-label="{verb} queue"]')
        confirm(page, verb, "Done")
        wait_until(lambda: ask(site["n1"], "services")[0]["paused"] == (verb == "Pause"), every=0.2)


def test_a_hostile_reason_stays_text_and_a_second_drain_is_refused(site, page):
    page.wait_for("#members", "n2")
    begin(page, "Drain n2")
    page.press(site.token + ENTER)
    page.wait_for("dialog", "Preflight passed")
    page.press("kernel" + ENTER)
    assert ask(site["n1"], "drains") == []
    confirm(page, "Drain", "has begun")
    page.wait_for("#maintenance", "kernel")
    succeeded(site["n1"].afloat("drain", "n2", "--detach", "--reason", HOSTILE))
    page.wait_for("#maintenance", HOSTILE.replace("\u202e", "\ufffd"))
    assert page.value("document.querySelector('main img')") is None
    page.inspect("drain-phone", PHONE)
    begin(page, "Drain n3")
    page.wait_for("dialog", "--force")
    assert page.value("document.querySelector('dialog .primary').disabled")
    page.inspect("refusal-phone-dark", PHONE, "dark")
    page.press(ESCAPE)
    page.click('[aria-label="Undrain n2"]')
    confirm(page, "Undrain", "no longer drained")


def test_the_plots_cover_other_members_and_mark_their_events(site, page):
    wait_until(lambda: requests_by_step(site["n1"]), 40, "n2's requests on n1", every=0.5)
    page.wait_for("#plot-latency figcaption", " ms")
    assert float(page.text("#plot-requests figcaption").split()[1].removesuffix("/s")) > 0
    assert page.text("#plot-refusals figcaption") == "Refusals 0/s" and "lack" not in page.text("#traffic")
    assert page.value("document.querySelectorAll('#plot-errors line').length") > 0
    page.type_into(".marks button", ENTER)
    assert page.value("document.querySelectorAll('.plot rect').length") == 4


def test_a_failed_request_stays_text_and_its_client_is_blocked_and_freed(site, page):
    client, path = site.lan.client, "/<img/src=x>"

    def status(port=81):
        options = ("-s", "-o", "/dev/null", "-m", "3", "-w", "%{http_code}", "--path-as-is")
        return client.run("curl", *options, f"http://{site.vip}:{port}{path}?key=marker-secret", check=False).stdout

    assert status(82) == "500"
    page.wait_for("#errors", path)
    assert page.value("document.querySelector('main img')") is None and "marker-secret" not in page.text("main")
    page.wait_for("#clients", client.address)
    page.type_into(f'[aria-label="Block {client.address}"]', ENTER)
    page.press(site.token + ENTER)
    confirm(page, "Block", "is blocked", ready="Nothing has changed")
    try:
        page.wait_for("#blocks", client.address)
        wait_until(lambda: status() == "000", 20, "the block")
        page.inspect("blocked-phone", PHONE)
        page.type_into(f'[aria-label="Unblock {client.address}"]', ENTER)
        confirm(page, "Unblock", "is lifted", ready="Nothing has changed")
        wait_until(lambda: status() == "200" and not page.text("#blocks"), 20, "the end of the block", every=0.5)
    finally:
        site["n1"].afloat("unblock", client.address)


def test_a_block_that_a_member_does_not_enforce_is_not_shown_as_done(site, page):
    answer = {"network": "203.0.113.7", "until": "2027-01-01T00:00:00.000Z", "failed": ["not in effect on n2: its agent did not respond"]}
    stub = "(real) => (path, options) => (path === 'v1/block' ? Promise.resolve(Response.json(arguments[0])) : real(path, options))"
    page.wait_for("#clients", "Busiest clients")
    page.value(f"void (window.fetch = ({stub})(fetch))", answer)
    page.type_into('[aria-label="Block a client"]', ENTER)
    page.press(site.token + ENTER)
    page.wait_for("dialog", "Fill in the fields")
    page.type_into("dialog input", answer["network"])
    page.wait_for("dialog", "Nothing has changed")
    begin(page, "Block")
    page.wait_for("dialog", answer["failed"][0])
    assert page.text("dialog .mark.bad") == "Not in effect on all members" and "is blocked" not in page.text("dialog")


@pytest.mark.slow
def test_the_hour_outlives_a_member_and_a_restart(site, page):
    holder = site["n1"].holder()
    before = wait_until(lambda: dict(list(requests_by_step(site["n1"]).items())[:-1]), 60, "two steps with traffic", every=1)
    site[holder].stop()
    try:
        page.wait_for("#traffic", f"lack the present traffic of {holder}")
        assert before.items() <= requests_by_step(site["n1"]).items()
        page.inspect("failover")
    finally:
        site[holder].start()
    wait_until(lambda: before.items() <= requests_by_step(site[holder]).items(), 40, "the hour on the restarted member", every=0.5)
    page.wait_for("h1", "OK")


@pytest.mark.slow
def test_a_backend_that_answers_500_is_named_even_if_it_passes_its_checks(site, page):
    site.backends[1].fall_ill()
    with Traffic(site.lan.client, site.vip, port=81, clients=1, rate=20):
        page.wait_for("#verdict", "server shop/b2 answers")
        assert_on_first_screen(page, "fault-500", "server app/b2 is down")
        assert "500" in page.text("#verdict")
        page.inspect("fault-500-dark", scheme="dark")
    site.backends[1].recover()


@pytest.mark.slow
def test_blocked_multicast_is_named(site, page):
    site.lan.drop_multicasts(targets=[site.lan["n3"]])
    assert_on_first_screen(page, "fault-multicast", "multicast is blocked from n1, n2 to n3")
    site.lan.heal()


@pytest.mark.slow
def test_a_one_way_link_is_named(site, page):
    site.lan.cut([site.lan["n2"]], [site.lan["n3"]])
    assert_on_first_screen(page, "fault-one-way", "n3 receives no heartbeats from n2, a one-way link")
    assert "one-way" in page.text("#links tbody tr:nth-child(3) td:nth-of-type(2)")
    for name in ("n2", "n3"):
        wait_for_words(site[name], "n3 receives no heartbeats from n2, a one-way")
        for command in ("status", "members"):
            text = site[name].afloat(command).stdout
            assert "n3 receives no heartbeats from n2" in text and "n2 receives no heartbeats" not in text
    site.lan.heal()


@pytest.mark.slow
def test_a_holder_that_reaches_no_server_is_named_on_every_node(site, page):
    holder = wait_until(lambda: site["n1"].query("vips")[0]["holder"], 10, "a holder")
    words = f"{holder} holds a VIP but reaches no server"
    site.lan.cut([site.lan[holder]], site.lan.backends)
    try:
        for name in {"n1", "n2", "n3"} - {holder}:
            wait_until(lambda name=name: words in site[name].afloat("status").stdout, 40, f"the fault on {name}")
        assert_on_first_screen(page, "fault-holder-cut-off", "no server")
    finally:
        site.lan.heal()
    wait_until(lambda: not re.search("no server|is down", site[holder].afloat("status").stdout), 40, "servers that are up again")


@pytest.mark.slow
def test_a_duplicate_address_is_named_although_its_machine_is_silent(site, page):
    stranger = site.lan["b1"]
    stranger.run("ip", "address", "add", f"{site.vip}/24", "dev", "eth0")
    assert_on_first_screen(page, "fault-duplicate", f"claimed by {stranger.mac()} too (remove the duplicate address")
    stranger.run("ip", "address", "del", f"{site.vip}/24", "dev", "eth0")


@pytest.mark.slow
def test_a_wrong_key_is_named(site, page):
    site["n2"].stop()
    site["n2"].write(site.configuration(), key=keygen())
    site["n2"].start()
    assert_on_first_screen(page, "fault-key", "n2 signs with a different key")
    page.wait_for("#pools", "Traffic statistics from n2 are missing or incomplete")
    page.inspect("fault-key-whole")
    site["n2"].stop()


@pytest.mark.slow
def test_a_frozen_agent_is_not_shown_as_live_and_the_page_recovers(site, page):
    page.wait_for("header", "Live")
    os.kill(site["n1"].pid, signal.SIGSTOP)
    try:
        page.wait_for("h1", "No connection")
        assert "Live" not in page.text("header") and page.value("document.title").startswith("No connection")
        assert page.value("document.querySelector('.actions button:enabled')") is None
        page.inspect("lost")
    finally:
        os.kill(site["n1"].pid, signal.SIGCONT)
    page.wait_for("header", "Live")


@pytest.mark.slow
def test_causes_are_listed_before_their_consequences(site, page):
    site.lan.cut([site.lan["n2"], site.lan["n3"]], [site.lan["n1"]])
    try:
        chain = ("n3 is dead", "no majority of the voters", "service queue")
        for words in chain:
            page.wait_for("#verdict > ul", words)
        text = page.text("#verdict > ul")
        assert sorted(chain, key=text.index) == list(chain), text
    finally:
        site.lan.heal()
