"""Last good copies on one balancer: every kind of failure, the route's edits, reloads, the memory, and the commands."""

import gzip
import random
import socket
import struct
import time
from urllib.parse import parse_qs, urlsplit

import pytest

from lab import invariant, wait_until
from proxy.web.servers import figures
from support.proxy.peers import plain, request_loop
from support.proxy.proxy_stage import resident_mb
from support.proxy.tls_peers import NAME, get, request
from support.proxy.tls_site import Site

CONFIGURATION = """
balancer: {threads: 2, cache: {memory: 16MiB}}
listeners:
  web:
    bind: ["*:80", "*:443"]
    tls: {certificates: [$dir/www.pem], redirect: no}
    compress: {cpu: 100%}
    routes:
      - {match: {path_prefix: /plain}, pool: app}
      - {match: {path_prefix: /only}, pool: app, cache: {only: [/only/news/*]}}
      - match: {path_prefix: /edited}
        pool: app
        cache: yes
        headers:
          request: {set: {X-Language: {template: "{header.accept-language}"}}}
          response: {remove: [X-Secret], set: {X-Agent: {template: "{header.user-agent}"}}}
      - {name: site, pool: app, cache: {ignore_cookies: [_ga*]}}
pools:
  app:
    servers: {s1: $b1:8080}
    check: none
    affinity: cookie
    passive: no
    timeouts: {response: 2s}
    when_all_down: {respond: {body: sorry}}
  spare: {servers: {s1: $b1:8081}, check: none}
"""
LARGE = random.Random(1).randbytes(900_000)


class Application:
    """The query shapes the response. `failure` is a status, `close` or `hang`."""

    def __init__(self):
        self.failure = None

    def __call__(self, _server, wire, head, _body):
        method, target, _ = head.first.split()
        query = {name: values[0] for name, values in parse_qs(urlsplit(target).query).items()}
        if self.failure == "hang":
            wire.more()
        if self.failure in ("close", "hang"):
            raise EOFError
        user = head.get("authorization") + head.get("x-key") + head.get("cookie").partition("id=")[2]
        language = head.get("accept-language") if "vary" in query else head.get("x-language")
        body = LARGE[:int(query["size"])] if "size" in query else f"{target}|{user}|{language}".encode().ljust(2000)
        start = f"HTTP/1.1 {self.failure or 200} X\r\nContent-Type: {'image/png' if 'size' in query else 'text/html'}\r\nX-Secret: 1\r\n"
        start += f"Cache-Control: {query.get('control', 'max-age=60')}\r\n" + ("Vary: Accept-Language\r\n" if "vary" in query else "")
        if "chunked" in query:
            chunks = b"".join(b"%X;x\r\n%s\r\n" % (len(body[at:at + 7001]), body[at:at + 7001]) for at in range(0, len(body), 7001))
            end = b"0\r\nX: 1\r\n\r\n" if "trailer" in query else b"0\r\n\r\n"
            wire.send(f"{start}Transfer-Encoding: chunked\r\n\r\n".encode() + chunks + end)
        elif "close" in query or "cut" in query:
            wire.send((start + f"Content-Length: {len(body) + 1}\r\n" * ("cut" in query) + "\r\n").encode() + body)
            raise EOFError
        else:
            wire.send(f"{start}Content-Length: {len(body)}\r\n\r\n".encode() + (b"" if method == "HEAD" else body))


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.application = Application()
        site.serve(8080, request_loop(site.application))
        site.serve(8081, plain(b"maintenance"))
        yield site.start(CONFIGURATION)


@pytest.fixture
def application(site):
    yield site.application
    site.application.failure = None


def maintenance(site, state):
    assert site.agent.afloat("server", "app/s1", state).returncode == 0
    wait_until(lambda: (site.agent.server_states()["s1"] == "maint") == (state == "maint"), 10, "the server's state")


