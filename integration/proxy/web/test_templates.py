"""The client behind a CDN, placeholders in all their places, and matches by query, cookie and certificate."""

import json
import socket

import pytest

from lab import invariant, wait_until
from proxy.web.servers import application, figures, seen
from support.proxy.tls_peers import CLIENTS, NAME, client_context, get
from support.proxy.tls_site import Site

CONFIGURATION = """
log:
  access:
    to: $dir/access.log
    format:
      template: '{{"source":"{source}","uri":"{uri}","agent":"{header.User-Agent}","status":{status},"hit":"{response_header.X-Hit}"}}'
listeners:
  web:
    bind: ["*:443"]
    tls: {certificates: [$dir/www.pem], client_ca: $dir/clients.crt, client_auth: optional}
    forwarded: {trust: [192.0.2.0/24], client: x-forwarded-for, keep: [X-Forwarded-For, X-Forwarded-Proto]}
    error_pages: {5xx: $dir/listener.txt}
    routes:
      - {match: {source: 203.0.113.66/32}, respond: {status: 403}}
      - {match: {not: {peer: 192.0.2.0/24}}, respond: {status: 403}}
      - {match: {path: /edge, peer: 192.0.2.0/24}, respond: {status: 204}}
      - {match: {path: /rate, method: PUT}, respond: {}, rate_limit: {requests: 1, every: 1h}}
      - {match: {path: /quiet}, respond: {}, log: no}
      - {match: {path_regex: "(?s)^/old/(.*)", query: {lang: de}}, redirect: {to: "/{1}?from={1}&q={query.q}&h={header.X-Text}"}}
      - {match: {path_regex: "(?s)^/img(.*)"}, pool: app, rewrite: {path: {template: "/files/{1}"}}}
      - {match: {path_regex: ["^/g/([^/]+)/(.+)", "^/cut/(..)(.*)"]}, pool: app, rewrite: {path: {template: "/{2}/of/{1}"}}}
      - {match: {path_prefix: /staff, not: {path: /staff/open}}, redirect: {to: /login}}
      - {match: {cookie: {beta: "1"}}, respond: {body: beta}, headers: {response: {set: {X-Who: {template: "{cookie.who} {status}"}}}}}
      - {match: {client_certificate: alice}, respond: {}, headers: {response: {set: {X-Who: {template: "{client_subject}"}}}}}
      - {match: {path: /dead}, pool: dead}
      - match: {path_regex: "(?s)^/(.*)"}
        pool: app
        rewrite: {location: [{from: "http://app:8080", to: {template: "{scheme}://{host}/shop"}}, {from: /inner/, to: /}]}
        headers:
          request: {set: {X-Real-IP: {template: "{source}"}, X-All: {template: "{{{peer} {local_port} {method} {1}}}"}, X-Old: "{source}"}}
          response: {set: {X-From: {template: "{pool}/{server} {header.Origin} {response_header.X-Nonce}"}}, remove: [X-Nonce]}
          on_response:
            - {match: {status: 200-299, not: {header: {X-Rule: "*"}}}, set: {X-Rule: "{usual}"}}
            - {match: {header: {X-Nonce: [a, b]}}, add: {X-Rule: {template: "{method}"}}, remove: [X-From]}
  strangers:
    bind: ["*:444"]
    tls: {certificates: [$dir/www.pem], ports: [444]}
    forwarded: {trust: [198.51.100.0/24], client: {header: CF-Connecting-IP}, underscores: yes}
    routes: [{pool: app, headers: {request: {set: {X-Real-IP: {template: "{source}"}}}}}]
  raw: {bind: ["*:445"], mode: tcp, timeouts: {half_closed: 200ms}, routes: [{match: {sni_regex: "^w+[.]"}, pool: played}]}
pools:
  app: {servers: {s1: $b1:8080}, check: none, error_pages: {404: $dir/pool.txt}, intercept_errors: [404, 500]}
  dead: {servers: {s1: $b1:9}, check: none, error_pages: {502: $dir/pool.txt}}
  played: {servers: {s1: $b1:8081}, check: none}
"""


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        for name in ("pool", "listener"):
            (site.folder / f"{name}.txt").write_text(name)
        site.serve(8080, application)
        site.listen(8081)
        yield site.start(CONFIGURATION)


def logged(site, uri):
    def lines():
        return [json.loads(line) for line in (site.folder / "access.log").read_text().split("\n")[:-1]]

    return wait_until(lambda: [line for line in lines() if line["uri"] == uri], 10, "a line of the log")[-1]


