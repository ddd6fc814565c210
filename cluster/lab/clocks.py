"""Agents with a time of day of their own, by libfaketime. The machine's clock and the monotonic clocks stay as they are."""

import subprocess
import time
from datetime import datetime
from pathlib import Path

from . import local_api
from .agent import Agent

HOUR, DAY = 3600, 86400
# libfaketime shifts the deadlines of monotonic timers too, which a real step of the clock does not.
_TIMERS = """
#include <sys/syscall.h>
#include <unistd.h>
int timerfd_settime(int timer, int flags, const void *next, void *old) { return syscall(SYS_timerfd_settime, timer, flags, next, old); }
"""


def set_clock(agent: Agent, offset: int) -> None:
    """Steps the agent's clock to this many seconds from the real time. The first call takes effect at the agent's next start."""
    file, draft, timers = (Path(agent.directory, name) for name in ("clock", "clock.new", "timers.so"))
    draft.write_text(f"{offset:+d}\n")
    draft.chmod(0o644)
    draft.replace(file)
    if agent.launcher:
        return
    subprocess.run(["gcc", "-shared", "-fPIC", "-x", "c", "-o", timers, "-"], input=_TIMERS, text=True, check=True)
    (library,) = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
    # Swift finds its arguments beside the environment, so the library must not add FAKETIME_SHARED itself.
    # It also names a semaphore after the process id, and fails if a killed process has left that name in /dev/shm.
    agent.launcher = ["unshare", "--mount", "sh", "-ec", 'mount -t tmpfs tmpfs /dev/shm; exec "$@"', "sh",
                      "env", f"LD_PRELOAD={timers}:{library}", f"FAKETIME_TIMESTAMP_FILE={file}", "FAKETIME_NO_CACHE=1",
                      "FAKETIME_DONT_FAKE_MONOTONIC=1", "FAKETIME_FORCE_MONOTONIC_FIX=0", "FAKETIME_SHARED=/none /none"]


def has_clock(agent: Agent, offset: int) -> bool:
    """Whether the running agent sees that time, within a minute."""
    told = local_api.get(agent.socket, "activity", 10)
    return bool(told) and abs(datetime.fromisoformat(told["time"]).timestamp() - time.time() - offset) < 60
