"""A 502 and a flood, on the tutorial's cluster."""

from guides.clients import REQUESTS, URL, fetch, responders, status_of, wait_for_servers
from guides.world import APPLICATION
from lab import wait_until

PAGE = "guides/incident.md"
SOURCE = "192.0.2.66"


def test_the_guide_for_incidents(world, guide):
    machines = world.tutorial_cluster()
    client, suspect = world.client, ("--interface", SOURCE)
    client.run("ip", "address", "add", f"{SOURCE}/24", "dev", "eth0")
    # With 444, nginx closes the connection without a response.
    broken = APPLICATION.replace("return 200", "if ($uri = /checkout) { return 444; } return 200")
    for machine in machines:
        machine.path("/etc/nginx/nginx.conf").write_text(broken)
        machine.run("nginx", "-s", "reload")
    wait_for_servers(client, {"n1", "n2", "n3"})

    def error_page():
        page = fetch(client, *suspect, "-d", "item=1", f"{URL}checkout")
        return page if page.startswith("502") else None

    guide.instead = {"5f0c2a9e41d7b368": wait_until(error_page, 60, "an error page").split()[-1]}
    guide.follow("Find the cause of a 502")

    for _ in range(10):
        assert len(responders(client, URL, *suspect)) == REQUESTS
    assert guide.run("afloat top --clients", adding="--once").splitlines()[1].split()[0] == SOURCE
    guide.run("afloat block")
    wait_until(lambda: status_of(client, *suspect, URL) != 200, 20, "the block")
    assert status_of(client, URL) == 200
