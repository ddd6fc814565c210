"""Members come by invitation and go by one command, and the cluster's key changes only when all can follow."""

import pytest
from lab import Backend, invariant, wait_until
from lab.agent import keygen
from lab.pki import replace
from lab.zone import refused, succeeded


def test_a_member_and_a_witness_join_and_leave(members):
    cluster = members(count=1, spare=3)
    cluster["n3"].host.run("sh", "-ec", "ip link set eth0 down; ip link set eth0 name ens3; ip link set ens3 up")
    invitation = cluster.invite()
    assert cluster.file("n1", "cluster.key").read_text().strip().split(":")[1] not in invitation[1]
    assert "does not know this invitation" in refused(cluster.join("n2", [invitation[0], "member-" + "0" * 40]))
    with cluster["n2"].host.socket() as taken:
        taken.bind(("0.0.0.0", 80))
        taken.listen()
        assert ":80" in refused(cluster.join("n2", invitation)) and cluster.have(cluster.text)
    with cluster.traffic() as load:
        for _ in range(2):
            assert "joined lab as member n2" in succeeded(cluster.join("n2", invitation))
        assert "n2 has already used this invitation" in refused(cluster.join("n4", invitation))
        cluster["n2"].start()
        cluster.wait_until_calm()
        succeeded(cluster.join("n3", cluster.invite("--witness", on="n2")))
        cluster["n3"].start()
        cluster.wait_until_calm()
        text = cluster.file("n1").read_text()
        assert "n3: {address: 192.0.2.13, role: witness, interface: ens3}" in text and cluster.have(text)
        assert cluster.file("n2", "apply.key").exists() and not cluster.file("n3", "apply.key").exists()
        assert "cannot change the cluster's configuration" in refused(cluster["n3"].afloat("apply"))
        assert "cannot remove itself" in refused(cluster["n2"].afloat("members", "remove", "n2"))
        for _ in range(2):
            succeeded(cluster["n1"].afloat("members", "remove", "n2"))
        assert cluster["n2"].process.wait(20) == 0
        lap = load.lap()
    assert lap["requests"] and not lap["failed"], lap
    assert not any(cluster.file("n2", name).exists() for name in ("afloat.yaml", "cluster.key", "apply.key"))
    assert cluster["n1"].afloat("members", "remove", "n9").returncode == 2
    assert "was removed after it used this invitation" in refused(cluster.join("n2", invitation))
    succeeded(cluster.join("n2", cluster.invite()))
    cluster["n2"].start()
    cluster.wait_until_calm()
    revoked = [cluster.invite(on=name) for name in ("n1", "n2")]
    succeeded(cluster["n1"].afloat("invite", "--revoke"))
    assert all("was revoked" in refused(cluster.join("n4", one)) for one in revoked)


@pytest.mark.slow
def test_join_advises_neither_to_stop_nor_to_remove_a_living_member(members):
    cluster = members(count=1, spare=2)
    invitation = cluster.invite()

    def join_as(name):
        places = ["--config", str(cluster.file("n3")), "--state-dir", str(cluster.file("n3", "state"))]
        return refused(cluster["n3"].afloat("join", *cluster.invite(), "--node", name, *places))

    said = refused(cluster.join("n1", invitation))
    assert "already member n1 of lab" in said and "stop" not in said
    assert "it is the only member" in refused(cluster.join("n1", [cluster["n2"].host.address, invitation[1]]))
    succeeded(cluster.join("n2", invitation))
    assert "already member n2 of lab (start its agent" in refused(cluster.join("n2", cluster.invite()))
    cluster["n2"].start()
    cluster.wait_until_calm()
    assert "already member n2 of lab" in succeeded(cluster.join("n2", cluster.invite()))
    for name in ("n1", "n2", "N2"):
        said = join_as(name)
        assert "another host name" in said and "remove" not in said
    cluster["n2"].stop()
    wait_until(lambda: "only if n2 is gone for good, run afloat members remove n2" in join_as("n2"), 20, "advice about a dead member")


