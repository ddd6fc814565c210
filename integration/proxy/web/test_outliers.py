"""Servers and sides of a split that answer with 5xx, and the cookies that keep a side."""

import time

import pytest

from lab import local_api, wait_until
from lab.zone import succeeded
from proxy.web.outlier_site import CONFIGURATION, VISITORS, Shop
from support.proxy.peers import Server, Wire, plain
from support.proxy.tls_peers import get


def cookie_of(head):
    return head.get("set-cookie").split(";")[0]


def send_until(shop, target, test, seconds=20):
    for client in shop.visitors(seconds):
        shop.ask(client, target)
        if client == VISITORS[-1] and test():
            return
    raise AssertionError(f"not after {seconds} s: {shop.conditions()}")


def test_a_broken_canary_loses_its_clients_within_ten_seconds_and_cookies_keep_their_sides(fresh):
    shop = Shop(fresh)
    first = {client: shop.ask(client) for client in VISITORS}
    cookies = {side: cookie_of(head) for head, side in first.values()}
    for side in ("app", "canary"):
        assert {shop.ask(client, cookie=cookies[side])[1] for client in VISITORS} == {side}
    assert all(shop.ask(client, cookie="; ".join(cookies.values()))[1] == side for client, (_, side) in first.items())
    assert all(shop.ask(client, cookie="CANARY=0123456789abcdef")[1] == side for client, (_, side) in first.items())

    shop.broken.add("canary")
    began, good = time.monotonic(), 0
    for client in shop.visitors(15):
        good = good + 1 if shop.ask(client)[0].status == 200 else 0
        if good == len(VISITORS):
            break
    assert good == len(VISITORS) and time.monotonic() - began < 10
    assert shop.servers("/assets") == {"app"}
    assert shop.ask(VISITORS[0], cookie=cookies["canary"])[1] == "app"
    wait_until(lambda: shop.conditions() == {("side_outlier", "pool/canary")}, 10, "the condition")
    assert "route shop, pool canary is ejected" in shop.agent.afloat("status").stdout
    assert "route shop, pool canary is ejected" in succeeded(shop.agent.afloat("explain", "server", "canary/c"))
    assert shop.events("outlier_ejected") == ["canary"]
    pools = local_api.get(shop.agent.socket, "figures")["pools"]
    assert {one["name"]: one["outlier_ejections"] for one in pools} == {"app": 0, "canary": 1, "farm": 0}

    fresh.reload(CONFIGURATION.replace("/only-app", "/app-only"))
    assert shop.servers() == {"app"}
    succeeded(shop.agent.afloat("server", "app/a", "maint"))
    wait_until(lambda: shop.servers() == {"canary"}, 10, "the last resort")
    succeeded(shop.agent.afloat("server", "app/a", "ready"))
    succeeded(shop.agent.afloat("switch", "shop", "--to", "canary=0"))
    wait_until(lambda: shop.ask(VISITORS[0], cookie=cookies["canary"])[1] == "app", 10, "a side without a share")


@pytest.mark.slow
def test_style_sheets_that_work_do_not_hide_a_canary_whose_pages_fail(fresh):
    shop = Shop(fresh)
    shop.broken.add("canary")
    wait_until(lambda: {shop.visit(client) for client in VISITORS} == {200}, 30, "the ejection", every=0.3)


@pytest.mark.slow
def test_a_scanner_and_shared_errors_eject_nothing_and_a_broken_server_goes_for_a_time(fresh):
    shop = Shop(fresh, "defaults: {pools: {passive: {eject: 4s, within: 5s}}}" + CONFIGURATION)
    shop.scan(3)
    assert not shop.conditions()
    # The errors of a pool's other route say nothing about its side of a split.
    for client in shop.visitors(3):
        shop.ask(client)
        shop.ask(client, "/only-app?crash")
    assert "side_outlier" not in dict(shop.conditions())
    send_until(shop, "/farm?crash", lambda: ("pool_errors", "pool/farm") in shop.conditions())
    assert not shop.events("outlier_ejected")

    shop.broken.add("s2")
    send_until(shop, "/farm", lambda: ("server_outlier", "server/farm/s2") in shop.conditions())
    shop.broken.clear()
    assert shop.servers("/farm") == {"s1", "s3"}
    assert "is up, but ejected" in succeeded(shop.agent.afloat("explain", "server", "farm/s2"))
    wait_until(lambda: shop.events("outlier_returned") == ["farm/s2"], 15, "the return")
    assert shop.servers("/farm") == {"s1", "s2", "s3"}


def test_an_ejection_moves_no_vip_and_shows_on_the_standby(stage):
    cluster = stage.cluster(nodes=2, start=False, vip_options={"requires": "[{pool: app, at_least: 2}]"})
    lan = cluster.lan
    servers = [Server(lan.client, plain(status=status), port) for port, status in enumerate(("200 OK", "500 Error"), 8080)]
    for agent in cluster.agents:
        agent.write(cluster.configuration() + f"""
listeners:
  web: {{bind: ["*:80"], pool: app, forwarded: {{trust: [192.0.2.0/24], client: x-forwarded-for}}}}
pools:
  app: {{servers: {{good: {servers[0].address}, bad: {servers[1].address}}}}}
""")
    cluster.start()
    wait_until(lambda: all((agent.query("status") or {}).get("verdict") == "OK" for agent in cluster.agents), 30, "the cluster")

    def vips():
        return [(vip["holder"], vip["ineligible"]) for agent in cluster.agents for vip in agent.query("status")["vips"]]

    before, wire = vips(), Wire(lan.client.connect(cluster.vip, 80))
    wait_until(lambda: {get(wire, "/", f"X-Forwarded-For: {client}\r\n")[0].status for client in VISITORS} == {200},
               15, "the ejection", every=0.3)
    wait_until(lambda: all("server app/bad is ejected" in agent.afloat("status").stdout for agent in cluster.agents),
               15, "the condition", every=0.5)
    assert vips() == before
    wire.close()
    for server in servers:
        server.close()
