"""A request harms only its own sender: neither ejections, sticky servers, copies nor the status depend on one client."""

import random
import time

import pytest

from lab import invariant, wait_until
from lab.zone import succeeded
from support.proxy.peers import request_loop
from support.proxy.tls_peers import NAME, get

VISITORS = [f"198.51.100.{last}" for last in range(1, 51)]
STRANGER = "203.0.113.9"
CONFIGURATION = f"""
listeners:
  web:
    bind: ["*:80", "*:81"]
    forwarded: {{trust: [192.0.2.0/24], client: x-forwarded-for}}
    routes:
      - {{match: {{host: other.example.org}}, pool: other}}
      - {{match: {{path: /shop}}, pool: app, cache: {{ignore_query: [ref, pk_*]}}}}
      - {{match: {{method: PUT}}, pool: app}}
      - {{pool: app, cache: {{warm: ["http://{NAME}/warm"]}}}}
pools:
  app:
    servers: {{s1: $b1:8080, s2: $b1:8081, s3: $b1:8082}}
    affinity: cookie
    check: none
    when_all_down: {{respond: {{body: sorry}}}}
  other: {{servers: {{s1: $b1:8080}}, affinity: {{cookie: {{name: id}}}}, check: none}}
"""


class Application:
    """Three servers. Each fails a request that ends in `fail=HOW`, or all but its style sheets while it is in `broken`.
    `pages` has a body, a status, or None for 404."""

    def __init__(self, site):
        self.site, self.broken, self.pages, self.warmed = site, {}, {"/warm": "<script src=/site.css></script>"}, []
        for number in range(3):
            site.serve(8080 + number, request_loop(lambda server, wire, head, _, n=number: self.respond(f"s{n + 1}", server, wire, head)))
        self.agent = site.start(CONFIGURATION).agent

    def respond(self, name, server, wire, head):
        server.heads.clear()
        method, target, _ = head.first.split()
        failure = (not target.endswith(".css") and self.broken.get(name)) or (target + head.get("cookie")).partition("fail=")[2]
        if failure == "close":
            raise EOFError
        body = self.pages.get(target.partition("?")[0], name)
        if isinstance(body, int):
            failure, body = failure or body, ""
        status = failure or (404 if body is None else 200 if method != "PUT" else 201)
        fields = f"Cache-Control: public\r\nContent-Type: text/html\r\nContent-Length: {len(body or '')}\r\n"
        wire.send(f"HTTP/1.1 {status} X\r\n{fields}\r\n{body or ''}")
        if head.get("user-agent").startswith("afloat/"):
            self.warmed.append(target)

    def ask(self, client, target="/", cookie="", method="GET", port=80):
        fields = f"X-Forwarded-For: {client}\r\n" + (f"Cookie: {cookie}\r\n" if cookie else "")
        head, body = get(self.site.connect(port), target, fields, method=method)
        self.site.hang_up()
        return head, body.decode()

    def fail(self, how="500"):
        self.broken = dict.fromkeys(("s1", "s2", "s3"), how)

    def has_copy(self, target, **more):
        return bool(self.ask(STRANGER, target, **more)[0].get("cache-status"))

    def states(self):
        return {one["name"]: one.get("exclusion") or one["state"] for one in self.agent.query("pools")[0]["servers"]}


def observe(application, seed, has_stranger):
    """All that the visitors and the operator see. The visitors keep the cookies of their first responses."""
    chance, seen = random.Random(seed), []
    for _ in range(4):
        for client in VISITORS:
            head, body = application.ask(client, cookie=application.cookies[client])
            seen.append((head.status, body, head.get("set-cookie"), head.get("cache-status")))
            cookie = chance.choice(application.aims)
            for _ in range(chance.choice([0, 1, 8]) * has_stranger):
                failure = "" if chance.random() < 0.1 else "; fail=" + chance.choice(["500", "503", "close"])
                application.ask(STRANGER, chance.choice(["/", "/x?utm_source=a"]), cookie + failure, chance.choice(["GET", "HEAD", "POST"]))
            time.sleep(0.01)
    status = application.agent.query("status")
    events = [one["kind"] for one in application.agent.query("events") if one["kind"].startswith(("outlier", "server_down"))]
    return seen, application.states(), status["verdict"], {one["code"] for one in status["conditions"]} - {"agent_warning"}, events


