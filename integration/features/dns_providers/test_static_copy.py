"""One server with a static copy: Route 53's failover records, as clients of real resolvers see them, and the requests, as moto does."""

import json

import pytest

from lab import wait_until
from lab.dns_hosts import Record, Route53
from lab.name_servers import values
from lab.sites import PARENT
from support.moto_aws import Moto

WWW = f"www.{PARENT}"
NAME = {"last_resort": "d111111abcdef8.cloudfront.net", "ttl": "1s"}


def run(site, url, *arguments, status=0):
    agent = site.agent
    done = agent.afloat("dns", "setup", "--config", agent.configuration, "--credentials", f"{agent.directory}/dns.secret",
                        "--endpoint", url, *arguments)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


def reload_to(site, verdict):
    """A reload brings the next check of the records forward."""
    site.reload()
    wait_until(lambda: site.agent.query("status")["verdict"] == verdict, 30, verdict, 0.3)


@pytest.mark.slow
def test_visitors_get_the_copy_while_the_server_is_dead(hosted):
    lab, host = hosted(Route53, nodes={"berlin": 1}, names={"@": NAME, "www": NAME})
    site = lab.berlin
    site.changes = {"dns": {"update": None, "site": None}}
    before = [Record(PARENT, "A", [site.address]), Record(WWW, "CNAME", [PARENT]), Record(PARENT, "MX", [f"10 mail.{PARENT}."])]
    host.put(*before)
    resolvers = lab.resolvers()
    site.write()
    assert "would send all visitors" in run(site, host.url, "--apply", status=1)
    site.start()
    wait_until(lambda: site.health() == 200, 40, "a healthy site")
    reload_to(site, "DEGRADED")
    assert f"delete {WWW} 300 CNAME {PARENT}" in run(site, host.url, "--apply", "--dry-run")
    host.mode = "garbled"
    assert "not from Route 53" in run(site, host.url, "--apply", status=1)
    assert (host.writes, host.checks) == (0, {})
    host.mode = "lost"
    assert "run the command again" in run(site, host.url, "--apply", status=1)
    host.mode = ""
    text = run(site, host.url, "--apply")
    print(text)
    assert host.polls >= 2, "the check of the interrupted run needs a result too"
    assert len(host.checks) == 2 and all(f"Value={key}" in text for key in host.checks) and "CloudFront" in text
    assert json.loads(run(site, host.url, "--apply", "--json"))["changes"] == []
    reload_to(site, "OK")
    applied = host.zones[PARENT]
    for edit in (Record(WWW, "A", [site.address]), Record(PARENT, "AAAA", ["2001:db8::9"])):
        host.put(edit)
        site.reload()
        words = f"DEGRADED: the {edit.kind} records of {edit.name} are not"
        wait_until(lambda words=words: words in site.agent.afloat("status").stdout, 30, "the edit by hand", 0.3)
        host.store(PARENT, applied)

    def clients_get(address):
        host.run_checks()
        return all(values(resolver.resolve(lab.client, name)) == [address] for resolver in resolvers for name in (PARENT, WWW))

    wait_until(lambda: clients_get(site.address), 40, "the server", 0.5)
    site.application.stop()
    wait_until(lambda: site.health() == 503, 20, "the failure of the health path")
    site.kill()
    wait_until(lambda: clients_get(lab.static_address), 60, "the copy", 0.5)
    site.revive()
    wait_until(lambda: clients_get(site.address), 60, "the server again", 0.5)
    run(site, host.url, "--undo")
    assert sorted(map(str, host.zones[PARENT])) == sorted(map(str, before)) and host.checks == {}
    assert "needs no change" in run(site, host.url, "--undo")

    # A name that leaves the file stays at the server, and does not get its old CNAME back.
    run(site, host.url, "--apply")
    lab.settings["dns"]["names"].pop("www")
    site.reload()
    wait_until(lambda: f"configuration of {WWW} (run" in site.agent.afloat("status").stdout, 30, "the difference", 0.3)
    assert clients_get(site.address) and not host.failing
    run(site, host.url, "--apply")
    assert host.find(WWW) == [Record(WWW, "A", [site.address], 1)] and len(host.checks) == 1
    reload_to(site, "OK")
    site.changes = {"sites": None, "dns": None}
    site.write()
    done = site.agent.afloat("reload")
    assert done.returncode != 0 and "--undo" in done.stdout + done.stderr


