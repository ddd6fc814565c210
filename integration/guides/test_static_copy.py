"""The page's three files, against the lab's Route 53 as visitors see it, and against moto with the page's permissions.

nginx stands in for S3, CloudFront and Google Cloud, so the `aws` commands do not run. Every command and agent gets the lab's
endpoint, and the metadata service has an address of the lab.
"""

import re
from contextlib import closing
from types import SimpleNamespace

import pytest

from guides.clients import fetch
from guides.guide import FILE, configure, shell
from guides.websites import Website, boot_sites, wait_for_status, write_program
from guides.world import DOCS, settle, write_secret
from lab import wait_until
from lab.cloud_http import Reply, Server
from lab.dns_hosts import Record, Route53
from lab.name_servers import values
from lab.site_web import fetch as fetch_page
from lab.sites import HEALTH, PARENT, SiteLab
from support.moto_aws import Moto

PAGE = "guides/static-copy.md"
WWW, CREDENTIALS, METADATA_PORT = f"www.{PARENT}", "/root/aws.credentials", 8054
CDN = "d111111abcdef8.cloudfront.net"
S3 = {"HostedZoneId": "Z21DNDUVLTQW6Q", "DNSName": "s3-website.eu-central-1.amazonaws.com.", "EvaluateTargetHealth": True}
OLD_ALIAS = {"HostedZoneId": "Z2FDTNDATAQYW2", "DNSName": f"{CDN}.", "EvaluateTargetHealth": False}
QUICK_CHECK = "check: {http: /, every: 200ms, timeout: 1s, fast: 100ms, down: 200ms}"


def operator_on(machine, guide, url, credentials):
    """The page's commands for Route 53 on one machine. Each takes further options, and the expected exit status."""
    write_secret(machine, CREDENTIALS, credentials)

    def settings(options="", status=0):
        return {"on": machine, "adding": f"--endpoint {url} {options}", "status": [status]}

    return SimpleNamespace(dry_run=lambda *more, **named: guide.run("--apply --dry-run", **settings(*more, **named)),
                           apply=lambda *more, **named: guide.run("--apply --credentials", **settings(*more, **named)),
                           audit=lambda *more, **named: guide.run("--audit --credentials", **settings(*more, **named)),
                           undo=lambda: guide.run("--undo --credentials", **settings()))


class Visitors:
    """Clients of a real resolver, who ask after a pass of Route 53's checkers."""

    def __init__(self, lab, route53):
        self.client, self.route53 = lab.client, route53
        (self.resolver,) = lab.resolvers("unbound")

    def pages(self, *names):
        self.route53.run_checks()
        return [fetch(self.client, "-H", f"Host: {name}", f"http://{address}/")
                for name in names for address in values(self.resolver.resolve(self.client, name))]

    def wait_for(self, page, *names):
        wait_until(lambda: self.pages(*names) == [page] * len(names), 60, f"'{page}' at {names}", 0.3)


def publish_copy(host, text):
    site = Website(host, WWW)
    site.publish("index.html", text)
    return site


def serve_metadata(lab, request, credentials):
    """EC2's metadata service, at an address of the lab. It tells each instance its own address, and the role's key."""
    key = dict(re.findall(r"(\w+) = (\S+)", credentials))
    role = {"AccessKeyId": key["aws_access_key_id"], "SecretAccessKey": key["aws_secret_access_key"],
            "Token": key.get("aws_session_token", "none"), "Expiration": "2100-01-01T00:00:00Z"}

    def respond(call):
        pages = {"token": "t", "public-ipv4": call.caller, "": "role", "role": role}
        is_admitted = call.method == "PUT" or call.headers.get("x-aws-ec2-metadata-token") == "t"
        return Reply(200, pages[call.path.rpartition("/")[2]]) if is_admitted else Reply(401, "")

    request.addfinalizer(Server(lab.parent_host, METADATA_PORT, {}, respond).stop)


