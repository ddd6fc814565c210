"""The core gets other addresses, and planned changes would harm a pool or a VIP."""

from pathlib import Path

import pytest

from lab import executables, wait_until
from lab.zone import Zone, pool, refused, succeeded


@pytest.mark.slow
def test_a_server_finds_a_moved_core_by_the_name_that_it_joined_by():
    with Zone(nodes=1, pools={"app": pool()}) as zone:
        core, server = zone.start().agents[0], zone.server()
        hosts = Path(server.directory, "hosts")
        hosts.write_text("192.0.2.11 core.example.org\n")
        with_hosts = ["unshare", "--mount", "sh", "-c", f'mount --bind {hosts} /etc/hosts && exec "$@"', "sh"]
        server.host.run(*with_hosts, f"{executables()}/afloat", "join", "core.example.org", zone.invite("app")[1], "--node", server.name,
                        "--state-dir", str(server.state), "--socket", server.socket)
        server.start(*with_hosts)
        zone.wait_for_state(server.name, "alive")
        core.stop()
        core.host.run("ip", "addr", "add", "192.0.2.21/24", "dev", "eth0")
        core.write(zone.configuration().replace("192.0.2.11", "192.0.2.21"))
        hosts.write_text("192.0.2.21 core.example.org\n")
        core.start()
        wait_until(lambda: "192.0.2.21" in server.key_file.read_text() and server.afloat("status").returncode == 0, 40, "the new address",
                   every=0.3)


@pytest.mark.slow
def test_a_reload_takes_the_last_server_from_a_pool_only_by_force():
    with Zone(nodes=2, pools={"app": pool()}) as zone:
        zone.start().add(1)
        for agent in zone.agents:
            agent.write(zone.configuration().replace("label: app", "label: ap"))
        for options in ([], ["--check"], ["--all"]):
            done = zone["n1"].afloat("reload", *options)
            assert done.returncode == 2 and "no server has the label ap" in done.stderr and "--force" in done.stderr, done
        assert zone["n1"].server_states()
        assert "warning: pool app would have no server" in succeeded(zone["n1"].afloat("reload", "--all", "--force"))
        assert "warning: pool app would have no server" in succeeded(zone["n1"].afloat("reload"))


@pytest.mark.slow
def test_a_strict_vip_loses_its_servers_only_by_force():
    with Zone(nodes=1) as zone:
        server, _ = zone.start().add(2)
        n1 = zone["n1"]
        zone.reload(vip_options={"requires": "[{pool: app, at_least: 2, strict: yes}]"})
        wait_until(lambda: n1.afloat("drain", "s1", "--check").returncode == 3 and server.afloat("status").returncode == 0, 20,
                   "the requirement", every=0.2)
        for agent, command in [(n1, "label s1 --remove app"), (n1, "forget s1"), (n1, "drain s1"),
                               (server, "drain"), (server, "leave --wait 0s"), (server, "leave --now")]:
            message = refused(agent.afloat(*command.split()))
            assert "VIP web would have no holder" in message, command
        assert "afloat forget s1 --force" in message
        assert zone.rows()["s1"]["pools"] == {"app": "up"} and zone.holder() is n1
        succeeded(n1.afloat("forget", "s1", "--force"))
        wait_until(lambda: not zone.holders(), 20, "the release of the VIP")


@pytest.mark.slow
def test_a_run_warns_of_a_requirement_that_is_slower_than_its_timeout():
    with Zone(nodes=2, vip_options={"requires": "[{script: /bin/true, every: 20s, rise: 1}]"}) as zone:
        n1 = zone.start().agents[0]
        for timeout, warns in [("79s", True), ("80s", False)]:
            done = n1.afloat("rolling", "--label", "core", "--check", "--timeout", timeout, "--", "true")
            assert ("up to 80 s to fail" in succeeded(done) + done.stderr) == warns
