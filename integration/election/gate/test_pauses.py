"""With `profile: vm-fast`, a pause of the holder is harmless, and a power cut is still a failover."""

import json
import time
from pathlib import Path

import pytest

from lab import wait_until
from lab.pauses import broken_by_pause, pause
from lab.steered import Steered, lost


@pytest.fixture
def lab(request):
    lab = Steered(members=3, serve="holder", heartbeat=None, parts={"cluster": {"profile": "vm-fast"}})
    request.node.clusters = [lab.cluster]
    try:
        lab.up()
        hook, alert = Path(lab.lan.directory, "hook"), Path(lab.lan.directory, "alert")
        for program, command in ((hook, "echo $AFLOAT_NODE $AFLOAT_EVENT"), (alert, "echo moved")):
            program.write_text(f"#!/bin/sh\n{command} >> {lab.lan.directory}/calls\n")
            program.chmod(0o755)
        lab.cluster.parts["vip_options"] = {"addresses": json.dumps([f"{lab.vips[0]}/24", f"{lab.vips[1]}/64"]), "on_change": hook}
        lab.cluster.parts["extra"] = [f"alerts: [{{run: {alert}, on: [vip_moved]}}]"]
        for agent in lab.agents:
            agent.write(lab.configuration())
        lab.start()
        yield lab
    finally:
        lab.down()


@pytest.mark.quiet
def test_a_pause_breaks_nothing_and_tells_nobody_but_a_power_cut_does(lab):
    holder, calls = lab.holder(), Path(lab.lan.directory, "calls")
    idle = lab.flows(4)
    # Alerts begin some seconds after the start.
    time.sleep(6)
    calls.write_text("")
    for seconds in (0.25, 0.1, 0.2):
        assert broken_by_pause(lab, seconds) == (0, 13)
        assert lab.holder() is holder
    assert any(event["kind"] == "vip_gained" for standby in lab.standbys() for event in standby.query("events"))
    pause(lab.standbys()[0], 0.2)
    time.sleep(4)
    assert lost(idle) == [] and calls.read_text() == ""

    lab.cut_power(holder)
    for flow in idle:
        with pytest.raises(ConnectionResetError):
            flow.channel.settimeout(10)
            flow.channel.sendall(b"\n")
            flow.channel.recv(200)
    expected = {f"{lab.holder().name} gained", "moved"}
    wait_until(lambda: set(calls.read_text().splitlines()) >= expected, 30, "the hook and the alert")
