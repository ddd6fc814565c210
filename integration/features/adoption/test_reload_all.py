"""`reload --all` applies a file on every member or on none."""

import time
from pathlib import Path

import pytest

from lab import wait_until
from lab.agent import keygen
from lab.routed import frozen

MORE = ["  mail: {addresses: [192.0.2.101/24]}"]


@pytest.mark.slow
def test_a_file_is_applied_everywhere_or_nowhere(stage):
    cluster = stage.cluster(heartbeat="100ms")
    n1, n2, n3 = cluster.agents

    def reload(*options, status, vips):
        done = n1.afloat("reload", "--all", *options)
        print(done.stdout + done.stderr)
        assert done.returncode == status
        assert {len(agent.query("vips")) for agent in cluster.agents if agent.running()} == {vips}
        return done.stdout + done.stderr

    def write(text):
        for agent in cluster.agents:
            agent.write(text)

    wait_until(lambda: n1.afloat("reload", "--all", "--check").returncode == 0)
    new = cluster.configuration(vips=MORE)
    n1.write(new)
    assert "n2, n3: file " in reload(status=2, vips=1)
    write(new)
    n3.write(new + "vipz: 1\n")
    assert "n3: " in reload("--allow-different", status=2, vips=1)

    # The check makes no log file, so a link into a missing folder only fails when the file is applied.
    link = Path(n3.directory, "access.log")
    link.symlink_to("missing/access.log")
    n3.write(new + f"log: {{access: {{to: {link}}}}}\n")
    assert "every member was rolled back to its previous configuration" in reload("--allow-different", status=2, vips=1)
    assert "because it failed on another member" in n2.afloat("status").stdout

    write(new)
    assert "n1, n2, n3: would be applied" in reload("--check", status=0, vips=1)
    assert "n1, n2, n3: applied" in reload(status=0, vips=2)

    key = keygen()
    for agent in cluster.agents:
        Path(agent.directory, "new.key").touch(0o600)
        Path(agent.directory, "new.key").write_text(key)
    for keys in ('["file:new.key", "file:cluster.key"]', "file:new.key"):
        write(cluster.configuration(vips=MORE, keys=keys))
        wait_until(lambda: n1.afloat("reload", "--all", "--check").returncode == 0, every=0.2)
        reload(status=0, vips=2)

    # n1 waits for the frozen n3, so its reload never finishes.
    with frozen([n3.process.pid]):
        n1.host.start(f"{n1.programs}/afloat", "reload", "--all", "--check", "--socket", n1.socket, log="reload.log")
        time.sleep(1)
        n1.kill()
    n1.start()
    wait_until(lambda: n2.afloat("reload", "--all", "--check").returncode == 0, 30, "a reload by another member", every=0.5)

    n3.stop()
    last = cluster.configuration(keys="file:new.key")
    write(last)
    assert "n3: its agent does not respond" in reload(status=2, vips=2)
    write(last.replace(f"    n3: {n3.host.address}\n", ""))
    assert "n3: skipped" in reload(status=0, vips=1)
