"""The inputs of prove_scale.py. `factor` is 1 for the usual size, and 10 for ten times that. Everything grows together."""

from pathlib import Path

from lab import pki

SOCKET_PORT = 9999
# At the usual size.
POOLS, LARGE_POOL, LISTENERS, ROUTES, VIPS, CERTIFICATES, USERS, ADDRESSES = 20, 100, 5, 100, 5, 10, 500, 2000
CLOSED_POOLS, SWITCHES = 1, 5
SMALL_POOL = 10
HAPROXY = "defaults\n mode http\n timeout connect 5s\n timeout client 30s\n timeout server 30s\nfrontend web\n bind :80\n"


def servers(count: int) -> str:
    return "{" + ", ".join(f"s{number}: 203.0.113.{1 + number % 250}:{8000 + number}" for number in range(count)) + "}"


def users(count: int) -> str:
    return "".join(f"user{number}:{{PLAIN}}password{number}\n" for number in range(count))


def addresses(count: int) -> str:
    return "".join(f"2001:db8:{number >> 16:x}:{number & 0xffff:x}::1\n" for number in range(count))


def configuration(factor: int, edition: int = 0) -> str:
    """Two editions differ in every route."""
    lines = ["cluster: {name: lab, interface: eth0, key: 'file:cluster.key', apply: yes, heartbeat: 500ms,",
             "  members: {n1: 192.0.2.11, n2: 192.0.2.12}}", "balancer: {threads: 1}",
             f"haproxy: {{sockets: [{{listen: '127.0.0.1:{SOCKET_PORT}'}}]}}", "defaults: {pools: {check: none}}", "vips:"]
    lines += [f"  v{number}: {{addresses: [192.0.2.{100 + number}/24], prefer: [n1], failback: never}}" for number in range(VIPS * factor)]
    lines += ["pools:", f"  large: {{servers: {servers(LARGE_POOL * factor)}}}"]
    lines += [f"  p{number}: {{servers: {servers(SMALL_POOL)}}}" for number in range(POOLS * factor)]
    lines += ["listeners:"]
    lines += [f"  l{number}: {{bind: ['*:{9000 + number}'], pool: large}}" for number in range(LISTENERS * factor)]
    lines += ["  web:", "    bind: ['*:443']", "    tls: {certificates: [certificates]}", "    pool: large", "    routes:",
              "      - {match: {source: 'file:blocked.txt'}, respond: {status: 403}}"]
    for number in range(ROUTES * factor):
        auth = ", auth: {basic: 'file:users'}" if number % 4 == 3 else ""
        lines += [f"      - {{name: r{number}, match: {{host: [site{number}.example.org, www.site{number}.example.org]}},",
                  f"         pool: p{number % (POOLS * factor)}, headers: {{request: {{set: {{Edition: e{edition}}}}}}}{auth}}}"]
    return "\n".join(lines) + "\n"


def write_named_files(directories: list[Path], factor: int) -> None:
    identities = [pki.self_signed(f"site{number}.example.org") for number in range(CERTIFICATES * factor)]
    for directory in directories:
        (directory / "certificates").mkdir()
        for number, identity in enumerate(identities):
            identity.write(directory / "certificates" / f"site{number}.pem")
        pki.replace(directory / "users", users(USERS * factor).encode(), 0o600)
        (directory / "blocked.txt").write_text(addresses(ADDRESSES * factor))


def imports(factor: int) -> dict[str, str]:
    """The text of each file that is imported, by its name. `hosts.map` only belongs to another one."""
    def each(count: int, text: str) -> str:
        return "".join(text.format(n=number, port=8000 + number, tenth=number % 10, byte=1 + number % 250) for number in range(count))

    sites = 25 * factor
    backends = "backend b{n}\n cookie SERVER insert\n server a 203.0.113.{byte}:80 cookie a\n server b 198.51.100.{byte}:80 cookie b\n"
    rules = " acl s{n} hdr(host) -i site{n}.example.org\n use_backend b{n} if s{n}\n"
    real_servers = each(100 * factor, "real_server 203.0.113.{byte} {port} {{\nTCP_CHECK {{\n}}\n}}\n")
    return {
        "sites.cfg": HAPROXY + each(sites, rules) + each(sites, backends),
        "rules.cfg": HAPROXY + each(sites, rules + " http-request set-header Site {n} if s{n}\n http-request deny if s{n} {{ path /a }}\n")
        + each(sites, backends),
        "paths.cfg": HAPROXY + each(100 * factor, " use_backend b{tenth} if {{ path_beg /app{n}/ }}\n") + each(10, backends),
        "map.cfg": HAPROXY + " use_backend %[req.hdr(host),lower,map(hosts.map,b0)]\n" + each(10, backends),
        "hosts.map": each(1000 * factor, "site{n}.example.org b{tenth}\n"),
        "servers.cfg": HAPROXY + " default_backend b\nbackend b\n" + each(100 * factor, " server s{n} 203.0.113.{byte}:{port} check\n"),
        "users.cfg": HAPROXY + " http-request auth unless { http_auth(u) }\n" + each(sites, rules) + each(sites, backends)
        + "userlist u\n" + each(200 * factor, " user user{n} insecure-password password{n}\n"),
        "keepalived.conf": "virtual_server 192.0.2.100 80 {\n" + real_servers + "}\n",
    }


