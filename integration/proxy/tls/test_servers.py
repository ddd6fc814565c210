"""TLS to nginx: verification, names, the balancer's own certificate, reuse, resumption and health checks."""

import re
from datetime import timedelta

import pytest

from lab import pki, wait_until
from support.proxy.tls_peers import CLIENTS, ROOT, get
from support.proxy.tls_site import Site

APP = ROOT.intermediate().issue("app.example", "*.apps.example", "192.0.2.51")
# port: certificate, options of `listen`, further directives
SERVERS = {
    8001: (APP, "ssl", ""),
    8002: (APP, "ssl", "ssl_protocols TLSv1.2;"),
    8003: (ROOT.issue("app.example"), "ssl", ""),
    8004: (ROOT.issue("app.example", end=timedelta(hours=-1)), "ssl", ""),
    8005: (pki.self_signed("app.example"), "ssl", ""),
    8006: (APP, "ssl", "ssl_verify_client on; ssl_client_certificate clients.crt;"),
    8007: (APP, "ssl proxy_protocol", ""),
    8008: (APP, "", ""),
}
NGINX = """
daemon off; master_process off; pid nginx.pid; error_log nginx.err;
events {}
http {
  access_log off; ssl_protocols TLSv1.2 TLSv1.3;
  client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
  add_header X-Name $ssl_server_name; add_header X-Client $ssl_client_s_dn; add_header X-Resumed $ssl_session_reused;
  add_header X-Connection $connection; add_header X-Source $proxy_protocol_addr; add_header X-Version $ssl_protocol;
  SERVERS
}
"""
LOCATIONS = "location / { return 200 ok; } location /last { keepalive_timeout 0; return 200 ok; } location /sick { return 500; }"
TRUSTING = "tls: {name: app.example, ca: $dir/root.crt}"
# pool: port, keys of its server, and fields that nginx must answer with
WORKING = {
    "named": (8001, TRUSTING, {"x-name": "app.example", "x-version": "TLSv1.3"}),
    "older": (8002, TRUSTING, {"x-version": "TLSv1.2"}),
    "wildcard": (8001, "tls: {name: one.apps.example, ca: $dir/root.crt}", {"x-name": "one.apps.example"}),
    "by-host": (8003, "host: app.example, tls: {ca: $dir/root.crt}", {"x-name": "app.example"}),
    "by-address": (8001, "tls: {ca: $dir/root.crt}", {"x-name": ""}),
    "pinned": (8005, "tls: {name: app.example, ca: $dir/self-signed.crt}", {}),
    "unverified": (8005, "tls: {verify: no, name: other.example}", {"x-name": "other.example"}),
    "signed-in": (8006, "tls: {ca: $dir/root.crt, certificate: $dir/balancer.pem}", {"x-client": "CN=balancer"}),
    "proxy-v1": (8007, TRUSTING + ", proxy_protocol: v1", {"x-source": "192.0.2.201"}),
    "proxy-v2": (8007, TRUSTING + ", proxy_protocol: v2", {"x-source": "192.0.2.201"}),
}
# pool: port, keys of its server, and a pattern for the cause
FAILING = {
    "wrong-name": (8001, "tls: {name: other.example, ca: $dir/root.crt}", "name|other.example"),
    "wrong-address": (8003, "tls: {ca: $dir/root.crt}", "address|name"),
    "system-authorities": (8001, "tls: {name: app.example}", "issuer|authority"),
    "other-authority": (8001, "tls: {name: app.example, ca: $dir/clients.crt}", "issuer|authority"),
    "expired": (8004, TRUSTING, "expired"),
    "self-signed": (8005, TRUSTING, "self.signed"),
    "plain": (8008, TRUSTING, "TLS"),
}
# pool: port, keys of its server, its check, and its state
CHECKS = {
    "sick": (8001, TRUSTING, "http: /sick", "down"),
    "handshake": (8001, TRUSTING, "tcp: {}", "up"),
    "failed-handshake": (8004, TRUSTING, "tcp: {}", "down"),
    "dialogue": (8001, TRUSTING, r'tcp: {send: "GET / HTTP/1.0\r\n\r\n", expect: "HTTP/1.1 200"}', "up"),
    "plain-port": (8004, TRUSTING, "http: /, port: 8008", "up"),
    "tls-port": (8004, TRUSTING, "http: /, port: 8001, tls: yes", "up"),
    "without-tls": (8004, TRUSTING, "tcp: {}, tls: no", "up"),
}