def test_the_client_is_the_rightmost_untrusted_address(site, ask):
    peer, unknown = site.lan.client.address, figures(site)["unknown_clients"]
    for lines, client in [
        (["203.0.113.66, 203.0.113.7, 192.0.2.9"], "203.0.113.7"),
        (["203.0.113.66", "203.0.113.7:4711", "192.0.2.9"], "203.0.113.7"),
        (["nonsense, [2001:db8::7]:4711"], "2001:db8::7"),
        (["2001:db8:1:2:3:4:5:6:46532"], "2001:db8:1:2:3:4:5:6"),
        (["::ffff:203.0.113.7"], "203.0.113.7"),
        (["192.0.2.8, 192.0.2.9"], "192.0.2.8"),
        (["203.0.113.7, unknown"], peer),
        ([], peer),
    ]:
        assert seen(ask("/", [("X-Forwarded-For", line) for line in lines]))["x-real-ip"] == client
    assert figures(site)["unknown_clients"] == unknown + 2
    with invariant():
        assert ask("/", {"X-Forwarded-For": "203.0.113.66"}).status == 403
    assert ask("/edge", {"X-Forwarded-For": "203.0.113.7"}).status == 204


def test_only_the_kept_headers_of_a_trusted_proxy_reach_the_server(ask):
    forged = dict.fromkeys(["X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Prefix", "Forwarded"], "forged")
    got = seen(ask("/", forged | {"X-Forwarded-For": "203.0.113.7", "X-Forwarded-Proto": "http"}, host="www.example.org"))
    assert "forged" not in str(got) and got["x-forwarded-for"].startswith("203.0.113.7, ")
    assert (got["x-forwarded-host"], got["x-forwarded-proto"], got["x-real-ip"]) == ("www.example.org", "http", "203.0.113.7")


def test_clients_on_one_connection_have_their_own_rate_limits(site):
    wire = site.secure()
    assert [get(wire, "/rate", f"X-Forwarded-For: 203.0.113.{host}\r\n", "PUT")[0].status for host in (1, 2, 1)] == [200, 200, 429]


def test_status_warns_while_proxies_name_no_client(site):
    wire = site.secure()
    for _ in range(100):
        get(wire, "/quiet")
    wait_until(lambda: "set forwarded.client" in site.agent.afloat("status").stdout, 10, "the warning")
    get(wire, "/quiet", "X-Forwarded-For: 203.0.113.1\r\n")
    wait_until(lambda: "set forwarded.client" not in site.agent.afloat("status").stdout, 10, "its end")


def test_a_stranger_cannot_name_a_client(site, ask):
    got = seen(ask("/", dict.fromkeys(["CF-Connecting-IP", "cf_connecting_ip", "X-Real-IP"], "203.0.113.7"), port=444))
    with invariant():
        assert got["x-real-ip"] == site.lan.client.address and "203.0.113.7" not in str(got)


def test_headers_take_values_and_are_never_split(site, ask):
    response = ask("/a%0d%0aEvil:%201", {"Origin": "https://a.example", "X-Reply": "X-Nonce: n"})
    got = seen(response)
    assert got["x-all"] == f"{{{site.lan.client.address} 443 GET a%0d%0aEvil:%201}}" and "evil" not in got
    assert got["x-old"] == "{source}"
    assert (response.get("x-from"), response.get("x-nonce")) == ("app/s1 https://a.example n", "")


def test_response_rules_see_the_servers_own_response(ask):
    replies = [{}, {"X-Status": "403"}, {"X-Reply": "X-Rule: own"}, {"X-Reply": "X-Nonce: b"}]
    assert [ask("/", reply).get("x-rule") for reply in replies] == ["{usual}", "", "own", "{usual}, GET"]
    assert not ask("/", replies[-1]).all("x-from")


def test_a_redirect_encodes_each_value_for_its_place(ask):
    assert ask("/old/a%20b/c&d%3F?l%61ng=d%65&q=x%26y", {"X-Text": "1&2 #"}).get("location") == (
        "/a%20b/c&d%3F?from=a%20b%2Fc%26d%3F&q=x%26y&h=1%262%20%23")
    assert ask("/old/%5Cevil.example?lang=de").get("location").startswith("/%5Cevil")
    assert ask("/old/a?lang=den").status == 200


