"""Updates by RFC 2136 against Debian's BIND and Knot."""

import base64
import re
import subprocess
import time
from pathlib import Path

import pytest

from lab import wait_until
from lab.name_servers import KEY_NAME, ask, values
from lab.sites import PARENT, STATIC

WWW = f"www.{PARENT}"
OTHERS = ["mail A 192.0.2.25", "@ MX 10 mail"]


def key_file(form, secret):
    """The key as the server's own tool writes it, or as one line."""
    if form == "line":
        return f"hmac-sha256:{KEY_NAME}:{secret}\n"
    command = ["tsig-keygen", KEY_NAME] if form == "bind" else ["keymgr", "-t", KEY_NAME, "hmac-sha256"]
    return re.sub(r"[A-Za-z0-9+/]{43}=", secret, subprocess.run(command, capture_output=True, text=True, check=True).stdout)


def prepare(sites, kind, records, form=None, **options):
    lab = sites(**options)
    lab.settings["dns"] |= {"zone": PARENT, "update": {"server": lab.parent_host.address, "key": "file:tsig.key"}}
    lab.publish([*OTHERS, *records], kind)
    for site in lab.sites:
        site.put("tsig.key", key_file(form or kind, lab.parent.secret))
    return lab


def held(lab, name=WWW, kinds=("A", "AAAA", "CNAME")):
    return [value for kind in kinds for value in values(ask(lab.client, lab.parent.address, name, kind), kind)]


def wait_for_records(lab, *records, name=WWW):
    wait_until(lambda: held(lab, name) == list(records), 30, f"{records} at the name server", 0.05)


def updates(site):
    return (site.agent.query("dns") or {}).get("updates") or {}


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["bind", "knot"])
def test_the_active_site_writes_each_answer_and_nothing_else(sites, kind):
    old = ["www A 192.0.2.1", "www A 192.0.2.2", "www AAAA 2001:db8::1", 'www TXT "kept"', f"shop CNAME {STATIC}."]
    lab = prepare(sites, kind, old, names={"www": {"last_resort": "192.0.2.60"}, "shop": {"last_resort": STATIC}}, ipv6=True)
    berlin, helsinki, shop = lab.berlin, lab.helsinki, f"shop.{PARENT}"
    lab.start(wait=False).wait_until_fit()
    for name in (WWW, shop):
        wait_for_records(lab, berlin.address, berlin.address6, name=name)
    assert ask(lab.client, lab.parent.address, WWW).answer[0].ttl == 5
    berlin.kill()
    wait_for_records(lab, helsinki.address, helsinki.address6)
    helsinki.application.stop()
    wait_for_records(lab, "192.0.2.60")
    wait_for_records(lab, f"{STATIC}.", name=shop)
    berlin.revive()
    for name in (WWW, shop):
        wait_for_records(lab, berlin.address, berlin.address6, name=name)
    assert held(lab, kinds=["TXT"]) == ['"kept"'] and held(lab, f"mail.{PARENT}") == ["192.0.2.25"]
    assert held(lab, PARENT, ["NS", "MX"]) == [f"ns.{PARENT}.", f"10 mail.{PARENT}."]
    assert updates(helsinki)["sent"] >= 2 and updates(helsinki)["failed"] == 0
    events = helsinki.agent.afloat("events").stdout
    assert "dns_updated" in events and f"has deleted AAAA {helsinki.address6}" in events


