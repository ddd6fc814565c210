"""A bind with the PROXY protocol closes every peer that is not one of its senders."""

import contextlib
import json
from pathlib import Path

import pytest
from lab import invariant, wait_until
from proxy.web.servers import application
from support.proxy.peers import Wire
from support.proxy.tls_peers import get

OUTSIDER = "203.0.113.9"
CONFIGURATION = """
listeners:
  usual: {bind: [{address: "*:80", proxy_protocol: yes}], pool: app}
  trusting: {bind: [{address: "*:81", proxy_protocol: yes}], pool: app, forwarded: {trust: [203.0.113.0/24]}}
  listed:
    mode: tcp
    bind: [{address: "*:82-83", proxy_protocol: yes, proxy_from: 203.0.113.0/24}, {address: "*:84", proxy_protocol: yes}]
    pool: app
  proxied: {bind: ["*:85"], pool: app, forwarded: {trust: [192.0.2.0/24]}}
  limited: {bind: ["*:86"], routes: [{pool: app, rate_limit: {requests: 100, per: header X-Real-IP}}]}
pools:
  app: {servers: {s1: $b1:8080}, check: none}
"""


@pytest.fixture
def lone(fresh):
    fresh.lan.client.run("ip", "address", "add", f"{OUTSIDER}/32", "dev", "eth0")
    fresh.lan.nodes[0].run("ip", "route", "add", OUTSIDER, "dev", "eth0")
    fresh.serve(8080, application)
    return fresh.start(CONFIGURATION)


def connect(site, source, port):
    """None if the balancer closes the connection instead of serving a request."""
    connection = site.lan.client.socket()
    connection.settimeout(8)
    connection.bind((source, 0))
    connection.connect((site.address, port))
    site.wires.append(wire := Wire(connection))
    with contextlib.suppress(ConnectionError, EOFError):
        wire.send("PROXY TCP4 198.51.100.7 192.0.2.1 1024 80\r\n")
        assert get(wire)[0].status == 200
        return wire
    return None


def open_ports(site, source):
    return [port for port in range(80, 85) if connect(site, source, port)]


def test_each_bind_admits_its_own_senders_and_doctor_names_those_that_a_file_would_close(lone):
    found = open_ports(lone, lone.lan.client.address), open_ports(lone, OUTSIDER)
    with invariant():
        assert found == ([80, 81, 84], [81, 82, 83])
    warning = f"port 82 has closed a connection from {lone.lan.client.address},"
    wait_until(lambda: warning in str(lone.agent.query("status")["conditions"]), 10, "the warning about the first closed sender")
    text = Path(lone.agent.configuration).read_text()
    assert OUTSIDER not in lone.agent.afloat("check", lone.agent.configuration).stdout
    lone.agent.write(text.replace(", proxy_from: 203.0.113.0/24", ""))
    for command in ["check"], ["doctor", "--for", "1s", "--config"]:
        assert f":82 has connections from {OUTSIDER}," in lone.agent.afloat(*command, lone.agent.configuration).stdout


def test_an_upgraded_node_keeps_its_earlier_defaults_until_the_file_sets_the_keys(lone):
    def is_open():
        host = json.loads(get(lone.connect(85), "/", "X-Forwarded-Host: other.example.net\r\n")[1])["x-forwarded-host"]
        claims = json.loads(get(lone.connect(86), "/", "X-Real-IP: 198.51.100.7\r\n")[1])
        return {bool(connect(lone, OUTSIDER, 80)), host == "other.example.net", "x-real-ip" in claims}

    lone.agent.stop()
    Path(lone.agent.directory, "state/present-defaults.json").unlink()
    lone.start(CONFIGURATION).reload(CONFIGURATION + "# edited\n")
    lone.agent.stop()
    status = lone.start(CONFIGURATION + "# edited\n").agent.afloat("status").stdout
    assert is_open() == {True} and "each bind's proxy_from" in status and "forwarded.keep" in status
    explicit = CONFIGURATION.replace("yes}", "yes, proxy_from: 192.0.2.0/24}").replace("/24]}", "/24], keep: []}")
    explicit = explicit.replace('["*:86"],', '["*:86"], forwarded: {trust: 203.0.113.0/24, keep: []},')
    lone.reload(explicit)
    assert is_open() == {False}
    assert lone.agent.afloat("config", "rollback").returncode == 0 and is_open() == {True}
    lone.reload(explicit)
    lone.reload(CONFIGURATION + "# a new file\n")
    found = is_open()
    with invariant():
        assert found == {False}