def test_a_rewritten_path_keeps_the_query_and_stays_in_its_directory(ask):
    assert seen(ask("/imga%20b?c=d"))["target"] == "/files/a%20b?c=d"
    assert seen(ask("//%69mga%2Fb%2B/https://c"))["target"] == "/files/a%2Fb%2B/https://c"
    assert seen(ask("/x/../imga%2Fb"))["target"] == "/files/a/b"
    assert [ask(path).status for path in ("/img../secret", "/img..;/secret", "/img%252e%252e/secret")] == [400] * 3


def test_groups_keep_an_encoded_slash_if_the_route_matches_so_too(ask):
    expected = {"/g/a%2Fb/c": "/c/of/a%2Fb", "//%67/a%2f%252F%20/c": "/c/of/a%2f%252F%20", "/g/a%2Fb": "/b/of/a",
                "/g/./a%2Fb/c": "/b/c/of/a", "/cut/a%2Fb": "/b/of/a%2F", "/g/%2F/c": "/g/%2F/c"}
    assert {path: seen(ask(path))["target"] for path in expected} == expected


def test_a_path_cannot_climb_out_of_a_redirect(ask):
    assert [ask(path).status for path in ("/staff/../a", "/staff/./open")] == [400, 200]


def test_location_is_rewritten_by_whole_names(ask):
    for sent, got in {
        "http://app:8080/cart?a": f"https://{NAME}/shop/cart?a", "http://app:8080?a": f"https://{NAME}/shop?a",
        "http://app:80800/": "http://app:80800/", "/inner//evil.example": "/evil.example", "/other": "/other",
    }.items():
        assert ask("/", {"X-Status": "302", "X-Reply": f"Location: {sent}"}).get("location") == got


def test_routes_match_cookies(ask):
    response = ask("/", [("Cookie", "who=ann"), ("Cookie", "beta=0; beta=1")])
    assert (response.body, response.get("x-who")) == (b"beta", "ann 200")
    assert seen(ask("/", {"Cookie": "xbeta=1; beta=11"}))


def test_routes_match_certificates(site):
    def who(name):
        return get(site.secure(443, client_context(identity=CLIENTS.client(name))))[0].get("x-who")

    assert (who("alice"), who("bob")) == ("CN=alice", "")


def test_the_log_stays_json_whatever_a_client_sends(site, ask):
    ask("/quiet")
    ask("/logged", {"User-Agent": 'a"b\\\tc', "X-Forwarded-For": "203.0.113.7", "X-Reply": "X-Hit: yes"})
    assert logged(site, "/logged") == {"source": "203.0.113.7", "uri": "/logged", "agent": 'a"b\\\tc', "status": 200, "hit": "yes"}
    assert "/quiet" not in (site.folder / "access.log").read_text()


def test_a_plain_template_can_log_errors_alone(fresh):
    fresh.start("""
log: {access: {to: $dir/log, only: errors, format: {template: "{status} {request} {cookie.a} {header.X} {end_code}"}}}
listeners: {web: {bind: ["*:80"], routes: [{match: {path: /bad}, respond: {status: 500}}, {respond: {}}]}}
""")
    wire = fresh.connect(80)
    for path in ("/good", "/bad"):
        get(wire, path, 'X: "\r\n')
    assert wait_until((fresh.folder / "log").read_text, 10, "a line") == "500 GET /bad HTTP/1.1 - \\x22 LR\n"


def test_a_pools_error_pages_come_first_and_can_replace_a_servers(ask):
    assert ask("/dead").body == b"pool"
    assert [bytes(ask("/", {"X-Status": status}).body[:8]) for status in ("404", "500", "403")] == [b"pool", b"listener", b'{"host":']
    response = ask("/", [("X-Status", "500"), *(("X-Reply", f"{name}: 1") for name in ("Retry-After", "Access-Control-Max-Age", "ETag"))])
    assert [response.get(name) for name in ("retry-after", "access-control-max-age", "etag")] == ["1", "1", ""]


def test_a_query_may_have_raw_utf8(site):
    wire = site.secure()
    wire.send("GET /?q=é HTTP/1.1\r\nHost: a\r\n\r\n".encode())
    assert rb"/?q=\u00c3\u00a9" in wire.response()[1]


def test_a_half_closed_tunnel_has_its_own_timeout(site):
    wire = site.connect(445)
    wire.send(site.prepare().hello())
    site.accept(8081)
    wire.connection.shutdown(socket.SHUT_WR)
    with pytest.raises(ConnectionResetError):
        wire.connection.recv(1)
