"""Certificates that were added on one member, or that lose a name, do not pass unnoticed."""

from datetime import timedelta

import pytest

from lab import pki, wait_until
from lab.zone import ask, refused, succeeded


def with_https(cluster, tls=""):
    return cluster.text.replace("pools:", f'  safe: {{bind: ["*:443"], pool: app, tls: {{certificates: certs{tls}}}}}\npools:')


def serves(agent, identity):
    return identity.serial in [int(row["serial"] or "0", 16) for row in ask(agent, "certificates") or []]


@pytest.mark.slow
def test_an_added_certificate_can_be_rolled_back_and_no_name_is_lost_unnoticed(members):
    cluster = members(count=2)
    text, site = with_https(cluster), pki.self_signed("example.org", "www.example.org")
    site.write(cluster.file("n1", "certs/site.pem"))
    succeeded(cluster.apply(text, "--watch", "0"))
    assert "stay open without TLS" in refused(cluster.apply(text.replace(", tls: {certificates: certs}", "")))
    pki.self_signed("blog.example.org").write(cluster.file("n1", "certs/blog.pem"))
    succeeded(cluster.apply(text, "--watch", "0"))
    assert "loses its certificate for blog.example.org" in refused(cluster["n2"].afloat("config", "rollback", "--all"))
    succeeded(cluster["n2"].afloat("config", "rollback", "--all", "--watch", "0"))
    assert not any(cluster.file(name, "certs/blog.pem").exists() for name in ("n1", "n2"))
    assert cluster.file("n2", "rolled-back-2/certs/blog.pem").exists()

    pki.self_signed("www.example.org").write(cluster.file("n1", "certs/site.pem"))
    done = cluster.apply(text, "--watch", "10s")
    assert done.returncode == 4 and "covers example.org" in done.stderr, done.stderr
    assert [cluster.file(name, "certs/site.pem").read_bytes() for name in ("n1", "n2")] == [site.pem, site.pem]
    assert "your edits are kept as" in done.stderr and "not reverted" not in done.stderr
    assert serves(cluster["n1"], site)


def test_renewals_and_revocations_are_not_taken_back(members):
    cluster = members(count=2)
    text, authority = with_https(cluster, ", client_ca: ca.pem, client_crl: crl.pem"), pki.authority()
    authority.write_certificate(cluster.file("n1", "ca.pem"))
    authority.issue("a.example").write(cluster.file("n1", "certs/a.pem"))
    pki.replace(cluster.file("n1", "crl.pem"), authority.revocations())
    pki.replace(cluster.file("n2", "crl.pem"), authority.revocations(end=timedelta(hours=-1)))
    succeeded(cluster.apply(text, "--watch", "0"))
    number = str(cluster["n1"].query("config", "list")[-1]["number"])
    files = {"crl.pem": authority.revocations(authority.client("bob"))}
    pki.replace(cluster.file("n1", "crl.pem"), files["crl.pem"])
    succeeded(cluster.apply(text, "--watch", "0"))
    assert "admit revoked client" in refused(cluster["n1"].afloat("config", "rollback", "--all", "--watch", "0"))
    assert "admit revoked client" in refused(cluster.apply(text.replace(", client_crl: crl.pem", "")))
    for name in "ab":
        files[f"certs/{name}.pem"] = authority.issue(f"{name}.example").pem
        pki.replace(cluster.file("n1", f"certs/{name}.pem"), files[f"certs/{name}.pem"], 0o600)
    succeeded(cluster.apply(text + "balancer: {stop_timeout: 7s}\n", "--watch", "0"))
    for _ in range(2):
        done = cluster["n1"].afloat("config", "rollback", number, "--all", "--watch", "0")
        assert done.returncode == 0 and "keeps the current certificates" in done.stderr, done.stderr
        assert {name: cluster.file("n2", name).read_bytes() for name in files} == files

    authority.issue("c.example", "old.example", end=timedelta(hours=-1)).write(cluster.file("n1", "certs/c.pem"))
    succeeded(cluster.apply(text, "--watch", "0", "--force"))
    authority.issue("c.example").write(cluster.file("n1", "certs/c.pem"))
    succeeded(cluster.apply(text))


@pytest.mark.slow
def test_an_untrusted_certificate_is_undone_although_it_was_served_before_the_trial(members):
    cluster = members(count=1)
    text, path = with_https(cluster), cluster.file("n1", "certs/site.pem")
    trusted, other = pki.self_signed("example.org"), pki.self_signed("example.org")
    trusted.write(path)
    succeeded(cluster.apply(text, "--watch", "0"))
    curl = ["curl", "-s", "-m", "10", "--http1.1", "--no-sessionid", "-H", "Connection: close",
            "--cacert", cluster.draft(trusted.pem.decode(), "client"), "--resolve", "example.org:443:192.0.2.100"]
    # After ten handshakes, the member knows that its clients are not just scanners.
    wait_until(lambda: cluster.lan.client.run(*curl, "--fail-early", "https://example.org/?[1-12]", check=False).returncode == 0,
               60, "the first clients")
    other.write(path)
    wait_until(lambda: serves(cluster["n1"], other), 60, "the new certificate", every=0.1)
    clients = cluster.lan.client.start(*curl, "--rate", "50/s", "https://example.org/?[1-100000]", log="curl.log")
    done = cluster.apply(text, "--watch", "60s")
    clients.terminate()
    assert done.returncode == 4 and "may not trust certs/site.pem" in done.stderr, done.stderr
    assert path.read_bytes() == trusted.pem


@pytest.mark.slow
def test_a_member_that_lacks_one_certificate_holds_the_vip_only_without_a_better_member(members):
    cluster = members(count=2)
    shop, pay = pki.self_signed("shop.example.org"), pki.self_signed("pay.example.org")
    shop.write(cluster.file("n1", "certs/shop.pem"))
    pay.write(cluster.file("n1", "certs/pay.pem"))
    routes = "[{match: {host: shop.example.org}, pool: app}, {pool: app}]"
    listener = f'  safe: {{bind: ["*:443"], routes: {routes}, tls: {{certificates: certs}}}}\n'
    succeeded(cluster.apply(cluster.text.replace("pools:", listener + "pools:"), "--watch", "0"))
    cluster.file("n1", "certs/shop.pem").unlink()
    wait_until(lambda: cluster["n1"].holder() == "n2", 30, "the move to the complete member", every=0.2)
    wait_until(lambda: all("certificates_differ" in cluster.codes(name) for name in ("n1", "n2")), 30, "the condition", every=0.2)
    cluster["n2"].stop()
    wait_until(lambda: cluster["n1"].holder() == "n1", 30, "the move to the last member", every=0.2)

    pki.replace(cluster.file("n2", "certs/pay.pem"), pay.chain_pem + shop.key_pem, 0o600)
    for last_good in list(cluster.file("n2", "state/certificates").iterdir()):
        last_good.unlink()
    shop.write(cluster.file("n1", "certs/shop.pem"))
    cluster["n2"].start()
    wait_until(lambda: "lacks the certificate of certs/pay.pem" in str(cluster["n2"].query("vips")), 30, "the requirement", every=0.2)
    assert "certificate_unusable" in cluster.codes("n2")
    pay.write(cluster.file("n2", "certs/pay.pem"))
    cluster.wait_until_calm()
