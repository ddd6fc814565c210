"""The agent's requests to each provider's API, its credentials, and its reports of refusals and obstacles."""

import contextlib
import json
import os
import time
from pathlib import Path

import pytest

from lab import wait_until
from lab.cloud import STRANGER, TABLE

EC2 = {"Version": "2016-11-15", "NetworkInterfaceId": "eni-4701"}
WRITES = [
    ("aws", "public_ip", "AssociateAddress",
     EC2 | {"AllocationId": "eipalloc-20", "PrivateIpAddress": "192.0.2.11", "AllowReassociation": "true"}),
    ("aws", "private_ip", "AssignPrivateIpAddresses", EC2 | {"PrivateIpAddress.1": "192.0.2.100", "AllowReassignment": "true"}),
    ("aws", "route_tables", "ReplaceRoute", EC2 | {"RouteTableId": TABLE, "DestinationCidrBlock": "198.51.100.5/32"}),
    ("hetzner", "public_ip", "POST /v1/floating_ips/900/actions/assign", {"server": 4701}),
    ("digitalocean", "public_ip", "POST /v2/reserved_ips/203.0.113.20/actions", {"type": "assign", "droplet_id": 4701}),
]


@pytest.fixture
def single(in_cloud):
    """A cluster of one node that has not started yet, its cloud and its agent."""
    agents = []

    def make(*arguments, **options):
        cluster = in_cloud(*arguments, nodes=1, backends=0, start=False, **options)
        agents.append(cluster["n1"])
        return cluster, cluster.cloud, cluster["n1"]

    yield make
    # An orderly stop would add seconds to each test.
    for agent in agents:
        if agent.running():
            agent.kill()


def wait_for_words(agent, words):
    wait_until(lambda: words in json.dumps(agent.query("status")), 60, f"a status with '{words}'", every=0.2)


def wait_for_confirmation(agent):
    wait_until(lambda: ((agent.query("vips") or [{}])[0].get("reach") or {}).get("confirmed"), 60, "a confirming read", every=0.2)


def children(agent):
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            status = (process / "status").read_text(errors="replace")
            if status.startswith("Name:\tafloat-cloud\n") and f"\nPPid:\t{agent.pid}\n" in status:
                found.append(status + (process / "cmdline").read_text())
    return found


@pytest.mark.slow
@pytest.mark.parametrize("provider,reach,name,fields", WRITES, ids=[f"{one[0]}-{one[1]}" for one in WRITES])
def test_one_write_fetches_the_address_and_a_reload_finds_obstacles(single, provider, reach, name, fields):
    cluster, cloud, agent = single(provider, reach)
    cloud.page_size = 1
    cloud.point(STRANGER)
    cluster.start()
    wait_for_confirmation(agent)
    assert [(call.name, call.fields | {"Action": name}) for call in cloud.writes()] == [(name, fields | {"Action": name})]
    assert cloud.target() == "n1"
    if reach == "route_tables":
        cloud.checking_destination.add("n1")
        words = "--network-interface-id eni-4701 --no-source-dest-check"
    else:
        cloud.elsewhere.add("n1")
        words = {"aws": "outside 192.0.2.128/25", "hetzner": "n1 is in us-east", "digitalocean": "n1 is in nyc3"}[provider]
    if name != "AssociateAddress":
        agent.afloat("reload")
        wait_for_words(agent, words)


@pytest.mark.slow
@pytest.mark.parametrize("provider,words", [("aws", "would displace the Elastic IP 203.0.113.21"), ("digitalocean", "takes only one")])
def test_a_machines_other_public_address_is_reported_and_kept(single, provider, words):
    cluster, cloud, agent = single(provider)
    cloud.add("203.0.113.21")
    cloud.point("n1", "203.0.113.21")
    cluster.start()
    wait_for_words(agent, words)
    assert cloud.target() is None


