"""Servers come and go: invitations, refusals, labels, lists, and copies of a machine."""

import json
import shutil
import time
from pathlib import Path

import pytest

from lab import invariant, wait_until
from lab.zone import Zone, ask, pool, refused, succeeded, wait_for_words

ZONE = {"pools": {"app": pool(), "other": pool("other")}}


def test_a_core_opens_its_port_at_the_first_invitation_which_no_other_cluster_takes(zone):
    with Zone(nodes=2, cluster={"zone_port": 7177}) as foreign:
        foreign.start()
        for agent in foreign.agents:
            assert not foreign.listens(agent) and not Path(agent.directory, "state/zone.json").exists()
            assert agent.query("status").get("zone") is None
        invitation = foreign.invite("app")
        assert invitation[0] == "192.0.2.11:7177,192.0.2.12:7177"
        succeeded(foreign.server().join(invitation))
    assert "another cluster" in refused(zone.server().join([zone.invite()[0], invitation[1]]))


def test_a_server_joins_by_the_printed_line_serves_and_is_shown_while_silent(zone):
    zone.invite()
    printed = succeeded(zone["n2"].afloat("invite", "--label", "app"))
    server = zone.server()
    succeeded(server.join(printed.split("afloat join ")[1].split()[:2]))
    assert server.key_file.stat().st_mode & 0o777 == 0o600
    server.start()
    zone.wait_until_serving([server.name])
    zone.wait_for_answers([server])
    assert (server.elector, server.balancer) == (None, None)
    assert "n3" in succeeded(server.afloat("status"))
    for command in ("errors", "explain request 1f", "top --clients --once", "block 203.0.113.7", "unblock 203.0.113.7", "blocks"):
        assert "on a core member" in refused(server.afloat(*command.split()))
    assert zone.rows()[server.name]["address"] == server.host.address
    key = server.key_file.read_text()
    assert "joined" in succeeded(server.join(zone.invite("app")))
    assert "already" in refused(server.join(zone.invite("other"))) and "already" in refused(server.join(zone.invite("app"), "twin"))
    assert server.key_file.read_text() == key
    server.kill()
    zone.wait_for_state(server.name, "silent")
    assert server.name in zone["n1"].afloat("members").stdout
    # Checks decide, and the application still answers.
    zone.wait_for_answers([server])
    server.start()
    zone.wait_for_state(server.name, "alive")
    kinds = [event["kind"] for event in zone["n3"].query("events") if event["subject"] == server.name]
    assert kinds[:3] == ["zone_joined", "zone_silent", "zone_back"]


def turned_away(join):
    with invariant():
        assert join.returncode != 0, join.stdout
    return refused(join)


def test_bad_invitations_and_taken_names_are_refused_with_their_cause(zone):
    revoked = zone.invite()
    addresses, token = good = zone.invite(options=["--revoke"])
    short = zone.invite(options=["--for", "1s"])
    ended = time.monotonic() + 2
    (first,), server = zone.add(1), zone.server()
    assert "revoked" in turned_away(server.join(revoked))
    for damaged in (token[:-7], token[:20] + f"{int(token[20], 16) ^ 1:x}" + token[21:], "token"):
        assert "the invitation is invalid or incomplete" in refused(server.join([addresses, damaged]))
    assert f"invite --replace {first.name}" in refused(server.join(good, first.name))
    assert f"invite --replace {first.name}" in refused(server.join(good, first.name.upper()))
    assert "core member" in refused(server.join(good, "n2")) and "core member" in refused(server.join(good, "N2"))
    time.sleep(max(0, ended - time.monotonic()))
    assert "expired" in turned_away(server.join(short))
    assert not server.key_file.exists() and list(zone.rows()) == [first.name]
    succeeded(server.join(good))


@pytest.mark.slow
def test_a_server_leaves_under_load_and_its_running_agent_joins_again(zone):
    leaving, staying = zone.add(2)
    with zone.traffic() as traffic:
        succeeded(leaving.afloat("leave"))
        zone.wait_for_state(leaving.name, None)
        zone.wait_for_answers([staying])
        assert not leaving.key_file.exists()
        succeeded(leaving.join(zone.invite("app")))
        zone.wait_for_answers([leaving, staying])
        assert traffic.stop()["failed"] == 0


def test_forget_voids_the_key_and_clears_the_orders(zone):
    old, other = zone.add(2)
    key = old.key_file.read_bytes()
    for order in (["server", f"app/{old.name}", "weight", "7"], ["server", f"app/{old.name}", "maint"],
                  ["drain", old.name, "--detach"], ["forget", old.name]):
        succeeded(zone["n2"].afloat(*order))
    wait_until(lambda: not old.key_file.exists(), 10, "the end of the key")
    old.kill()
    old.key_file.write_bytes(key)
    old.start()
    wait_for_words(old, "forgotten")
    assert old.name not in zone.rows()
    heir = zone.server()
    succeeded(heir.join(zone.invite("app"), old.name))
    heir.start()
    zone.wait_for_answers([heir, other])
    assert len({server["weight"] for server in ask(zone["n1"], "pools")[0]["servers"]}) == 1
    assert "core member" in refused(zone["n1"].afloat("forget", "n2"))
    assert "no server" in refused(zone["n1"].afloat("forget", "nobody"))