def test_two_voters_need_both_or_an_operators_word(members):
    cluster = members(count=2)
    texts = [cluster.text + f"balancer: {{stop_timeout: {seconds}s}}\n" for seconds in (7, 8)]
    cluster.lan.partition([cluster["n1"].host], [cluster["n2"].host])
    wait_until(lambda: all("--allow-missing" in cluster.apply(texts[0], "--check", on=name).stderr for name in ("n1", "n2")), 20, "refusal")
    for name, text in zip(("n1", "n2"), texts, strict=True):
        succeeded(cluster.apply(text, "--allow-missing", on=name))
    cluster.lan.heal()
    wait_until(lambda: "version_conflict" in cluster.codes("n2"), 30, "the conflict")
    assert cluster["n2"].afloat("apply").returncode == 3
    succeeded(cluster["n2"].afloat("apply", "--force", "--watch", "0"))
    assert cluster.have(texts[1])
    cluster["n2"].stop()
    wait_until(lambda: "member_dead" in cluster.codes("n1"), 10, "the death of n2")
    assert cluster["n1"].afloat("key", "rotate").returncode == 3
    done = cluster["n1"].host.run("sh", "-c", f"{cluster['n1'].programs}/afloat members remove n2 --socket {cluster['n1'].socket}",
                                  input="no\n", check=False)
    assert done.returncode == 3 and "n2 never starts again" in done.stderr
    succeeded(cluster["n1"].afloat("members", "remove", "n2", "--yes-it-never-starts-again"))
    cluster.wait_until_calm()


@pytest.mark.slow
def test_the_old_key_stays_until_an_absent_member_has_the_new_one(members):
    cluster = members()
    cluster["n3"].stop()
    done = cluster["n1"].afloat("key", "rotate")
    assert done.returncode == 5 and "n3: " in done.stderr, done.stderr
    assert "key rotation is unfinished" in cluster["n2"].afloat("status").stdout
    assert "may lock out n3" in refused(cluster.apply(cluster.text, "--watch", "0"))
    new_key = cluster.file("n2", "cluster.key").read_text()
    cluster["n3"].start()
    succeeded(cluster["n2"].afloat("key", "rotate"))
    assert cluster.file("n3", "cluster.key").read_text() == cluster.file("n1", "cluster.key").read_text() != new_key
    assert cluster.have(cluster.text)
    cluster.wait_until_calm()


@pytest.mark.slow
def test_new_keys_keep_sticky_clients_and_end_invitations(members):
    cluster = members(spare=1)
    text = cluster.text.replace("  app:\n", "  app:\n    affinity: cookie\n")
    succeeded(cluster.apply(text, "--watch", "0"))
    jar, url = f"{cluster.lan.directory}/cookies", f"http://{cluster.cluster.vip}/"
    server = cluster.lan.client.run("curl", "-s", "-c", jar, url).stdout
    invitation = cluster.invite()
    assert "not replaced: apply.key" in cluster["n2"].afloat("key", "rotate").stderr
    assert cluster.lan.client.run("curl", "-s", "-b", jar, *[url] * 6).stdout == server * 6
    assert "revoked" in refused(cluster.join("n4", invitation))

    key, public = keygen().encode(), cluster.file("n3", "apply.pub").read_text()
    for agent in cluster.running():
        replace(cluster.file(agent.name, "apply.key"), key, 0o600)
        succeeded(agent.afloat("reload"))
    succeeded(cluster["n1"].afloat("apply", "--watch", "0"))
    succeeded(cluster["n3"].afloat("key", "rotate"))
    assert cluster.file("n3", "apply.pub").read_text() != public
    cluster.wait_until_calm()
    assert cluster.lan.client.run("curl", "-s", "-b", jar, *[url] * 6).stdout == server * 6


@pytest.mark.slow
def test_no_member_is_invited_while_an_upgraded_listener_has_its_earlier_defaults(members):
    cluster = members(count=1)
    text = cluster.text.replace("pool: app}", "pool: app, forwarded: {trust: [192.0.2.9/32]}}")
    succeeded(cluster.apply(text, "--watch", "0"))
    cluster["n1"].stop()
    cluster.file("n1", "state/present-defaults.json").unlink()
    cluster["n1"].start()
    cluster.wait_until_calm()
    assert "forwarded.keep" in refused(cluster["n1"].afloat("invite", "--member"))
    succeeded(cluster.apply(text.replace("32]}", "32], keep: all}"), "--watch", "0"))
    cluster.invite()


