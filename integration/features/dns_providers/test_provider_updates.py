"""`dns.update` through the APIs of Route 53 and Cloudflare, and for many domains. AFLOAT_DOMAINS sets their number."""

import copy
import os
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from lab import wait_until
from lab.dns_hosts import Cloudflare, Record, Route53, serve_zones
from lab.name_servers import KEY_NAME, ROOT_NAME, ask, values
from lab.sites import PARENT, STATIC

WWW, SHOP = f"www.{PARENT}", f"shop.{PARENT}"
DOMAINS = int(os.environ.get("AFLOAT_DOMAINS", "4"))
# A stall of the test machine must not move names.
PATIENT = {"dns": {"dead_after": "5s"}}


def resolves(lab, value, *names, kind="A"):
    for name in names:
        wait_until(lambda name=name: values(ask(lab.client, lab.parent.address, name, kind), kind) == [value], 150, f"{name} {value}", 0.1)


def says(site, *words):
    wait_until(lambda: (text := site.agent.afloat("status").stdout) and all(word in text for word in words), 90, f"status {words}", 0.5)


def updates(site):
    return (site.agent.query("dns") or {}).get("updates") or {}


def settles(site):
    wait_until(lambda: (now := updates(site)) and (now["pending"], now["fault"]) == (0, None), 90, "the end of the updates", 0.3)


def use_knot(lab, zones):
    server = serve_zones(lab, zones)
    lab.settings["dns"] |= {"zone": PARENT, "update": {"server": server.address, "key": "file:tsig.key", "zone": zones}}
    for site in lab.sites:
        site.put("tsig.key", f"hmac-sha256:{KEY_NAME}:{server.secret}")


@pytest.mark.parametrize("kind", [Route53, Cloudflare])
def test_names_fail_over_and_other_records_stay(hosted, kind):
    lab, host = hosted(kind, names={"@": {}, "www": {}, "shop": {"last_resort": STATIC}}, ipv6=True, changes=PATIENT)
    berlin, helsinki, host.page_size = lab.berlin, lab.helsinki, 4
    proxy = {"proxied": True, "comment": "ours"} if kind is Cloudflare else {}
    host.put(Record(PARENT, "MX", [f"10 mail.{PARENT}."]), Record(WWW, "TXT", ['"kept"']), Record(f"mail.{PARENT}", "A", ["192.0.2.25"]))
    others = copy.deepcopy(host.zones[PARENT])
    host.put(Record(WWW, "CNAME", [STATIC]), Record(SHOP, "A", ["192.0.2.1"], 1, proxy))
    helsinki.put("dns.secret", host.file(host.reader_secret))
    lab.start(wait=False)
    resolves(lab, berlin.address, PARENT, WWW, SHOP)
    resolves(lab, berlin.address6, WWW, kind="AAAA")
    says(helsinki, "DEGRADED", host.errors["forbidden"][2])
    wait_until(lambda: f"has deleted CNAME {STATIC}" in berlin.agent.afloat("events").stdout, 10, "a word on the old record", 0.3)
    helsinki.put("dns.secret", host.file(host.secret))
    settles(helsinki)
    settles(berlin)

    # The write takes effect, but its response is lost. A read shows that it needs no repetition.
    before, host.mode = host.writes, "lost"
    berlin.application.stop()
    resolves(lab, helsinki.address, PARENT, WWW, SHOP)
    settles(helsinki)
    assert host.writes == before + 1
    # A late call of the previous writer.
    host.mode = ""
    host.put(Record(WWW, "A", [berlin.address]))
    resolves(lab, helsinki.address, WWW)
    helsinki.application.stop()
    resolves(lab, f"{STATIC}.", SHOP, kind="CNAME")
    assert all(one in host.zones[PARENT] for one in others)
    assert [proxy.items() <= one.more.items() for one in host.find(SHOP)] == [True]
    shown = [berlin.agent.afloat(*command.split()).stdout for command in ("status", "dns --json", "events", "config show")]
    assert not any(host.secret in text for text in [*shown, Path(berlin.agent.log).read_text()])


