"""Workloads of bench_wide.py: many routes, access rules, large pools and the access log."""

import base64
import json

from benchmarks.wide_http import BROWSER
from benchmarks.wide_model import PROXY_HEADER, Afloat, HAProxy, Load, Nginx, Setup, Workload

PASS = "location / { @PASS@ }"
NO_MATCH = "location / { return 404; }"
TO_POOL = "default_backend app"
REST = "{pool: app}"

# A listener takes 256 routes, so each route has four hosts.
SITES = [[f"{part}.site{number}.example" for part in ("www", "api", "img", "app")] for number in range(250)]
HOST_NAMES = tuple(host for site in SITES for host in site)
HOST_ROUTES = tuple(f"{{match: {{host: [{', '.join(site)}]}}, pool: app}}" for site in SITES)
HOST_MAP = "use_backend %[req.hdr(host),lower,map_str(@DIR@/hosts.map)]"
HOST_SERVERS = "server_names_hash_max_size 8192; server_names_hash_bucket_size 128;" + "".join(
    f"server {{ @LISTEN@ server_name {' '.join(site)}; {PASS} }}\n" for site in SITES)
HOSTS = Setup(Afloat(HOST_ROUTES), HAProxy(HOST_MAP), Nginx("return 404;", HOST_SERVERS),
              files=(("hosts.map", "".join(f"{host} app\n" for host in HOST_NAMES)),))

PASSWORDS = ("passwords", "alice:{PLAIN}wonderland\n")
AUTHORIZATION = "authorization: Basic " + base64.b64encode(b"alice:wonderland").decode()
USERS = "userlist users\n user alice insecure-password wonderland"
AFLOAT_AUTH = 'auth: {basic: "file:@DIR@/passwords"}, pool: app'
NGINX_AUTH = f"auth_basic Restricted; auth_basic_user_file @DIR@/passwords; {PASS}"
BASIC_AUTH = Setup(Afloat((f"{{{AFLOAT_AUTH}}}",)), HAProxy(f"http-request auth unless {{ http_auth(users) }}\n {TO_POOL}", sections=USERS),
                   Nginx(NGINX_AUTH), files=(PASSWORDS,))
HOSTS_AND_AUTH = Setup(
    Afloat((*HOST_ROUTES, f"{{match: {{host: admin.example}}, {AFLOAT_AUTH}}}")),
    HAProxy(f"http-request auth if {{ req.hdr(host) -i admin.example }} !{{ http_auth(users) }}\n {HOST_MAP}", sections=USERS),
    Nginx("return 404;", f"{HOST_SERVERS} server {{ @LISTEN@ server_name admin.example; {NGINX_AUTH} }}"),
    files=(*HOSTS.files, PASSWORDS))
FORWARD_AUTH = Setup(
    Afloat(("{auth: {forward: {pool: app, path: /bytes/0}}, pool: app}",)), None,
    Nginx("location / { auth_request /bytes/0; @PASS@ } location = /bytes/0 { proxy_pass_request_body off; @PASS@ }"))

PREFIX_NAMES = [f"/service{number}/" for number in range(250)]
PREFIXES = Setup(
    Afloat(tuple(f"{{match: {{path_prefix: {prefix}}}, pool: app}}" for prefix in PREFIX_NAMES)),
    HAProxy("use_backend %[path,map_beg(@DIR@/prefixes.map)]"),
    Nginx(NO_MATCH + "".join(f"location {prefix} {{ @PASS@ }}\n" for prefix in PREFIX_NAMES)),
    files=(("prefixes.map", "".join(f"{prefix} app\n" for prefix in PREFIX_NAMES)),))

# The origin knows only the rewritten path.
PATTERNS = [f"^/shop{number}/[a-z]+/[0-9]+$" for number in range(200)]
REWRITES = Setup(
    Afloat(tuple(f'{{match: {{path_regex: "{pattern}"}}, rewrite: {{path: /bytes/64}}, pool: app}}' for pattern in PATTERNS)),
    HAProxy("\n ".join(f"use_backend app if {{ path_reg {pattern} }}" for pattern in PATTERNS), "http-request set-path /bytes/64"),
    Nginx(NO_MATCH + "".join(f"location ~ {pattern} {{ rewrite ^ /bytes/64 break; @PASS@ }}\n" for pattern in PATTERNS)))

BOT_PATTERN = "|".join(first + second for first in ("Any", "Big", "Claw", "Data", "Echo", "Fetch", "Grab", "Harvest", "Index", "Jet")
                       for second in ("Bot", "Spider", "Crawler", "Scan", "Probe", "Agent", "Walker", "Miner"))
BOTS = Setup(
    Afloat((f'{{match: {{header_regex: {{User-Agent: "{BOT_PATTERN}"}}}}, respond: {{status: 403}}}}', REST)),
    HAProxy(f"http-request deny if {{ req.fhdr(user-agent) -m reg {BOT_PATTERN} }}\n {TO_POOL}"),
    Nginx(f'if ($http_user_agent ~ "{BOT_PATTERN}") {{ return 403; }} {PASS}'))

# The client's address comes in a PROXY header, so that one of the list can be tried.
DENIED = [f"2001:db8:{number >> 8:x}:{number & 255:x}::/64" for number in range(0, 100_000, 2)] + [
    f"198.{18 + (number >> 16)}.{number >> 8 & 255}.{number & 255}/32" for number in range(0, 100_000, 2)]
