"""The servers on a member whose heartbeats end. Regular checks are rare here, and failed requests are not retried."""

import re

from lab import Backend, wait_until

SECTIONS = ["listeners:", '  web: {bind: ["*:80"], pool: app}', "pools:", "  app:", "    servers: {members: yes, port: 8080}",
            "    retry: {attempts: 0}", "    passive: none", "    check: {http: /healthz, every: 1h, timeout: 2s, fall: 20}"]
REQUESTS = 12


def responders(cluster):
    heads = cluster.lan.client.run("curl", "-qsI", "--noproxy", "*", "-m", "10", *[f"http://{cluster.vip}/"] * REQUESTS, check=False)
    return re.findall(r"(?i)X-Backend: (\w+)", heads.stdout)


def test_requests_avoid_the_server_of_a_dead_host_but_not_that_of_a_stopped_agent(stage):
    cluster = stage.cluster(start=False, heartbeat="200ms", vip_options={"prefer": "[n1]", "failback": "at_once"}, extra=SECTIONS)
    for node in cluster.lan.nodes:
        Backend(node).start()
    n1, n2, n3 = cluster.start().agents
    all_up = dict.fromkeys(("n1", "n2", "n3"), "up")
    wait_until(lambda: n1.holder() == "n1" and n1.server_states() == all_up, 30, "n1 with three servers")

    def wait_for_death(agent):
        wait_until(lambda: any(one["name"] == agent.name and one["state"] == "dead" for one in n1.query("members")), 15,
                   f"the death of {agent.name}")

    n2.stop()
    wait_for_death(n2)
    wait_until(lambda: set(responders(cluster)) == set(all_up), 15, "requests at the server without an agent")

    cluster.lan.silence(n3.host)
    wait_for_death(n3)
    seen = responders(cluster)
    assert len(seen) == REQUESTS and set(seen) == {"n1", "n2"}
    assert n1.server_states() == all_up

    cluster.lan.restore(n3.host)
    wait_until(lambda: set(responders(cluster)) == set(all_up), 30, "requests at the returned server")
