"""The kernel's memory for a proxy's connections."""

import contextlib
import fcntl
import os
import re
import subprocess
import sys
import termios


def in_kernel(pid: int) -> int:
    """Bytes in the buffers of a process's TCP sockets, with the kernel's overhead, and in its pipes."""
    sockets: set[str] = set()
    pipes: dict[str, int] = {}
    for entry in os.scandir(f"/proc/{pid}/fd"):
        with contextlib.suppress(FileNotFoundError):
            kind, _, inode = os.readlink(entry.path).rstrip("]").partition(":[")
            if kind == "socket":
                sockets.add(inode)
            elif kind == "pipe":
                pipe = os.open(entry.path, os.O_RDONLY | os.O_NONBLOCK)
                pipes[inode] = int.from_bytes(fcntl.ioctl(pipe, termios.FIONREAD, bytes(4)), sys.byteorder)
                os.close(pipe)
    table = subprocess.check_output(["nsenter", "--target", str(pid), "--net", "ss", "-HOtnem"], text=True)
    # Received, reserved ahead, and queued for sending.
    listed = re.findall(r"ino:(\d+) .*skmem:\(r(\d+),.*?,f(\d+),w(\d+),", table)
    return sum(pipes.values()) + sum(int(count) for inode, *counts in listed if inode in sockets for count in counts)
