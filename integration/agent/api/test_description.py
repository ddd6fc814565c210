"""openapi.json against the route table, against a day's work, and against schemathesis."""

import re
from pathlib import Path

import pytest

from agent.api.api_client import DESCRIPTION_TEXT, OPERATIONS, PORT, TOKEN, over_socket, over_tls
from lab import invariant, pki, wait_until
from lab.zone import Server, succeeded
from support.python_tools import environment

HERE = Path(__file__).parent


def test_it_has_exactly_the_routes_of_the_table(cluster):
    api = over_tls(cluster["n1"])
    assert api.using(None).ask("/openapi.json").text == DESCRIPTION_TEXT
    table = set(re.findall(r"([A-Z]+) (/[^,]*)", api.ask("/nowhere").json["error"]))
    assert table == {(method, re.sub(r"\{(\w+)\}", lambda name: name[1].upper(), path)) for method, path in OPERATIONS}


def test_each_route_is_guarded_as_described(cluster):
    api = over_tls(cluster["n1"])
    for (method, path), operation in OPERATIONS.items():
        target, body = re.sub(r"\{\w+\}", "web", path), "no order" if method == "POST" else None
        access = operation["x-access"]
        assert method == "GET" or access in ("operate", "local", "root"), path
        with invariant():
            assert (api.using(None).ask(target, body).status == 401) == (access != "open"), path
            assert (api.ask(target, body).status == 403) == (access in ("local", "root")), path


def test_only_the_holder_confirms_without_a_token(cluster):
    assert sorted(over_tls(agent).using(None).ask("/v1/leader/web").status for agent in cluster.agents) == [200, 503, 503]


def test_failed_requests_and_clients_are_described(cluster):
    api = over_tls(cluster["n2"])
    with cluster.lan.client.connect(cluster.lan.nodes[0].address, 80, timeout=30) as connection:
        connection.sendall(b"TRACE / HTTP/1.1\r\nHost: test\r\nMax-Forwards: 0\r\n\r\n")
        request = re.search(r"(?i)x-request-id: (\w+)", connection.recv(4096).decode())[1]
    assert [(one["node"], one["status"]) for one in api.ok(f"/v1/errors?id={request}")["errors"]] == [("n1", 501)]
    assert cluster.lan.client.address in [one["client"] for one in api.ok("/v1/clients")["clients"]]
    assert api.ask("/v1/errors?limit=101").status == 400


def test_without_sites_there_is_no_dns(cluster):
    api = over_tls(cluster["n1"])
    answer = api.ask("/v1/dns")
    assert answer.status == 404 and "dns" in answer.json["error"].lower()
    assert "dns" not in api.ok("/v1/status")


@pytest.mark.slow
def test_a_preflight_changes_nothing_and_its_order_does(cluster):
    api = over_tls(cluster["n1"])

    def state():
        status = api.ok("/v1/status")
        service, server = status["services"][0], status["pools"][0]["servers"][0]
        return [status["vips"][0]["holder"], service["leader"], service["paused"], server["weight"], len(status["drains"])]

    expected = state()
    holder, leader = ("n2" if name == "n1" else "n1" for name in expected[:2])
    orders = [("move", {"vip": "web", "to": holder}, 0, holder), ("move", {"vip": "queue", "to": leader}, 1, leader),
              ("pause", {"service": "queue"}, 2, True), ("resume", {"service": "queue"}, 2, False),
              ("server", {"pool": "app", "server": "b1", "weight": 7}, 3, 7), ("switch", {"route": "web/default", "back": True}, 3, 7),
              ("drain", {"node": "n3", "by": "alice"}, 4, 1), ("undrain", {"node": "n3"}, 4, 0)]
    for route, body, place, value in orders:
        assert api.ok(f"/v1/{route}", {**body, "check": True})["steps"] or route == "drain"
        assert api.ask(f"/v1/{route}?check", body).status == 400
        assert all(api.ask(f"/v1/{route}", {**body, typo: True}).status == 400 for typo in ("chek", "dryRun", "simulate"))
        assert state() == expected
        api.ok(f"/v1/{route}", body)
        expected[place] = value
        wait_until(lambda: state() == expected, 20, f"the effect of {route}", every=0.2)
    assert f"token from {cluster.lan.client.address} (for alice)" in str(api.ok("/v1/events"))
    assert api.ask("/v1/move", {"vip": "web", "to": holder, "check": True}).status == 409
    assert api.ok("/v1/server", {"pool": "app", "server": "b1", "state": "maint", "check": True})["warnings"]
    assert api.ask("/v1/undrain", {"node": "n9", "check": True}).status == 404
    assert api.ask("/v1/invite", {"check": True}).status == 400


