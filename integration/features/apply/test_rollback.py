"""`afloat config rollback --all` goes back by one of the cluster's versions, whatever this member has run."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from lab import wait_until
from lab.zone import refused, succeeded


@pytest.mark.slow
def test_a_rollback_after_a_missed_version_a_local_rollback_and_during_a_trial(members):
    cluster = members()
    good, bad = (cluster.text + f"balancer: {{stop_timeout: {seconds}s}}\n" for seconds in (7, 8))
    cluster["n3"].stop()
    for text in (good, bad):
        succeeded(cluster.apply(text, "--watch", "0"))
    cluster["n3"].start()
    wait_until(lambda: "does not have version 1" in cluster["n3"].afloat("config", "rollback", "--all", "--check").stderr,
               40, "the refusal after the catch-up", every=0.5)
    # n3 may have caught up from n2 alone. Until n1 has reconnected too, its changes leave n3 out with a warning.
    wait_until(lambda: "valid on n1, n2, n3" in cluster.apply(good, "--check").stdout, 30, "the connection from n1 to n3", every=0.2)
    succeeded(cluster["n1"].afloat("config", "rollback"))
    succeeded(cluster["n1"].afloat("config", "rollback", "--all", "--watch", "0"))
    assert cluster.have(good)
    cluster.file("n1").write_text(good + "nonsense: 1\n")
    refused(cluster["n1"].afloat("apply"))
    assert "never applied" in refused(cluster["n1"].afloat("config", "rollback", "--all"))
    succeeded(cluster["n1"].afloat("config", "rollback"))
    assert cluster.have(good)
    with ThreadPoolExecutor() as threads:
        applying = threads.submit(cluster.apply, bad, "--watch", "40s")
        wait_until(lambda: "as a trial" in cluster.file("n2", "agent.log").read_text(), 20, "the trial")
        assert "the trial is aborted" in succeeded(cluster["n1"].afloat("config", "rollback", "--all"))
        assert applying.result().returncode == 4
    assert cluster.have(good)
    succeeded(cluster["n1"].afloat("server", "app/b1", "drain"))
    assert "clients again as shop/b1" in refused(cluster.apply(good.replace("pool: app", "pool: shop").replace(" app:", " shop:")))
    green = good.replace("pools:", "pools:\n  green: {servers: {g: 192.0.2.12:8080}, check: none}")
    succeeded(cluster.apply(green, "--watch", "0"))
    succeeded(cluster["n1"].afloat("switch", "web/default", "green"))
    for old, new in (("green:", "blue:"), ("web: {bind", "site: {bind")):
        assert "would end that switch" in refused(cluster.apply(green.replace(old, new)))
    succeeded(cluster["n1"].afloat("switch", "web/default", "--back"))
    routes = "routes: [{match: {header: {X-Key: SESAME}}, pool: app}, {pool: app}]}"
    succeeded(cluster.apply(good.replace("pool: app}", routes), "--watch", "0"))
    assert "SESAME" not in str(cluster["n2"].query("events"))
    cluster.file("n1", "www").mkdir()
    cluster.file("n1", "www/index.html").write_text("hello")
    static = good.replace("pool: app}", f"routes: [{{static: {{root: {cluster.file('n1', 'www')}}}}}]}}")
    succeeded(cluster.apply(static, "--watch", "0", "--force"))
    cluster.file("n1", "www/index.html").unlink()
    assert "has no files left" in refused(cluster.apply(static))
