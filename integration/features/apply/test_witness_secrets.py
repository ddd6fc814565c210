"""A witness votes and passes versions on, but gets no secret that it does not use. No other user can read a configuration."""

import re

from features.apply.secret_files import SERVING, held_by, write_secrets
from lab import invariant, wait_until
from lab.zone import refused, succeeded


def test_a_witness_carries_secrets_that_it_cannot_read(members):
    cluster = members(count=2, spare=1)
    write_secrets(cluster)
    printed = succeeded(cluster.apply(cluster.text.replace("pools:", SERVING), "--watch", "0"))
    with invariant():
        assert "X-Key: …" in printed and "sesame" not in printed
    succeeded(cluster.join("n3", cluster.invite("--witness")))
    cluster["n3"].start()
    cluster.wait_until_calm()
    with invariant():
        assert held_by(cluster, "n3") == ["chat.url"]
        assert not any(cluster.file(name).stat().st_mode & 0o007 for name in ("n1", "n2", "n3"))
    assert len(held_by(cluster, "n2")) == 5
    assert "certs" not in succeeded(cluster["n3"].afloat("reload", "--check"))
    assert "no changes" in succeeded(cluster["n2"].afloat("apply"))

    # n2 misses a version with new secrets, and then only the witness has that version.
    cluster["n2"].stop()
    write_secrets(cluster)
    text = cluster.file("n1").read_text() + "balancer: {stop_timeout: 7s}\n"
    wait_until(lambda: cluster.apply(text).returncode == 0, 30, "a version without n2")
    cluster["n1"].stop()
    cluster["n2"].start()
    wait_until(lambda: cluster.file("n2").read_text() == text and len(held_by(cluster, "n2")) == 5, 60, "the catch-up of n2", every=0.2)
    with invariant():
        assert held_by(cluster, "n3") == ["chat.url"]

    # Only a witness may run without the secrets.
    cluster["n1"].start()
    cluster.wait_until_calm()
    key = cluster.file("n2", "apply.key").rename(cluster.file("n2", "moved"))
    assert "needs the cluster's apply.key" in refused(cluster.apply(text.replace("7s", "8s")))

    # A voter that becomes a witness gives up the key and the secrets.
    key.rename(cluster.file("n2", "apply.key"))
    succeeded(cluster.apply(re.sub("n2: .*", "n2: {address: 192.0.2.12, role: witness}", text, count=1), "--watch", "0", "--force"))
    with invariant():
        assert not cluster.file("n2", "apply.key").exists()
    wait_until(lambda: held_by(cluster, "n2") == ["chat.url"], 30, "the deletion of n2's secrets", every=0.2)
