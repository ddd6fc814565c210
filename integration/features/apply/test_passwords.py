"""`afloat apply` with routes that need a sign-in: no removed user comes back, and a 401 is no outage."""

from lab.pki import replace
from lab.zone import refused, succeeded


def write_users(cluster, *names):
    replace(cluster.file("n1", "users"), "".join(f"{name}:{{PLAIN}}secret\n" for name in names).encode(), 0o600)


def test_a_removed_user_stays_removed(members):
    cluster = members(count=2)
    text = cluster.text.replace("pool: app}", "routes: [{auth: {basic: file:users}, pool: app}]}")
    for names in (["ann", "bob", "eve"], ["ann", "bob"]):
        write_users(cluster, *names)
        succeeded(cluster.apply(text, "--watch", "0"))
    assert "passwords or other secrets" in refused(cluster["n2"].afloat("config", "rollback", "--all"))