@pytest.mark.slow
def test_a_database_name_avoids_cloudflares_proxy_and_shows_its_real_ttl(hosted):
    listeners = {"web": None, "db": {"bind": ["*:5432"], "mode": "tcp", "pool": "app"}}
    lab, host = hosted(Cloudflare, names={"db": {"ttl": "30s"}}, changes=PATIENT | {"listeners": listeners})
    host.put(Record(f"*.{PARENT}", "A", ["192.0.2.80"], 1, {"proxied": True}))
    lab.start(wait=False)
    (record,) = wait_until(lambda: host.find(f"db.{PARENT}"), 90, "the record", 0.3)
    assert (record.more["proxied"], record.ttl) == (False, 60)
    wait_until(lambda: [name["ttl_seconds"] for name in (lab.berlin.agent.query("dns") or {}).get("names", [])] == [60], 30, "the TTL", 0.3)


@pytest.mark.parametrize("kind, modes", [(Route53, ["down", "expired"]), (Cloudflare, ["expired", "throttled"])])
@pytest.mark.slow
def test_a_failing_api_is_named_at_both_sites_and_moves_nothing(hosted, kind, modes):
    lab, host = hosted(kind, changes=PATIENT)
    lab.start(wait=False).wait_until_fit()
    resolves(lab, lab.berlin.address, WWW)
    settles(lab.berlin)
    writes, calls, start = host.writes, len(host.calls), time.monotonic()
    for host.mode in modes:
        # Otherwise the standby's next check is up to five minutes away.
        lab.helsinki.reload()
        for site in lab.sites:
            says(site, "DEGRADED", host.errors[host.mode][2] if host.mode in host.errors else "cannot call")
    assert len(host.calls) - calls < 20 + (time.monotonic() - start) / 2
    assert host.writes == writes and lab.berlin.fetch().site == "berlin"
    lab.berlin.application.stop()
    says(lab.helsinki, "CRITICAL")
    host.mode = ""
    resolves(lab, lab.helsinki.address, WWW)
    settles(lab.helsinki)


@pytest.mark.slow
def test_a_weighted_set_stays_and_holds_up_no_other_name(hosted):
    lab, host = hosted(Route53, names={"shop": {}, "www": {}}, changes=PATIENT)
    weighted = [Record(SHOP, "A", [f"192.0.2.{number}"], more={"SetIdentifier": number, "Weight": "5"}) for number in "12"]
    host.put(*weighted)
    lab.start(wait=False)
    resolves(lab, lab.berlin.address, WWW)
    for site in lab.sites:
        says(site, f"{SHOP} has a routing policy")
    assert host.find(SHOP) == weighted


@pytest.mark.parametrize("kind", [None, Route53, Cloudflare])
@pytest.mark.slow
def test_the_names_of_many_domains_move_together(hosted, kind):
    zones = [PARENT, *(f"customer{number}.example" for number in range(1, DOMAINS))]
    names = [*zones, *(f"www.{zone}" for zone in zones), *(f"app{number}.{PARENT}" for number in range(56))]
    lab, host = hosted(kind, zones, names={name: {} for name in names}, changes=PATIENT)
    if not host:
        use_knot(lab, zones)
    lab.start(wait=False).wait_until_fit()
    resolves(lab, lab.berlin.address, *names)
    start, (writes, calls, excess) = time.monotonic(), (host.writes, len(host.calls), host.excess) if host else (0, 0, 0)
    lab.berlin.application.stop()
    resolves(lab, lab.helsinki.address, *names)
    print(f"moved {len(names)} names in {DOMAINS} domains in {time.monotonic() - start:.1f} s")
    if host:
        print(f"moved with {len(host.calls) - calls} calls, and {host.excess - excess} beyond the limit")
        assert host.writes - writes < DOMAINS + 10
    settles(lab.helsinki)
    (resolver,) = lab.resolvers("unbound")
    assert values(resolver.resolve(lab.client, zones[-1])) == [lab.helsinki.address]
    if DOMAINS < 10:
        done = lab.helsinki.agent.afloat("dns", "setup", "--config", lab.helsinki.agent.configuration, "--resolver", resolver.address)
        assert f"{zones[-1]} resolves to {lab.helsinki.address}" in done.stdout, done.stdout + done.stderr


