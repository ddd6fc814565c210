"""`api.tls: auto` and a read-only token come with one edit, and outlast a new key of the cluster."""

from lab.zone import refused, succeeded


def test_one_authority_verifies_every_member_and_a_reader_changes_nothing(members):
    cluster = members(count=2)
    succeeded(cluster.apply(cluster.text + "api: {listen: member:7780, tls: auto, read_token: file:read.token}\n"))
    authority = cluster.file("n1").parent.parent / "ca.pem"
    authority.write_text(succeeded(cluster["n1"].afloat("certificates", "--ca")))

    def status(path, token, *options):
        bearer = f"Authorization: Bearer {cluster.file('n1', token).read_text().strip()}"
        return cluster.lan.client.run("curl", "-sS", "-o", "/dev/null", "-w", "%{http_code}", "--cacert", str(authority), "-H", bearer,
                                      *options, f"https://192.0.2.12:7780{path}").stdout

    post = ("-H", "Content-Type: application/json", "-d", '{"node": "n2"}')
    assert [status("/v1/status", "read.token"), status("/v1/undrain", "read.token", *post)] == ["200", "403"]
    assert status("/v1/undrain", "api.token", *post) == "200"
    for path in ("/v1/apply", "/v1/members/invite", "/v1/members/remove", "/v1/key/rotate", "/v1/config/rollback/all"):
        assert status(path, "api.token", *post) == "403"
    succeeded(cluster["n2"].afloat("key", "rotate"))
    cluster["n2"].stop()
    cluster["n2"].start()
    cluster.wait_until_calm()
    assert status("/v1/status", "read.token") == "200"


def test_a_rollback_revives_no_retired_token(members):
    cluster = members(count=1)

    def text(token, seconds):
        return cluster.text + f"balancer: {{stop_timeout: {seconds}s}}\napi: {{listen: 127.0.0.1:7780, token: file:{token}.token}}\n"

    for version in (text("old", 7), text("new", 8)):
        succeeded(cluster.apply(version, "--watch", "0"))
    succeeded(cluster["n1"].afloat("config", "rollback", "--all", "--watch", "0"))
    written = cluster.file("n1").read_text()
    assert "stop_timeout: 7s" in written and "new.token" in written and "old.token" not in written
    succeeded(cluster.apply(text("second", 9), "--watch", "0"))
    succeeded(cluster["n1"].afloat("config", "rollback"))
    assert cluster.have(written.replace("new.token", "second.token"))
    succeeded(cluster.apply(written, "--watch", "0"))
    succeeded(cluster.apply(text("third", 7), "--watch", "0"))
    assert "only API tokens" in refused(cluster["n1"].afloat("config", "rollback", "--all"))
    mistyped = text("third", 7).replace("127.0.0.1:7780", "192.0.2.111:7780, tls: auto")
    assert "192.0.2.111:7780, which is not" in cluster.apply(mistyped, "--check").stderr
