"""`afloat apply`: a good file reaches every member under load, and a bad one is undone without an operator."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

from lab import pki, wait_until
from lab.agent import keygen
from lab.zone import refused, succeeded


def tuned(text, seconds=7):
    return text + f"balancer: {{stop_timeout: {seconds}s}}\n"


def test_a_good_file_and_a_new_key_fail_no_request(members):
    cluster = members()
    old_key = cluster.file("n1", "cluster.key").read_text()
    cluster.file("n2", "certs").mkdir()
    identity = pki.self_signed("example.org")
    identity.write_certificate(cluster.file("n2", "certs/site.crt"))
    identity.write_key(cluster.file("n2", "certs/site.key"))
    text = cluster.text.replace("pools:", '  safe: {bind: ["*:443"], pool: app, tls: {certificates: certs}}\npools:')
    with cluster.traffic() as load:
        cluster.file("n2").write_text(text)
        printed = succeeded(cluster["n2"].afloat("apply", "--watch", "1s"))
        assert "+   safe:" in printed and "listeners.safe is new" in printed and "version 1 is applied on n1, n2, n3" in printed
        assert cluster.have(text)
        assert cluster.file("n3", "certs/site.key").stat().st_mode == cluster.file("n2", "certs/site.key").stat().st_mode
        assert cluster.lan.client.run("curl", "-sk", "https://192.0.2.100/").stdout in ("b1\n", "b2\n")
        assert "no changes: the members" in succeeded(cluster["n3"].afloat("apply"))
        succeeded(cluster["n3"].afloat("key", "rotate"))
        lap = load.lap()
    assert lap["requests"] > 1000 and not lap["failed"], lap
    keys = {cluster.file(name, "cluster.key").read_text() for name in ("n1", "n2", "n3")}
    assert len(keys) == 1 and keys != {old_key} and not cluster.file("n1", "cluster.key.previous").exists()
    assert cluster.have(text) and cluster.cluster.holder().name == "n1"
    last = cluster["n1"].query("config", "list")[-1]
    assert (last["serial"], last["author"].endswith("@n3")) == (3, True)
    # The rollback passes over the rotation, and keeps the new key.
    succeeded(cluster["n1"].afloat("config", "rollback", "--all", "--watch", "1s"))
    assert cluster.have(cluster.text) and cluster.file("n2", "cluster.key").read_text() in keys
    cluster.wait_until_calm()


def test_a_file_that_breaks_a_pool_is_undone_before_it_reaches_the_holder(members):
    cluster = members()
    broken = cluster.text.replace(":8080", ":8081")
    for name in ("n1", "n3"):
        cluster.file(name).write_text(broken)
    with cluster.traffic() as load:
        done = cluster["n1"].afloat("apply")
        lap = load.lap()
    assert done.returncode == 4 and "pool app has no" in done.stderr, done.stderr
    assert lap["requests"] and not lap["failed"], lap
    assert cluster.have(cluster.text)
    for name in ("n1", "n3"):
        assert [path.read_text() for path in cluster.file(name).parent.glob("afloat.yaml.undone-*")] == [broken]
    assert "n3 had the same edits" in done.stderr and "n2 had" not in done.stderr
    assert len(cluster["n2"].query("config", "list")) == 1
    cluster.wait_until_calm()


@pytest.mark.slow
def test_a_file_that_cuts_the_members_off_undoes_itself(members):
    cluster = members()
    for agent in cluster.running():
        agent.host.run("nft", "-f", "-", input="""table ip cut { set off { type ipv4_addr; flags interval, timeout; }
            chain input { type filter hook input priority 0; ip saddr @off drop; }; }""")
    script = cluster.file("n1", "cut.sh")
    script.write_text("#!/bin/sh\nnft 'flush set ip cut off; add element ip cut off { 192.0.2.8/29 timeout 1s }'\n")
    script.chmod(0o755)
    # Each member has a directory of its own here, so all run the script of n1.
    text = cluster.text.replace("prefer: [n1]}", f"prefer: [n1], requires: [{{script: {script}, every: 200ms}}]}}")
    done = cluster.apply(text, "--watch", "10s")
    assert done.returncode == 4, done.stdout + done.stderr
    cluster.wait_until_calm()
    assert cluster.have(cluster.text) and not cluster.file("n2", "cut.sh").exists()


@pytest.mark.slow
def test_a_new_vip_passes_on_two_members(members):
    cluster = members(count=2)
    succeeded(cluster.apply(cluster.text.replace("listeners:", "  mail: {addresses: [192.0.2.101/24]}\nlisteners:"), "--watch", "6s"))
    cluster.wait_until_calm()
    assert "instead of 192.0.2.101:80" in refused(cluster.apply(cluster.file("n1").read_text().replace(".101/", ".111/")))
    assert "stop serving 192.0.2.100:80" in refused(cluster.apply(cluster.file("n1").read_text().replace("*:80", "192.0.2.101:80")))
    assert "stops serving 192.0.2.101:80" in cluster.apply(cluster.text, "--check").stderr


@pytest.mark.slow
def test_a_broken_certificate_is_refused_or_undone_and_rides_along_with_nothing(members):
    cluster = members(count=2)
    certificate = cluster.file("n1", "site.pem")
    pki.self_signed("example.org").write(certificate)
    good = certificate.read_text()
    succeeded(cluster.apply(cluster.text.replace("pools:", '  safe: {bind: ["*:443"], pool: app, tls: {certificates: site.pem}}\npools:')))
    pki.self_signed("example.org", start=timedelta(days=-9), end=timedelta(days=-2)).write(certificate)
    for options in (["--check"], ["--watch", "0"]):
        assert "site.pem expired at" in refused(cluster["n1"].afloat("apply", *options))
    certificate.write_text(good[:200])
    assert cluster["n1"].afloat("apply", "--check").returncode == 3
    assert "has changed since the last apply" in refused(cluster["n1"].afloat("key", "rotate"))
    done = cluster["n1"].afloat("apply", "--watch", "4s", "--force")
    assert done.returncode == 4, done.stdout + done.stderr
    assert [cluster.file(name, "site.pem").read_text() for name in ("n1", "n2")] == [good, good]
    assert [path.read_text() for path in cluster.file("n1", "edited").glob("*/site.pem")] == [good[:200]]
    pki.self_signed("example.org").write(certificate)
    done = cluster.apply(cluster.file("n1").read_text().replace(":8080", ":8081"))
    assert "not reverted on this member: site.pem" in done.stderr and certificate.read_text() != good, "a renewal stays"


@pytest.mark.slow
def test_a_page_that_was_edited_in_place_goes_back_with_a_failed_trial(members):
    cluster = members(count=2)
    page = cluster.file("n1", "503.html")
    page.write_text("first")
    text = cluster.text.replace("pool: app}", "pool: app, error_pages: {503: 503.html}}")
    succeeded(cluster.apply(text))
    page.write_text("second")
    assert cluster.apply(text.replace(":8080", ":8081")).returncode == 4
    assert [cluster.file(name, "503.html").read_text() for name in ("n1", "n2")] == ["first", "first"]
    assert [path.read_text() for path in cluster.file("n1", "edited").glob("*/503.html")] == ["second"]
    for content in ("third", "fourth"):
        page.write_text(content)
        succeeded(cluster.apply(text, "--watch", "0"))
    (number,) = [one["number"] for one in cluster["n2"].query("config", "list") if one.get("serial") == 1]
    succeeded(cluster["n2"].afloat("config", "rollback", str(number), "--all", "--watch", "0"))
    assert page.read_text() == "first"
    # The versions that `apply` prints work too, and they differ from the numbers.
    assert "(for version 2, write v2)" in cluster["n2"].afloat("config", "rollback", "2", "--all", "--check").stderr
    assert "version 5 is applied" in succeeded(cluster["n2"].afloat("config", "rollback", "v2", "--all", "--watch", "0"))
    assert page.read_text() == "third"
    assert cluster["n2"].query("config", "show", "v1")["number"] == number
    assert cluster["n2"].afloat("config", "rollback", "v9", "--all").returncode == 2


@pytest.mark.slow
def test_refusals_change_nothing(members):
    cluster = members()
    cases = [(cluster.text + "pols: {}\n", 2, "draft-n1.yaml:"),
             (cluster.text + "balancer: {threads: 1}\n", 3, "--watch 0"),
             (tuned(cluster.text.replace("    n3:", "    n4: 192.0.2.14\n    n3:")), 3, "cannot be undone"),
             (cluster.text.replace("    n3: 192.0.2.13\n", ""), 3, "afloat members remove n3"),
             (cluster.text.replace("192.0.2.100/24", f"{cluster.lan.client.address}/24"), 3, "is already in use by"),
             (cluster.text.replace("pool: app}", "routes: [{static: {root: /nonexistent}}]}"), 3, "cannot serve files from"),
             (cluster.text.replace("*:80", "192.0.2.11:80"), 3, "no longer listen on any VIP"),
             (cluster.text.replace(".100/", ".109/"), 3, "instead of 192.0.2.100:80"),
             (cluster.text.replace("*:80", "*:81"), 3, "n3: ")]
    with cluster["n3"].host.socket() as taken:
        taken.bind(("0.0.0.0", 81))
        taken.listen()
        for text, status, words in cases:
            done = cluster.apply(text)
            assert (done.returncode, words in done.stderr) == (status, True), done.stderr
    outside = cluster.file("n1").parent.parent / "outside"
    outside.mkdir()
    cluster.file("n2", "pages").symlink_to(outside)
    cluster.file("n1", "pages").mkdir()
    cluster.file("n1", "pages/503.html").write_text("sorry")
    assert "symbolic link" in refused(cluster.apply(cluster.text.replace("pool: app}", "pool: app, error_pages: {503: pages/503.html}}")))
    assert not list(outside.iterdir())
    pki.replace(cluster.file("n3", "apply.key"), keygen().encode(), 0o600)
    succeeded(cluster["n3"].afloat("reload"))
    assert "n3: it does not respond" in refused(cluster.apply(tuned(cluster.text)))
    assert cluster.have(cluster.text)


@pytest.mark.slow
def test_a_member_that_was_away_catches_up_and_keeps_its_hand_edit(members):
    cluster = members()
    cluster["n3"].stop()
    edited = cluster.text + "# mine\n"
    cluster.file("n3").write_text(edited)
    with ThreadPoolExecutor() as threads:
        texts = {"n1": tuned(cluster.text, 7), "n2": tuned(cluster.text, 8)}
        outcomes = dict(zip(texts, threads.map(lambda name: cluster.apply(texts[name], "--json", on=name), texts), strict=True))
    winners = [name for name, done in outcomes.items() if done.returncode == 0]
    assert sorted(done.returncode for done in outcomes.values()) in ([0, 3], [3, 3]), outcomes
    text = texts[winners[0] if winners else "n1"]
    assert json.loads(succeeded(cluster.apply(text, "--json")))["serial"] == 1
    cluster["n2"].stop()
    assert "majority" in refused(cluster.apply(cluster.text))
    cluster["n3"].start()
    wait_until(lambda: cluster.have(text), 30, "the version on n3", every=0.3)
    assert cluster.file("n3", "edited/1/afloat.yaml").read_text() == edited and "edit_replaced" in cluster.codes("n3")


@pytest.mark.slow
def test_a_version_that_fails_on_a_returning_member_is_not_tried_again(members):
    cluster = members()
    cluster["n3"].stop()
    text = cluster.text.replace("pools:", '  more: {bind: ["*:81"], pool: app}\npools:')
    succeeded(cluster.apply(text))
    with cluster["n3"].host.socket() as taken:
        taken.bind(("0.0.0.0", 81))
        taken.listen()
        cluster["n3"].start()
        wait_until(lambda: "version_not_installed" in cluster.codes("n1"), 30, "the condition on another member")
    assert cluster.file("n3").read_text() == cluster.text
    assert "has missed version 1" in refused(cluster.apply(tuned(cluster.text), on="n3"))
    assert "has missed version 1" in refused(cluster["n3"].afloat("config", "rollback", "--all"))
    succeeded(cluster["n3"].afloat("apply", "--watch", "1s"))
    assert cluster.have(text)
    cluster.wait_until_calm()


@pytest.mark.slow
def test_an_agent_that_dies_in_a_trial_starts_with_the_old_version_whole(members):
    cluster = members()
    cluster.file("n2", "503.html").write_text("sorry")
    cluster.file("n2").write_text(cluster.text.replace("pool: app}", "pool: app, error_pages: {503: 503.html}}"))
    with ThreadPoolExecutor() as threads:
        applying = threads.submit(cluster["n2"].afloat, "apply", "--watch", "60s")
        wait_until(lambda: all("as a trial" in cluster.file(name, "agent.log").read_text() for name in ("n2", "n3")), 20, "the trial")
        assert "testing a new configuration" in refused(cluster["n3"].afloat("reload"))
        cluster["n2"].kill()
        assert applying.result().returncode == 5
    cluster["n2"].start()
    cluster.wait_until_calm()
    assert cluster.have(cluster.text) and not cluster.file("n3", "503.html").exists()


def with_https(text):
    return text.replace("pools:", '  safe: {bind: ["*:443"], pool: app, tls: {certificates: certs}}\npools:')


@pytest.mark.slow
def test_a_renewed_certificate_outlives_other_changes_and_rollbacks(members):
    cluster = members(count=2)
    files = [cluster.file(name, "certs/site.pem") for name in ("n1", "n2")]

    def renew(path):
        pki.self_signed("example.org").write(path)
        return path.read_text()

    def have():
        return [path.read_text() for path in files]

    files[0].parent.mkdir()
    first = renew(files[0])
    text = with_https(cluster.text)
    succeeded(cluster.apply(text, "--watch", "0"))
    own = renew(files[1])
    assert "n2: certs/site.pem differs from the cluster's copy, but is kept" in cluster.apply(tuned(text)).stderr
    assert "n2: certs/site.pem differs" in cluster["n1"].afloat("apply").stderr
    assert have() == [first, own]
    second = renew(files[0])
    succeeded(cluster.apply(text, "--watch", "0"))
    # A rollback sends nothing that was never applied.
    own = renew(files[1])
    assert "keeps the current certificates" in cluster["n2"].afloat("config", "rollback", "--all", "--watch", "0").stderr
    assert cluster.have(tuned(text)) and have() == [second, own]
    # A version that has changed only a certificate can be rolled back.
    renew(files[0])
    succeeded(cluster["n1"].afloat("apply", "--watch", "0"))
    succeeded(cluster["n1"].afloat("config", "rollback", "--all", "--watch", "0"))
    assert have() == [second, second]
    # An ACME client replaces the file by a link into its own directory.
    elsewhere = cluster.file("n1").parent.parent / "live.pem"
    renew(elsewhere)
    files[0].unlink()
    files[0].symlink_to(elsewhere)
    assert "symbolic link" in cluster.apply(text, "--watch", "0").stderr
    assert cluster.have(text) and files[1].read_text() == second


@pytest.mark.slow
def test_a_trial_runs_without_the_files_that_the_version_removes(members):
    cluster = members(count=2)
    cluster.file("n1", "certs").mkdir()
    for name in ("a", "b"):
        pki.self_signed(f"{name}.example").write(cluster.file("n1", f"certs/{name}.pem"))
    succeeded(cluster.apply(with_https(cluster.text), "--watch", "0"))
    cluster.file("n1", "certs/b.pem").unlink()
    done = cluster.apply(with_https(cluster.text).replace(":8080", ":8081"), "--watch", "10s", "--force")
    assert done.returncode == 4 and cluster.file("n2", "certs/b.pem").exists(), done.stderr
    assert "loses its certificate for b.example" in refused(cluster.apply(with_https(cluster.text)))
    assert "file certs/b.pem is removed" in succeeded(cluster.apply(with_https(cluster.text), "--force"))
    assert not cluster.file("n2", "certs/b.pem").exists()


@pytest.mark.slow
def test_the_same_file_again_restores_what_a_member_has_lost(members):
    cluster = members(count=2)
    cluster.file("n1", "503.html").write_text("sorry")
    text = cluster.text.replace("pool: app}", "pool: app, error_pages: {503: 503.html}}")
    succeeded(cluster.apply(text, "--watch", "0"))
    cluster.file("n2", "503.html").unlink()
    assert "n2: file 503.html differs from the cluster's copy, and will be restored" in succeeded(cluster.apply(text))
    assert cluster.file("n2", "503.html").read_text() == "sorry"
    assert "no changes: the members" in succeeded(cluster.apply(text))
    cluster.file("n2", "503.html").write_text("edited")
    assert "n2: file 503.html differs" in cluster["n1"].afloat("key", "rotate").stderr


@pytest.mark.slow
def test_a_file_that_turns_all_clients_away_is_undone(members):
    cluster = members(count=2)
    wrong_pool = f"\n  app: {{servers: {{b1: {{address: {cluster.cluster.backends[0].address}, proxy_protocol: v1}}}}}}\n"
    cases = [("pool: app}", "routes: [{match: {host: wwww.example.org}, pool: app}]}", "has refused"),
             ('"*:80"', '{address: "*:80", proxy_protocol: yes}', "has refused"),
             (cluster.text.split("pools:")[1], wrong_pool, "4xx or 5xx"),
             ("pool: app}", "routes: [{match: {source: 198.51.100.0/24}, pool: app}, {respond: {status: 403}}]}", "has served only"),
             ("*:80", "*:81", "has stopped receiving traffic"),
             ("192.0.2.100/24", "192.0.2.110/24", "has stopped receiving traffic")]
    for old, new, words in cases:
        # A connection that is open already keeps its port and its protocol.
        clients = cluster.lan.client.start("curl", "-s", "-m", "1", "-H", "Connection: close", "--rate", "50/s",
                                           "http://192.0.2.100/?[1-3000]", log="curl.log")
        done = cluster.apply(cluster.text.replace(old, new), "--watch", "3s", *(["--force"] if "/24" in old else []))
        clients.terminate()
        assert (done.returncode, words in done.stderr) == (4, True), done.stdout + done.stderr
        assert cluster.have(cluster.text)
        cluster.wait_until_calm()


@pytest.mark.slow
def test_changes_that_need_a_restart_are_checked_and_explained(members):
    cluster = members(count=2)
    done = cluster.apply(cluster.text.replace("n2: 192.0.2.12", "n2: 192.0.2.21"), "--watch", "0")
    assert "n2: this machine does not have the address 192.0.2.21" in refused(done)
    assert "stop them all before you start one" in cluster.apply(cluster.text.replace("name: lab", "name: other"), "--check").stderr
    assert "cannot be a pipe" in refused(cluster["n1"].afloat("apply", "/dev/stdin"))
    text = cluster.text + "balancer: {threads: 1}\n"
    assert "only after a restart" in succeeded(cluster.apply(text, "--watch", "0"))
    assert "until it is restarted" in refused(cluster.apply(text.replace("*:80", "*:81"), "--watch", "0"))
    assert "restart the agent of n1 first" in refused(cluster["n1"].afloat("key", "rotate"))
    succeeded(cluster["n1"].afloat("config", "rollback", "--all", "--watch", "0"))
    assert cluster.have(cluster.text)
    cluster["n2"].host.run("ip", "address", "add", "192.0.2.77/24", "dev", "eth0")
    done = cluster.apply(cluster.text.replace("n2: 192.0.2.12", "n2: 192.0.2.77"), "--watch", "0")
    assert done.returncode == 0 and "until you restart its agent" in done.stderr, done.stderr


@pytest.mark.slow
def test_every_member_reports_a_missing_root_and_an_address_that_none_has(members):
    cluster = members(count=2)
    cluster["n2"].host.run("ip", "address", "add", "192.0.2.77/24", "dev", "eth0")
    listener = '  more: {bind: ["192.0.2.77:81", "192.0.2.78:81"], routes: [{static: {root: /nonexistent}}]}\npools:'
    succeeded(cluster.apply(cluster.text.replace("pools:", listener), "--watch", "0", "--force"))
    wait_until(lambda: "binds to 192.0.2.78" in cluster["n1"].afloat("status").stdout, 20, "the unknown address")
    status = cluster["n1"].afloat("status").stdout
    assert "DEGRADED" in status and "on n2, route" in status and "binds to 192.0.2.77" not in status, status
    succeeded(cluster.apply(cluster.text, "--watch", "0"))
    cluster.wait_until_calm()


@pytest.mark.slow
def test_the_repair_of_a_dead_pool_passes_its_trial(members):
    cluster = members(count=2)
    succeeded(cluster.apply(cluster.text.replace(":8080", ":8081"), "--watch", "0"))
    wait_until(lambda: all("pool_outage" in cluster.codes(name) for name in ("n1", "n2")), 20, "the outage")
    time.sleep(6)  # The others believe a holder's report of a dead pool only after this time.
    succeeded(cluster.apply(cluster.text, "--watch", "8s"))
