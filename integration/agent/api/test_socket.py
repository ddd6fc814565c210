"""The API on its Unix socket: the ways in which clients send requests, the limits, and the user behind a connection."""

import json
import socket
import subprocess
import time

import pytest

from agent.api.api_client import over_socket
from lab import Agent, Lan, invariant, wait_until

CONFIGURATION = """listeners:
  web: {bind: ["*:80"], pool: app}
pools:
  app: {servers: {a: "192.0.2.51:8080"}, check: none}
"""
# The capability takes the place of the socket's group.
AS_NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--inh-caps=+dac_override", "--ambient-caps=+dac_override"]


def start(agent):
    wait_until(over_socket(agent.start()).answers, 30, "an agent", every=0.1)
    return agent


@pytest.fixture(scope="module")
def agent():
    with Lan(nodes=1, backends=0) as lan:
        made = start(Agent(lan.nodes[0], CONFIGURATION))
        yield made
        assert made.stop() == 0


def exchange(agent, request, half_close=False):
    """All bytes until the agent closes the connection."""
    with over_socket(agent).dial() as connection:
        connection.sendall(request.encode())
        if half_close:
            connection.shutdown(socket.SHUT_WR)
        return connection.makefile("rb").read().decode()


@pytest.mark.parametrize("target,status", [("/healthz", "200"), ("/nowhere", "404")])
def test_head_has_the_length_of_the_body_and_no_body(agent, target, status):
    (head, body), (shown, nothing) = (
        exchange(agent, f"{method} {target} HTTP/1.1\r\nHost: agent\r\nConnection: close\r\n\r\n").split("\r\n\r\n", 1)
        for method in ("GET", "HEAD"))
    assert head.split()[1] == shown.split()[1] == status
    assert nothing == "" and len(body) > 0
    assert f"content-length: {len(body)}" in shown.lower().split("\r\n")


def test_head_of_a_stream_ends_with_its_head(agent):
    response = exchange(agent, "HEAD /v1/events?follow HTTP/1.1\r\nHost: agent\r\n\r\n", half_close=True)
    assert response.split()[1] == "200" and response.partition("\r\n\r\n")[2] == ""


@pytest.mark.parametrize("count", [0, 1, 3, 200])
def test_a_client_that_ends_its_direction_gets_every_response(agent, count):
    responses = exchange(agent, "GET /openapi.json HTTP/1.1\r\nHost: agent\r\n\r\n" * count, half_close=True)
    assert responses.count(over_socket(agent).ask("/openapi.json").text) == count


@pytest.mark.parametrize("target", ["http://localhost/v1/events?limit=1", "http://localhost", "http://localhost:80?a=/b"])
def test_the_target_may_be_a_whole_url(agent, target):
    assert exchange(agent, f"GET {target} HTTP/1.0\r\n\r\n").split()[1] == "200"


@pytest.mark.parametrize("query,count", [
    ("limit=1", 1), ("limit=%31", 1), ("limits=0&limit=1&limit=0", 1), ("limit=1#0", 1), ("limit=1&since=2200-01-01T00%3A00%3a00Z", 0)])
def test_parameters_are_decoded_and_the_first_one_counts(agent, query, count):
    assert len(json.loads(exchange(agent, f"GET /v1/events?{query} HTTP/1.0\r\n\r\n").partition("\r\n\r\n")[2])) == count


@pytest.mark.parametrize("value", ["%", "%3", "%+1", "%zz", "%ff", "%%31"])
def test_a_broken_escape_is_quoted_as_it_came(agent, value):
    response = over_socket(agent).ask(f"/v1/events?limit={value}")
    assert response.status == 400 and response.json["error"].endswith(f": {value}")


def test_long_bodies_and_heads_are_refused(agent):
    api = over_socket(agent)
    assert api.ask("/v1/reload", {"by": "x" * 66_000}).status == 413
    assert api.ask("/healthz", headers={f"X-{number}": "x" for number in range(1_100)}).status == 400
    assert api.ask("/healthz", headers={"Cookie": "x" * 70_000}).status == 200


def test_only_root_may_send_a_command_that_runs_as_root(agent):
    def status(prefix, *words):
        command = [*prefix, "curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "--unix-socket", agent.socket, *words]
        return subprocess.run(command, capture_output=True, text=True, timeout=30, check=True).stdout

    assert status(AS_NOBODY, "http://localhost/v1/status") == "200"
    # Root gets as far as the refusal of a standalone node.
    assert status([], "-d", "{}", "http://localhost/v1/apply") == "409"
    with invariant():
        assert status(AS_NOBODY, "-d", "{}", "http://localhost/v1/apply") == "403"


def test_open_connections_do_not_hold_up_a_stop_and_a_killed_agent_leaves_no_obstacle(stage):
    agent = start(Agent(stage.lan(nodes=1, backends=0).nodes[0], CONFIGURATION))
    agent.kill()
    api = over_socket(start(agent))
    stream = api.follow()
    next(stream)
    with api.dial() as idle, api.dial() as half_head, api.dial() as half_body:
        half_head.sendall(b"GET /healthz HTTP/1.1\r\n")
        half_body.sendall(b"POST /v1/reload HTTP/1.1\r\nContent-Length: 9\r\n\r\n{")
        began = time.monotonic()
        assert agent.stop() == 0 and time.monotonic() - began < 10
        assert idle.recv(1) == b""