def test_a_copy_replaces_each_kind_of_failure(site, application, ask):
    good = ask("/page").body
    for application.failure in (500, 502, 503, 504, "close"):
        copy = ask("/page")
        assert (copy.status, copy.body) == (200, good), application.failure
        assert (copy.get("cache-control"), copy.get("set-cookie"), copy.get("age").isdigit()) == ("no-store", "", True)
        status = "" if application.failure == "close" else f"; fwd-status={application.failure}"
        assert copy.get("cache-status") == f"afloat; fwd=stale{status}; detail=last-good"
    application.failure = 500
    assert ask("/page", method="HEAD").get("content-length") == str(len(good))
    assert [ask("/page", method="POST").status, ask("/page?other").status, ask("/page", host="shop.example.org").status] == [500] * 3
    assert get(site.connect(80), "/page")[0].status == 500
    application.failure = 501
    assert ask("/page").status == 501


def test_a_timeout_and_an_empty_pool_get_the_copy_and_the_status_says_so(site, application):
    wire = site.connect(80)
    good = get(wire, "/late")[1]
    application.failure = "hang"
    assert get(wire, "/late")[1] == good
    assert figures(site)["endings"]["last_good_copy"] > 0
    maintenance(site, "maint")
    try:
        wire.send(request("/late") + request("/unknown") + request("/late"))
        assert [wire.response()[1] for _ in range(3)] == [good, b"sorry", good]
        assert get(wire, "/late", "Cookie: id=ann\r\n")[0].get("cache-status") == "afloat; hit; detail=last-good"
        wait_until(lambda: "pool_on_copies" in [one["code"] for one in site.agent.query("status")["conditions"]], 10, "the condition")
    finally:
        maintenance(site, "ready")


def test_large_and_chunked_bodies_come_back_whole(application, ask):
    paths = {f"/large?size={size}{framing}": size for size in (0, 900_000) for framing in ("", "&chunked=1")}
    assert all(ask(path).body == LARGE[:size] for path, size in paths.items())
    application.failure = 503
    assert all((copy := ask(path)).status == 200 and copy.body == LARGE[:size] for path, size in paths.items())


def test_these_responses_leave_no_copy(site, application):
    paths = ["/a?close=1", "/a?chunked=1&trailer=1", "/a?control=private", "/a?control=no-cache", "/plain", "/only/account",
             "/only/account/../news/a", "/a?cut=1"]
    for path in [*paths[:-1], "/only/news/a"]:
        assert get(site.connect(80), path)[0].status == 200
    with pytest.raises((EOFError, OSError)):
        get(site.connect(80), paths[-1])
    application.failure = 500
    with invariant():
        assert [path for path in paths if get(site.connect(80), path, method="HEAD")[0].status != 500] == []
    assert get(site.connect(80), "/only/news/a")[0].status == 200


def test_a_page_that_nobody_has_called_public_has_a_copy_only_while_it_is_warm(site, application):
    def has_copy(target):
        application.failure = 500
        status, application.failure = get(site.connect(80), target)[0].status, None
        return status == 200

    def visit_and_ask(target):
        assert get(site.connect(80), target)[0].status == 200
        return site.agent.afloat("cache", f"http://{NAME}{target}").stdout

    page = "/office?control=no-transform"
    assert "add its path to cache.only" in visit_and_ask(page) and "kept, " in visit_and_ask("/only/news/b?control=no-transform")
    with invariant():
        assert not has_copy(page)
    try:
        site.reload(CONFIGURATION.replace("[_ga*]", f'[_ga*], warm: ["http://{NAME}{page}"]'))
        assert "kept, " in visit_and_ask(page) and has_copy(page)
        site.reload(CONFIGURATION)
        visit_and_ask(page)
        with invariant():
            assert not has_copy(page)
    finally:
        site.reload(CONFIGURATION)


def test_a_copy_passes_the_edits_and_the_compression_for_each_client(application, ask):
    good = ask("/edited", {"User-Agent": "first", "Accept-Language": "de"}).body
    application.failure = 503
    copy = ask("/edited", {"User-Agent": "second", "Accept-Language": "de", "Accept-Encoding": "gzip"})
    assert (gzip.decompress(copy.body), copy.get("x-agent"), copy.get("x-secret")) == (good, "second", "")
    assert ask("/edited", {"Accept-Language": "fr"}).status == 503