def excesses() -> dict[str, tuple[dict[str, str], str]]:
    """By limit: files beyond it, and a text of the refusal. `check` or `import` gets the first file."""
    def listener(route: str, count: int = 1) -> str:
        return "pools: {p: {servers: {s: 203.0.113.1:80}}}\nlisteners: {l: {bind: ['*:80'], routes: [" + f"{route}, " * count + "]}}\n"

    def section(key: str, count: int, value: str) -> str:
        return f"{key}:\n" + "".join(f"  e{number}: {value}\n" for number in range(count))

    def yaml(text: str, refusal: str, **others: str) -> tuple[dict[str, str], str]:
        return {"afloat.yaml": text, **others}, refusal

    def haproxy(text: str, refusal: str) -> tuple[dict[str, str], str]:
        return {"haproxy.cfg": text}, refusal

    long = "x" * 500_000
    cluster = "cluster: {name: c, interface: eth0, key: 'file:k', members: {n1: 192.0.2.11}}\n"
    nested = "a0: &a0 [x, x]\n" + "".join(f"a{level}: &a{level} [{f'*a{level - 1}, ' * 9}]\n" for level in range(1, 12))
    protected, blocking = listener("{auth: {basic: 'file:users'}, pool: p}"), listener("{match: {source: 'file:addresses'}, pool: p}")
    return {
        "bytes of the file": yaml("#" * (100 << 20), "more than 1 MiB"),
        "values": yaml("a: [" + "x," * 500_000 + "]", "more than 50000 values"),
        "depth": yaml("[" * 1_000_000, "deeper than 32 levels"),
        "nested aliases": yaml(nested, "more than 50000 values"),
        "aliases of a long text": yaml(f"a: &a {long}\nb: [{'*a, ' * 2000}]", "more than 16 MiB"),
        "merge keys": yaml(f"a: &a {{k: {long}}}\n" + section("pools", 2000, "{<<: *a}"), "more than 16 MiB"),
        "long key": yaml(f"? {long}\n: [{'x,' * 40_000}]", "more than 1024 bytes"),
        "values of defaults": yaml("defaults: {pools: {resolvers: [" + "x," * 40_000 + "]}}", "at most 1000"),
        "inherited text": yaml(f"defaults: {{pools: {{check: {{http: /{long}}}}}}}\n" + section("pools", 256, "{}"), "more than 16 MiB"),
        "pools": yaml(section("pools", 15_000, "{servers: {s: 203.0.113.1:80}}"), "at most 256"),
        "listeners": yaml(section("listeners", 15_000, "{pool: p}"), "at most 256"),
        "VIPs": yaml(cluster + section("vips", 15_000, "{addresses: [192.0.2.100/24]}"), "at most 256"),
        "servers": yaml(f"pools: {{p: {{servers: {servers(30_000)}}}}}", "at most 1024"),
        "routes": yaml(listener("{match: {host: a.example.org}, pool: p}", 12_000), "at most 4096"),
        "hosts of a route": yaml(listener("{match: {host: [" + "a.example.org, " * 40_000 + "]}, pool: p}"), "256"),
        "certificates": yaml("listeners: {l: {bind: ['*:443'], pool: p, tls: {certificates: [" + "/a.pem, " * 40_000 + "]}}}", "1024"),
        "password file": yaml(protected, "cannot use the password file", users=users(500_000)),
        "bytes of an address list": yaml(blocking, "addresses", addresses=addresses(600_000)),
        "entries of address lists": yaml(blocking, "500", addresses="192.0.2.1\n" * 600_000),
        "bytes of an imported file": haproxy("#" * (100 << 20), "at most 4 MiB"),
        "directives": haproxy("global\n" + " quiet\n" * 500_000, "more than 50000 directives"),
        "inherited lines": haproxy("defaults\n" + " retries 3\n" * 1000 + "backend b\n" * 20_000, "inherit more than"),
        "variables": haproxy(f"global\n setenv A {'x' * 60_000}\n" + ' node "$A"\n' * 40_000, "more than 16 MiB"),
        "includes": ({"keepalived.conf": "include keepalived.conf\n#" + long}, "more than 16 MiB"),
        "rules that multiply": haproxy(
            HAPROXY + "".join(f" http-request set-header A{number} 1 if {{ hdr(b{number}) 1 }}\n" for number in range(40))
            + " default_backend b\nbackend b\n server s 203.0.113.1:80\n", "multiply too often"),
    }