@pytest.mark.parametrize("kind", ["bind", "knot"])
def test_a_wrong_key_is_shown_and_no_secret_is(sites, kind):
    lab = prepare(sites, kind, ["www A 192.0.2.1"], "line")
    wrong = base64.b64encode(bytes(range(32))).decode()
    lab.berlin.put("tsig.key", key_file("line", wrong))
    lab.start(wait=False)
    fault = wait_until(lambda: updates(lab.berlin).get("fault"), 20, "the fault", 0.1)
    assert re.search("key|signature|TSIG", fault), fault
    agent = lab.berlin.agent
    wait_until(lambda: "update" in agent.afloat("status").stdout, 10, "the fault in the status", 0.1)
    shown = {command: agent.afloat(*command.split()).stdout for command in ("status", "dns", "events", "config show")}
    assert "update" in shown["status"] and "dns_update_failed" in shown["events"]
    assert not any(wrong in text for text in [*shown.values(), Path(agent.log).read_text()])
    lab.berlin.put("tsig.key", key_file("line", lab.parent.secret))
    lab.berlin.reload()
    wait_for_records(lab, lab.berlin.address)
    wait_until(lambda: updates(lab.berlin)["fault"] is None, 10, "the end of the fault", 0.1)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["bind", "knot"])
def test_a_wrong_key_at_the_standby_shows_before_the_failover(sites, kind):
    lab = prepare(sites, kind, [], "line")
    lab.helsinki.put("tsig.key", key_file("line", base64.b64encode(bytes(range(32))).decode()))
    lab.start(wait=False)
    wait_for_records(lab, lab.berlin.address)
    agent = lab.helsinki.agent
    wait_until(lambda: updates(lab.helsinki).get("fault") and agent.query("status")["verdict"] == "DEGRADED", 20, "the fault", 0.1)
    assert agent.afloat("dns").returncode == 1
    lab.helsinki.put("tsig.key", key_file("line", lab.parent.secret))
    wait_until(lambda: updates(lab.helsinki)["fault"] is None, 20, "the end of the fault", 0.1)
    wait_for_records(lab, lab.berlin.address)
    assert updates(lab.helsinki)["sent"] == 0


@pytest.mark.slow
def test_an_update_is_repeated_until_the_server_is_back(sites):
    lab = prepare(sites, "knot", [])
    lab.start(wait=False).wait_until_fit()
    wait_for_records(lab, lab.berlin.address)
    lab.parent.stop()
    lab.berlin.application.stop()
    wait_until(lambda: updates(lab.helsinki).get("fault"), 20, "the fault", 0.1)
    lab.parent.start()
    wait_for_records(lab, lab.helsinki.address)


def test_the_record_is_right_again_after_a_cut_in_which_both_sites_wrote(sites):
    lab = prepare(sites, "knot", [])
    lab.start(wait=False).wait_until_fit()
    wait_for_records(lab, lab.berlin.address)
    # Berlin writes first, because helsinki reaches the name server only later.
    before = updates(lab.berlin)["sent"]
    lab.isolate("helsinki")
    wait_until(lambda: updates(lab.berlin)["sent"] > before, 20, "berlin's update", 0.1)
    lab.block([("berlin", "helsinki"), ("helsinki", "berlin")], replace=True)
    wait_for_records(lab, lab.helsinki.address)
    lab.heal()
    wait_for_records(lab, lab.berlin.address)


@pytest.mark.slow
def test_an_unfit_site_behind_a_cut_does_not_keep_clients_from_the_fit_one(sites):
    lab = prepare(sites, "knot", [], names={"www": {}, "shop": {"last_resort": "192.0.2.60"}})
    lab.start(wait=False).wait_until_fit()
    lab.helsinki.application.stop()
    wait_for_records(lab, lab.berlin.address)
    wait_until(lambda: lab.helsinki.health() == 503, 10, "helsinki's failure")
    lab.cut_between("berlin", "helsinki")
    seen, shop, deadline = set(), [], time.monotonic() + 20
    while time.monotonic() < deadline:
        seen.update(held(lab))
        shop += held(lab, f"shop.{PARENT}")
        time.sleep(0.1)
    assert seen == {lab.berlin.address}
    # Helsinki cannot know that berlin lives, so it writes the last resort twice.
    assert shop[-1] == lab.berlin.address and shop.count(lab.berlin.address) > len(shop) / 2
