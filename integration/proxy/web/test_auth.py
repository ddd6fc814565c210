"""Basic and forward authentication: who is admitted, what each side sees, and the spellings that must not get past."""

import base64
import os
import subprocess
import zlib

import pytest
from lab import Violation, invariant
from proxy.web.servers import application, figures, seen
from support.http2.peer import dial
from support.proxy.peers import plain, request_loop
from support.proxy.tls_peers import CLIENTS, NAME, answer, client_context, get, request
from support.proxy.tls_site import Site

CONFIGURATION = """
balancer: {threads: 1}
listeners:
  web:
    bind: ["*:443"]
    tls: {certificates: [$dir/www.pem]}
    forwarded: {trust: [192.0.2.0/24], client: x-forwarded-for, underscores: yes}
    pool: app
    limits: {streams: 400}
    routes:
      - {match: {host: shop.example.org}, pool: app, exempt: yes}
      - {match: {path_regex: ["^/Reports/[0-9]+$$", "^/a[.]php$$"]}, auth: {basic: "file:$dir/users"}, pool: app}
      - {match: {path_prefix: /tools/public}, pool: app, exempt: yes}
      - {match: {host: staff.example.org, path_regex: ["^/w/.*[.]css$$", "^/w/i[.]php/s/"]}, pool: app, exempt: yes}
      - {match: {path_prefix: /w/theme.php}, pool: app, exempt: yes}
      - {match: {path_regex: "^/v/.*$$", not: {path_regex: "[.]css$$"}}, respond: {status: 403}}
      - {match: {path_prefix: /admin}, auth: {basic: "file:$dir/users", realm: Staff}, pool: app,
         headers: {request: {set: {X-User: {template: "{user}"}}}}}
      - {match: {host: staff.example.org, path_regex: "[.]jpg$$"}, auth: {basic: "file:$dir/users"}, pool: app}
      - {match: {host: staff.example.org}, auth: {basic: "file:$dir/users"}, pool: app}
      - {match: {path_prefix: /doc}, auth: {basic: "file:$dir/users"}, static: {root: /usr/share}}
      - {match: {path_prefix: /café}, auth: {basic: "file:$dir/users"}, pool: app}
      - {match: {path_regex: ["^/Übersicht", "^/p/[^/]+/settings"]}, auth: {basic: "file:$dir/users"}, pool: app}
      - {match: {path_regex: "^/api/(?!admin)(.*)"}, pool: app, rewrite: {path: {template: "/{1}"}}}
      - {match: {path_regex: "^/pub/([^/.]+)$$"}, pool: app, rewrite: {path: {template: "/files/{1}"}}}
      - {match: {path_regex: "^/names/.*[^a-z. ]"}, respond: {status: 403}}
      - {match: {path: [/f/a/index.html, /f/b/, /f/r.txt, /f/s.txt.gz]}, auth: {basic: "file:$dir/users"}, static: {root: $dir}}
      - {match: {path_prefix: /f/c, source: [0.0.0.0/0, "::/0"], not: {path: /f/c/}}, respond: {status: 403}}
      - {match: {path_regex: "^/f/d/.*[.]html$$"}, respond: {status: 403}}
      - {match: {path: /f/e/index.html, header: {X-Outside: "1"}}, respond: {status: 403}}
      - {match: {path: /f/g/index.html, source: 203.0.113.0/24}, static: {root: $dir}}
      - {match: {path: /f/g/index.html}, respond: {status: 403}}
      - {match: {path_regex: "^/t/[^/]+/staff"}, respond: {status: 403}}
      - {match: {path_regex: "^/t/[^/]+/(.*)"}, pool: app, rewrite: {path: {template: "/{1}"}}}
      - {match: {path_prefix: /f}, static: {root: $dir}, compress: yes}
      - {match: {path: /office, not: {header: {X-Outside: "1"}}}, pool: app}
      - {match: {path: /office}, auth: {basic: "file:$dir/users"}, pool: app}
      - {match: {path: /hop, not: {header: {TE: trailers}}}, pool: app}
      - {match: {path: /inside, header: {X-Outside: "1"}}, respond: {status: 403}}
      - {match: {path: /limited}, auth: {forward: {pool: gate, path: /, copy: [Remote-User]}}, pool: app,
         rate_limit: {per: header Remote-User, requests: 1, every: 1h},
         headers: {request: {set: {X-Name: {template: "{header.Remote-User}"}}, remove: [Remote-User]}}}
      - {match: {path_prefix: /closed}, respond: {status: 403}}
      - {match: {path: /exact}, auth: {basic: "file:$dir/users"}, respond: {body: secret}}
      - {match: {path_prefix: /tools}, auth: {forward: {pool: gate, path: /verify, copy: [Remote-User, Remote-Groups]}}, pool: app,
         headers: {response: {set: {Cache-Control: public}}}}
      - {match: {path_prefix: /files}, auth: {forward: {pool: gate, path: /}}, static: {root: $dir}}
      - {match: {path_prefix: /mq}, auth: {forward: {pool: gate, path: /}}, pool: app, rewrite: {prefix: {from: /mq, to: /}}}
      - {match: {path: /fallback}, auth: {forward: {pool: falls, path: /}}, pool: app}
      - {match: {path: /sorry}, auth: {forward: {pool: sorry, path: /}}, pool: app}
      - {match: {path: /played}, auth: {forward: {pool: played, path: /first}}, pool: app}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
  gate: {servers: {s1: $b1:8081}, check: none}
  played: {servers: {s1: $b1:8082}, check: none}
  falls: {servers: {s1: $b1:9}, when_all_down: {pool: app}}
  sorry: {servers: {s1: $b1:9}, when_all_down: {respond: {status: 200}}}
"""
# By user: the options of htpasswd.
HASHES = {"apr": "-m", "bcrypt": "-B", "sha1": "-s", "sha256": "-2", "sha512": "-5", "des": "-d", "slow": "-BC10"}
SESSION = {"Cookie": "session=good"}
SPELLINGS = ["/{}", "//{}", "/./{}", "/x/../{}", "/{}/../x", "/{}/..%2fx", "/x/..;/{}", "/{};a", "/;a/{}", "/;a%2Fb/{}", "/{}%3f", "/{}.",
             "/{}%20", "/{}%5cx", "/x%5c..%5c{}", "/%2f{}", "/%252f{}", "/x/%2e%2e/{}", "/x/%252e%252e/{}", "/tools/public/..;/..;/{}"]