def test_the_answers_of_the_zone_and_of_the_socket_are_described(cluster):
    api, root = over_tls(cluster["n1"]), over_socket(cluster["n1"])
    invitation = api.ok("/v1/invite", {"labels": ["app"]})
    server = Server(cluster.lan.backends[1])
    succeeded(server.join([",".join(invitation["core"]), invitation["invitation"]]))
    own = over_socket(server.start())
    wait_until(lambda: api.ok("/v1/zone")["summary"]["alive"] and own.answers(), 20, "a server", every=0.2)
    api.ok("/v1/label", {"names": [server.name], "add": ["blue"]})
    assert api.ok("/v1/status")["zone"] and own.ok("/v1/status")["membership"] and own.ok("/v1/membership")
    assert root.ok("/v1/rolling", {"label": "app", "command": ["/bin/true"], "check": True})["nodes"]
    assert api.ok("/v1/reload/all", {})["applied"] and api.ok("/v1/alerts/test", {})
    root.ok("/v1/config/text?number=1")
    root.ok("/v1/config/rollback", {"number": 1})
    api.ok("/v1/forget", {"names": [server.name]})
    server.stop()


@pytest.mark.slow
def test_the_answers_of_apply_are_described(cluster, afloat):
    root, key = over_socket(cluster["n1"]), afloat("keygen").stdout
    for route in ("apply", "config/rollback/all", "members/invite", "key/rotate"):
        assert root.ask(f"/v1/{route}", {}).status == 409, route
    for agent in cluster.agents:
        pki.replace(Path(agent.directory, "apply.key"), key.encode(), 0o600)
        agent.write(Path(agent.configuration).read_text().replace("cluster:\n", "cluster:\n  apply: yes\n", 1))
        succeeded(agent.afloat("reload"))
    # Only a check: the members have different certificates under one name.
    wait_until(lambda: root.ok("/v1/apply", {"check": True})["outcome"] == "checked", 20, "a check on all members", every=0.5)
    assert root.ok("/v1/config/versions") == []
    assert root.ok("/v1/members/invite", {"witness": True})["invitation"]
    assert root.ask("/v1/members/remove", {"name": "n9", "check": True}).status == 404


@pytest.mark.slow
def test_schemathesis_finds_nothing(cluster, tmp_path):
    """It comes last, since it gives orders at random."""
    program = environment("schemathesis", HERE / "requirements.txt").with_name("schemathesis")
    left_out = [f"--exclude-operation-id={one['operationId']}" for one in OPERATIONS.values() if one["x-access"] in ("local", "root")]
    done = cluster.lan.client.run(
        "env", "no_proxy=*", str(program), "--config-file", str(HERE / "schemathesis.toml"), "run",
        f"https://{cluster['n1'].host.address}:{PORT}/openapi.json", "--tls-verify", cluster.authority,
        "--header", f"Authorization: Bearer {TOKEN}", "--checks", "all", "--phases", "examples,coverage,fuzzing", "--max-examples", "8",
        "--generation-deterministic", "--suppress-health-check", "all", "--request-timeout", "30", "--no-shrink", *left_out,
        check=False, timeout=400, cwd=tmp_path)
    print(done.stdout, done.stderr)
    assert done.returncode == 0
    assert all(agent.running() for agent in cluster.agents)
