"""`tls.name: {template: "{host}"}`: a connection or a session of one name never carries a request for another."""

import os
import signal
from datetime import timedelta
from pathlib import Path

import pytest

from lab import wait_until
from support.proxy.tls_peers import NAME, ROOT, get
from support.proxy.tls_site import Site

SHOP = "shop.example.org"
EXPIRED, ROUTED = "expired.example.com", "routed.example.com"
POOL = 'tls: {name: {template: "{host}"}, ca: $dir/root.crt}, check: {http: /}'
CONFIGURATION = f"""balancer: {{threads: 2}}
listeners:
  web:
    bind: ["*:80", "*:443"]
    tls: {{certificates: $dir/www.pem, redirect: no}}
    pool: h1
    routes: [{{match: {{path_prefix: /h2}}, pool: h2}}, {{match: {{path_prefix: /limited}}, pool: limited}},
             {{match: {{host: {ROUTED}}}, pool: h1}}]
pools:
  h1: {{servers: {{s1: $b1:8443}}, {POOL}}}
  h2: {{servers: {{s1: $b1:8443}}, protocol: h2, {POOL}}}
  limited: {{servers: {{s1: {{address: $b1:8443, max_connections: 2}}}}, {POOL}}}
  local: {{servers: {{s1: $b1:8443}}, {POOL.replace("http: /", "http: /, host: localhost")}}}
  checked: {{servers: {{s1: $b1:8443}}, {POOL.replace("http: /", f"http: /sni, host: '{SHOP}:8443'")}}}
"""
NGINX = """daemon off; user root; pid {folder}/nginx.pid; events {{}}
http {{ access_log off; server {{
  listen 8443 ssl http2; ssl_protocols TLSv1.3; ssl_certificate {folder}/app.pem; ssl_certificate_key {folder}/app.pem;
  location / {{ return 200 "$host,$ssl_server_name,$connection,$ssl_session_reused\\n"; }}
  location /sni {{ if ($ssl_server_name != $host) {{ return 421; }} return 200; }}
  location /close {{ keepalive_timeout 0; return 200 "$ssl_session_reused"; }}
}} server {{
  listen 8443; server_name *.example.com; ssl_protocols TLSv1.3; return 200;
  ssl_certificate {folder}/other.pem; ssl_certificate_key {folder}/other.pem;
}} }}
"""
POOLS = ["h1", "h2", "limited"]


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        ROOT.issue("*.example.org", site.backend.address).write(site.folder / "app.pem")
        ROOT.issue(EXPIRED, start=timedelta(days=-9), end=timedelta(days=-1)).write(site.folder / "other.pem")
        (site.folder / "nginx.conf").write_text(NGINX.format(folder=site.folder))
        site.backend.start("nginx", "-e", "stderr", "-c", str(site.folder / "nginx.conf"), log="nginx.log")
        wait_until((site.folder / "nginx.pid").exists, 20, "nginx")
        site.start(CONFIGURATION)
        wait_until(lambda: all(site.agent.server_states(pool) == {"s1": "up"} for pool in POOLS), 30, "checks by the usual name")
        yield site


@pytest.mark.parametrize("pool", POOLS)
def test_each_name_reuses_only_its_own_connection(site, pool):
    client = site.connect(80)
    seen = [get(client, f"/{pool}", host=host)[1].decode().split(",") for host in (NAME, SHOP, "WWW.example.org.:80", SHOP, NAME)]
    assert [one[1] for one in seen] == [NAME, SHOP, NAME, SHOP, NAME]
    assert len({one[2] for one in seen}) == 2
    assert get(client, f"/{pool}", host=site.address)[1].decode().split(",")[1] == ""


@pytest.mark.parametrize("pool", POOLS)
def test_concurrent_streams_of_one_client_keep_their_names(site, pool):
    common = ["--http2", "-m", "20", "--noproxy", "*", "--cacert", f"{site.folder}/root.crt", "--connect-to", f"::{site.address}:"]
    requests = [["--next", *common, "-H", f"Host: n{index % 5}.example.org", f"https://{NAME}/{pool}"] for index in range(30)]
    lines = site.curl("--parallel", f"https://{NAME}/{pool}", *(word for one in requests for word in one)).split()
    assert len(lines) == 31 and all(line.split(",")[0] == line.split(",")[1] for line in lines), lines


@pytest.mark.parametrize("pool", ["checked", "local"])
def test_a_check_finds_the_name_that_the_server_accepts(site, pool):
    wait_until(lambda: site.agent.server_states(pool) == {"s1": "up"}, 20, "the check")


def test_a_wildcard_covers_one_label_with_an_underscore(site):
    hosts = ("a_b.example.org", "a_b.c.example.org", "a_b.example.net")
    assert [get(site.connect(80), host=host)[0].status for host in hosts] == [200, 502, 502]


def test_sessions_resume_only_for_their_name(site):
    assert [get(site.connect(80), "/close", host=f"{name}.example.org")[1] for name in "abab"] == [b".", b".", b"r", b"r"]


@pytest.mark.parametrize("pool", POOLS)
def test_a_host_without_a_certificate_fails_alone(site, pool):
    assert get(site.connect(80), f"/{pool}")[0].status == 200
    assert {get(site.connect(80), f"/{pool}", host="www.example.net")[0].status for _ in range(12)} == {502}
    assert site.agent.server_states(pool) == {"s1": "up"} and "eject" not in Path(site.agent.log).read_text()
    wait_until(lambda: "failed verification" in str(site.agent.query("status")), 20, "the warning")
    assert "certificate_unusable" not in str(site.agent.query("status"))


def test_many_names_leave_a_bounded_number_of_idle_connections(site):
    client = site.connect(80)
    assert {get(client, host=f"many{index}.example.org")[0].status for index in range(250)} == {200}
    assert len(site.backend.run("ss", "-Htn", "state", "established").stdout.splitlines()) < 220


def test_a_real_host_without_a_valid_certificate_degrades_the_status_until_it_is_served(site):
    def outages():
        return [one for one in site.agent.query("status")["reasons"] if "TLS handshake" in one]

    def statuses():
        return {get(site.connect(80), path, host=host)[0].status for path, host in (("/h2", EXPIRED), ("/", ROUTED))}

    assert get(site.connect(80), "/limited", host="made-up.example.com")[0].status == 502
    assert get(site.connect(80), "/limited", host=ROUTED)[0].status == 502
    assert statuses() == {502}
    wait_until(lambda: ROUTED in str(outages()) and "has expired" in str(outages()), 20, "both outages")
    assert len(outages()) == 2
    ROOT.issue(EXPIRED, ROUTED).write(site.folder / "other.pem")
    os.kill(int((site.folder / "nginx.pid").read_text()), signal.SIGHUP)
    wait_until(lambda: statuses() == {200} and not outages(), 20, "the recovery", every=0.2)
