"""The core gets other addresses, and a reload would empty a pool."""

from pathlib import Path

from lab import executables, wait_until
from lab.zone import Zone, pool, succeeded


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
