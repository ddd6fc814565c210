"""Last good copies in a cluster, as Chromium sees them: after the application's death, after a move of the VIP, and after deletions."""

import base64
from contextlib import closing

import pytest

from lab import Cluster, wait_until
from lab.agent import VIP
from support.browser import Browser
from support.proxy.peers import Server, Wire, request_loop
from support.proxy.tls_peers import get

PIXEL = base64.b64decode("R0lGODlhAQABAIAAAP8AAAAAACH5BAAAAAAALAAAAAABAAEAAAICRAEAOw==")
LISTENER = f'{{bind: ["*:80"], routes: [{{pool: app, cache: {{warm: ["http://{VIP}/warm/", "http://{VIP}/private/"]}}}}]}}'
LOOKS = "[document.body.innerText.trim(), getComputedStyle(document.body).color, document.images[0]?.naturalWidth]"


def respond(_server, wire, head, _body):
    """Each directory has a page with assets of its own. The browser may keep none of them."""
    directory, _, name = head.first.split()[1].rpartition("/")
    page = f'<!doctype html><link rel="stylesheet" href="style.css"><body>{directory}<img src="pixel.gif">'.encode()
    kind, body = {"style.css": ("text/css", b'@import "colour.css";'), "colour.css": ("text/css", b"body { color: rgb(1, 2, 3) }"),
                  "pixel.gif": ("image/gif", PIXEL)}.get(name, ("text/html", page))
    control = "private" if directory == "/private" else "max-age=0" if directory == "/warm" else "public, max-age=0"
    wire.send(f"HTTP/1.1 200 OK\r\nContent-Type: {kind}\r\nCache-Control: {control}\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)


def copies(agent):
    return (agent.query("cache") or {}).get("copies")


@pytest.mark.slow
def test_visitors_see_their_pages_while_the_application_is_dead(stage):
    lan = stage.lan(nodes=2, backends=1)
    application = Server(lan.backends[0], request_loop(respond))
    cluster = Cluster(lan, backends=[type("Backend", (), {"name": "b1", "address": application.address})], heartbeat="100ms",
                      listener=LISTENER, pool_options={"affinity": "cookie"})
    stage.item.clusters.append(cluster)
    holder = cluster.start().wait_for_holder()
    standby = next(agent for agent in cluster.agents if agent is not holder)
    browser = Browser(lan.client, reaches=VIP)

    def looks(directory):
        browser.visit(f"http://{VIP}{directory}/")
        return browser.value(LOOKS)

    cluster.wait_for_service()
    wait_until(lambda: copies(standby) == 4, 30, "the warm page with its assets", every=0.5)
    assert looks("/visited") == ["/visited", "rgb(1, 2, 3)", 1]
    wait_until(lambda: "/private/ has no copy" in str(standby.query("status")["conditions"]), 30, "the warning", every=0.5)
    assert not [head for head in application.heads if head.get("x-forwarded-for").startswith("127.")]

    application.close()
    assert looks("/visited") == ["/visited", "rgb(1, 2, 3)", 1]
    wait_until(lambda: all(agent.server_states() == {"b1": "down"} for agent in cluster.agents), 20, "the failed checks")
    assert looks("/visited") == ["/visited", "rgb(1, 2, 3)", 1]

    lan.silence(holder.host)
    wait_until(lambda: standby.host.has(VIP), 20, "the move")
    assert looks("/warm") == ["/warm", "rgb(1, 2, 3)", 1]

    done = standby.afloat("cache", "purge")
    assert done.returncode == 0 and f"not confirmed yet by {holder.name}" in done.stdout, done
    assert get(Wire(lan.client.connect(VIP, 80)), "/warm/", host=VIP)[0].status == 503
    assert copies(holder) > 0
    lan.restore(holder.host)
    wait_until(lambda: copies(holder) == 0, 30, "the purge on the returning member", every=0.5)


def test_a_deletion_holds_on_every_member_also_on_one_that_was_cut_off(stage):
    lan, statuses = stage.lan(nodes=3, backends=1), {}

    def respond_briefly(_server, wire, head, _body):
        wire.send(f"HTTP/1.1 {statuses.get(head.first.split()[1], 200)} X\r\nCache-Control: public\r\nContent-Length: 4\r\n\r\npage")

    application = Server(lan.backends[0], request_loop(respond_briefly))
    cluster = Cluster(lan, backends=[type("Backend", (), {"name": "b1", "address": application.address})], heartbeat="100ms",
                      listener='{bind: ["*:80"], routes: [{pool: app, cache: yes}]}')
    stage.item.clusters.append(cluster)
    editor = cluster.start().wait_for_holder()
    near, far = (agent for agent in cluster.agents if agent is not editor)

    def status(agent, target, fields="", method="GET"):
        with closing(Wire(lan.client.connect(agent.host.address, 80))) as wire:
            return get(wire, target, fields, method=method)[0].status

    wait_until(lambda: all((agent.query("status") or {}).get("verdict") == "OK" for agent in cluster.agents), 30, "the cluster")
    assert {status(agent, target) for agent in (near, far) for target in ("/deleted", "/withdrawn", "/stays")} == {200}
    assert [status(near, "/posted"), status(editor, "/posted", "Cookie: a=b\r\n", "POST")] == [200, 200]
    wait_until(lambda: any(head.get("user-agent").startswith("afloat/") for head in application.heads), 20, "the other member's fetch")
    lan.silence(far.host)
    wait_until(lambda: editor.query("status")["verdict"] != "OK", 20, "the loss")
    statuses["/withdrawn"] = 404
    assert [status(editor, "/deleted", "Cookie: id=ann\r\n", "DELETE"), status(editor, "/withdrawn")] == [200, 404]
    statuses.update(dict.fromkeys(("/deleted", "/withdrawn", "/stays", "/posted"), 503))
    assert status(near, "/posted") == 200
    lan.restore(far.host)
    for agent in near, far:
        wait_until(lambda agent=agent: min(status(agent, target) for target in ("/deleted", "/withdrawn")) > 500, 30, "the deletions")
        assert status(agent, "/stays") == 200
    application.close()
