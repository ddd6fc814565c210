"""One agent with `api.listen`: its configuration, reloads, streams, guards and limits."""

import contextlib
import json
import random
import time
from collections import Counter
from pathlib import Path

import pytest

from agent.api.api_client import PORT, TOKEN, over_loopback, over_socket, over_tls, validate, write_certificate, write_token
from lab import Agent, invariant, pki, wait_until
from lab.zone import refused, succeeded
from support import ROOT

SITE = 'listeners: {web: {bind: ["*:80"], pool: app}}\npools: {app: {servers: {a: "192.0.2.51:8080"}, check: none}}\n'
LOOPBACK = f"listen: '127.0.0.1:{PORT}'"
SECURE = f"listen: '*:{PORT}', tls: {{certificates: certificates}}"


def configuration(api):
    return f"{SITE}api: {{{api}}}\n"


def start(agent):
    wait_until(over_socket(agent.start()).answers, 30, "an agent", every=0.1)
    wait_until(lambda: over_socket(agent).ok("/v1/status")["verdict"] == "OK", 30, "a balancer", every=0.1)


def reload(agent, api):
    agent.write(configuration(api))
    return agent.afloat("reload")


def exchange(api, request):
    with api.dial() as connection:
        connection.sendall(request)
        return connection.makefile("rb").read()


def until(stream, words):
    return next(event for event in stream if words in event.get("data", ""))


@pytest.fixture
def agent(stage):
    made = Agent(stage.lan(nodes=1).nodes[0], configuration(LOOPBACK))
    write_token(made)
    write_certificate(made)
    start(made)
    yield made
    assert made.running() and made.stop() == 0, Path(made.log).read_text()[-4000:]


@pytest.mark.parametrize("api, token, mode, words", [
    ("listen: '*:7780'", TOKEN, 0o600, "needs TLS"),
    ("listen: 'localhost:80'", TOKEN, 0o600, 'bound by listener "web"'),
    ("listen: 'member:7780'", TOKEN, 0o600, '"member" needs a cluster'),
    (f"{LOOPBACK}, tls: {{certificates: acme}}", TOKEN, 0o600, "cannot request certificates by ACME"),
    (f"{LOOPBACK}, token: {TOKEN}", TOKEN, 0o600, "not the token itself"),
    (LOOPBACK, TOKEN, 0o644, "chmod 600"),
    (LOOPBACK, "short", 0o600, "16 to 512"),
    (LOOPBACK, f"Bearer {TOKEN}", 0o600, "one word"),
])
def test_check_refuses(afloat, tmp_path, api, token, mode, words):
    pki.replace(tmp_path / "api.token", token.encode(), mode)
    said = refused(afloat("check", pki.replace(tmp_path / "afloat.yaml", configuration(api).encode())))
    assert words in said and TOKEN not in said


def test_view_and_metrics_can_be_opened_and_closed(agent):
    stranger = over_loopback(agent).using(None)
    assert stranger.ask("/v1/status").headers["www-authenticate"].startswith("Bearer")
    assert stranger.ask("/metrics").status == 200
    succeeded(reload(agent, f"{LOOPBACK}, view: open, metrics: token"))
    with invariant():
        assert [stranger.ask(*one).status for one in (["/v1/status"], ["/metrics"], ["/v1/reload", {}])] == [200, 401, 401]
    assert stranger.ok("/v1/access") == {"view": True, "operate": False}


def test_a_token_is_exchanged_and_its_streams_end_with_it(agent):
    old = over_loopback(agent)
    new = old.using("another-token-of-the-lab")
    stream = old.follow()
    next(stream)
    write_token(agent, f"\ufeff{new.token}\r", "new.token")
    assert "tokens changed" in succeeded(reload(agent, f"{LOOPBACK}, token: [file:new.token, file:api.token]"))
    assert until(stream, "reloaded") and new.answers()
    agent.write(configuration(f"{LOOPBACK}, token: file:new.token"))
    assert old.ok("/v1/reload", {})["applied"]
    assert "reloaded" not in str(list(stream))
    assert new.answers()
    with invariant():
        assert not old.answers()


def test_the_address_follows_reloads_and_a_taken_port_stops_nothing(agent):
    succeeded(reload(agent, SECURE))
    assert over_tls(agent).answers()
    assert "https://" in over_loopback(agent).using(None).ask("/healthz").text
    succeeded(reload(agent, "listen: none"))
    assert not over_tls(agent).answers()
    with agent.host.socket() as other:
        other.bind(("127.0.0.1", 7781))
        other.listen()
        assert "api.listen" in refused(reload(agent, "listen: '127.0.0.1:7781'"))
        agent.stop()
        start(agent)
        assert "api.listen" in str(agent.query("status")["warnings"])
    wait_until(over_loopback(agent, 7781).answers, 20, "the port", every=0.2)
    assert "api.listen" not in str(agent.query("status")["warnings"])


def test_a_renewed_certificate_is_served_and_a_broken_one_is_not(agent):
    succeeded(reload(agent, SECURE))
    api = over_tls(agent)
    stream = api.follow("&limit=0")
    next(stream)
    renewed = write_certificate(agent)
    until(stream, "certificate_loaded")
    pki.replace(f"{agent.directory}/certificates/api.pem", renewed.pem[:300], 0o600)
    until(stream, "certificate_refused")
    with api.dial() as connection:
        assert connection.getpeercert(binary_form=True) == renewed.der
    assert [row["listener"] for row in api.ok("/v1/certificates")] == ["(api)"]


def test_only_automatic_certificates_have_an_authority(agent, afloat):
    api = over_socket(agent)
    assert api.ask("/v1/certificates/authority").status == 404
    pki.replace(Path(agent.directory, "authority.key"), afloat("keygen").stdout.encode(), 0o600)
    succeeded(reload(agent, f"{LOOPBACK}, tls: auto"))
    assert api.ok("/v1/certificates/authority")["pem"].startswith("-----BEGIN CERTIFICATE-----")


