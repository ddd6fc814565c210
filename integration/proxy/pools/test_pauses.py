"""Retries on the same server after a pause, and the events that can interrupt the pause."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest

from lab import Lan, wait_until
from support.proxy.lone_balancer import ask, start_with
from support.proxy.peers import Server, plain

CONFIGURATION = """listeners:
  web: {bind: ["*:80"], pool: app, http2: yes, forwarded: {via: no}}
  raw: {bind: ["*:81"], mode: tcp, pool: app}
pools:
  app: {servers: {SERVER}, check: none, passive: none, retry: {attempts: 7, pause: 400ms}}
"""


@pytest.fixture
def site():
    """The pool's only server is not running."""
    with Lan(nodes=1, backends=1) as lan:
        lone = start_with(lan, [], CONFIGURATION.replace("SERVER", f"old: {lan.backends[0].address}:8080"))
        try:
            yield lone
        finally:
            lone.stop()
            lone.close()


def fetch(site, port, *options):
    url = f"http://{site.lan.nodes[0].address}:{port}/"
    return site.lan.client.run("curl", "-sim10", "--noproxy", "*", *options, url, check=False).stdout


def await_failures(site, count):
    wait_until(lambda: site.agent.query("pools")[0]["servers"][0]["failures"] >= count, 10, "refused connections")


def test_clients_of_each_protocol_wait_for_the_last_server_and_get_no_via(site):
    with ThreadPoolExecutor(3) as threads:
        responses = [threads.submit(fetch, site, *how) for how in [(80,), (80, "--http2-prior-knowledge"), (81,)]]
        await_failures(site, 4)
        site.servers.append(Server(site.lan.backends[0], plain(b"back")))
    assert all(each.result().endswith("back") and "via:" not in each.result().lower() for each in responses)
    assert [head.get("via") for head in site.servers[0].heads] == [""] * 3


def test_the_attempts_end_and_clients_that_left_do_no_harm(site):
    balancer = site.agent.balancer
    for port in (80, 81):
        with site.lan.client.connect(site.lan.nodes[0].address, port) as leaving:
            leaving.sendall(b"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 9\r\n\r\nhalf")
    began = time.monotonic()
    assert ask(site)[0].status == 502
    assert time.monotonic() - began > 7 * 0.4 * 0.9
    assert site.agent.balancer == balancer


@pytest.mark.parametrize("port", [80, 81])
def test_a_reload_that_replaces_the_server_takes_waiting_clients_along(site, port):
    site.servers.append(Server(site.lan.backends[0], plain(b"new"), 8081))
    with ThreadPoolExecutor(1) as thread:
        response = thread.submit(fetch, site, port)
        await_failures(site, 1)
        site.agent.write(CONFIGURATION.replace("SERVER", f"new: {site.servers[0].address}"))
        assert site.agent.afloat("reload").returncode == 0
    assert response.result().endswith("new")


def test_a_tcp_client_waits_for_its_regular_server_instead_of_using_the_backup():
    with Lan(nodes=1, backends=1) as lan, ThreadPoolExecutor(1) as thread, ExitStack() as ends:
        host = lan.backends[0]
        backup = ends.enter_context(closing(Server(host, plain(b"backup"), 8081)))
        servers = f"regular: {host.address}:8080, spare: {{address: {backup.address}, backup: yes}}"
        site = ends.enter_context(closing(start_with(lan, [], CONFIGURATION.replace("SERVER", servers))))
        ends.callback(site.stop)
        response = thread.submit(fetch, site, 81)
        await_failures(site, 1)
        ends.enter_context(closing(Server(host, plain(b"regular"))))
        assert response.result().endswith("regular") and not backup.wires
