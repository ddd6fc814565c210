"""`afloat apply` with an address list of 100,000 entries: it is sent, tried and rolled back like any other file."""

import ipaddress

import pytest

from lab import invariant
from lab.pki import replace
from lab.zone import refused, succeeded

ENTRIES = "".join(f"{ipaddress.ip_address('2001:db8::') + (number << 70)}/64\n" for number in range(100_000))


def write(cluster, entries):
    replace(cluster.file("n1", "blocked"), entries.encode(), 0o644)


def with_list(cluster):
    return cluster.text.replace("pool: app}", "routes: [{match: {source: file:blocked}, respond: {status: 403}}], pool: app}")


def send(cluster, entries):
    write(cluster, entries)
    succeeded(cluster.apply(with_list(cluster), "--watch", "0"))
    assert cluster.file("n2", "blocked").read_text() == entries


def is_served(cluster):
    return cluster.lan.client.start("curl", "-sf", "http://192.0.2.100/", log="once.log").wait(20) == 0


def test_a_client_at_the_end_of_a_long_list_is_refused(members):
    cluster = members(count=2)
    send(cluster, ENTRIES)
    assert is_served(cluster)
    send(cluster, f"{ENTRIES}{cluster.lan.client.address}\n")
    with invariant():
        assert not is_served(cluster)
    write(cluster, "")
    done = cluster.apply(with_list(cluster).replace("  members:", "  forget_after: 1h\n  members:", 1), "--watch", "0")
    with invariant():
        assert "no entries left" in refused(done) and not is_served(cluster)


@pytest.mark.slow
def test_a_long_list_is_sent_tried_and_rolled_back(members):
    cluster = members(count=2)
    text, client = with_list(cluster), f"{cluster.lan.client.address}\n"
    send(cluster, ENTRIES)
    send(cluster, ENTRIES + client)
    succeeded(cluster["n2"].afloat("config", "rollback", "--all", "--watch", "0"))
    assert cluster.file("n1", "blocked").read_text() == ENTRIES and is_served(cluster)
    write(cluster, "# the download failed\n")
    assert "no entries left" in refused(cluster.apply(text))
    traffic = cluster.lan.client.start("curl", "-s", "--rate", "50/s", "http://192.0.2.100/?[1-6000]", log="curl.log")
    write(cluster, client)
    done = cluster.apply(text, "--watch", "10s")
    traffic.terminate()
    assert done.returncode == 4 and is_served(cluster), done
