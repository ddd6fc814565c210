"""Files and configurations that change under a running agent, and the reports that operators get."""

import os
import shutil
import signal
import subprocess
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from features.certificates.certificate_site import MIDDLE, ROOT, WWW, client, configuration
from lab import invariant, pki, wait_until


def test_a_bad_replacement_keeps_the_old_certificate_and_is_told_of(start, tmp_path):
    old, new = MIDDLE.issue(WWW), MIDDLE.issue(WWW)
    path = old.write(tmp_path / "www.pem")
    site = start(configuration(tmp_path))
    site.wait_for(old)
    bad = {"cut off": new.pem[:-80], "does not match": new.chain_pem + old.key_pem, "holds no certificate": new.key_pem,
           "missing an intermediate": new.certificate_pem + new.key_pem,
           "www.pem expired at": MIDDLE.issue(WWW, end=timedelta(hours=-1)).pem,
           # Its message has the words above too, so it comes second.
           "current chain": ROOT.intermediate(end=timedelta(hours=-1)).issue(WWW).pem,
           "not valid before": MIDDLE.issue(WWW, start=timedelta(days=1)).pem}
    for words, content in bad.items():
        pki.replace(path, content)
        site.wait_for_warning(words)
        assert site.served() == old.der
        assert site.agent.afloat("events").stdout.count(words) == 1
    assert site.reload(configuration(tmp_path, "hsts: 365d")).returncode == 0
    os.kill(site.agent.balancer, signal.SIGKILL)
    site.wait_for(old)
    soon = MIDDLE.issue(WWW, start=timedelta(seconds=3))
    soon.write(path)
    site.wait_for(soon)
    wait_until(lambda: path not in str(site.status()["warnings"]))


@pytest.mark.slow
def test_certbot_issues_renews_and_deletes(start, tmp_path):
    live = tmp_path / "live" / WWW
    site = start(configuration(tmp_path))
    assert "no certificate to serve" in str(site.status()["reasons"])
    live.mkdir(parents=True)
    (live.parent / "README").touch()
    for number in (1, 2):
        leaf = MIDDLE.issue(WWW)
        parts = {"cert": leaf.certificate_pem, "privkey": leaf.key_pem, "chain": MIDDLE.certificate_pem, "fullchain": leaf.chain_pem}
        for part, content in parts.items():
            pki.replace(tmp_path / "archive" / WWW / f"{part}{number}.pem", content)
            (live / f"{part}.pem").unlink(missing_ok=True)
            (live / f"{part}.pem").symlink_to(f"../../archive/{WWW}/{part}{number}.pem")
        site.wait_for(leaf)
    assert [row["file"] for row in site.agent.query("certificates")] == [str(live / "fullchain.pem")]
    shutil.rmtree(live)
    wait_until(lambda: site.served() is None, 20, "the certificate's removal")


def test_a_reload_changes_all_or_nothing(start, tmp_path):
    old, new = MIDDLE.issue(WWW), MIDDLE.issue(WWW, end=timedelta(days=60))
    old.write(tmp_path / "old/www.pem")
    new.write(tmp_path / "new/www.pem")
    pki.replace(tmp_path / "bad/www.pem", new.chain_pem + old.key_pem)
    (tmp_path / "empty").mkdir()
    plain = 'listeners: {web: {bind: "*:80", routes: [{respond: {}}]}}'
    site = start(plain)
    assert site.reload(configuration(tmp_path / "old")).returncode == 0
    assert site.served() == old.der
    for folder, more, words in [("bad", "", "does not match"), ("typo", "", "no such file"), ("empty", "", "no certificate"),
                                ("new", f"client_ca: {tmp_path}/typo", "no such file")]:
        done = site.reload(configuration(tmp_path / folder, more))
        assert (done.returncode != 0, words in done.stderr, site.served() == old.der) == (True, True, True), done.stderr
    assert site.reload(configuration(tmp_path / "new"), "--check").returncode == 0
    assert site.served() == old.der
    assert site.reload(configuration(tmp_path / "new")).returncode == 0
    site.wait_for(new)
    (tmp_path / "new").rename(tmp_path / "away")
    site.wait_for_warning("no such file")
    assert site.served() == new.der
    assert site.reload(plain).returncode == 0
    assert site.agent.query("certificates") == []


