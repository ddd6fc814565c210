"""A copy of the holder's machine leaves the VIP alone."""

import shutil
from pathlib import Path

from lab import wait_until


def test_a_clone_of_the_holder_does_not_start_or_stands_back(members):
    cluster = members(count=2, spare=1, settings={"alone_after": "2s"})
    clone = cluster["n3"]
    record = cluster.file("n3", "state/hardware.json")
    record.parent.mkdir(exist_ok=True)
    for name in ("afloat.yaml", "cluster.key", "apply.key", "state/hardware.json"):
        shutil.copy(cluster.file("n1", name), cluster.file("n3", name))
    clone.name = "n1"
    clone.start()
    assert clone.process.wait(20) == 2 and "this machine is a clone of n1" in Path(clone.log).read_text()
    record.unlink()
    clone.start()
    wait_until(lambda: "has a holder, but" in clone.afloat("status").stdout, 20, "the end of its listening", every=0.2)
    assert not clone.host.has(str(cluster.cluster.vip))
    clone.stop()
    clone.host.run("ip", "address", "add", "192.0.2.11/24", "dev", "eth0")
    clone.host.run("ping", "-c1", "-W1", "-I", "192.0.2.11", str(cluster.lan.client.address), check=False)
    wait_until(lambda: f"another machine, {clone.host.mac()}, has" in cluster["n1"].afloat("status").stdout, 30, "the condition", every=0.2)