def htpasswd(user, password="pä:ss"):
    return subprocess.run(["htpasswd", "-nb", *HASHES[user].replace("C", "C ").split(), user, password],
                          capture_output=True, text=True, check=True).stdout


def basic(user, password="pä:ss"):
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


def gate(_server, wire, head, _body):
    if head.get("cookie") != SESSION["Cookie"] or head.get("x-forwarded-uri") == "/tools/root":
        return wire.send("HTTP/1.1 302 Found\r\nLocation: https://sso.example.org/\r\nContent-Length: 7\r\n\r\nsign in")
    user = head.get("x-account", "ann")
    wire.send(f"HTTP/1.1 200 OK\r\nRemote-User: {user}\r\nX-Inner: 1\r\nSet-Cookie: session=new\r\nTransfer-Encoding: chunked\r\n\r\n")
    return wire.send("2\r\nOK\r\n0\r\n\r\n")


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        lines = "\ufeff# staff\nplain:{PLAIN}pä:ss\n" + "".join(map(htpasswd, HASHES))
        (site.folder / "users").write_text(lines, newline="\r\n")
        site.app, site.gate = site.serve(8080, application), site.serve(8081, request_loop(gate))
        site.listen(8082)
        yield site.start(CONFIGURATION)


def test_every_hash_of_htpasswd_admits_its_password_alone(ask):
    for user in [*HASHES, "plain"]:
        assert seen(ask("/admin", basic(user)))["x-user"] == user
        with invariant():
            assert ask("/admin", basic(user, "pä:s")).status == 401
    assert ask("/exact", basic("apr")).body == b"secret"


def test_other_credentials_get_the_challenge(site, ask):
    twice = [*basic("apr").items(), *basic("root").items()]
    odd = [{"Authorization": value} for value in ("Basic", "Basic ====", "Basic Og==", "Bearer x", "Basic " + "A" * 4000)]
    for fields in [{}, basic("nobody"), basic("apr", "pä:ss\0x"), twice, *odd]:
        response = ask("/admin", fields)
        with invariant():
            assert (response.status, response.get("www-authenticate")) == (401, 'Basic realm="Staff", charset="UTF-8"')
    assert figures(site)["auth"]["denied"] >= 9


