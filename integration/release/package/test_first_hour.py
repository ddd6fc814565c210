"""The first hour of a cluster and of a database, on fresh machines with the package. integration/guides runs the tutorial."""

import json

import pytest

from lab import Backend, wait_until
from lab.database import PACKAGES


def shell(machine, command):
    return machine.run("bash", "-eo", "pipefail", "-c", command, timeout=120).stdout


@pytest.mark.slow
def test_a_new_cluster_survives_a_second_init_a_new_host_name_and_a_removal(machines):
    nodes = {machine.name: machine for machine in machines(3)}
    for machine in nodes.values():
        Backend(machine.host).start()
    shell(nodes["n1"], "afloat init --vip 192.0.2.100 --app 8080")
    for name in ("n2", "n3"):
        shell(nodes[name], shell(nodes["n1"], "afloat invite --member"))
    assert "exists" in shell(nodes["n1"], "afloat init --vip 192.0.2.100 --app 8080")
    assert nodes["n1"].run("afloat", "init", "--vip", "192.0.2.101", "--app", "8080", check=False).returncode == 3
    again = nodes["n1"].run("afloat", "init", "--vip", "192.0.2.101", "--config", "/root/new.yaml", check=False)
    assert again.returncode == 3 and "an agent is running" in again.stderr
    assert "would not start as n2" in shell(nodes["n2"], "hostname n3; afloat status || true")
    assert json.loads(shell(nodes["n2"], "hostname other; systemctl restart afloat; afloat status --json || true"))["node"] == "n2"
    wait_until(lambda: all(one.run("afloat", "status", check=False).returncode == 0 for one in nodes.values()), 60, "its return", every=1)
    shell(nodes["n2"], "afloat key rotate && afloat members remove n3")
    wait_until(lambda: nodes["n3"].run("systemctl", "is-active", "afloat", check=False).stdout == "inactive\n", 20, "the end of n3")
    # One join is enough for a server that was forgotten while its agent was stopped.
    invitation = shell(nodes["n1"], "afloat invite")
    shell(nodes["n3"], invitation + "systemctl stop afloat")
    shell(nodes["n1"], "afloat forget n3")
    assert "connected to n1" in shell(nodes["n3"], invitation)


@pytest.mark.slow
def test_the_third_join_starts_the_database(machines):
    first, second, witness = machines(3, packages=PACKAGES)
    shell(first, "runuser -u postgres -- psql -c 'create table kept as select 7 as number'")
    shell(first, "afloat init --vip 192.0.2.101 --postgresql")
    shell(second, shell(first, "afloat invite --member"))
    # A refusal may not advise `--force`, which `join` lacks.
    join, own = shell(first, "afloat invite --member --witness"), second.path("/etc/postgresql/15/main/conf.d/own.conf")
    own.write_text("wal_level = minimal\nmax_wal_senders = 0\n")
    refused = witness.run(*join.split(), check=False)
    assert refused.returncode != 0 and "wal_level" in refused.stderr and "--force" not in refused.stderr, refused.stdout + refused.stderr
    own.unlink()
    shell(witness, join)
    wait_until(lambda: second.run("afloat", "status", check=False).stdout.startswith("OK"), 90, "a leader and its replica", every=1)
    assert shell(second, "runuser -u postgres -- psql -Atc 'select number, pg_is_in_recovery() from kept'") == "7|t\n"


@pytest.mark.slow
def test_init_and_join_enable_the_unit_and_name_a_firewall(machines):
    first, second = machines(2, packages=["nftables"])
    for machine in (first, second):
        shell(machine, "systemctl disable afloat")
    second.run("nft", "table inet wall { chain input { type filter hook input priority 0; tcp dport 80 drop; }; }")
    shell(first, "afloat init --vip 192.0.2.100 --app 8080")
    done = second.run(*shell(first, "afloat invite --member").split(), check=False)
    assert done.returncode == 1 and "allow TCP port 80" in done.stderr, done.stdout + done.stderr
    assert second.run("afloat", "members", "remove", "n1", check=False).returncode == 3
    assert [shell(machine, "systemctl is-enabled afloat") for machine in (first, second)] == ["enabled\n"] * 2
    # A new cluster starts without the versions of the machine's former one.
    shell(second, "systemctl stop afloat && rm /etc/afloat/{afloat.yaml,*.key,apply.pub} && nft delete table inet wall")
    shell(second, "afloat init --vip 192.0.2.101 --app 8080")
    assert list(second.path("/var/lib/afloat").glob("former-cluster-*/apply"))
    assert "version 1 " in shell(second, "afloat apply --watch 0")
