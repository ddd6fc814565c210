"""Pools and drains outlast reloads, restarts, lost state, and an exchange of the cluster's key."""

import shutil
from pathlib import Path

import pytest

from lab import wait_until
from lab.agent import keygen
from lab.zone import ask, pool, refused, succeeded, wait_for_words


@pytest.fixture(scope="module", autouse=True)
def servers(core):
    made = core.add(3)
    succeeded(core["n1"].afloat("drain", "s3", "--detach"))
    return made


def wait_until_as_before(zone):
    def seen(agent):
        return {name: (row["heard"], row["pools"].get("app")) for name, row in zone.rows(agent).items()}

    wanted = {"s1": (True, "up"), "s2": (True, "up"), "s3": (True, "drain")}
    for agent in zone.agents:
        wait_until(lambda: seen(agent) == wanted, 30, f"the servers and the drain on {agent.name}", every=0.1)
    zone.wait_for_answers(zone.servers[:2])


@pytest.mark.slow
def test_a_reload_keeps_pools_and_drains_and_fills_a_new_pool(zone, servers):
    wait_until_as_before(zone)
    with zone.traffic() as traffic:
        zone.reload(pools={"app": pool(), "second": pool(check="none")})
        zone.wait_for_answers(servers[:2], port=81)
        zone.reload()
        wait_until_as_before(zone)
        seen = traffic.stop()
    assert not seen["failed"] and not seen["servers"].get("s3"), seen


@pytest.mark.slow
def test_a_restart_of_the_whole_core_sends_no_request_to_the_drained_server(zone):
    zone.stop()
    with zone.traffic(timeout=300) as traffic:
        zone.start()
        wait_until_as_before(zone)
        assert not traffic.stop()["servers"].get("s3")


@pytest.mark.slow
def test_members_with_an_empty_or_a_damaged_state_take_the_register_of_the_third(zone):
    empty, damaged = (agent for agent in zone.agents if agent is not zone.wait_for_holder())
    for agent in (empty, damaged):
        agent.stop()
    shutil.rmtree(Path(empty.directory, "state"))
    register = Path(damaged.directory, "state/zone.json")
    register.write_bytes(register.read_bytes()[:200])
    for agent in (empty, damaged):
        agent.start()
    wait_until_as_before(zone)
    wait_for_words(damaged, "zone.json.damaged")
    assert register.with_suffix(".json.damaged").stat().st_size == 200


@pytest.mark.slow
def test_servers_follow_an_exchange_of_the_key_and_the_absent_one_is_counted(zone, servers):
    def with_old_key():
        return [row["name"] for row in ask(zone["n1"], "zone?state=old_key")["servers"]]

    new, invitation = keygen(), zone.invite()
    for agent in zone.agents:
        path = Path(agent.directory, "new.key")
        path.touch(0o600)
        path.write_text(new)
    servers[1].kill()
    with zone.traffic() as traffic:
        zone.reload(keys="[file:new.key, file:cluster.key]")
        wait_until(lambda: with_old_key() == ["s2"], 20, "new keys on the running servers")
        servers[1].start()
        wait_until(lambda: not with_old_key(), 20, "a new key on the late server")
        # A member refuses the step until the others' reports have named the new key.
        for agent in zone.agents:
            agent.write(zone.configuration(keys="file:new.key"))
            wait_until(lambda agent=agent: agent.afloat("reload").returncode == 0, 10, f"the new key alone on {agent.name}")
        servers[0].kill()
        servers[0].start()
        for server in servers:
            wait_until(lambda: [one["fault"] for one in (ask(server, "membership") or {}).get("core", [])] == [None] * 3,
                       20, f"connections of {server.name} with the new key", every=0.1)
        wait_until_as_before(zone)
        assert traffic.stop()["failed"] == 0
    assert "older than the cluster's key" in refused(zone.server().join(invitation))
