"""A trial judges the new settings, although the balancer keeps earlier verdicts and addresses."""

from contextlib import closing

import pytest

from lab import Traffic, wait_until
from lab.pki import replace
from lab.zone import refused, succeeded
from support.name_server import Names, Resolver
from support.proxy.peers import Server, request_loop


def undone(cluster, text):
    done = cluster.apply(text, "--watch", "40s")
    assert done.returncode == 4, done.stdout + done.stderr
    return done.stderr


@pytest.mark.slow
def test_a_changed_name_or_check_must_pass(members):
    cluster = members(count=1)
    one, two = (host.address for host in cluster.lan.backends)
    with closing(Names(cluster["n1"].host)) as names:
        names.write("nsswitch.conf", "hosts: files\n")
        names.write("hosts", f"{two} app.example\n")
        cluster["n1"].stop()
        cluster["n1"].start()
        cluster.cluster.wait_for_service()
        cluster.wait_until_calm()
        slow = cluster.text.replace("every: 500ms, timeout: 300ms, fast: 100ms", "every: 60s, timeout: 1s, fast: 60s")
        with Traffic(cluster.lan.client, cluster.cluster.vip, rate=100) as load:
            assert "cannot resolve typo.example" in undone(cluster, cluster.text.replace(one, "typo.example"))
            assert "has not passed" in undone(cluster, slow.replace("every: 60s", "port: 8081, every: 60s"))
            assert "typo.example" not in str(cluster["n1"].query("pools"))
            succeeded(cluster.apply(slow.replace(one, "app.example")))
            lap = load.lap()
    assert lap["requests"] and not lap["failed"], lap


def test_requests_must_still_be_admitted_and_get_responses(members):
    def gate(_server, wire, head, _body):
        wire.send(f"HTTP/1.1 {'200 OK' if '/verify' in head.first else '404 Not Found'}\r\nContent-Length: 0\r\n\r\n")

    cluster = members(count=1, pool_options={"check": "tcp"})
    one, two = cluster.lan.backends
    hang = request_loop(lambda *_: None)
    with closing(Server(one, request_loop(gate), 8082)), closing(Server(one, hang, 8081)), closing(Server(two, hang, 8081)):
        text = cluster.text.replace("pool: app}", "routes: [{auth: {forward: {pool: gate, path: /verify}}, pool: app}]}")
        text += f"  gate: {{servers: {{g: {one.address}:8082}}, check: none}}\n"
        succeeded(cluster.apply(text, "--watch", "0"))
        with Traffic(cluster.lan.client, cluster.cluster.vip, clients=50, rate=50, timeout=1000):
            wait_until(lambda: cluster["n1"].query("pools")[0]["servers"][0]["requests"], 20, "clients")
            assert "has admitted only" in undone(cluster, text.replace("/verify", "/typo"))
            undone(cluster, text.replace(":8080", ":8081"))


@pytest.mark.slow
def test_a_trial_lasts_until_a_changed_script_has_its_verdict(members):
    cluster = members(count=1)
    script = cluster.file("n1", "check.sh")
    replace(script, b"#!/bin/sh\n", 0o755)
    text = cluster.text.replace("prefer: [n1]", f"requires: [{{script: {script}, every: 1s, timeout: 1s, fall: 14, strict: yes}}]")
    succeeded(cluster.apply(text, "--watch", "0"))
    wait_until(lambda: cluster["n1"].query("vips")[0]["requires"][0]["met"], 20, "the first verdict")
    replace(script, b"#!/bin/sh\nexit 1\n", 0o755)
    assert "too short to judge" in cluster.apply(text, "--check").stderr
    assert cluster["n1"].afloat("apply").returncode == 4 and script.read_text() == "#!/bin/sh\n"


@pytest.mark.slow
def test_servers_in_mode_tcp_must_still_respond(members):
    cluster = members(count=1)
    one = cluster.lan.backends[0]
    text = cluster.text.replace("pools:", '  raw: {bind: ["*:81"], mode: tcp, pool: raw}\npools:')
    text += f"  raw: {{servers: {{s: {one.address}:8081}}, check: tcp}}\n"
    with closing(Server(one, lambda _, wire: wire.send("hello"), 8081)), closing(Server(one, lambda _, wire: wire.close(), 8082)):
        succeeded(cluster.apply(text, "--watch", "0"))
        loop = f"for _ in {{1..1200}}; do read -rn5 </dev/tcp/{cluster.cluster.vip}/81; sleep 0.05; done"
        clients = cluster.lan.client.start("bash", "-c", loop)
        wait_until(lambda: cluster["n1"].query("pools")[1]["servers"][0]["requests"] > 10, 20, "clients")
        succeeded(cluster.apply(text.replace("check: tcp}", "check: tcp, balance: first}"), "--watch", "4s"))
        assert "the servers of listener raw have responded to only" in undone(cluster, text.replace(":8081", ":8082"))
        clients.kill()


