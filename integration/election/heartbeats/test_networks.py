"""VIPs that do not fit the network of their interface are warned of, before clients find out."""

import json

from lab.agent import keygen


def test_check_and_doctor_name_the_form_that_is_likely_meant(stage):
    cluster = stage.cluster(nodes=1, clients=1, start=False)
    agent = cluster["n1"]
    meant = "192.0.2.100/24"
    for address, fits in ((meant, True), ("192.0.2.100/16", False), ("192.0.3.100/24", False)):
        agent.write(cluster.configuration().replace(f"[{meant}]", f"[{address}]"), key=keygen())
        done = agent.afloat("check", "--json", agent.configuration)
        warnings = [line for line in json.loads(done.stdout)["warnings"] if "VIP web" in line]
        assert done.returncode == 0 and len(warnings) == (not fits), done
        assert fits or (address in warnings[0] and meant in warnings[0] and "eth0" in warnings[0]), warnings
    found = json.loads(agent.afloat("doctor", "--config", agent.configuration, "--node", "n1", "--for", "1s", "--json").stdout)
    assert [one for one in found["findings"] if one["area"] == "configuration" and meant in one["message"]], found
