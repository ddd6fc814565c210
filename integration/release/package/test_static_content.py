"""A directory that a static route serves is alike and readable on all members, or `apply` says why not."""

from lab import invariant, wait_until
from lab.zone import refused, succeeded


def shell(machine, command):
    return machine.run("bash", "-ec", f"umask 022; cd /etc/afloat; {command}", check=False, timeout=120)


def status(machine, path):
    return machine.run("curl", "-so", "/dev/null", "-w", "%{http_code}", f"http://127.0.0.1/{path}").stdout


def test_modes_stray_files_and_a_wrong_root(machines):
    first, second = machines(2)
    succeeded(shell(first, "afloat init --vip 192.0.2.100 --app 8080"))
    succeeded(shell(second, succeeded(shell(first, "afloat invite --member"))))
    file = first.path("/etc/afloat/afloat.yaml")
    text = file.read_text().split("pools:")[0].replace("pool: app", "routes: [{static: {root: /etc/afloat/www}}]")
    file.write_text(text)
    assert "permission to read www/e," in refused(shell(first, "mkdir -p www/e; echo e > www/e/x; chmod 750 www/e; afloat apply"))
    succeeded(shell(first, "afloat apply --watch 0 --force"))
    unreadable = status(second, "e/x")
    with invariant():
        assert unreadable != "200"
    assert unreadable == "403"
    succeeded(shell(first, "chmod 755 www/e; afloat apply --watch 0"))
    assert status(second, "e/x") == "200"

    succeeded(shell(second, "echo draft > www/draft"))
    assert "never applied: www/draft" in shell(first, "echo f > www/e/x; afloat apply --watch 0").stderr
    succeeded(shell(second, "afloat config rollback --all --watch 0"))
    assert (status(first, "draft"), first.path("/etc/afloat/www/e/x").read_text()) == ("404", "e\n")

    clients = first.host.lan.client.start("curl", "-s", "--rate", "50/s", "http://192.0.2.100/e/x?[1-3000]", log="curl.log")
    file.write_text(text.replace("/www}", "/www/e}"))
    done = shell(first, "afloat apply --watch 3s")
    clients.terminate()
    assert done.returncode == 4 and "has refused" in done.stderr, done.stderr

    succeeded(shell(first, "afloat members remove n2"))
    wait_until(lambda: not second.path("/etc/afloat/www/e/x").exists(), 20, "the removal of the distributed file")
    with invariant():
        assert second.path("/etc/afloat/www/draft").exists()