@pytest.mark.slow
def test_a_rename_or_a_drain_that_would_cost_clients_is_refused(members):
    cluster = members(count=2)
    renamed = cluster.text.replace("vips:\n  web:", "vips:\n  www:")
    assert "would reset its open connections" in refused(cluster.apply(renamed))
    succeeded(cluster.apply(renamed, "--check", "--force"))
    cluster["n1"].host.run("ip", "link", "add", "uplink", "up", "type", "veth", "peer", "name", "far")
    cluster["n1"].host.run("ip", "link", "set", "far", "up")
    succeeded(cluster.apply(cluster.text.replace("prefer: [n1]", "requires: [{interface: uplink, strict: yes}]"), "--watch", "0"))
    wait_until(lambda: all("vip_no_standby" in cluster.codes(name) for name in ("n1", "n2")), 20, "the ineligible standby")
    assert "no other node is eligible for VIP web" in refused(cluster["n2"].afloat("members", "remove", "n1"))


@pytest.mark.slow
def test_a_trial_needs_the_holder(members):
    cluster = members()
    rules = "tcp dport 7076 reject with tcp reset; tcp sport 7076 reject with tcp reset;"
    cluster["n1"].host.run("nft", f"table ip wall {{ chain input {{ type filter hook input priority 0; {rules} }}; }}")
    wait_until(lambda: cluster.codes("n2"), 30, "the lost channel")
    assert "n1 holds VIP web, but its agent is unreachable" in refused(cluster.apply(cluster.text + "# edited\n", on="n2"))


@pytest.mark.slow
def test_an_undo_restores_a_file_that_was_copied_to_all_members(members):
    cluster = members(count=2)
    page = cluster.text.replace("pool: app}", "pool: app, error_pages: {503: busy.html}}")
    replace(cluster.file("n1", "busy.html"), b"old", 0o644)
    succeeded(cluster.apply(page, "--watch", "0"))
    for name in ("n1", "n2"):
        replace(cluster.file(name, "busy.html"), b"new", 0o644)
    undone(cluster, page.replace(":8080", ":8081"))
    for name in ("n1", "n2"):
        assert cluster.file(name, "busy.html").read_text() == "old"
        assert [kept.read_text() for kept in cluster.file(name, "edited").rglob("busy.html")] == ["new"]
    assert cluster.have(page)


@pytest.mark.slow
def test_the_previous_file_gets_a_whole_trial_unless_it_is_a_rollback(members):
    cluster = members(count=1, pool_options={"check": "tcp"})
    one, two = cluster.lan.backends
    broken = request_loop(lambda _, wire, *__: wire.send("HTTP/1.1 500 Error\r\nContent-Length: 0\r\n\r\n"))
    green = cluster.text.replace(":8080", ":8081")
    with closing(Server(one, broken, 8081)), closing(Server(two, broken, 8081)):
        for text in (green, cluster.text):
            succeeded(cluster.apply(text, "--watch", "0"))
        with Traffic(cluster.lan.client, cluster.cluster.vip, rate=100):
            wait_until(lambda: cluster["n1"].query("pools")[0]["servers"][0]["requests"] > 20, 20, "clients")
            assert "with status 4xx or 5xx" in undone(cluster, green)
            succeeded(cluster["n1"].afloat("config", "rollback", "--all", "--watch", "1s"))


@pytest.mark.slow
def test_a_pool_asks_its_own_resolvers_and_a_wrong_one_fails_the_trial(members):
    cluster = members(count=1)
    one = cluster.lan.backends[0]
    with closing(Resolver(one, port=8600)) as resolver:
        resolver.names["app.example"] = [one.address]
        text = cluster.text.replace(one.address, "app.example").replace("\n  app:\n", "\n  app:\n    resolvers: LIST\n")
        good = text.replace("LIST", f'["[::1]:9", {one.address}:8600]')
        succeeded(cluster.apply(good))
        assert "app.example" in resolver.asked
        assert "cannot resolve app.example" in undone(cluster, text.replace("LIST", one.address))
        for wrong, words in ((good + "  more: {servers: {s: app.example:80}}\n", "different resolvers"),
                             (text.replace("LIST", "[]"), "list 1 to 3")):
            assert words in cluster.apply(wrong).stderr