@pytest.mark.parametrize("way", [over_loopback, over_socket])
def test_a_stream_is_live_and_resumes_after_a_restart(agent, way):
    api = way(agent)
    stream = api.follow("&limit=0")
    assert list(next(stream)) == ["id"]
    api.ok("/v1/reload", {})
    last = until(stream, "reloaded")
    assert agent.stop() == 0
    start(agent)
    events = api.ok("/v1/events")
    missed = events[events.index(json.loads(last["data"])) + 1:]
    resumed = api.follow(after=last["id"])
    assert missed and [json.loads(next(resumed)["data"]) for _ in missed] == missed
    assert next(api.follow(after="1-unknown"))["event"] == "gap"
    statuses = (event["data"] for event in api.follow("&status") if event.get("event") == "status")
    for _ in range(2):
        validate(json.loads(next(statuses)), {"$ref": "#/components/schemas/Status"})


def test_static_files_are_served_whole_under_a_strict_policy(agent):
    api = over_loopback(agent).using(None)
    for file in (ROOT / "Sources/Agent/API/Static").iterdir():
        target = "/" + file.name.replace("index.html", "")
        answer = api.ask(target)
        assert answer.text == file.read_text()
        assert "default-src 'none'" in answer.headers["content-security-policy"]
        assert api.ask(target, headers={"If-None-Match": answer.headers["etag"]}).status == 304


def test_foreign_pages_and_guessing_are_refused(agent):
    api = over_loopback(agent)
    with invariant():
        assert api.ask("/metrics", headers={"Host": "other.example"}).status == 403
        assert api.ask("/v1/reload", {}, {"Origin": "https://other.example"}).status == 403
    answers = [api.using(f"wrong-{number}").ask("/v1/status") for number in range(12)]
    with invariant():
        assert 200 not in [one.status for one in answers]
    assert [one.status for one in answers] == [401] * 10 + [429] * 2 and int(answers[-1].headers["retry-after"]) > 0
    assert [event["kind"] for event in api.ok("/v1/events")].count("api_guessing") == 1


def test_idle_connections_give_way_and_time_out(agent):
    api = over_loopback(agent)
    stream = api.follow()
    next(stream)
    began = time.monotonic()
    idle = [api.dial() for _ in range(100)]
    idle[-1].sendall(b"POST /v1/reload HTTP/1.1\r\nContent-Length: 9\r\n\r\n{")
    assert idle[0].recv(1) == b"" and api.answers() and time.monotonic() - began < 9
    for connection in idle:
        with connection:
            assert connection.makefile("rb").read()[:12] in (b"", b"HTTP/1.1 400")
    api.ok("/v1/reload", {})
    until(stream, "reloaded")


def test_odd_requests_get_their_answers(agent):
    api = over_loopback(agent)
    assert api.ask("/v1/reload", {"by": "x" * 300_000}).status == 413
    assert api.ask("/healthz", headers={f"X-{number}": "x" for number in range(200)}).status == 400
    last = b"GET /healthz HTTP/1.0\r\n\r\n"
    answers = exchange(api, b"HEAD /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n" * 50 + last)
    assert (answers.count(b" 200 OK"), answers.count(b'"node"')) == (51, 1)
    assert b" 405 " not in exchange(api, b"OPTIONS /v1/leader/web HTTP/1.0\r\n\r\n")
    for line in (b"GET /\xff HTTP/1.0", b"GET http://localhost/ HTTP/1.0", b"OPTIONS * HTTP/1.0", b"nonsense"):
        assert b" 400 " in exchange(api, line + b"\r\n\r\n")
    chance = random.Random(1)
    for _ in range(300):
        tail = "".join(chance.choices(["?", "&", "=", "%", "%ff", "%0", "#", "/", "limit", "since", "-1", "9" * 20], k=chance.randrange(6)))
        assert api.ask(chance.choice(["/", "/v1/events?", "/v1/zone?", "/v1/leader/"]) + tail).status < 500


def test_damaged_and_abandoned_requests_leave_nothing_behind(agent):
    api, chance = over_loopback(agent), random.Random(1)
    samples = [f"GET /v1/events?follow&status HTTP/1.1\r\nLast-Event-ID: 1-a\r\nAuthorization: Bearer {TOKEN}",
               "POST /v1/move HTTP/1.1\r\nHost: [::1]:1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\nA: b",
               "GET /metrics HTTP/1.1\r\nConnection: upgrade\r\nUpgrade: h2c", "GET /healthz HTTP/1.1", "GET /", "PRI * HTTP/2.0"]

    def descriptors():
        found = Counter()
        for link in Path(f"/proc/{agent.pid}/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                found[link.readlink().name] += 1
        return found

    # The agent opens its timers and its log of events at their first use, which can be late on a busy machine.
    next(api.follow("&status"))
    assert api.ask("/metrics").status == 200
    wait_until(lambda: "events.jsonl" in descriptors(), 20, "the log of events")
    before = descriptors()
    for _ in range(400):
        sent = bytearray("".join(f"{one}\r\n\r\n" for one in chance.choices(samples, k=chance.randint(1, 3))).encode())
        for _ in range(chance.randrange(3)):
            sent[chance.randrange(len(sent))] = chance.choice(b"\0\r\n :,%\xff9")
        with api.dial() as connection:
            connection.sendall(sent)
            time.sleep(chance.choice([0, 0.005]))
    api.ok("/healthz")
    try:
        wait_until(lambda: descriptors() <= before, 20, "the end of those connections")
    finally:
        print("still open:", descriptors() - before)
