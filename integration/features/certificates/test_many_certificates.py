"""10,000 certificates: the start, the balancer's memory, and changes under a stream of handshakes. `-s` shows the figures."""

import itertools
import re
import time
from pathlib import Path

import pytest

from features.certificates.certificate_site import MIDDLE, configuration

COUNT = 10_000
RENEWED = 100
# The aim is 2 s. The margin is for machines that run other tests meanwhile.
LONGEST_START = 20
MOST_MEBIBYTES = 100


def mebibytes(pid):
    return int(re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text(encoding="utf-8"))[1]) / 1024


@pytest.mark.slow
def test_ten_thousand_certificates(start, tmp_path):
    names = [f"site{number}.example.org" for number in range(COUNT)]
    leaves = {name: MIDDLE.issue(name) for name in names}
    for name, leaf in leaves.items():
        (tmp_path / f"{name}.pem").write_bytes(leaf.pem)
    site = start(configuration(tmp_path))
    began = time.monotonic()
    site.wait_for(leaves[names[-1]], names[-1])
    took = time.monotonic() - began
    assert took < LONGEST_START

    waiting = {name: MIDDLE.issue(name) for name in names[::COUNT // RENEWED]}
    for name, leaf in waiting.items():
        leaf.write(tmp_path / f"{name}.pem")
    written = time.monotonic()
    for other in itertools.cycle(names):
        name = next(iter(waiting))
        served = site.served(name)
        assert served in (leaves[name].der, waiting[name].der)
        assert site.served(other)
        if served == waiting[name].der:
            del waiting[name]
        if not waiting:
            break
        assert time.monotonic() - written < 60
    changed = time.monotonic() - written

    balancer, agent = mebibytes(site.agent.balancer), mebibytes(site.agent.pid)
    print(f"served after {took:.2f} s, renewed after {changed:.2f} s; peaks: balancer {balancer:.0f} MiB, agent {agent:.0f} MiB")
    assert balancer <= MOST_MEBIBYTES
    lines = site.agent.afloat("certificates").stdout.splitlines()
    assert (len(lines), f"{COUNT} valid" in lines[-1]) == (42, True)
