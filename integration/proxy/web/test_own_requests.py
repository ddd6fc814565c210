"""The balancer's own requests repeat no URL that a client chose, keep to `max_connections`, and have no privileges."""

import random
import time
from collections import Counter

from lab import invariant, wait_until
from support.proxy.peers import request_loop
from support.proxy.tls_peers import NAME, get, request

SEED, RETRIES = 1, 1
CONFIGURATION = f"""
defaults:
  pools: {{check: none, passive: {{eject: 1s}}, timeouts: {{response: 300ms}},
          retry: {{attempts: {RETRIES}, status: [503], timeout: yes, budget: 100%}}}}
listeners:
  web:
    bind: ["*:80"]
    forwarded: {{trust: [192.0.2.0/24], client: x-forwarded-for}}
    compress: yes
    routes:
      - {{match: {{path_prefix: /split}}, split: {{app: 50, canary: 50}}, cache: yes}}
      - {{match: {{path_prefix: /signed}}, pool: app, auth: {{forward: {{pool: doorman, path: /admit}}}}}}
      - {{match: {{path_prefix: /single}}, pool: single, cache: yes}}
      - {{pool: app, rate_limit: {{requests: 10000}}, cache: {{warm: ["http://{NAME}/public/warm"], warm_every: 1s}}}}
pools:
  app:
    servers: {{s1: $b1:8080, s2: {{address: $b1:8081, max_connections: 4}}}}
    affinity: cookie
    when_all_down: {{pool: single}}
  canary: {{servers: {{s3: $b1:8082}}}}
  single: {{servers: {{s4: $b1:8083, s5: {{address: $b1:8084, backup: yes}}}}}}
  doorman: {{servers: {{s6: $b1:8085}}}}
"""


def respond(wire, status=200, fields=""):
    wire.send(f"HTTP/1.1 {status} X\r\n{fields}Content-Type: text/html\r\nContent-Length: 0\r\n\r\n")


def test_no_server_sees_a_private_path_more_often_than_its_requests_and_their_retries(fresh):
    chance, failures, seen, sent = random.Random(SEED), {}, [], {}

    def serve(port, wire, head):
        target, failure = head.first.split()[1], failures.get(port)
        seen.append((target, head.get("traceparent"), head.get("user-agent")))
        if failure == "hang":
            wire.more()
        if failure in ("close", "hang"):
            raise EOFError
        respond(wire, failure or 200, "Cache-Control: public\r\n" * ("/public" in target))

    for port in range(8080, 8086):
        fresh.serve(port, request_loop(lambda _server, wire, head, _body, port=port: serve(port, wire, head)))
    agent = fresh.start(CONFIGURATION).agent
    pages = [f"{route}/{page}" for route in ("", "/split", "/signed", "/single")
             for page in ("public/1", "public/2", "private/1", "private/2")] + ["/?private=1"]
    # 302 and 404 make the cache fetch a page anew. Each other failure starts a comparison, and a search for an outage.
    for failure in [None, *chance.sample([500, 503, "close", "hang", 302, 404], 6), None]:
        failures.clear()
        failures.update(dict.fromkeys([8083, chance.choice([8080, 8081]), chance.choice([8080, 8082])], failure))
        for _ in range(12 if failure == "hang" else 80):
            mark = str(len(sent))
            sent[mark] = chance.choice(pages) if chance.random() < 0.7 else f"{chance.choice(pages[:-1])}?private={mark}"
            fields = f"X-Forwarded-For: 198.51.100.{chance.randrange(1, 7)}\r\nTraceparent: {mark}\r\n"
            fields += chance.choice(["", "Cookie: id=ann\r\n"])
            get(fresh.connect(80), sent[mark], fields, method=chance.choice(["GET", "GET", "HEAD", "DELETE"]))
            fresh.hang_up()
            time.sleep(0.005)

    # The cache fetches pages in rounds, so this one comes after all that the clients have caused.
    def has_fetched(target):
        return any(path == target and sender.startswith("afloat/") for path, _, sender in list(seen))

    for method in "GET", "DELETE":
        get(fresh.connect(80), "/public/last", "Cookie: id=ann\r\n" * (method == "DELETE"), method=method)
    wait_until(lambda: has_fetched("/public/last"), 30, "the cache's last round")
    private = [(target, mark) for target, mark, _ in list(seen) if "private" in target]
    with invariant():
        assert [target for target, mark in private if sent.get(mark) != target] == []
        # The loss of a reused connection allows one more try.
        assert max(Counter(private).values()) <= 2 + RETRIES
    assert {target for target, _, sender in seen if sender == "afloat-check"} == {"/"}
    assert len(private) > 200 and {"outlier_ejected", "server_down"} & {one["kind"] for one in agent.query("events")}


def test_a_control_request_waits_for_room_and_comes_from_a_stranger(fresh):
    held, controls = [], []

    def serve(_server, wire):
        sender, head = wire.until(b"\r\n").split()[2].decode(), wire.head()
        if head.get("user-agent") == "afloat-check":
            controls.append(sender)
            respond(wire)
        else:
            held.append(wire)
        wire.rest()

    fresh.serve(8080, serve)
    fresh.serve(8081, request_loop(lambda _server, wire, _head, _body: respond(wire)))
    fresh.start("""
listeners: {web: {bind: ["*:80"], pool: app}}
pools:
  app:
    servers: {s1: {address: $b1:8080, max_connections: 3, proxy_protocol: v1}, s2: {address: $b1:8081, backup: yes}}
    check: none
    passive: {failures: 2}
""")
    # The last request fills a server that has been silent for over a second, which starts a comparison.
    for pause in 0, 2.2, 2.5:
        fresh.connect(80).send(request("/report"))
        time.sleep(pause)
    assert (len(held), controls) == (3, [])
    # Unlike a success, an error does not end the comparison.
    respond(held[0], 500, "Connection: close\r\n")
    wait_until(lambda: controls == ["192.0.0.8"], 10, "the control request")