def test_no_spelling_of_a_path_gets_past(site, ask):
    before = len(site.app.heads)
    paths = [form.format(name) for form in SPELLINGS for name in ("admin", "%74ools", "ADMIN")]
    paths += ["/exact/", "/tools/PUBLIC", "/reports/1/", "/a.php/x", "/CAF%C3%89", "/%C3%BCbersicht", "/tool%C5%BF", "/adm%C4%B0n"]
    with invariant():
        assert {path: status for path in paths if (status := ask(path).status) not in {302, 400, 401}} == {}
        assert [ask(path).status for path in ("/p/a%2Fb/settings", "/P/%2f/settings")] == [401, 400]
        hosts = ["STAFF.example.org..", "staff.example.org.:1", "%73taff.example.org", "staff.example.org,x"]
        assert [ask("/", host=host).status for host in hosts] == [401, 401, 400, 400]
        assert len(site.app.heads) == before
    assert all(seen(ask(path)) for path in ("/administrator", "/tools/public/a;b", "/a%2Fb", "/x/admin", "/caf%C3%A8", "/%C8%BA%FF%C3"))
    assert seen(ask("/q/..%2Fx", host="shop.example.org"))
    assert seen(ask("/p/a%2Fb/settings", basic("apr"))) and seen(ask("/A.JPG", basic("apr"), host="staff.example.org"))
    with invariant():
        assert ask("/doc/..%2Fclosed/x", basic("apr")).status == 403
    assert ask("/Admin", basic("apr")).status == ask("/CLOSED").status == 400


def test_a_public_ending_or_a_line_break_opens_no_script(ask):
    paths = ("/w/b.php/x.css", "/w/x.css", "/w/i.php/s/share", "/w/theme.php/x.css")
    with invariant():
        assert [ask(path, host="staff.example.org").status for path in paths] == [400, 200, 200, 200]
        assert [ask(path).status for path in ("/v/b.php/x.css", "/v/x.css", "/v/x%0Ay")] == [400, 200, 403]


def test_an_escape_does_not_make_a_pattern_match(ask):
    for path in ("/api/%61dmin", "/api//admin", "/pub/private%2Fk%2Epem", "/names/a%20b.pdf"):
        assert seen(ask(path))["target"] == path


def test_a_rewrite_reads_no_mix_of_slashes_that_a_rule_has_not_seen(ask):
    assert seen(ask("/t/a%2Fb/c"))["target"] == "/c"
    assert seen(ask("/t/a/b%2Fc%2Fd"))["target"] == "/b%2Fc%2Fd"
    with invariant():
        assert ask("/t/a%2Fb/%2Fstaff").status == 400


def test_a_file_is_protected_under_each_of_its_names(site, ask):
    for name in ("a/index.html", "b/index.html", "c/index.html", "d/index.html", "r.txt.gz", "s.txt.gz", "s.txt"):
        file = site.folder / "f" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(name)
        os.utime(file, (1, 1))
    for path in ("/f/a/", "/f/a/.", "/f/b/index.html", "/f/r.txt.gz"):
        with invariant():
            assert (ask(path).status, ask(path, basic("apr")).status) == (401, 200), path
    assert ask("/f/g/").status == 403
    assert ask("/f/c/").status == ask("/f/d/").status == 200 and ask("/f/s.txt", {"Accept-Encoding": "gzip"}).body == b"s.txt"


def test_connection_hides_no_header_from_a_rule(site):
    for path, value, status in (("/inside", 1, 400), ("/inside", 0, 200), ("/", 1, 200), ("/office", 1, 400), ("/office", 0, 200),
                                ("/f/e/", 1, 403)):
        wire = site.secure()
        wire.send(request(path, f"Connection: close, x-OUTSIDE\r\nX-Outside: {value}\r\n"))
        with invariant():
            assert wire.response()[0].status == status
    for path in ("/office", "/hop"):
        wire = site.secure()
        wire.send(request(path, "Connection: upgrade, te, keep-alive\r\nUpgrade: websocket\r\nTE: trailers\r\nKeep-Alive: 1\r\n"))
        assert wire.response()[0].status == 200


