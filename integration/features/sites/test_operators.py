"""`afloat dns`, `afloat dns setup`, alerts, events and metrics."""

import re
import subprocess
import time
from contextlib import closing

import pytest

from lab import wait_until
from lab.name_servers import values
from lab.sites import PARENT, ZONE
from support.alert_receivers import Webhook


def run_setup(lab, *options):
    """Each check gets a new resolver, so that no cache remembers the parent's earlier records."""
    if "--no-check" not in options:
        resolver = lab.resolvers("unbound")[0]
        options = ("--resolver", resolver.address if resolver.port == 53 else f"{resolver.address}:{resolver.port}")
    done = lab.berlin.agent.afloat("dns", "setup", "--config", lab.berlin.agent.configuration, *options)
    return done.returncode, done.stdout + done.stderr


def records_in(text):
    return re.findall(r"(?m)^\s*(\S+\.\s+\d+\s+IN\s+\S+\s+\S+)\s*$", text)


@pytest.mark.slow
def test_setup_prints_records_that_work_and_checks_them(sites):
    lab = sites(names={"www": {"bare": PARENT}})
    lab.berlin.write()
    code, text = run_setup(lab, "--no-check")
    records = records_in(text)
    wanted = [*lab.delegation(), *(f"{PARENT}. A {site.address}" for site in lab.sites)]
    assert code == 0 and sorted(re.sub(r"\s+\d+\s+IN\s+(\S+)\s+", r" \1 ", record) for record in records) == sorted(wanted), text
    lab.start().publish([])
    code, text = run_setup(lab)
    assert code == 1 and records_in(text) == records, text
    lab.publish(records)
    code, text = run_setup(lab)
    assert code == 0, text
    assert values(lab.resolvers("bind")[0].resolve(lab.client, f"www.{PARENT}")) == [lab.berlin.address]


@pytest.mark.slow
def test_setup_names_what_is_wrong(sites):
    lab = sites().start()
    right = lab.delegation()
    mistakes = {
        "198.51.100.21": [record.replace(lab.helsinki.address, "198.51.100.21") for record in right],
        f"ns-helsinki.{ZONE}": [record for record in right if "helsinki" not in record],
        f"www.{PARENT}": [record for record in right if "CNAME" not in record],
        "DS": [*right, f"{ZONE}. DS 12345 13 2 {'ab' * 32}"],
    }
    for word, records in mistakes.items():
        lab.publish(records)
        code, text = run_setup(lab)
        assert code == 1 and any(word in line for line in text.splitlines() if not records_in(line)), text
    lab.publish(right)
    lab.helsinki.agent.stop()
    code, text = run_setup(lab)
    assert code == 1 and any("helsinki" in line for line in text.splitlines() if not records_in(line)), text


@pytest.mark.slow
def test_afloat_dns_gives_the_reason_of_each_answer(sites):
    lab = sites(names={"www": {"failback": "10m", "last_resort": "192.0.2.60"}}).start()
    agent = lab.berlin.agent

    def shown(state, site, *healths):
        def matches():
            (name,) = agent.query("dns")["names"]
            active = next((one["site"] for one in name["candidates"] if one["active"]), None)
            seen = (name["state"], name["site"], active, *(one["health"] for one in name["candidates"]))
            return seen == (state, site, site, *healths) and name

        return wait_until(matches, 10, f"{state} by {site} with {healths}", 0.1)

    name = shown("served", "berlin", "fit", "fit")
    assert (name["full_name"], name["answer"], name["ttl_seconds"], name["forwarded_to"]) == (f"www.{ZONE}", [lab.berlin.address], 5, None)
    whole, done = agent.query("dns"), agent.afloat("dns")
    assert (whole["zone"], whole["site"], whole["when_split"], whole["updates"]) == (ZONE, "berlin", "serve", None)
    assert [(site["name"], site["state"]) for site in whole["sites"]] == [("berlin", "here"), ("helsinki", "heard")]
    assert done.returncode == 0 and all(word in done.stdout for word in ("www", lab.berlin.address, "helsinki", name["reason"]))
    assert agent.query("status")["dns"]["zone"] == ZONE and agent.query("status")["verdict"] == "OK"
    lab.berlin.application.stop()
    name = shown("served", "helsinki", "unfit", "fit")
    assert name["forwarded_to"] == "helsinki" and "app" in name["candidates"][0]["cause"] and "berlin" in name["reason"]
    lab.berlin.application.start()
    name = shown("served", "helsinki", "fit", "fit")
    assert 500_000 < name["candidates"][0]["failback_ms"] <= 600_000
    lab.helsinki.kill()
    shown("served", "berlin", "fit", "silent")
    assert agent.afloat("dns").returncode == 1 and agent.query("status")["verdict"] == "DEGRADED"
    lab.berlin.application.stop()
    assert shown("last_resort", None, "unfit", "silent")["answer"] == ["192.0.2.60"]
    assert agent.query("status")["verdict"] == "CRITICAL"


def metrics(agent):
    text = agent.host.run("curl", "-s", "--unix-socket", agent.socket, "http://localhost/metrics").stdout
    judged = subprocess.run(["promtool", "check", "metrics"], input=text, capture_output=True, text=True, timeout=60)
    assert judged.returncode == 0, judged.stdout + judged.stderr
    return {key: float(value) for key, value in re.findall(r"(?m)^(afloat_(?:site|dns)_.*) (\S+)$", text)}


@pytest.mark.slow
def test_the_survivor_tells_of_the_dead_site_by_alerts_events_and_metrics(sites):
    lab = sites()
    with closing(Webhook(lab.client)) as hook:
        lab.helsinki.changes = {"alerts": [{"webhook": hook.url}]}
        agent = lab.start().helsinki.agent

        def told(kind, status):
            return [subject for one, subject, its in hook.events() if (one, its) == (kind, status)]

        for _ in range(7):
            lab.helsinki.ask("absent")
        wait_until(lambda: [value for key, value in metrics(agent).items() if "nxdomain" in key] == [7], 10, "the count of answers", 0.2)
        before = metrics(agent)
        # A move counts from the first site that the alerts have recorded, and a starting agent needs a moment for that.
        time.sleep(3)
        lab.berlin.kill()
        wait_until(lambda: told("site_down", "firing") and told("site_changed", "moved"), 30, "the alerts")
        (moved,) = [event for message in hook.messages for event in message["events"] if event["kind"] == "site_changed"]
        assert (moved["from"], moved["to"]) == ("berlin", "helsinki") and "www" in moved["subject"]
        assert all("berlin" in subject for subject in told("site_down", "firing"))
        after = metrics(agent)
        assert (1, 0) in [(value, after.get(key)) for key, value in before.items() if key.startswith("afloat_site_") and "berlin" in key]
        lab.helsinki.application.stop()
        wait_until(lambda: any("www" in subject for subject in told("critical", "firing")), 30, "the alert of a name without a site")
        lab.berlin.revive()
        wait_until(lambda: any("berlin" in subject for subject in told("site_down", "resolved")), 30, "the recovery")
    events = agent.afloat("events").stdout
    for words in ("site_lost +berlin", "site_back +berlin", "dns_answer +www", "dns_forwarding"):
        assert re.search(words, events), events
