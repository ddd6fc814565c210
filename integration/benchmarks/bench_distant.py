#!/usr/bin/python3
"""The speed of one download over a long round trip, through Afloat and through HAProxy.

    bench_distant.py [--rounds 3] [--seconds 4] [--delay 20]

Afloat limits the kernel's buffers for each stream, which must not slow a distant server or client. Each download has new
connections. Exits with 1 if Afloat's median speed is less than 0.8 of HAProxy's in any case.
"""

import argparse
import math
import statistics
import sys
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from lab import Agent, Host, sweep, wait_until
from lab.delay import delay
from lab.internet import Internet
from support.proxy.proxy_stage import BACKEND, HAPROXY_PROGRAM, Run, interleave

LOWEST_RATIO = 0.8
FILE_BYTES = 1 << 30
# The first port of each proxy leads to the near server, and the next one to the distant server.
PORTS = {"afloat": 8000, "haproxy": 8100}
AFLOAT = """
listeners:
  near: {{bind: ["*:8000"], pool: near}}
  distant: {{bind: ["*:8001"], pool: distant}}
pools:
  near: {{servers: {{s1: "{near}:9001"}}}}
  distant: {{servers: {{s1: "{distant}:9001"}}}}
"""
HAPROXY = """
defaults
  mode http
  timeout connect 3s
  timeout client 30s
  timeout server 30s
listen near
  bind *:8100
  server s1 {near}:9001
listen distant
  bind *:8101
  server s1 {distant}:9001
"""


@dataclass(frozen=True)
class Case:
    title: str
    is_server_distant: bool
    # The client's highest rate in MiB/s. 0 is no limit.
    rate: int = 0


CASES = [Case("a distant server", True), Case("a distant server, a client at 8 MiB/s", True, 8),
         Case("a distant server, a client at 2 MiB/s", True, 2), Case("a distant client", False)]


def start_server(host: Host) -> None:
    directory = Path(host.directory)
    with (directory / "large").open("wb") as file:
        file.truncate(FILE_BYTES)
    (directory / "nginx.conf").write_text(BACKEND.format(dir=directory, port=9001, body="ok", files=directory))
    host.start("/usr/sbin/nginx", "-p", str(directory), "-c", str(directory / "nginx.conf"), log="nginx.log")


def start_proxies(host: Host, near: Host, distant: Host) -> None:
    Agent(host, AFLOAT.format(near=near.address, distant=distant.address)).start()
    file = Path(host.directory, "haproxy.cfg")
    file.write_text(HAPROXY.format(near=near.address, distant=distant.address))
    host.start(HAPROXY_PROGRAM, "-db", "-f", str(file), log="haproxy.log")
    for port in (first + offset for first in PORTS.values() for offset in (0, 1)):
        url = f"http://{host.address}:{port}/"
        wait_until(lambda url=url: near.run("curl", "-sf", "-m", "1", url, check=False).returncode == 0, 30, f"a response from {url}")


def download(client: Host, proxy: Host, case: Case, seconds: float, system: str) -> Run:
    url = f"http://{proxy.address}:{PORTS[system] + case.is_server_distant}/files/large"
    done = client.run("curl", "-sf", "-o", "/dev/null", "-m", str(seconds), "--limit-rate", f"{case.rate}M",
                      "-w", "%{speed_download}", url, check=False)
    # curl exits with 28 at its time limit.
    if done.returncode not in (0, 28):
        raise RuntimeError(f"the download through {system} failed with curl's status {done.returncode}")
    # curl reads in bursts, so a short download can exceed its limit.
    return {"speed": min(float(done.stdout) / 2**20, case.rate or math.inf)}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=4, help="of each download")
    parser.add_argument("--delay", type=int, default=20, help="milliseconds in each direction")
    options = parser.parse_args()
    sweep()
    lab = Internet()
    proxy, near, distant = lab.add("proxy", "berlin", 11), lab.add("near", "berlin", 21), lab.add("distant", "helsinki", 21)
    ratios = []
    with lab:
        delay(lab, "helsinki", options.delay)
        start_server(near)
        start_server(distant)
        start_proxies(proxy, near, distant)
        print(f"{f'MiB/s at a round trip of {2 * options.delay} ms':44}{'Afloat':>8}{'HAProxy':>9}{'ratio':>7}")
        for case in CASES:
            client = near if case.is_server_distant else distant
            runs = interleave(list(PORTS), options.rounds, partial(download, client, proxy, case, options.seconds))
            ours, theirs = (statistics.median(run["speed"] for run in runs[system]) for system in PORTS)
            ratios.append(ours / theirs)
            print(f"{case.title:44}{ours:8.1f}{theirs:9.1f}{ratios[-1]:7.2f}", flush=True)
    return int(min(ratios) < LOWEST_RATIO)


if __name__ == "__main__":
    sys.exit(main())
