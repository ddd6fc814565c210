"""A VIP avoids a member that would serve less than the others, but that member remains its last resort."""

import pytest

from lab import wait_until
from lab.pki import replace
from lab.zone import refused, succeeded


@pytest.mark.parametrize("route, cause", [
    ("{auth: {basic: file:HIDDEN/users}, pool: app}", "could not install version 1"),
    ("{static: {root: HIDDEN/www}}", "cannot read the files of route")], ids=["version", "root"])
@pytest.mark.slow
def test_a_failback_waits_for_what_the_member_lacks(members, route, cause):
    cluster = members(count=2)
    hidden = cluster.file("n1").parent.with_name("hidden")
    (hidden / "www").mkdir(parents=True)
    replace(hidden / "users", b"ann:{PLAIN}secret\n", 0o600)
    cluster["n1"].stop()
    wait_until(lambda: "member_dead" in cluster.codes("n2"), 10, "the death of n1")
    text = cluster.text.replace("pool: app}", f"routes: [{route.replace('HIDDEN', str(hidden))}]}}")
    succeeded(cluster.apply(text.replace("[n1]", "[n1], failback: at_once"), "--watch", "3s", "--allow-missing", "--force", on="n2"))
    cluster["n1"].start("unshare", "--mount", "sh", "-ec", f'mount -t tmpfs none {hidden}; exec "$@"', "sh")
    wait_until(lambda: f"n1 cannot serve clients: it {cause}" in cluster["n2"].afloat("status").stdout, 60, "the gap", every=0.5)
    wait_until(lambda: cluster["n2"].holder() == "n2", 20, "the VIP on n2")
    assert cause in refused(cluster["n2"].afloat("drain", "n2"))
    cluster["n2"].stop()
    wait_until(lambda: cluster["n1"].holder() == "n1", 20, "the last resort")
