"""A cluster with a witness and the API's authority goes from release 0.3.0 to this one. $AFLOAT_OLDER_BIN may name the older programs."""
# mypy: disable-error-code="untyped-decorator"

from collections.abc import Callable

import pytest

from features.apply.members import Members
from features.apply.secret_files import NAMES, SERVING, held_by, write_secrets
from lab import invariant, wait_until
from lab.zone import succeeded
from support.older_builds import older_programs


@pytest.mark.parametrize("order", [("n3", "n2", "n1"), ("n1", "n2", "n3")], ids=["witness-first", "witness-last"])
def test_apply_works_throughout_and_then_clears_the_witness(members: Callable[..., Members], order: tuple[str, ...]) -> None:
    cluster = members(count=2, spare=1)
    current = cluster["n1"].programs

    def restart(name: str, programs: str) -> None:
        cluster[name].stop()
        cluster[name].programs = programs
        cluster[name].start()
        wait_until(lambda: not any(cluster.codes(one.name) - {"certificate_warning"} for one in cluster.running()), 60, "a calm status")

    for name in ("n1", "n2"):
        restart(name, older_programs())
    cluster["n3"].programs = older_programs()
    write_secrets(cluster)
    succeeded(cluster.apply(cluster.text.replace("pools:", SERVING), "--watch", "0"))
    succeeded(cluster.join("n3", cluster.invite("--witness")))
    cluster["n3"].start()
    cluster.wait_until_calm()
    text = cluster.file("n1").read_text()
    for seconds, name in enumerate(order, 7):
        restart(name, current)
        assert held_by(cluster, "n3") == list(NAMES)
        assert "new CA since the upgrade" in cluster[name].afloat("status").stdout
        assert cluster.lan.client.run("curl", "-sk", "https://192.0.2.100/").stdout in ("b1\n", "b2\n")
        if name != order[-1]:
            for member in ("n1", "n2"):
                succeeded(cluster.apply(text + f"balancer: {{stop_timeout: {seconds}s}}\n# {member}\n", on=member))
    assert "is applied on n1, n2, n3" in succeeded(cluster["n1"].afloat("apply", "--watch", "1s"))
    with invariant():
        assert held_by(cluster, "n3") == ["chat.url"]
    succeeded(cluster["n2"].afloat("certificates", "--ca"))
    restart("n3", current)
    cluster.wait_until_calm()
    succeeded(cluster["n1"].afloat("config", "rollback", "--all", "--watch", "1s"))
    with invariant():
        assert held_by(cluster, "n3") == ["chat.url"]
