"""Certificates that were added on one member, or that lose a name, do not pass unnoticed."""

from lab import pki, wait_until
from lab.zone import succeeded


def test_an_added_certificate_is_reported_until_it_is_applied_and_can_be_rolled_back(members):
    cluster = members(count=2)
    cluster.file("n1", "certs").mkdir()
    pki.self_signed("example.org", "www.example.org").write(cluster.file("n1", "certs/site.pem"))
    text = cluster.text.replace("pools:", '  safe: {bind: ["*:443"], pool: app, tls: {certificates: certs}}\npools:')
    succeeded(cluster.apply(text, "--watch", "0"))
    pki.self_signed("blog.example.org").write(cluster.file("n1", "certs/blog.pem"))
    wait_until(lambda: "certificates_differ" in cluster.codes("n2"), 45, "the condition", every=1)
    succeeded(cluster.apply(text))
    wait_until(lambda: "certificates_differ" not in cluster.codes("n2"), 10, "its end")
    succeeded(cluster["n2"].afloat("config", "rollback", "--all", "--watch", "1s"))
    assert cluster.have(text) and not any(cluster.file(name, "certs/blog.pem").exists() for name in ("n1", "n2"))
    assert cluster.file("n2", "rolled-back-2/certs/blog.pem").exists()

    whole = cluster.file("n1", "certs/site.pem").read_text()
    pki.self_signed("www.example.org").write(cluster.file("n2", "certs/site.pem"))
    done = cluster.apply(text, on="n2")
    assert done.returncode == 4 and "covers example.org" in done.stderr, done.stderr
    assert cluster.file("n1", "certs/site.pem").read_text() == whole
