"""`afloat-sim` as a person at a terminal uses it."""

import os
import pty
import signal
import subprocess
import time

from lab import executables

COMMAND = [os.path.join(executables(), "afloat-sim"), "--seeds", "1000000"]


def test_an_interrupted_simulation_tells_what_it_has_found():
    with subprocess.Popen(COMMAND, stdout=subprocess.PIPE, text=True) as process:
        time.sleep(1)
        process.send_signal(signal.SIGINT)
        output, _ = process.communicate(timeout=60)
    assert process.returncode == 130
    assert "of 1000000 histories: no invariant was broken in them" in output and "throughput" in output


def test_a_terminal_sees_how_far_it_is():
    ours, theirs = pty.openpty()
    with subprocess.Popen(COMMAND, stdout=subprocess.DEVNULL, stderr=theirs) as process:
        os.close(theirs)
        time.sleep(2)
        process.send_signal(signal.SIGINT)
        process.wait(60)
    assert b" of 1000000 histories, about " in os.read(ours, 65536)
    os.close(ours)
