"""A package replaces no running agent from before release 0.3.0, and every other one."""

import os
import subprocess

import pytest

from lab import wait_until
from release.package.test_life_cycle import LONE, main_pid
from support import ROOT
from support.older_builds import relabel

EARLIER_MAIN, RELEASE = "0.3.0~20270104115131.1900.g073402de", "0.3.0~20270108084304.2237.gb983acc1"
TOO_OLD = ["0.1.0", "0.2.0", "0.3.0~20270102065204.0.g02926c84", EARLIER_MAIN, "0.3.0~20270108084303.9999.gffffffff", "0.3.0~0"]
# The second is the release from an archive or a shallow clone.
NEW_ENOUGH = [RELEASE, "0.3.0~20270108084304.0.gb983acc1", "0.3.0", "0.3.0-1", "0.4.0~0", "0.4.0~20270109000000.1.g00000000", "0.10.0"]


@pytest.mark.parametrize("is_running", [True, False], ids=["running", "stopped"])
@pytest.mark.parametrize("version", TOO_OLD + NEW_ENOUGH)
def test_the_commit_time_decides_while_the_agent_runs(tmp_path, version, is_running):
    (tmp_path / "systemctl").symlink_to("/bin/true" if is_running else "/bin/false")
    done = subprocess.run(["sh", "-ec", '. "$0"; may_replace "$1"', ROOT / "packaging/upgrade-floor.sh", version], text=True,
                          capture_output=True, env={"PATH": f"{tmp_path}:{os.environ['PATH']}"})
    is_refused = is_running and version in TOO_OLD
    assert (done.returncode, "upgrade every member to 0.3.0" in done.stderr) == (is_refused, is_refused)
    assert ("names no commit" in done.stderr) == (is_refused and version == "0.3.0~0")


def installed(machine):
    return machine.run("dpkg-query", "--show", "--showformat=${Version}", "afloat").stdout


@pytest.mark.slow
def test_a_refusal_leaves_the_agent_running_and_the_release_is_replaced(machines):
    (machine,) = machines()
    machine.path("/etc/afloat/afloat.yaml").write_text(LONE.format("here"))
    machine.run("systemctl", "start", "afloat")
    current, before = installed(machine), main_pid(machine)

    relabel(machine, EARLIER_MAIN)
    refused = machine.run("dpkg", "--install", "/root/afloat.deb", check=False)
    assert refused.returncode == 1 and "stop Afloat on all members" in refused.stderr
    assert (installed(machine), main_pid(machine), machine.run("dpkg", "--audit").stdout) == (EARLIER_MAIN, before, "")
    wait_until(lambda: machine.run("systemctl", "show", "--property=CanStop", "afloat").stdout == "CanStop=yes\n", 20, "a stoppable unit")

    relabel(machine, RELEASE)
    machine.run("dpkg", "--install", "/root/afloat.deb")
    assert installed(machine) == current and main_pid(machine) not in (before, "0")
