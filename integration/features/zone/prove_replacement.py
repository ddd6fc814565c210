"""An autoscaler replaces a fleet of 30 real agents under traffic, three times, and once more beside a rolling run."""

from concurrent.futures import ThreadPoolExecutor
from subprocess import CompletedProcess

from lab import Agent, wait_until
from lab.zone import Server, Zone, ask, succeeded

ZONE = {"heartbeat": "250ms", "cluster": {"forget_after": "10s", "max_draining": "{app: 20%}"}}
SIZE, BATCH = 30, 10


def scale_in(server: Server) -> None:
    succeeded(server.afloat("leave", timeout=300))
    server.terminate()


def replace(zone: Zone, fleet: list[Server], invitation: list[str], threads: ThreadPoolExecutor) -> list[Server]:
    """Half of each batch leaves, and half is terminated. Some of the new machines get an old name, and some the address too."""
    def launch(old: Server) -> Server:
        place = fleet.index(old) % 3
        new = zone.heir(old, old.name) if place == 0 else spare.pop()
        if place == 1:
            new.name = old.name
        succeeded(new.join([*invitation, "--wait", "3m"]))
        return new.start()

    result: list[Server] = []
    spare: list[Server] = []
    for start in range(0, SIZE, BATCH):
        batch = fleet[start:start + BATCH]
        spare += [zone.server() for old in batch if fleet.index(old) % 3]
        leaving = threads.map(scale_in, batch[::2])
        for server in batch[1::2]:
            server.terminate()
        list(leaving)
        result += threads.map(launch, batch)
        zone.wait_until_serving(server.name for server in result)
    return result


def finish_run(member: Agent) -> CompletedProcess[str]:
    """A run stops at a server that is terminated during its turn, and keeps that server's name until it is skipped."""
    for _ in range(SIZE):
        done: CompletedProcess[str] = member.afloat("rolling", timeout=600)
        if done.returncode != 4:
            break
        succeeded(member.afloat("rolling", "--resume", "--skip", "--detach"))
    return done


def test_the_fleet_is_replaced_three_times(zone: Zone) -> None:
    fleet, invitation, n1 = zone.add(SIZE), zone.invite("app"), zone["n1"]
    with zone.traffic(rate=100, timeout=15_000) as traffic, ThreadPoolExecutor(BATCH + 1) as threads:
        for _ in range(3):
            fleet = replace(zone, fleet, invitation, threads)
        succeeded(n1.afloat("rolling", "--label", "app", "--timeout", "30s", "--detach", "--", "sleep", "1"))
        run = threads.submit(finish_run, n1)
        fleet = replace(zone, fleet, invitation, threads)
        done = run.result()
        assert done.returncode in (0, 7), done.stdout
        wait_until(lambda: all(ask(agent, "status")["verdict"] == "OK" for agent in zone.agents + fleet), 90, "the status OK", every=1)
        seen = traffic.stop()
    print(done.stdout.splitlines()[-1], seen)
    assert set(zone.rows()) == {server.name for server in fleet}
    assert seen["requests"] > 0 and seen["failed"] == 0, seen