@pytest.mark.slow
def test_routes_of_both_families_are_created_in_every_table(single):
    tables = (TABLE, "rtb-0b2")
    options = {"addresses": '[198.51.100.5/32, "2001:db8:5::1/128"]', "reach": f"{{route_tables: [{', '.join(tables)}]}}"}
    cluster, cloud, agent = single("aws", "route_tables", ipv6=True, vip_options=options)
    for address in ("198.51.100.5", "2001:db8:5::1"):
        cloud.add(address, "route_tables", tables)
    cloud.page_size = 1
    cluster.start()
    wait_for_confirmation(agent)
    assert list(cloud.listed("route_tables").values()) == ["n1"] * 4
    assert [call.name for call in cloud.writes()] == ["ReplaceRoute", "CreateRoute"] * 4
    assert any("NextToken" in call.fields for call in cloud.calls)


@pytest.mark.slow
def test_hetzner_moves_several_addresses_in_turn_and_unassigns_on_demand(single):
    options = {"addresses": '[203.0.113.20/32, "2001:db8:5::1/64", "2001:db8:5::2/64"]'}
    cluster, cloud, agent = single("hetzner", ipv6=True, vip_options=options)
    cloud.add("2001:db8:5::1")
    cloud.point(STRANGER)
    cloud.page_size, cloud.move_time, cloud.needs_unassign = 1, 0.3, True
    cluster.start()
    wait_for_confirmation(agent)
    moves = [(action.slot[0], action.node) for action in cloud.actions.values()]
    assert moves == [("203.0.113.20", None), ("203.0.113.20", "n1"), ("2001:db8:5::1", "n1")]


def test_a_call_that_outlasts_its_nodes_tenure_writes_no_more(in_cloud):
    cluster = in_cloud("hetzner", nodes=2, backends=0, start=False, vip_options={"prefer": "[n1, n2]"})
    cloud = cluster.cloud
    cloud.point(STRANGER)
    cloud.move_time, cloud.needs_unassign = 600, True
    cluster.start()
    unassign = wait_until(lambda: next((call for call in cloud.writes() if call.status == 201), None), 60, "an unassignment")
    old, new = sorted(cluster.agents, key=lambda agent: agent.name != unassign.caller)
    cluster.give_time_to_settle(30)
    old.host.start(f"{old.programs}/afloat", "move", "web", new.name, log="move.log", env=os.environ | {"AFLOAT_SOCKET": old.socket})
    wait_until(lambda: old.holder() == new.name and cloud.writes(new.name), 60, "the move")
    since, cloud.move_time = time.monotonic(), 0
    cloud.point(None)
    cloud.actions[1].state = "success"
    wait_until(lambda: not children(old) and cloud.target() == new.name, 60, "the end of both nodes' calls")
    assert cloud.writes(old.name, since) == []


@pytest.mark.slow
@pytest.mark.parametrize("provider,identity", [("aws", "eni-4701"), ("hetzner", 4701), ("digitalocean", 4701)])
def test_ids_name_a_machine_that_its_address_does_not(single, provider, identity):
    cluster, cloud, agent = single(provider)
    cloud.machines[STRANGER] = cloud.machines["n1"]
    cluster.start()
    wait_for_words(agent, "set cloud.ids.n1")
    cloud.machines[STRANGER] = "192.0.2.99"
    agent.write(cluster.configuration() + f"  ids: {{n1: {str(identity).replace('4701', '4700')}}}\n")
    agent.afloat("reload")
    wait_for_words(agent, "has none of the addresses of n1")
    assert cloud.writes() == []
    cloud.machines[STRANGER] = cloud.machines["n1"]
    agent.write(cluster.configuration() + f"  ids: {{n1: {identity}}}\n")
    assert "cloud.ids.n1" in agent.afloat("reload").stdout
    wait_for_confirmation(agent)
    assert cloud.target() == "n1"