def start_instance(guide, lab, machine, url, changes=()):
    """`changes` are pairs of a place in the file and an entry."""
    metadata = f"http://{lab.parent_host.address}:{METADATA_PORT}"
    guide.instead["http://169.254.169.254"] = metadata
    script = guide.block("#!/bin/sh")
    assert set(re.findall(r"http://[^/]+", script)) == {metadata}
    write_program(machine, guide.phrase("/etc/afloat/public-address"), script)
    guide.paste("main: dynamic", machine)
    for under, entry in [("dns.update", f'endpoint: "{url}"'), ("dns.update", f'metadata: "{metadata}"'), ("pools.app", QUICK_CHECK),
                         ("balancer", "threads: 1"), *changes]:
        configure(machine, under, entry)
    guide.run("afloat keygen", machine)
    shell(machine, "systemctl start afloat")


def wait_for_health(lab, machine):
    wait_until(lambda: fetch_page(lab.client, machine.host.address, f"{HEALTH}/www").status == 200, 40, f"a healthy {machine.name}", 0.05)


@pytest.mark.slow
def test_visitors_follow_a_spot_instance_and_a_site_without_a_server(world, guide, request):
    lab = SiteLab()
    hosts = [lab.add("copy", "internet", 28), lab.add("bucket", "internet", 27)]
    first, second = boot_sites(world, lab, ["first", "second"])
    copy, bucket = publish_copy(hosts[0], "the copy"), publish_copy(hosts[1], "the bucket")
    docs, docs_bucket = f"docs.{PARENT}", f"docs.{PARENT}.s3-website.eu-central-1.amazonaws.com"
    with closing(Route53(lab, [PARENT, "example.net", "amazonaws.com", "googleapis.com"])) as route53:
        for name, site in {"copy.example.net": copy, "c.storage.googleapis.com": copy, docs_bucket: bucket}.items():
            route53.put(Record(name, "A", [site.address], 1), zone=".".join(name.split(".")[-2:]))
        visitors, key = Visitors(lab, route53), route53.file(route53.secret)
        operator = operator_on(first, guide, route53.url, key)
        serve_metadata(lab, request, key)
        # The apex becomes an alias, and www a CNAME.
        changes = [("dns.names.@", "ttl: 1s"), ("dns.names.www", "ttl: 1s"), ("dns.names.www", "last_resort: copy.example.net")]

        start_instance(guide, lab, first, route53.url, changes)
        wait_for_health(lab, first)
        operator.apply(f"--address {first.host.address} --no-check")
        shell(first, "afloat reload")
        settle(first)
        assert visitors.pages(PARENT, WWW) == ["first", "first"]

        # A second instance leaves the names alone while it is unhealthy, and while the first one serves.
        writes = route53.writes
        shell(second, "systemctl stop app")
        start_instance(guide, lab, second, route53.url, changes)
        wait_for_status(second, "last_resort")
        shell(second, "systemctl start app")

        # The second agent reports the first after a grace period. Meanwhile, a file without a server adds a name to the same DNS zone.
        first.path(FILE).unlink()
        guide.instead["www"] = "docs"
        guide.paste("primary:", first)
        for entry in ("ttl: 1s", f'{guide.phrase("health_check")}: "http://{bucket.address}/"'):
            configure(first, "dns.names.docs", entry)
        assert "do not match" in shell(first, "afloat dns setup", status=[1])
        operator.apply("--no-check")
        visitors.wait_for("the bucket", docs)
        assert visitors.pages(WWW) == ["first"]
        shell(first, "afloat dns setup")
        (bucket.pages / "index.html").unlink()
        visitors.wait_for("the copy", docs)
        assert "so visitors get `last_resort`" in operator.audit("--no-check", status=1)

        wait_for_status(second, f"another instance serves {PARENT} at {first.host.address}")
        shell(second, "systemctl stop app")
        wait_for_status(second, "last_resort")
        shell(first, "systemctl stop afloat")
        visitors.wait_for("the copy", PARENT, WWW)
        # The file without a server has written its records and its line of `_afloat-failover`.
        assert route53.writes == writes + 2
        shell(second, "systemctl start app")
        visitors.wait_for("second", PARENT, WWW)