def test_a_closed_https_port_sends_visitors_to_the_copy(hosted):
    passthrough = {"bind": ["*:443"], "mode": "tcp", "pool": "app"}
    lab, host = hosted(Route53, nodes={"berlin": 1}, names={"www": NAME})
    site = lab.berlin
    site.changes = {"dns": {"update": None}, "listeners": {"https": passthrough}}
    before = Record(WWW, "A", [site.address], 1)
    host.put(before)
    site.start()
    wait_until(lambda: site.health() == 200, 40, "a healthy site")

    def answer():
        host.run_checks()
        records = host.find(WWW)
        return [value for record in records if record.kind == "A" for value in host.served(record, records)]

    run(site, host.url, "--apply")
    assert sorted(check["HealthCheckConfig"]["Type"] for check in host.checks.values()) == ["CALCULATED", "HTTP", "TCP"]
    applied = (host.writes, set(host.checks))
    assert json.loads(run(site, host.url, "--apply", "--json"))["changes"] == []
    assert (host.writes, set(host.checks)) == applied
    assert answer() == [site.address]
    lab.router.run("nft", f"add rule inet lab pass ip daddr {site.address} tcp dport 443 drop")
    assert answer() == [lab.static_address] and site.health() == 200
    run(site, host.url, "--undo")
    assert host.find(WWW) == [before] and host.checks == {}


def test_a_dry_run_finds_a_deleted_secondary_record_or_health_check(hosted):
    lab, host = hosted(Route53, nodes={"berlin": 1}, names={"www": NAME})
    site = lab.berlin
    site.changes = {"dns": {"update": None}}
    site.write()

    def changes(*options):
        return json.loads(run(site, host.url, "--apply", "--no-check", "--json", *options))["changes"]

    changes()
    host.store(PARENT, [record for record in host.zones[PARENT] if "SECONDARY" not in repr(record)])
    assert "(SECONDARY)" in str(changes("--dry-run"))
    changes()
    host.checks.clear()
    assert "create health check" in str(changes("--dry-run"))
    changes()
    assert changes("--dry-run") == []


def test_a_copy_on_the_server_itself_is_refused(hosted):
    lab, host = hosted(Route53, nodes={"berlin": 1}, names={"www": NAME})
    site = lab.berlin
    host.put(Record(f"static.{PARENT}", "A", [site.address]))
    for copy in (site.address, f"static.{PARENT}"):
        site.changes = {"dns": {"update": None, "names": {"www": {"last_resort": copy}}}}
        site.write()
        assert "the site's own address" in run(site, host.url, "--apply", "--no-check", status=1)
    assert (host.writes, host.checks) == (0, {})


@pytest.mark.slow
def test_moto_accepts_the_requests_and_their_signatures(hosted):
    lab, _ = hosted(None, nodes={"berlin": 1}, names={"www": NAME}, changes={"dns": {"zone": PARENT}})
    site, moto = lab.berlin, Moto(lab.parent_host)
    zone = moto.call("route53", "create_hosted_zone", Name=PARENT, CallerReference="1")["HostedZone"]["Id"]
    keys = moto.credentials("dns", {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "route53:*", "Resource": "*"}]})

    def held():
        sets = moto.call("route53", "list_resource_record_sets", HostedZoneId=zone)["ResourceRecordSets"]
        return [one.get("Failover") or one["ResourceRecords"][0]["Value"] for one in sets if one["Name"] == f"{WWW}."]

    site.write()
    site.put("dns.secret", keys.replace("aws_secret_access_key = ", "aws_secret_access_key = x"))
    assert "check the AWS credentials" in run(site, moto.url, "--undo", status=1)
    site.put("dns.secret", keys)
    run(site, moto.url, "--apply", "--no-check")
    assert sorted(held()) == ["PRIMARY", "SECONDARY"]
    assert "needs no change" in run(site, moto.url, "--apply")
    run(site, moto.url, "--undo")
    assert held() == [] == moto.call("route53", "list_health_checks")["HealthChecks"]

    lab.settings["dns"]["update"] = {"route53": PARENT, "credentials": "file:dns.secret", "endpoint": moto.url}
    site.start()
    wait_until(lambda: held() == [site.address], 60, "the site's address", 0.5)
    site.application.stop()
    wait_until(lambda: held() == [NAME["last_resort"]], 60, "the last resort", 0.5)