def test_a_rotation_leaves_no_key_that_a_removed_member_knows(members):
    cluster = members(count=4)
    succeeded(cluster.apply(cluster.text.replace("prefer: [n1]", "prefer: [n1, n4]"), "--watch", "0"))
    cluster["n3"].stop()
    assert cluster["n1"].afloat("key", "rotate").returncode == 5
    known = cluster.file("n4", "cluster.key").read_text()
    cluster["n3"].start()
    cluster.wait_until_calm()
    cluster["n4"].stop()
    wait_until(lambda: "member_dead" in cluster.codes("n1"), 10, "the death of n4")
    wait_until(lambda: cluster["n1"].afloat("members", "remove", "n4").returncode == 0, 20, "the removal")
    assert "prefer: [n1]" in cluster.file("n2").read_text()
    succeeded(cluster["n3"].afloat("key", "rotate"))
    with invariant():
        assert cluster.file("n2", "cluster.key").read_text() != known and not cluster.file("n2", "cluster.key.previous").exists()
    succeeded(cluster.apply(cluster.file("n1").read_text() + "balancer: {stop_timeout: 7s}\n", "--watch", "0"))
    (number,) = [one["number"] for one in cluster["n1"].query("config", "list") if one.get("serial") == 1]
    succeeded(cluster["n1"].afloat("config", "rollback", str(number), "--all", "--watch", "0"))
    with invariant():
        assert "n4" not in cluster.file("n2").read_text()


@pytest.mark.slow
@pytest.mark.parametrize("address", ["192.0.2.77/24", "2001:db8::77/64"])
def test_init_refuses_an_address_that_another_machine_has(members, address):
    cluster = members(count=1, spare=1)
    cluster["n2"].host.run("ip", "address", "replace", "2001:db8::12/64", "dev", "eth0", "nodad")
    cluster.lan.client.run("ip", "address", "add", address, "dev", "eth0", *(["nodad"] if ":" in address else []))
    # The neighbour's entry that this leaves must not hide the machine.
    cluster["n2"].host.run("ping", "-c1", "-W1", address.split("/")[0])
    done = cluster["n2"].afloat("init", "--vip", address.split("/")[0], "--app", "8080", "--config", str(cluster.file("n2")))
    assert done.returncode == 3 and cluster.lan.client.mac() in done.stderr, done.stdout + done.stderr
    assert not cluster.file("n2").exists()


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["tcp", "udp"])
def test_a_machine_behind_a_firewall_joins_only_once_its_port_is_open(members, protocol):
    cluster = members(count=1, spare=1)
    host, invitation = cluster["n2"].host, cluster.invite()
    host.run("nft", f"table inet wall {{ chain input {{ type filter hook input priority 0; {protocol} dport 7076 drop; }}; }}")
    assert f"this machine at {protocol.upper()} 192.0.2.12:7076 (" in refused(cluster.join("n2", invitation))
    assert cluster.have(cluster.text) and not cluster.file("n2").exists()
    host.run("nft", "delete table inet wall")
    succeeded(cluster.join("n2", invitation))


@pytest.mark.slow
def test_status_is_not_ok_while_a_firewall_separates_the_agents(members):
    cluster = members(count=2)
    host = cluster["n2"].host
    host.run("nft", "table inet wall { chain input { type filter hook input priority 0; tcp dport 7076 reject with tcp reset; }; }")
    wait_until(lambda: all("channel_broken" in cluster.codes(name) for name in ("n1", "n2")), 40, "the condition", every=0.5)
    assert cluster["n2"].afloat("status").stdout.startswith("DEGRADED")
    host.run("nft", "delete table inet wall")
    cluster.wait_until_calm()


@pytest.mark.slow
def test_the_only_member_that_reaches_both_others_is_not_removed(members):
    cluster = members()
    cluster["n1"].host.run("nft", "table inet wall { chain input { type filter hook input priority 0; ip saddr 192.0.2.13 drop; }; }")
    wait_until(lambda: "link_broken" in cluster.codes("n2"), 30, "the broken link", every=0.5)
    assert "not ready to lose n2" in refused(cluster["n1"].afloat("members", "remove", "n2"))
    assert cluster.have(cluster.text) and cluster["n1"].query("status")["drains"] == []


