"""`tls.name: {template: "{host}"}`: a connection or a session of one name never carries a request for another."""

from pathlib import Path

import pytest

from lab import wait_until
from support.proxy.tls_peers import NAME, ROOT, get
from support.proxy.tls_site import Site

SHOP = "shop.example.org"
POOL = 'tls: {name: {template: "{host}"}, ca: $dir/root.crt}, check: {http: /}'
CONFIGURATION = f"""balancer: {{threads: 2}}
listeners:
  web:
    bind: ["*:80", "*:443"]
    tls: {{certificates: $dir/www.pem, redirect: no}}
    pool: h1
    routes: [{{match: {{path_prefix: /h2}}, pool: h2}}, {{match: {{path_prefix: /limited}}, pool: limited}}]
pools:
  h1: {{servers: {{s1: $b1:8443}}, {POOL}}}
  h2: {{servers: {{s1: $b1:8443}}, protocol: h2, {POOL}}}
  limited: {{servers: {{s1: {{address: $b1:8443, max_connections: 2}}}}, {POOL}}}
"""
NGINX = """daemon off; master_process off; pid {folder}/nginx.pid; events {{}}
http {{ access_log off; server {{
  listen 8443 ssl http2; ssl_protocols TLSv1.3; ssl_certificate {folder}/app.pem; ssl_certificate_key {folder}/app.pem;
  location / {{ return 200 "$host,$ssl_server_name,$connection,$ssl_session_reused\\n"; }}
  location /close {{ keepalive_timeout 0; return 200 "$ssl_session_reused"; }}
}} }}
"""
POOLS = ["h1", "h2", "limited"]


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        ROOT.issue("*.example.org", site.backend.address).write(site.folder / "app.pem")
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


def test_sessions_resume_only_for_their_name(site):
    assert [get(site.connect(80), "/close", host=f"{name}.example.org")[1] for name in "abab"] == [b".", b".", b"r", b"r"]


@pytest.mark.parametrize("pool", POOLS)
def test_a_host_without_a_certificate_fails_alone(site, pool):
    assert get(site.connect(80), f"/{pool}")[0].status == 200
    assert {get(site.connect(80), f"/{pool}", host="www.example.net")[0].status for _ in range(12)} == {502}
    assert site.agent.server_states(pool) == {"s1": "up"} and "eject" not in Path(site.agent.log).read_text()
    wait_until(lambda: "failed verification" in str(site.agent.query("status")), 20, "the warning")


def test_many_names_leave_a_bounded_number_of_idle_connections(site):
    client = site.connect(80)
    assert {get(client, host=f"many{index}.example.org")[0].status for index in range(250)} == {200}
    assert len(site.backend.run("ss", "-Htn", "state", "established").stdout.splitlines()) < 220