def test_nobody_gets_the_response_of_another(site, application):
    chance, wires, copies = random.Random(7), [site.connect(80) for _ in range(8)], 0
    sticky = get(wires[0], "/")[0].get("set-cookie").partition(";")[0]
    for _ in range(1200):
        user, language = f"user{chance.randrange(200)}", chance.choice(["de", "en", "fr"])
        path = f"/users/{chance.randrange(10)}" + chance.choice(["", "?vary=1"])
        identity = chance.choice(["", "", "", f"; id={user}", f"\r\nAuthorization: {user}", f"\r\nX-Key: {user}"])
        application.failure = chance.choice([None, None, 503])
        head, body = get(chance.choice(wires), path, f"Accept-Language: {language}\r\nCookie: _ga={user}; {sticky}{identity}\r\n")
        is_copy = bool(head.get("cache-status"))
        copies += is_copy
        with invariant():
            assert body.decode().strip() == f"{path}|{user if identity and not is_copy else ''}|{language if 'vary' in path else ''}"
            assert not (is_copy and "\r\n" in identity)
    assert copies > 100


def test_a_crawl_stays_within_the_memory_and_spares_visited_pages(site, application):
    wire, slow = site.connect(80), site.connect(80)
    for _ in range(2):
        get(wire, "/visited")
        get(wire, "/slow?size=900000")
    application.failure = 503
    slow.connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, struct.pack("i", 4096))
    slow.send(request("/slow?size=900000") * 20)
    slow.more()
    application.failure = None
    before = resident_mb(site.agent.balancer)
    for number in range(800):
        assert len(get(wire, f"/crawl/{number}?size={100_000 + number * 277}")[1]) == 100_000 + number * 277
    assert resident_mb(site.agent.balancer) - before < 16 + 4
    assert 12 << 20 < site.agent.query("cache")["bytes"] <= 16 << 20
    application.failure = 503
    assert [get(wire, path)[0].status for path in ("/visited", "/crawl/0?size=100000")] == [200, 503]
    assert slow.response()[1] == LARGE


def test_the_commands_explain_and_purge(site, application):
    def cache(*words):
        done = site.agent.afloat("cache", *words)
        return done.returncode, done.stdout + done.stderr

    assert cache(f"https://{NAME}/asked") == (0, "listener web: kept, 2000 bytes\n")
    for path, cause in (("/a?control=no-cache", "set cache.force"), ("/plain", "has no `cache`")):
        status, words = cache(f"https://{NAME}{path}")
        assert status == 1 and cause in words, words
    assert cache("www.example.org")[0] == 1
    wire = site.secure()
    time.sleep(0.1)
    get(wire, "/asked", "Cookie: consent=yes\r\n")
    wait_until(lambda: "cookie consent" in cache()[1], 10, "the sample", every=0.3)
    get(wire, "/stays")
    application.failure = 500
    assert get(wire, "/asked")[0].status == 200
    assert cache("purge", f"https://{NAME}/asked")[0] == 0
    assert [get(wire, path)[0].status for path in ("/asked", "/stays")] == [500, 200]
    assert cache("purge")[0] == 0 and get(wire, "/stays")[0].status == 500


def test_copies_outlast_their_servers_but_not_their_route(site, application):
    wire = site.connect(80)
    good = get(wire, "/kept")[1]
    try:
        site.reload(CONFIGURATION.replace("{respond: {body: sorry}}", "{pool: spare}"))
        maintenance(site, "maint")
        assert get(wire, "/kept")[1] == get(wire, "/never")[1] == b"maintenance"
        maintenance(site, "ready")
        moved = CONFIGURATION.replace("{s1: $b1:8080}", "{s2: $b1:9}")
        site.reload(moved)
        assert [get(wire, "/kept")[1], get(wire, "/never")[0].status] == [good, 502]
        site.reload(moved.replace("{name: site,", "{name: site, headers: {request: {set: {X-Tenant: b}}},"))
        assert get(wire, "/kept")[0].status == 502
    finally:
        site.reload(CONFIGURATION)