def test_no_route_passes_a_clients_identity_headers(ask):
    names = ["Remote-User", "remote_user", "Remote.User", "Remote-Groups", "X-Original-URL", "X-Rewrite-URL"]
    for path in ("/", "/tools/public", "/tools"):
        got = seen(ask(path, dict.fromkeys(names, "forged") | SESSION))
        with invariant():
            assert "forged" not in str(got) and got.get("remote-user") == ("ann" if path == "/tools" else None)


def test_templates_and_rate_limits_see_copied_headers(ask):
    users = [os.urandom(4).hex() for _ in range(2)]
    assert [seen(ask("/limited", SESSION | {"X-Account": user}))["x-name"] for user in users] == users
    assert ask("/limited", SESSION | {"X-Account": users[0]}).status == 429


def test_the_auth_server_sees_the_request_that_was_routed(site, ask):
    forged = dict.fromkeys(["X-Forwarded-Uri", "X_Forwarded_Host", "X-Forwarded-Method", "X-Original-Method", "X-Real-IP"], "forged")
    body = os.urandom(300_000)
    response = ask("//%74ools/a%20b?c=d", forged | SESSION | {"X-Forwarded-For": "203.0.113.7"}, "POST", body, host=NAME.upper() + ".")
    head = site.gate.heads[-1]
    assert head.first == "GET /verify HTTP/1.1" and "forged" not in str(head) and "content-length" not in head.fields
    assert [head.get(f"x-forwarded-{name}") for name in ("method", "proto", "host", "uri", "for")] == [
        "POST", "https", NAME, "/tools/a%20b?c=d", "203.0.113.7"]
    assert seen(response)["crc"] == zlib.crc32(body) and "x-inner" not in seen(response)
    assert (response.get("set-cookie"), response.get("cache-control")) == ("session=new", "public, private")
    assert ask("/tools", SESSION | {"X-Reply": "Set-Cookie: session="}).all("set-cookie") == ["session=new", "session="]
    for name, value in (("cdn-cache-control", ""), ("x-accel-expires", ""), ("surrogate-control", "max-age=9, no-store")):
        assert ask("/tools", SESSION | {"X-Reply": f"{name.title()}: max-age=9"}).get(name) == value
    ask("/%74ools/group%2fproject")
    assert site.gate.heads[-1].get("x-forwarded-uri") == "/tools/group%2Fproject"


def test_the_auth_server_sees_an_encoded_slash_only_if_the_route_keeps_it(site, ask):
    told = {"/tools/%2f/jobs": "/tools/%2F/jobs", "//tools//%2F": "/tools/%2F", "/tools/%2F/./b": "/tools/b", "/tools/%2Fa": "/tools/a",
            "/tools/a%2F%2Fb": "/tools/a/b", "/%2F/tools/a": "/tools/a", "/files/%2F/a%2Fb": "/files/a/b", "/mq/%2F/a": "/mq/%2F/a",
            "/%6Dq/%2F/a": "/mq/a"}
    for path, expected in told.items():
        assert (ask(path).status, site.gate.heads[-1].get("x-forwarded-uri")) == (302, expected)


def test_an_encoded_slash_must_pass_in_both_readings(site, ask):
    for path, status, told in (("/tools/%2F/root", 302, ["/tools/%2F/root", "/tools/root"]),
                               ("/tools/%2F/jobs", 200, ["/tools/%2F/jobs", "/tools/jobs"]),
                               ("/tools/a%2Fb", 200, ["/tools/a%2Fb", "/tools/a/b"])):
        before = len(site.gate.heads)
        assert ask(path, SESSION).status == status
        assert [head.get("x-forwarded-uri") for head in site.gate.heads[before:]] == told


def test_a_refusal_reaches_the_client_without_the_routes_headers(ask):
    for method, body in (("GET", b"sign in"), ("HEAD", b"")):
        response = ask("/tools", method=method)
        assert (response.status, response.body, response.get("cache-control")) == (302, body, "")
        assert ask("/tools", SESSION, method).status == 200


def test_a_dead_auth_pool_admits_nobody(ask):
    with invariant():
        assert {ask(path).status for path in ("/fallback", "/sorry")} <= {502, 503}