@pytest.mark.parametrize("kind", [None, Route53, Cloudflare])
@pytest.mark.slow
def test_records_that_no_resolver_sees_are_reported(hosted, kind):
    moved, below = "moved.example", f"www.eu.{PARENT}"
    lab, host = hosted(kind, [PARENT, moved], names={name: {"failback": "never"} for name in (WWW, below, moved)}, changes=PATIENT)
    glue = f"ns.{PARENT}. A {lab.parent_host.address}"
    if host:
        host.put(Record(f"eu.{PARENT}", "NS", ["ns.other.example."]))
    else:
        use_knot(lab, [PARENT, moved])
        lab.publish(["eu NS ns.other.example."])
    lab.root.stop()
    lab.root.write(".", [glue, f"{ROOT_NAME} A {lab.root_host.address}", f"{PARENT}. NS ns.{PARENT}.", f"{moved}. NS ns.other.example."])
    lab.root.start()
    lab.resolvers("unbound")
    lab.start(wait=False).wait_until_fit()
    for site in lab.sites:
        says(site, "DEGRADED" if host else "OK", f"eu.{PARENT} is delegated", "delegated to ns.other.example")
    done = lab.berlin.agent.afloat("dns", "move", "--all", "helsinki")
    assert (done.returncode, "2 names not updated" in done.stderr) == ((1, True) if host else (0, False)), done.stdout + done.stderr


@pytest.mark.slow
def test_the_standby_writes_the_record_of_an_active_site_with_a_dead_token(hosted):
    lab, host = hosted(Cloudflare, changes=PATIENT)
    lab.berlin.put("dns.secret", host.file("0" * 40))
    lab.start(wait=False)
    resolves(lab, lab.berlin.address, WWW)
    says(lab.helsinki, "DEGRADED", "site berlin cannot update")
    says(lab.berlin, "DEGRADED", "Authentication error")
    lab.berlin.put("dns.secret", host.file(host.secret))
    wait_until(lambda: lab.helsinki.agent.query("status")["verdict"] == "OK", 30, "the end of the fault", 0.3)


@pytest.mark.slow
def test_a_move_of_many_domains_serves_clients_and_ends_with_the_last_record(hosted):
    zones = [PARENT, *(f"customer{number}.example" for number in range(1, DOMAINS))]
    names = {zone: {"failover": "manual", "failback": None} for zone in zones}
    lab, host = hosted(Route53, zones, nodes={"berlin": 2, "helsinki": 1}, names=names, changes={"dns": {"dead_after": "2s"}})
    lab.resolvers("unbound")
    lab.start(wait=False).wait_until_fit()
    resolves(lab, lab.berlin.address, *zones)
    # This node is the furthest from the writer: it is at the old site, and does not speak for it.
    agent = next(one for one in lab.berlin.agents if one is not lab.berlin.holder())
    with ThreadPoolExecutor() as pool:
        move = pool.submit(agent.afloat, "dns", "move", "--all", "helsinki", timeout=400)
        while not move.done():
            assert [site.fetch(timeout=10).status for site in lab.sites] == [200, 200]
            time.sleep(0.1)
    assert move.result().returncode == 0, move.result().stderr
    assert all(host.find(zone, zone)[0].values == [lab.helsinki.address] for zone in zones)
    assert "record_problems" not in lab.helsinki.agent.query("dns")
