"""A real gRPC client and real servers, with the balancer between them."""

import time

import pytest
from lab import wait_until
from proxy.http2.application import serve_http2
from proxy.http2.grpc_peers import GrpcServer, SteadyClient, call
from support.http2.frames import MIB
from support.http2.peer import greet
from support.proxy.tls_site import Site

CONFIGURATION = """listeners:
  web: {bind: ["*:80", "*:443"], pool: app, http2: yes, tls: {certificates: [$dir/www.pem], redirect: no}}
  hasty: {bind: ["*:81"], pool: hasty, http2: yes, timeouts: {client_body: 1s, idle: 1s}}
  brief: {bind: ["*:82"], pool: app, http2: yes, timeouts: {tunnel: 1s}}
  two: {bind: ["*:83"], pool: two, http2: yes}
  moody: {bind: ["*:85"], pool: moody, http2: yes}
  dead: {bind: ["*:84"], pool: dead, http2: yes}
pools:
  app: {servers: {s1: $b1:9000}, protocol: h2, check: {grpc: ""}}
  hasty: {servers: {s1: $b1:9000}, protocol: h2, check: none, timeouts: {response: 1s}}
  two: {servers: {s1: $b1:9000, s2: $b1:9001}, protocol: h2, check: none, passive: none}
  dead: {servers: {s1: $b1:9002}, protocol: h2, check: none}
  well: {servers: {s1: $b1:9000}, protocol: h2, check: {grpc: lab.Well}}
  ill: {servers: {s1: $b1:9000}, protocol: h2, check: {grpc: lab.Ill}}
  unknown: {servers: {s1: $b1:9000}, protocol: h2, check: {grpc: lab.Unknown}}
  absent: {servers: {s1: $b1:9000}, protocol: h2, check: {grpc: lab.Absent}}
  web: {servers: {s1: $b1:8090}, protocol: h2, check: {grpc: ""}}
  moody: {servers: {s1: $b1:9000}, protocol: h2, on_down: reset, check: {grpc: lab.Moody, every: 100ms, fast: 50ms, down: 100ms}}
"""
METADATA = {"lab-text": "plain", "lab_under_score": "kept", "lab-bin": "000d0aff"}


@pytest.fixture(scope="module")
def standing():
    with Site() as site:
        site.grpc = GrpcServer(site.backend, 9000)
        site.serve(8090, serve_http2)
        yield site.start(CONFIGURATION)


def ask(site, *arguments, port=443):
    return call(site.lan.client, f"{site.address}:{port}", *arguments, *(["--ca", f"{site.folder}/root.crt"] if port == 443 else []))


@pytest.mark.parametrize("port", [443, 80])
def test_a_unary_call_keeps_its_metadata(site, port):
    got = ask(site, "Echo", "text", port=port)
    assert got["code"] == "OK" and got["is_echo"] and got["initial"].items() >= METADATA.items() and got["trailing"] == METADATA, got


@pytest.mark.parametrize("method, messages, sizes", [
    ("Echo", ["0"], [0]), ("Echo", [str(20 * MIB)], [20 * MIB]), ("Spell", ["abc"], [1, 1, 1]), ("Join", ["70000"] * 50, [3_500_000]),
    ("Chat", ["0", "1", str(MIB)] * 10, [0, 1, MIB] * 10), ("Chat", [], []),
], ids=["empty", "large", "from the server", "from the client", "both ways", "no message"])
def test_messages_pass_in_every_kind_of_call(site, method, messages, sizes):
    got = ask(site, method, *messages)
    assert (got["code"], got["sizes"], got["is_echo"]) == ("OK", sizes, True), got


def test_each_message_of_a_stream_passes_at_once(site):
    chat = SteadyClient(site.lan.client, f"{site.address}:80", "Chat")
    time.sleep(0.3)
    assert set(chat.finish()) == {"echoed", "OK"}


@pytest.mark.parametrize("word, sizes", [("!", []), ("ab!", [1, 1])], ids=["at once", "after messages"])
def test_an_error_keeps_its_status_and_details(site, word, sizes):
    got = ask(site, "Spell", word)
    assert (got["code"], got["details"], got["sizes"]) == ("FAILED_PRECONDITION", "nö: 100 %", sizes)
    assert got["trailing"]["grpc-status-details-bin"] == "00ff" * 1000


def test_an_unknown_method_and_a_dead_server_have_their_codes(site):
    assert [ask(site, "Nothing", "text")["code"], ask(site, "Echo", "text", port=84)["code"]] == ["UNIMPLEMENTED", "UNAVAILABLE"]


@pytest.mark.parametrize("options, code", [(["--cancel"], "CANCELLED"), (["--deadline", "1"], "DEADLINE_EXCEEDED")])
def test_a_cancellation_and_a_deadline_reach_the_server(site, options, code):
    before = site.grpc.count("cancelled")
    assert ask(site, "Wait", "text", *options)["code"] == code
    wait_until(lambda: site.grpc.count("cancelled") > before, 10, "the end of the server's call")


@pytest.mark.parametrize("arguments", [["Spell", "a b"], ["Chat", "a", "b", "--pause", "2"], ["Join", "a", "b", "--pause", "2"]],
                         ids=["server", "both", "client"])
def test_quiet_phases_outlast_the_time_outs_of_requests(site, arguments):
    got = ask(site, *arguments, port=81)
    assert (got["code"], sum(got["sizes"])) == ("OK", 2), got


@pytest.mark.parametrize("port, message", [(82, "text"), (81, "0")], ids=["tunnel", "response before the head"])
def test_a_time_out_ends_a_quiet_call_on_both_sides(site, port, message):
    before, got = site.grpc.count("cancelled"), ask(site, "Wait", message, port=port)
    assert got["code"] in ("UNAVAILABLE", "CANCELLED", "INTERNAL"), got
    wait_until(lambda: site.grpc.count("cancelled") > before, 10, "the end of the server's call")


def test_a_server_is_up_only_while_its_service_is_serving(site):
    def states():
        return {pool["name"]: pool["servers"][0]["state"] for pool in site.agent.query("pools")}

    wait_until(lambda: "starting" not in states().values(), 10, "a check of every server")
    assert states().items() >= {"app": "up", "well": "up", "ill": "down", "unknown": "down", "absent": "down", "web": "down"}.items()
    client = greet(site.connect(85))
    chat = client.open("/lab.Test/Chat", "POST", [("content-type", "application/grpc"), ("te", "trailers")], end=False)
    client.data(chat, bytes(5))
    client.until(lambda: chat.body)
    for state in ("down", "up"):
        assert ask(site, "Toggle", "lab.Moody")["code"] == "OK"
        wait_until(lambda: states()["moody"] == state, 10, f"the state {state}")
    assert ("grpc-status", "14") in client.outcome(chat).trailers, "on_down: reset ends calls"


def test_graceful_stops_of_a_server_under_load_cost_no_call_in_the_balancer(site):
    client = SteadyClient(site.lan.client, f"{site.address}:83", "Echo")
    for _ in range(3):
        second = GrpcServer(site.backend, 9001)
        time.sleep(0.5)
        second.stop()
    outcomes = client.finish()
    # At its stop grpcio answers calls that no handler has taken yet with this status, also to a direct client.
    # A reset or a 502 of the balancer has other details.
    assert outcomes.pop("failed: CANCELLED, CANCELLED", 0) < 50
    assert set(outcomes) == {site.grpc.address, second.address}, outcomes