def test_pipelined_requests_are_each_checked_over_one_connection(site):
    wire, cookie, before = site.secure(), "Cookie: session=good\r\nConnection: Remote-User\r\n", len(site.gate.wires)
    wire.send((request("/tools", cookie) + request("/tools") + request("/admin", "Authorization: Basic YTpi\r\n") + request("/")) * 5)
    with invariant():
        assert [wire.response()[0].status for _ in range(20)] == [200, 302, 401, 200] * 5
    assert len(site.gate.wires) <= before + 1 and site.app.heads[-2].get("remote-user") == "ann"


@pytest.mark.parametrize("path", ["/tools", "/admin"])
def test_the_body_of_a_refused_request_is_no_request(site, path):
    wire, hidden = site.secure(), request("/hidden")
    wire.send(request(path, f"Authorization: Basic YTpi\r\nContent-Length: {len(hidden) + 1}\r\n", "POST") + hidden)
    assert wire.response()[0].get("connection") == "close" and wire.rest() == b""


def test_an_admitted_client_is_told_to_continue(site):
    wire = site.secure()
    wire.send(request("/tools", "Cookie: session=good\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\n", "PUT"))
    assert wire.head().status == 100
    wire.send("2\r\nhi\r\n0\r\n\r\n")
    assert str(zlib.crc32(b"hi")).encode() in wire.response()[1]


def test_a_reload_during_the_question_asks_again(site):
    wire = site.secure()
    wire.send(request("/played"))
    server = site.accept(8082)
    assert server.head().first.startswith("GET /first")
    site.reload(CONFIGURATION.replace("/first", "/second"))
    server.send(answer())
    assert server.head().first.startswith("GET /second")
    server.send("HTTP/1.1 403 No\r\nContent-Length: 0\r\n\r\n")
    with invariant():
        assert wire.response()[0].status == 403


def test_guessing_is_bounded_and_holds_up_nobody(site):
    client = dial(site)

    def send(user, password, source):
        return client.open("/admin", fields=[("authorization", basic(user, password)["Authorization"]), ("x-forwarded-for", source)])

    guesses = [send("slow", number, "203.0.113.1") for number in range(300)]
    assert client.outcome(send("apr", "wrong", "203.0.113.2")).status == 401
    assert not all(guess.is_over for guess in guesses)
    assert client.outcome(guesses[0]).status == 401 and 429 in {guess.status for guess in guesses}


def test_a_changed_file_is_reported_until_it_is_loaded(fresh):
    users, header = fresh.folder / "users", f"Authorization: {basic('apr')['Authorization']}\r\n"
    users.write_text(htpasswd("apr"))
    fresh.serve(8080, plain())
    fresh.start("""
listeners: {web: {bind: ["*:80"], routes: [{auth: {basic: "file:$dir/users"}, pool: app}]}}
pools: {app: {servers: {s1: $b1:8080}, check: none}}
""")
    wire = fresh.connect(80)
    assert get(wire, "/", header)[0].status == 200
    users.write_text("apr:letmein\n")
    refused = fresh.agent.afloat("reload")
    assert refused.returncode == 2 and "line 1" in refused.stderr and "letmein" not in refused.stderr
    users.write_text(htpasswd("apr", "other"))
    assert "passwords_outdated" in fresh.agent.afloat("status", "--json").stdout
    said = "".join(fresh.agent.afloat(*words.split()).stdout for words in ("reload", "status --json", "events", "config show"))
    assert "$apr1$" not in said + fresh.logs() and "passwords_outdated" not in said
    with invariant():
        assert get(wire, "/", header)[0].status == 401


def test_routes_share_their_password_file_and_the_status_reads_it_only_after_a_change(fresh):
    # A copy for each route would exceed the limit of all password files.
    users = "".join(f"user{number}:{{PLAIN}}{'x' * 200}\n" for number in range(2000))
    (fresh.folder / "users").write_text(users + "a:{PLAIN}b\n")
    routes = ", ".join(f'{{match: {{path: /{number}}}, auth: {{basic: "file:$dir/users"}}, respond: {{}}}}' for number in range(60))
    fresh.start(f'listeners: {{web: {{bind: ["*:80"], routes: [{routes}]}}}}')

    def bytes_read():
        with open(f"/proc/{fresh.agent.pid}/io", encoding="ascii") as file:
            return int(file.readline().split()[1])

    def statuses():
        return {get(fresh.connect(80), path, "Authorization: Basic YTpi\r\n")[0].status for path in ("/0", "/59")}

    assert statuses() == {200} and "passwords_outdated" not in str(fresh.agent.query("status"))
    before = bytes_read()
    assert all(fresh.agent.query("status") for _ in range(3)) and bytes_read() - before < len(users)
    (fresh.folder / "users").write_text(users + "a:{PLAIN}c\n")
    assert "passwords_outdated" in str(fresh.agent.query("status")) and fresh.agent.afloat("reload").returncode == 0
    with invariant():
        assert statuses() == {401}