def test_a_revocation_list_is_watched_and_survives_damage(start, tmp_path):
    alice = ROOT.client("alice")
    authority, revoked = ROOT.write_certificate(tmp_path / "ca"), pki.replace(tmp_path / "crl", ROOT.revocations())
    site = start(configuration(MIDDLE.issue(WWW).write(tmp_path / "www"), f"client_ca: {authority}, client_crl: {revoked}"))
    site.context.load_cert_chain(alice.write(tmp_path / "alice"))
    bob = client()
    bob.load_cert_chain(ROOT.client("bob").write(tmp_path / "bob"))
    wait_until(site.served, 20, "an answer for alice")
    pki.replace(revoked, pki.authority().revocations())
    site.wait_for_warning("not signed by that authority's key")
    assert all("not signed by that authority's key" in site.agent.afloat(command).stdout for command in ("certificates", "events"))
    pki.replace(revoked, ROOT.revocations(alice) + pki.authority("Late").revocations(end=timedelta(hours=-1)))
    site.wait_for_warning('the revocation list of "Late"')
    wait_until(lambda: not site.served(), 20, "a refusal for alice")
    text = Path(site.agent.configuration).read_text()
    pki.replace(revoked, ROOT.revocations(start=timedelta(days=-2)))
    site.wait_for_warning("is older than the revocation list in use")
    for other in ("", f", client_crl: {pki.replace(tmp_path / 'copy', Path(revoked).read_bytes())}"):
        site.agent.write(text.replace(f", client_crl: {revoked}", other))
        with invariant():
            assert "has revoked" in site.agent.afloat("reload").stderr
    site.agent.write(text)
    site.agent.stop()
    site.agent.start()
    wait_until(lambda: site.served(context=bob), 20, "an answer for bob")
    found = site.served()
    with invariant():
        assert found is None
    pki.replace(revoked, b"")
    site.wait_for_warning("is empty")
    assert (site.served(), bool(site.served(context=bob))) == (None, True)
    site.agent.stop()
    assert site.agent.start().process.wait(20) == 1


@pytest.mark.slow
def test_ends_are_in_certificates_status_and_metrics(start, tmp_path):
    leaf = MIDDLE.issue(WWW, "*.example.net", start=timedelta(days=-87), end=timedelta(days=3))
    path = leaf.write(tmp_path / "www.pem")
    site = start(configuration(tmp_path))
    site.wait_for_warning("expires at")
    day = leaf.certificate.not_valid_after.strftime("%Y-%m-%d")
    (row,) = site.agent.query("certificates", "a.example.net")
    assert (row["listener"], row["names"], row["issuer"], row["state"]) == ("web", [WWW, "*.example.net"], "Lab Intermediate", "ending")
    assert (row["not_after"][:10], int(row["serial"], 16)) == (day, leaf.serial)
    assert all(f"{day}, in 2 d" in site.agent.afloat(command).stdout for command in ("certificates", "status"))
    assert site.agent.afloat("certificates", "example.net").returncode == 1
    metrics = subprocess.check_output(["curl", "-sS", "--unix-socket", site.agent.socket, "http://localhost/metrics"], text=True)
    assert f'afloat_certificate_expiry_timestamp_seconds{{listener="web",use="listener",name="{WWW}",file="{path}"}} ' in metrics
    (warning,) = (line for line in metrics.splitlines() if line.startswith("afloat_certificate_warning_timestamp_seconds{"))
    assert leaf.certificate.not_valid_before < datetime.utcfromtimestamp(int(warning.split()[-1])) < datetime.utcnow()
    MIDDLE.issue("brief.example.org", end=timedelta(seconds=3)).write(tmp_path / "brief.pem")
    wait_until(lambda: "brief.example.org expired at" in str(site.status()["reasons"]), 20, "a degraded verdict", every=0.2)


def test_the_vip_goes_to_a_node_with_a_certificate_and_has_a_holder_without_any(stage):
    cluster = stage.cluster(backends=1, heartbeat="100ms", start=False, listener='{bind: ["*:443"], pool: app, tls: {certificates: own}}')
    bare = cluster.start().wait_for_holder()
    wait_until(lambda: "lacks the certificate of listener web" in bare.afloat("vips").stdout, 20, "the cause")
    other = next(agent for agent in reversed(cluster.agents) if agent is not bare)
    MIDDLE.issue(WWW).write(f"{other.directory}/own/www.pem")
    assert cluster.wait_for_holder(other_than=bare) is other


@pytest.mark.slow
def test_an_expired_intermediate_degrades_the_status_and_an_expired_root_of_a_bundle_does_not(start, tmp_path):
    past = timedelta(hours=-1)
    path = ROOT.intermediate("Old", end=past).issue(WWW).write(tmp_path / "www.pem")
    bundle = pki.replace(tmp_path / "ca", ROOT.certificate_pem + pki.authority("Former", end=past).certificate_pem)
    site = start(configuration(path, f"client_ca: {bundle}").replace('"*:80", ', ""))
    site.wait_for_warning('the CA "Former"')
    reasons = str(site.status()["reasons"])
    assert 'the intermediate "Old"' in reasons and "Former" not in reasons
    assert [row["state"] for row in site.agent.query("certificates")] == ["expired", "valid"]