def configuration():
    """Each pool is reached by its name as Host. Pools for requests have a twin with a check."""
    pools = {name: (port, keys, f"{{{check}}}") for name, (port, keys, check, _) in CHECKS.items()}
    for name, (port, keys, _) in (WORKING | FAILING).items():
        pools |= {name: (port, keys, "none"), f"{name}-checked": (port, keys, "{http: /}")}
    routes = ", ".join(f"{{match: {{host: {name}}}, pool: {name}}}" for name in pools)
    lines = ["balancer: {threads: 1}", "listeners:", f'  web: {{bind: ["*:80"], routes: [{routes}]}}', "pools:"]
    lines += [f"  {name}: {{servers: {{s1: {{address: $b1:{port}, {keys}}}}}, check: {check}}}"
              for name, (port, keys, check) in pools.items()]
    return "\n".join(lines) + "\n"


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        CLIENTS.client("balancer").write(site.folder / "balancer.pem")
        SERVERS[8005][0].write_certificate(site.folder / "self-signed.crt")
        blocks = []
        for port, (identity, options, more) in SERVERS.items():
            pem = identity.write(site.folder / f"{port}.pem")
            blocks.append(f"server {{ listen {port} {options}; ssl_certificate {pem}; ssl_certificate_key {pem}; {more} {LOCATIONS} }}")
        path = pki.replace(site.folder / "nginx.conf", NGINX.replace("SERVERS", "\n".join(blocks)).encode())
        site.backend.start("/usr/sbin/nginx", "-p", str(site.folder), "-c", path, log="nginx.log")
        wait_until((site.folder / "nginx.pid").exists, 10, "nginx")
        yield site.start(configuration())


def ask(site, pool, target="/"):
    return get(site.connect(80), target, host=pool)[0]


def expect_state(site, pool, state, cause=""):
    seen = {}

    def holds():
        seen.update(next(one for one in site.agent.query("pools") if one["name"] == pool)["servers"][0])
        return seen["state"] == state and re.search(cause, seen.get("last_check", ""))

    # The message is made at the failure, when `seen` holds the last state.
    wait_until(holds, 10, (state, cause, seen), every=0.2)


@pytest.mark.parametrize("pool", WORKING)
def test_a_fit_server_answers_and_passes_its_check(site, pool):
    head, expected = ask(site, pool), WORKING[pool][2]
    assert head.status == 200 and {name: head.get(name) for name in expected} == expected
    expect_state(site, f"{pool}-checked", "up")


@pytest.mark.parametrize("pool", FAILING)
def test_an_unfit_server_gives_502_and_its_check_names_the_cause(site, pool):
    # Other pools leave connections and sessions to the same addresses, which must not help this one.
    assert {ask(site, other).status for other in ("named", "by-host", "unverified")} == {200}
    assert ask(site, pool).status == 502
    expect_state(site, f"{pool}-checked", "down", FAILING[pool][2])


@pytest.mark.parametrize("pool", CHECKS)
def test_a_check_speaks_tls_on_the_servers_port_or_where_it_is_told_to(site, pool):
    expect_state(site, pool, CHECKS[pool][3])


@pytest.mark.parametrize("pool", ["named", "older"])
def test_clients_share_a_servers_connection(site, pool):
    assert len({int(ask(site, pool).get("x-connection")) for _ in range(10)}) == 1


@pytest.mark.parametrize("pool", ["named", "older", "signed-in"])
def test_new_connections_resume_the_session(site, pool):
    ask(site, pool, "/last")
    assert [ask(site, pool, "/last").get("x-resumed") for _ in range(5)] == ["r"] * 5
