"""A trial judges a site's names only once all members have the version. prove_sample_trials.py has the other features."""

import pytest

from lab import Agent, wait_until
from lab.agent import VIP, keygen
from lab.name_servers import ask, values
from lab.pki import replace
from lab.zone import succeeded


def sections(cluster, site, requirement="{pool: app}"):
    return (f"sites: {{berlin: {VIP}, helsinki: {cluster.lan.client.address}}}\n"
            f"dns: {{site: {site}, zone: ha.example.com, key: file:sites.key, dead_after: 1s,\n"
            f"      names: {{www: {{prefer: [berlin, helsinki], requires: [{requirement}]}}}}}}\n")


@pytest.mark.slow
def test_a_healthy_cluster_becomes_a_site(members):
    cluster, key = members(count=2), keygen().encode()
    far = Agent(cluster.lan.client, "listeners:" + cluster.text.split("listeners:")[1] + sections(cluster, "helsinki"))
    for path in (cluster.file("n1", "sites.key"), f"{far.directory}/sites.key"):
        replace(path, key, 0o600)
    far.start()
    text = cluster.text + sections(cluster, "berlin")
    succeeded(cluster.apply(text, "--watch", "3s"))
    assert cluster.have(text)
    wait_until(lambda: values(ask(cluster.lan.backends[0], VIP, "www.ha.example.com")), 20, "the site's answer")
    # A new key leaves the file's digest as it is, and the standby cannot hear the holder until both have that key.
    far.stop()
    replace(cluster.file("n1", "sites.key"), keygen().encode(), 0o600)
    succeeded(cluster.apply(text, "--watch", "3s"))


def test_a_deferred_check_undoes_the_change_on_all_members_and_a_failure_names_its_first_cause(members):
    cluster = members(count=2)
    replace(cluster.file("n1", "sites.key"), keygen().encode(), 0o600)
    done = cluster.apply(cluster.text + sections(cluster, "berlin", f"{{file: {cluster.lan.directory}/missing}}"))
    assert done.returncode == 4 and "www.ha.example.com is down" in done.stderr, done.stderr
    assert "as a trial" in cluster.file("n1", "agent.log").read_text(), "the holder has tried it"
    assert cluster.have(cluster.text)
    assert "other sites" not in done.stderr
    done = cluster.apply(cluster.text.replace("/healthz", "/files/missing"), "--watch", "20s")
    problems = [line for line in done.stderr.splitlines() if line.startswith("n2: ")]
    assert done.returncode == 4 and "server app/b1 is down" in problems[0] and "404" in problems[0], done.stderr


@pytest.mark.slow
def test_a_name_that_needs_the_other_sites_is_undone_with_the_way_to_add_it(members):
    cluster = members(count=1)
    replace(cluster.file("n1", "sites.key"), keygen().encode(), 0o600)
    text = cluster.text + sections(cluster, "berlin").replace("requires:", "failover: manual, requires:")
    done = cluster.apply(text, "--watch", "20s")
    assert done.returncode == 4 and "--watch 0, and change the other sites" in done.stderr, done.stderr
    succeeded(cluster.apply(text, "--watch", "0"))
    assert cluster.have(text)