@pytest.mark.slow
def test_one_server_fails_over_to_a_distribution(world, guide):
    lab = SiteLab({"berlin": 1})
    host = lab.add("copy", "internet", 28)
    (server,) = boot_sites(world, lab, ["server"])
    copy = publish_copy(host, "the copy")
    copy.publish("about/index.html", "about the copy")
    copy.be_trusted_by(server)
    with closing(Route53(lab, [PARENT, "cloudfront.net"])) as route53:
        route53.put(Record(CDN, "A", [copy.address]), zone="cloudfront.net")
        before = [Record(PARENT, "A", [server.host.address], 1), Record(WWW, "CNAME", [PARENT], 1),
                  Record(PARENT, "MX", [f"10 mail.{PARENT}."])]
        route53.put(*before)
        visitors, operator = Visitors(lab, route53), operator_on(server, guide, route53.url, route53.file(route53.secret))
        assert "about the copy" in guide.run("curl --connect-to", server)

        guide.paste("main: 203.0.113.10", server)
        for name in ("@", "www"):
            configure(server, f"dns.names.{name}", "ttl: 1s")
        guide.run("afloat keygen", server)
        shell(server, "systemctl start afloat")
        wait_for_health(lab, server)
        assert f"delete {WWW} 1 CNAME" in operator.dry_run() and route53.writes == 0
        printed = operator.apply()
        assert "does not serve" not in printed and printed.count("aws cloudwatch") == len(route53.checks) == 2
        assert route53.find(guide.phrase("_afloat-undo.NAME").replace("NAME", WWW))
        operator.audit()
        settle(server)
        guide.run("afloat status", server)
        visitors.wait_for("server", PARENT, WWW)

        for unit in ("afloat", "app"):
            shell(server, f"systemctl stop {unit}")
            visitors.wait_for("the copy", PARENT, WWW)
            operator.audit(status=1)
            shell(server, f"systemctl start {unit}")
            visitors.wait_for("server", PARENT, WWW)

        operator.undo()
        assert sorted(map(str, route53.zones[PARENT])) == sorted(map(str, before)) and route53.checks == {}

        # The end of one name's failover
        operator.apply()
        configure(server, "dns.names", "www: {requires: [{pool: app}], ttl: 1s}")
        operator.apply()
        assert route53.find(WWW) == [Record(WWW, "A", [server.host.address], 1)] and not route53.find(f"_afloat-undo.{WWW}")
        visitors.wait_for("server", PARENT, WWW)