@pytest.mark.slow
def test_a_removed_member_brings_nothing_into_its_next_cluster(members):
    cluster = members(count=2)
    succeeded(cluster["n1"].afloat("invite"))
    succeeded(cluster["n1"].afloat("members", "remove", "n2"))
    assert cluster["n2"].process.wait(20) == 0
    cluster["n1"].stop()
    for name in ("cluster.key", "apply.key"):
        replace(cluster.file("n2", name), keygen().encode(), 0o600)
    cluster.file("n2").write_text(cluster.text.replace("    n1: 192.0.2.11\n", "").replace("[n1]", "[n2]"))
    cluster["n2"].start()
    cluster.wait_until_calm()
    assert {"intents", "zone.json"} <= {path.name for path in cluster.file("n2", "state").glob("former-cluster-*/*")}
    assert not cluster.file("n2", "state/left-cluster").exists()
    succeeded(cluster["n2"].afloat("apply", "--watch", "0"))
    cluster["n2"].stop()
    cluster.file("n2", "state/left-cluster").write_text("init\n")
    cluster["n2"].start()
    cluster.wait_until_calm()
    assert {"apply", "configurations"} <= {path.name for path in cluster.file("n2", "state").glob("former-cluster-*/*")}
    assert "version 1 " in succeeded(cluster["n2"].afloat("apply", "--watch", "0"))

    # A link in the place of the key interrupts a join after it has replaced the former cluster's versions.
    succeeded(cluster["n2"].afloat("invite"))
    cluster["n2"].stop()
    cluster["n1"].start()
    cluster.wait_until_calm()
    cluster.file("n2").unlink()
    key, invitation = cluster.file("n2", "cluster.key"), cluster.invite()
    key.symlink_to(key.rename(key.with_name("former.key")))
    assert "symbolic link" in refused(cluster.join("n2", invitation)) and not cluster.file("n2").exists()
    for name in ("cluster.key", "apply.key", "apply.pub"):
        cluster.file("n2", name).unlink()
    succeeded(cluster.join("n2", invitation))
    cluster["n2"].start()
    cluster.wait_until_calm()
    assert len(list(cluster.file("n2", "state").glob("former-cluster-*/zone.json"))) >= 2
    assert cluster.have(cluster.file("n1").read_text())


@pytest.mark.slow
def test_a_member_without_a_version_keeps_its_state_when_it_joins_again(members):
    cluster = members(count=2)
    cluster["n2"].stop()
    wait_until(lambda: "member_dead" in cluster.codes("n1"), 10, "the death of n2")
    cluster.file("n2").unlink()
    succeeded(cluster.join("n2", cluster.invite()))
    assert not cluster.file("n2", "state/left-cluster").exists()


@pytest.mark.slow
def test_a_member_that_clients_depend_on_is_not_removed(members):
    cluster = members()
    Backend(cluster["n3"].host).start()
    pools = "pools:\n  app: {servers: {members: yes, port: 8080}, check: {http: /, every: 500ms, timeout: 300ms}}\n"
    succeeded(cluster.apply(cluster.text.split("pools:")[0] + pools, "--watch", "0"))
    cluster["n3"].stop()
    wait_until(lambda: cluster["n1"].server_states() == {"n1": "down", "n2": "down", "n3": "up"}, 20, "the checks")
    assert "pool app has no other working server" in refused(cluster["n1"].afloat("members", "remove", "n3"))
    cluster["n3"].host.run("nft", "table inet wall { chain input { type filter hook input priority 0; ip saddr 192.0.2.12 reject; }; }")
    wait_until(lambda: "of pool app" in cluster["n2"].afloat("drain", "n1", "--check").stderr, 30, "the drain's refusal", every=0.2)
    assert "no other member reaches a server" in refused(cluster["n2"].afloat("members", "remove", "n1"))


@pytest.mark.slow
def test_a_removal_sees_a_rolling_run_and_the_removal_before_it(members):
    cluster = members(count=5)
    n1, n4 = cluster["n1"], cluster["n4"]
    assert n4.afloat("rolling", "--node", "n2", "--", "false").returncode == 4
    succeeded(n1.afloat("undrain", "n2"))
    assert "n4 has an unfinished rolling run" in refused(n1.afloat("members", "remove", "n4"))
    n4.afloat("rolling", "--cancel")
    cluster["n3"].stop()
    wait_until(lambda: "member_dead" in cluster.codes("n1"), 10, "the death of n3")
    # The others report their last contact with n3 a moment later.
    wait_until(lambda: n1.afloat("members", "remove", "n5").returncode == 0, 20, "the removal of n5", every=0.3)
    succeeded(n1.afloat("members", "remove", "n4"))