DENY_LIST = Setup(
    Afloat(('{match: {source: "file:@DIR@/denied"}, respond: {status: 403}}', REST), bind="proxy_protocol: yes, proxy_from: [127.0.0.0/8]"),
    HAProxy(f"http-request deny if {{ src -f @DIR@/denied }}\n {TO_POOL}", bind="accept-proxy"),
    Nginx(f"if ($denied) {{ return 403; }} {PASS}", "geo $proxy_protocol_addr $denied { include @DIR@/denied.geo; }", "proxy_protocol"),
    files=(("denied", "\n".join(DENIED) + "\n"), ("denied.geo", " 1;\n".join(DENIED) + " 1;\n")))

RATE_LIMIT = Setup(
    Afloat(("{rate_limit: {per: source, requests: 1000000}, pool: app}",)),
    HAProxy("stick-table type ip size 100k expire 10s store http_req_rate(1s)\n http-request track-sc0 src\n"
            f" http-request deny deny_status 429 if {{ sc_http_req_rate(0) gt 1000000 }}\n {TO_POOL}"),
    Nginx(f"limit_req zone=clients burst=1000000 nodelay; {PASS}", "limit_req_zone $binary_remote_addr zone=clients:10m rate=1000000r/s;"))

# A field's name, and its value in HAProxy and nginx.
LOG_FIELDS = [
    ("time", "%t", "$time_iso8601"), ("client", "%ci", "$remote_addr"), ("listener", "%f", "$server_port"),
    ("method", "%HM", "$request_method"), ("target", "%HU", "$request_uri"), ("version", "%HV", "$server_protocol"),
    ("status", "%ST", "$status"), ("sent", "%B", "$bytes_sent"), ("received", "%U", "$request_length"), ("server", "%s", "$upstream_addr"),
    ("connect", "%Tc", "$upstream_connect_time"), ("response", "%Tr", "$upstream_header_time"), ("total", "%Ta", "$request_time"),
]
ACCESS_LOG = Setup(
    Afloat(top='log: {access: {to: "@DIR@/@SYSTEM@.access", format: json}}'),
    HAProxy(f"log stdout format raw local0\n log-format '{json.dumps({name: value for name, value, _ in LOG_FIELDS})}'\n {TO_POOL}"),
    Nginx(outer=f"log_format json escape=json '{json.dumps({name: value for name, _, value in LOG_FIELDS})}';",
          server=f"access_log @DIR@/@SYSTEM@.access json buffer=64k flush=100ms; {PASS}"))


def shop(routes: int) -> Load:
    return Load(tuple(f"/shop{number % routes}/articles/{number}" for number in range(2000)))


def large_pool(afloat: str, haproxy: str, nginx: str | None) -> Setup:
    return Setup(Afloat(pool=afloat), HAProxy(backend=haproxy), None if nginx is None else Nginx(upstream=nginx), servers=1000)


WORKLOADS = [
    Workload("hosts", "1,000 hosts", HOSTS, Load(hosts=HOST_NAMES), refused=Load()),
    Workload("hosts-auth", "1,000 hosts, one other with auth", HOSTS_AND_AUTH, Load(hosts=HOST_NAMES),
             refused=Load(hosts=("admin.example",))),
    Workload("prefixes", "250 path prefixes", PREFIXES, Load(tuple(f"{prefix}bytes/64" for prefix in PREFIX_NAMES)), refused=Load()),
    Workload("regex-any", "regex route and rewrite, any of 200", REWRITES, shop(200), refused=Load()),
    Workload("regex-first", "regex route and rewrite, first 5 of 200", REWRITES, shop(5)),
    Workload("bots", "regex of 80 bots on User-Agent", BOTS, Load(headers=BROWSER[:1]), refused=Load(headers=("user-agent: JetMiner/2",))),
    Workload("deny-list", "deny list of 100,000", DENY_LIST, Load(options=("-g", PROXY_HEADER)),
             refused=Load(options=("-g", PROXY_HEADER.replace("198.51.100.7", "198.18.0.2")))),
    Workload("basic-auth", "basic auth, plain passwords", BASIC_AUTH, Load(headers=(AUTHORIZATION,)), refused=Load()),
    Workload("forward-auth", "forward auth", FORWARD_AUTH, server_requests=2),
    Workload("rate-limit", "rate limit", RATE_LIMIT),
    Workload("json-log", "JSON access log", ACCESS_LOG, logs=True),
    Workload("round-robin", "round robin, 1,000 servers", large_pool("balance: round_robin", "balance roundrobin", "")),
    Workload("least", "least connections, 1,000 servers", large_pool("balance: least_connections", "balance leastconn", "least_conn;")),
    Workload("random-two", "random two, 1,000 servers", large_pool("balance: random_two", "balance random(2)", "random two;")),
    Workload("hash", "hash of the URI, 1,000 servers",
             large_pool("balance: {hash: uri}", "balance uri whole\n hash-type consistent", "hash $request_uri consistent;"),
             Load(tuple(f"/{number}/bytes/64" for number in range(2000)))),
    Workload("cookie", "cookie affinity, new clients, 1,000 servers", large_pool("affinity: cookie", "cookie KEPT insert indirect", None),
             Load(options=("-f", "set-cookie"))),
]
