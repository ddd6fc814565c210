"""A client that is blocked during a trial does not count as a lost one."""

import contextlib
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from features.apply.members import Members
from lab import local_api, wait_until
from lab.agent import VIP
from lab.zone import succeeded


@pytest.mark.slow
def test_a_flood_that_is_blocked_during_a_trial_fails_no_trial_and_moves_no_vip(stage):
    members, is_over = Members(stage, count=2), threading.Event()
    client = members.lan.client

    def flood():
        while not is_over.wait(0.005):
            with contextlib.suppress(OSError), client.connect(VIP, 80) as connection:
                connection.sendall(b"GET / HTTP/1.1\r\nHost: h\r\n\r\n")
                connection.recv(1_000)

    changed = members.text.replace('["*:80"], pool: app', '["*:80"], pool: app, served_by_header: X-Server')
    assert changed != members.text
    with ThreadPoolExecutor(2) as pool:
        pool.submit(flood)
        try:
            trial = pool.submit(members.apply, changed, "--watch", "15s")
            wait_until(lambda: "as a trial" in Path(members["n1"].log).read_text(), 60, "the trial", every=0.1)
            began = time.monotonic()
            succeeded(members["n2"].afloat("block", client.address))
            print(f"the command took {time.monotonic() - began:.2f} s")
            succeeded(trial.result())
            assert members.cluster.holder().name == "n1" and not members.codes("n1")
        finally:
            is_over.set()
    assert local_api.get(members["n1"].socket, "blocks")["total"] == 1