def test_an_unusable_file_locks_its_routes_but_lets_the_agent_start(fresh):
    (fresh.folder / "users").write_text("no colon\n")
    fresh.start('listeners: {web: {bind: ["*:80"], routes: [{auth: {basic: "file:$dir/users"}, respond: {}}]}}')
    with invariant():
        assert get(fresh.connect(80), "/", "Authorization: Basic YTpi\r\n")[0].status == 401
    assert "admit nobody" in str(fresh.agent.query("status")["reasons"])


def test_no_password_is_asked_while_the_certificate_is_awaited(fresh):
    (fresh.folder / "users").write_text(htpasswd("apr"))
    fresh.serve(8080, application)
    fresh.start("""
listeners:
  web:
    bind: ["*:80", "*:443"]
    forwarded: {trust: [192.0.2.0/24]}
    tls: {certificates: acme, acme: {contact: admin@example.org, names: [www.example.org], directory: "https://127.0.0.1:9/"}}
    pool: app
    routes:
      - {match: {path: /basic}, auth: {basic: "file:$dir/users"}, pool: app}
      - {match: {path: /forward}, auth: {forward: {pool: gate, path: /}}, pool: app}
      - {match: {path: /sign-in}, pool: gate}
      - {match: {path: /accounts}, auth: {basic: "file:$dir/users"}, pool: gate}
      - {match: {path: /files}, auth: {forward: {pool: app, path: /}}, static: {root: $dir}}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
  gate: {servers: {s1: $b1:8080}, check: none}
""")
    wire, paths = fresh.connect(80), ("/basic", "/forward", "/sign-in", "/")
    challenge, by_https = "X-Status: 401\r\nX-Reply: WWW-Authenticate: Basic\r\n", "X-Forwarded-Proto: https\r\n"
    assert [get(wire, path)[0].status for path in paths] == [503, 503, 503, 200]
    assert [get(wire, path, by_https)[0].status for path in paths] == [401, 200, 200, 200]
    assert [get(wire, "/", challenge + more)[0].get("www-authenticate") for more in ("", by_https)] == ["", "Basic"]


def test_a_revoked_certificate_ends_a_request_that_waits_for_admission(fresh):
    text = """
listeners:
  web:
    bind: ["*:443"]
    tls: {certificates: [$dir/www.pem], client_ca: $dir/clients.crt}
    routes: [{auth: {forward: {pool: played, path: /}}, respond: {}}]
pools: {played: {servers: {s1: $b1:8082}, check: none}}
"""
    fresh.listen(8082)
    wire = fresh.start(text).secure(443, client_context(identity=CLIENTS.client("alice")))
    wire.send(request())
    fresh.accept(8082).head()
    fresh.reload(text.replace("clients.crt", "root.crt"))
    with pytest.raises(ConnectionError):
        raise Violation(f"the revoked client got {wire.head()}")


def test_a_sign_in_changes_no_public_site_of_another_pool(fresh):
    (fresh.folder / "users").write_text(htpasswd("apr"))
    fresh.serve(8080, plain())
    fresh.start("""
listeners:
  web:
    bind: ["*:80"]
    pool: wiki
    routes:
      - {match: {host: staff.example, path_prefix: /admin}, auth: {basic: "file:$dir/users"}, pool: app}
      - {match: {path_prefix: /old}, respond: {status: 410}}
      - {match: {host: lan.example, path_prefix: /ops}, respond: {status: 403}}
      - {match: {host: shop.example}, pool: app}
      - {match: {host: beta.example}, split: {wiki: 90, app: 10}}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
  wiki: {servers: {s1: $b1:8080}, check: none}
""")
    for host, status in (("wiki", 200), ("staff", 400), ("shop", 400), ("beta", 400), ("lan", 400)):
        wire = fresh.connect(80)
        wire.send(f"GET /Old HTTP/1.1\r\nHost: {host}.example\r\n\r\n")
        assert wire.response()[0].status == status, host