def policy(start):
    """The permissions that the page lists after these words."""
    sentence = re.search(rf"{start} must allow (.*?) of `route53`", (DOCS / PAGE).read_text(), re.DOTALL)[1]
    actions = [f"route53:{one}" for one in re.findall(r"`([A-Z]\w+)`", sentence)]
    return {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": actions, "Resource": "*"}]}


class Account:
    """A hosted zone at moto."""

    def __init__(self, lab):
        self.moto = Moto(lab.parent_host)
        self.url = self.moto.url
        self.zone = self.moto.call("route53", "create_hosted_zone", Name=PARENT, CallerReference="1")["HostedZone"]["Id"]
        self.key = self.moto.credentials("operator", policy(r"#route-53\)"))

    def change(self, action, **record):
        self.moto.call("route53", "change_resource_record_sets", HostedZoneId=self.zone,
                       ChangeBatch={"Changes": [{"Action": action, "ResourceRecordSet": record}]})

    def sets(self, name):
        sets = self.moto.call("route53", "list_resource_record_sets", HostedZoneId=self.zone)["ResourceRecordSets"]
        return [one for one in sets if one["Name"] == f"{name}." and one["Type"] not in ("NS", "SOA")]

    def targets(self, name):
        return {(one["Type"], one.get("Failover")): one.get("AliasTarget") or one["ResourceRecords"][0]["Value"] for one in self.sets(name)}

    def checks(self):
        return {one["Id"]: one["HealthCheckConfig"] for one in self.moto.call("route53", "list_health_checks")["HealthChecks"]}


@pytest.mark.slow
def test_moto_a_spot_instance_replaces_an_alias_and_keeps_its_records_at_its_address(world, guide, request):
    lab = SiteLab()
    first, second = boot_sites(world, lab, ["first", "second"])
    aws = Account(lab)
    serve_metadata(lab, request, aws.moto.credentials("instance", policy("role"), temporary=True))
    for kind in ("A", "AAAA"):
        aws.change("CREATE", Name=f"{PARENT}.", Type=kind, AliasTarget=OLD_ALIAS)
    aws.change("CREATE", Name=f"{PARENT}.", Type="MX", TTL=300, ResourceRecords=[{"Value": "10 mail.example.net."}])
    before, address = aws.targets(PARENT), f"--address {first.host.address}"
    operator = operator_on(first, guide, aws.url, aws.key)
    start_instance(guide, lab, first, aws.url)
    wait_for_status(first, f"--apply {address}")
    assert "add --address" in operator.apply(status=1)
    assert f"warning: the record {PARENT} AAAA alias to {CDN} is deleted" in operator.dry_run(address)
    assert aws.targets(PARENT) == before and aws.checks() == {}
    assert "only over http" in operator.apply(address)
    ids = set(aws.checks())

    def is_at(machine):
        pair = {("A", "PRIMARY"): machine.host.address, ("A", "SECONDARY"): S3}
        return (aws.targets(WWW) == pair and aws.targets(PARENT) == {**pair, ("MX", None): "10 mail.example.net."}
                and {key: check["IPAddress"] for key, check in aws.checks().items()} == dict.fromkeys(ids, machine.host.address))

    assert len(ids) == 2 and is_at(first)
    first.cut_power()
    start_instance(guide, lab, second, aws.url)
    wait_until(lambda: is_at(second), 60, "the new address in the records and the health checks", 0.5)
    operator = operator_on(second, guide, aws.url, aws.key)
    assert "needs no change" in operator.audit("--no-check")
    shell(second, "systemctl stop afloat")
    assert is_at(second)
    operator.undo()
    assert (aws.targets(PARENT), aws.targets(WWW), aws.checks()) == (before, {}, {})


@pytest.mark.slow
def test_moto_two_object_stores_fail_over_without_a_server(world, guide):
    lab = SiteLab({"berlin": 1})
    (laptop,) = boot_sites(world, lab, ["laptop"])
    aws = Account(lab)
    operator = operator_on(laptop, guide, aws.url, aws.key)
    guide.paste("primary:", laptop)
    bucket, text = f"{WWW}.s3-website.eu-central-1.amazonaws.com", {"Name": f"{WWW}.", "Type": "TXT", "TTL": 60}
    aws.change("CREATE", Name=f"{WWW}.", Type="A", AliasTarget=S3)
    aws.change("CREATE", **text, ResourceRecords=[{"Value": '"mine"'}])
    assert "cannot coexist with its TXT record" in operator.apply("--no-check", status=1)
    aws.change("DELETE", **text, ResourceRecords=[{"Value": '"mine"'}])
    # This lab has no object stores.
    assert "publish the pages first" in operator.apply(status=1)
    assert "needs these changes" in operator.audit("--no-check", status=1)
    assert aws.checks() == {}
    operator.apply("--no-check")
    assert aws.targets(WWW) == {("CNAME", "PRIMARY"): bucket, ("CNAME", "SECONDARY"): "c.storage.googleapis.com"}
    primary, secondary = sorted(aws.sets(WWW), key=lambda one: one["Failover"])
    check = aws.checks()[primary["HealthCheckId"]]
    assert (check["Type"], check["FullyQualifiedDomainName"], check.get("IPAddress")) == ("HTTP", bucket, None)
    assert "needs no change" in operator.audit("--no-check")
    assert "problem: the copy at c.storage.googleapis.com does not serve" in operator.audit(status=1)
    aws.change("DELETE", **secondary)
    assert "(SECONDARY)" in operator.audit("--no-check", status=1)
    operator.undo()
    assert (aws.targets(WWW), aws.checks()) == ({("A", None): S3}, {})