def test_one_client_with_arbitrary_requests_changes_nothing_for_fifty_others(fresh):
    application = Application(fresh)
    application.cookies = {client: application.ask(client)[0].get("set-cookie").partition(";")[0] for client in VISITORS}
    sticky = sorted(set(application.cookies.values()))
    application.aims = sticky
    usual = observe(application, 0, has_stranger=False)
    assert len(sticky) == 3 and usual[2] == "OK"
    for seed, application.aims in enumerate([sticky[:1], sticky[1:], ["a=b"]]):
        assert observe(application, seed, has_stranger=True) == usual, f"seed {seed}"


@pytest.mark.parametrize("failure, clients", [("503", VISITORS), ("close", [STRANGER]), ("500", [STRANGER])])
def test_a_server_that_fails_all_requests_goes_and_returns_before_the_sorry_site(fresh, failure, clients):
    application = Application(fresh)
    application.broken = {"s2": failure}
    turn = iter(clients * 1000)
    wait_until(lambda: [application.ask(next(turn)) for _ in range(6)] and application.states()["s2"] == "ejected", 10, "the ejection",
               every=0.05)
    assert {application.ask(next(turn))[1] for _ in range(6)} == {"s1", "s3"}
    application.broken = {}
    for name in "s1", "s3":
        succeeded(application.agent.afloat("server", f"app/{name}", "maint", "--force"))
    wait_until(lambda: application.states()["s3"] == "maint", 10, "the maintenance")
    assert application.ask(STRANGER, "/new")[1] == "s2"
    wait_until(lambda: application.states()["s2"] == "up", 10, "the ejection's end")


def test_a_provoked_error_gets_no_copy_but_an_outage_does(fresh):
    application = Application(fresh)
    for target in "/post", "/other":
        application.ask(VISITORS[0], target)
    application.ask(VISITORS[0], "/invoices", "id=ann")
    application.ask(VISITORS[0], "/internal", port=81)
    application.ask(VISITORS[0], "/tracked?fbclid=1")
    for target in "/shop", "/shop?id=1&ref=a", "/shop?utm_source=kept":
        application.ask(VISITORS[0], target)
    with invariant():
        assert not any(application.has_copy("/post", cookie=f"fail={how}") for how in ("500", "503", "close"))
        assert not application.has_copy("/post?utm_term=fail=500")
    application.fail()
    with invariant():
        assert not any(application.has_copy(target) for target in ("/invoices", "/internal", "/tracked", "/shop?id=1"))
    assert application.has_copy("/shop")
    assert [application.has_copy("/shop?" + query) for query in ("ref=a&pk_b=c", "utm_source=kept", "utm_source=a")] == [True, True, False]
    assert application.has_copy("/other") and application.has_copy("/other?utm_source=a&gclid=b")
    assert application.has_copy("/internal", port=81)
    wait_until(lambda: {application.ask(client, "/post", "id=bob")[0].status for client in VISITORS} == {200}, 10, "the outage")
    wait_until(lambda: "pool_on_copies" in [one["code"] for one in application.agent.query("status")["conditions"]], 10, "the condition")


def test_one_signed_in_visitor_gets_copies_in_an_outage_that_spares_static_files(fresh):
    application, pages = Application(fresh), [f"/page/{number}" for number in range(5)]
    for target in pages:
        application.ask(VISITORS[0], target)
    application.fail("502")

    def is_served(target):
        return [application.ask(VISITORS[1], path, "id=ann")[0].status for path in (target, "/a.css", "/b.css")] == [200] * 3

    wait_until(lambda: [is_served(target) for target in pages[:2]] == [True] * 2, 10, "the probed pages", every=0.3)
    assert all(map(is_served, pages[2:]))


