"""Two sticky pools of one site keep their cookies."""

from proxy.web.servers import application
from support.proxy.tls_peers import get

CONFIGURATION = """
listeners:
  web: {bind: ["*:80"], routes: [{match: {path_prefix: /api}, pool: api}], pool: shop, served_by_header: X-Server}
pools:
  shop: {servers: {s1: $b1:8080, s2: $b1:8081, s3: $b1:8082}, affinity: cookie, check: none}
  api: {servers: {a1: $b1:8080, a2: $b1:8081, a3: $b1:8082}, affinity: cookie, check: none}
"""
ONE_POOL = CONFIGURATION.replace("pool: api}", "pool: shop}")


def servers(site, jar, paths):
    """The servers that a browser with these cookies reaches."""
    reached = set()
    for path in paths * 4:
        head, _ = get(site.connect(80), path, "Cookie: " + "; ".join(map("=".join, jar.items())) + "\r\n")
        jar.update(line.split(";")[0].split("=") for line in head.fields.get("set-cookie", []))
        reached.add(head.get("x-server"))
    return reached


def test_a_browser_keeps_its_servers_while_a_second_pool_comes_and_goes(fresh):
    for port in range(8080, 8083):
        fresh.serve(port, application)
    fresh.start(ONE_POOL)
    early, late = {}, {}
    [first] = servers(fresh, early, ["/"])
    assert list(early) == ["AFLOAT"]
    fresh.reload(CONFIGURATION)
    of_early, of_late = servers(fresh, early, ["/", "/api"]), servers(fresh, late, ["/", "/api"])
    assert first in of_early and len(of_early) == len(of_late) == len(late) == 2
    fresh.reload(ONE_POOL)
    cookies = dict(late)
    assert servers(fresh, late, ["/"]) < of_late and late == cookies