@pytest.mark.slow
def test_a_join_without_an_agent_replaces_only_a_forgotten_key(zone):
    server, invitation = zone.server(), zone.invite("app")
    succeeded(server.join(invitation))
    key = server.key_file.read_bytes()
    succeeded(server.join(invitation))
    assert server.key_file.read_bytes() == key
    succeeded(zone["n1"].afloat("forget", server.name))
    succeeded(server.join(invitation))
    assert server.name in zone.rows() and server.key_file.read_bytes() != key


@pytest.mark.slow
def test_labels_move_servers_between_pools_and_choose_rows_in_pages(zone):
    a, b, c = zone.add(3)
    succeeded(zone["n3"].afloat("label", a.name, b.name, "--add", "other"))
    succeeded(zone["n2"].afloat("label", a.name, "--remove", "app"))
    zone.wait_for_answers([b, c])
    zone.wait_for_answers([a, b], port=81)
    assert a.query("status")["membership"]["labels"] == ["other"]
    for label in ("core", "two words"):
        assert label in refused(zone["n1"].afloat("label", a.name, "--add", label))

    def page(*options):
        answer = zone["n1"].query("members", *options)
        return [row["name"] for row in answer["servers"]], answer["next"]

    names = sorted([a.name, b.name, c.name])
    assert page("--limit", "2") == (names[:2], names[1])
    assert page("--limit", "2", "--after", names[1]) == (names[2:], None)
    assert page("--label", "other") == (sorted([a.name, b.name]), None)
    assert page("--name", c.name) == ([c.name], None)
    assert page("--state", "drained") == ([], None)
    assert [member["name"] for member in zone["n1"].query("members")] == ["n1", "n2", "n3"]


def test_a_clone_is_refused_and_another_machine_discards_the_key(zone):
    (original,), clone, other = zone.add(1), zone.server(), zone.server()
    shutil.copy(original.key_file, clone.key_file)
    clone.start()
    # Hosts of the lab share /etc/machine-id, so the key's side of the comparison changes.
    other.key_file.write_text(json.dumps({**json.loads(original.key_file.read_text()), "machine": "0" * 32}))
    other.start()
    wait_for_words(clone, "uses the same key")
    for agent in (original, zone["n1"]):
        wait_for_words(agent, f"a second machine, at {clone.host.address}")
    left = clone.afloat("leave", "--force")
    assert "has left" in succeeded(left) and "if this machine is a clone" in left.stderr
    if Path("/etc/machine-id").exists() and Path("/etc/machine-id").read_text().strip():
        wait_until(lambda: "machine-id" in Path(other.log).read_text(), 10, "words about the machine-id")
        assert not other.key_file.exists()
    assert zone.rows()[original.name]["address"] == original.host.address
    zone.wait_for_answers([original])


@pytest.mark.slow
def test_a_server_with_listeners_of_its_own_runs_a_balancer(zone):
    server = zone.server()
    server.write('listeners: {own: {bind: ["*:90"], pool: own}}\npools: {own: {servers: {here: "127.0.0.1:8080"}}}\n')
    server.start()
    command = ["curl", "-s", "-m", "1", "--noproxy", "*", f"http://{server.host.address}:90/"]
    wait_until(lambda: zone.lan.client.run(*command, check=False).stdout == f"{server.name}\n", 20, "its own listener")
    balancer = server.balancer
    succeeded(server.join(zone.invite("app")))
    zone.wait_for_answers([server])
    succeeded(server.afloat("reload"))
    zone.wait_for_state(server.name, "alive")
    assert (server.elector, server.balancer) == (None, balancer)
    assert zone.lan.client.run(*command).stdout == f"{server.name}\n"


@pytest.mark.slow
def test_a_server_that_is_made_a_core_member_is_told_to_be_forgotten():
    with Zone() as zone:
        (server,) = zone.start().add(1)
        for agent in zone.agents:
            agent.write(zone.configuration().replace("  members:\n", f"  members:\n    {server.name}: {server.host.address}\n"))
            succeeded(agent.afloat("reload", "--force"))
        wait_for_words(server, "is now listed in cluster.members")
        wait_for_words(zone["n1"], "still listed as a server")
        succeeded(zone["n1"].afloat("forget", server.name))
        wait_until(lambda: not server.key_file.exists(), 10, "the end of the key")
        assert not zone.rows() and "still listed" not in str(ask(zone["n1"], "status"))