@pytest.mark.slow
def test_a_roles_key_is_kept_until_it_is_refused_or_nearly_expired(single):
    cluster, cloud, agent = single("aws")
    cloud.without_role.add("n1")
    cluster.start()
    wait_for_words(agent, "the instance has no IAM role")
    cloud.without_role.clear()
    wait_for_confirmation(agent)

    def fetches_for_next_read():
        since, before = time.monotonic(), len(cloud.metadata_calls)
        wait_until(lambda: any(call.status == 200 for call in cloud.calls_of(since=since)), 60, "a read")
        return len(cloud.metadata_calls) - before

    assert fetches_for_next_read() == 0
    cloud.key_id, cloud.key_lifetime = "ASIALAB2", 280
    assert fetches_for_next_read() > 0
    # The key still works while its renewal fails.
    cloud.without_role.add("n1")
    assert any(fetches_for_next_read() for _ in range(3))


@pytest.mark.slow
def test_a_proxy_gets_the_apis_requests_but_not_those_for_credentials(single):
    cluster, cloud, agent = single("aws", section={"endpoint": '"http://192.0.2.202:9"'})
    agent.start("env", "no_proxy=", "NO_PROXY=", f"http_proxy={cloud.url}")
    wait_for_confirmation(agent)
    assert {call.path for call in cloud.calls} == {"http://192.0.2.202:9/"}


def test_an_api_with_an_untrusted_certificate_is_refused(single):
    cluster, cloud, agent = single("hetzner", section={"endpoint": '"https://192.0.2.202:8443"'})
    request = "req -x509 -newkey ed25519 -nodes -subj /CN=api -addext subjectAltName=IP:192.0.2.202 -keyout key -out crt"
    cloud.router.run("openssl", *request.split(), cwd=cloud.router.directory)
    cloud.router.start("openssl", "s_server", "-www", "-port", "8443", "-key", "key", "-cert", "crt", log="tls.log",
                       cwd=cloud.router.directory)
    cluster.start()
    wait_for_words(agent, "self-signed certificate")


@pytest.mark.slow
def test_a_token_file_is_read_for_each_call(single):
    cluster, cloud, agent = single("digitalocean")
    Path(agent.directory, "cloud.token").chmod(0o644)
    cluster.start()
    wait_for_words(agent, "run chmod 600")
    assert cloud.calls == []
    cluster.save("cloud.token", "outdated")
    wait_for_words(agent, "unauthorized (put a valid token into")
    cluster.save("cloud.token", f"\ufeff{cloud.token}\r\n")
    wait_for_confirmation(agent)


@pytest.mark.parametrize("provider", ["aws", "hetzner"])
def test_secrets_show_nowhere_even_if_the_api_quotes_them(single, provider):
    cluster, cloud, agent = single(provider)
    cloud.broken, cloud.delay = True, 1
    cluster.start()
    child = wait_until(lambda: children(agent), 60, "a call in flight")[0]
    assert "\nUid:\t0\t" not in child and "CapEff:\t0000000000000000" in child
    cloud.delay = 0
    wait_for_words(agent, "for [hidden]")
    shown = [json.dumps(agent.query(command)) for command in ("status", "vips")] + [agent.afloat("events").stdout]
    stored = [path.read_text(errors="replace") for path in Path(agent.directory, "state").rglob("*") if path.is_file()]
    assert "lab-secret" not in "".join([child, Path(agent.log).read_text(), *shown, *stored])


@pytest.mark.slow
@pytest.mark.parametrize("provider,reach,words", [
    ("aws", "route_tables", f"arn:aws:ec2:eu-central-1:*:route-table/{TABLE}"), ("hetzner", "public_ip", "Read & Write"),
    ("digitalocean", "public_ip", "reserved_ip:update"), (None, "probe", "port 59999"), (None, "program", "move-vip"),
    (None, "probe", "NAT gateway")])
def test_setup_needs_no_token_and_calls_nothing(single, provider, reach, words):
    cluster, cloud, agent = single(provider, reach)
    Path(agent.directory, "cloud.token").unlink()
    done = agent.afloat("cloud", "setup", "--config", agent.configuration)
    assert done.returncode == 0 and words in done.stdout and cloud.calls == []
    assert agent.afloat("cloud", "setup", "--policy", "--config", agent.configuration).returncode == (0 if provider == "aws" else 2)