def test_a_change_ends_a_copy_and_refreshes_a_warm_page(fresh):
    application = Application(fresh)
    changes = {"/deleted": ("DELETE", "id=ann"), "/posted": ("POST", "id=ann"), "/put": ("PUT", ""), "/refused": ("POST", "fail=403"),
               "/anonymous": ("POST", ""), "/shown": ("DELETE", ""), "/warm": ("PATCH", "id=ann"), "/site.css": ("POST", "a=b")}
    wait_until(lambda: application.agent.query("cache")["copies"] == 2, 10, "the warm page")
    for target in changes:
        application.ask(VISITORS[0], target)
    application.pages["/warm"] = "edited"
    application.warmed.clear()
    for target, (method, cookie) in changes.items():
        application.ask(VISITORS[1], target, cookie, method)
    # This status neither restores nor deletes a copy.
    application.pages |= dict.fromkeys(("/deleted", "/posted", "/put"), 429)
    wait_until(lambda: set(application.warmed) == {"/warm", "/site.css", "/deleted", "/posted", "/put"}, 10, "the new fetches")
    application.fail()
    with invariant():
        assert not any(application.has_copy(target) for target in ("/deleted", "/posted", "/put"))
    assert all(application.has_copy(target) for target in ("/refused", "/anonymous", "/shown"))
    assert application.ask(STRANGER, "/warm")[1] == "edited"


def test_an_anonymous_fetch_settles_a_copy_that_one_client_has_put_in_doubt(fresh):
    application, withdrawn = Application(fresh), {"/gone": 404, "/members": 302, "/secret": 403}
    public = {"/missing": ("fail=404", "GET"), "/redirected": ("fail=302", "GET"), "/posted": ("a=b", "POST"), "/refused": ("", "GET")}
    for target in withdrawn | public:
        application.ask(VISITORS[0], target)
    application.pages |= withdrawn | {"/refused": 403}
    for target in withdrawn:
        application.ask(VISITORS[1], target, "id=ann")
    for target, (cookie, method) in [*public.items(), ("/unknown", ("fail=404", "GET"))] * 10:
        application.ask(STRANGER, target, cookie, method)
    del application.pages["/refused"]
    wait_until(lambda: set(application.warmed) >= {*withdrawn, *public}, 15, "the fetches")
    # A later round shows that all of these have ended.
    application.ask(STRANGER, "/last")
    application.ask(STRANGER, "/last", "a=b", "POST")
    wait_until(lambda: "/last" in application.warmed, 15, "the next round")
    assert "/unknown" not in application.warmed and application.warmed.count("/posted") <= 2
    application.fail()
    assert [target for target in withdrawn | public if application.has_copy(target)] == list(public)


def test_a_warm_page_follows_its_base_and_the_status_names_an_asset_without_a_copy(fresh):
    application = Application(fresh)

    def publish(page):
        application.pages |= {"/warm": page, "/v2/absent.js": 404, "/v2/locked.js": 403}
        application.ask(VISITORS[0], "/warm", "id=ann", "POST")

    def warnings():
        return "".join(one for one in application.agent.query("status")["warnings"] if "warm page" in one)

    wait_until(lambda: application.agent.query("cache")["copies"] == 2, 10, "the warm page")
    publish("<base href=/v2/><img src=a.png><script src=absent.js></script><script src=locked.js></script>")
    wait_until(lambda: "/v2/locked.js has no copy" in warnings(), 10, "the warning", every=0.3)
    publish(f"<base href=//cdn.example.org/><img src=/foreign.png><img src=//{NAME}/own.png>")
    wait_until(lambda: not warnings(), 10, "the warning's end", every=0.3)
    application.fail()
    assert [application.has_copy(target) for target in ("/v2/a.png", "/own.png", "/foreign.png")] == [True, True, False]
