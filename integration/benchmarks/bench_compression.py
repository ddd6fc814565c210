#!/usr/bin/python3
"""CPU and size of a compressed response of 32 KiB: Afloat's three codings, and nginx's gzip at its default level.

The 256 bodies are different parts of this project's manual. The proxies take turns in one run.
"""

import argparse
import re
import statistics
from pathlib import Path

from lab import Lan
from support import ROOT
from support.proxy.proxy_stage import NGINX, ProxyStage, Run, cost, cpu_nanoseconds, interleave, version_of

COUNT, SIZE = 256, 32 << 10
AFLOAT = """balancer: {{threads: 1}}
listeners: {{web: {{bind: ["127.0.0.1:8001"], pool: app, compress: {{cpu: 100%}}}}}}
pools: {{app: {{servers: {{s1: 127.0.0.1:9001, s2: 127.0.0.1:9002}}}}}}
"""
SCRIPT = f'n = 0; function request() n = (n + 1) % {COUNT}; return wrk.format(nil, "/files/" .. n) end'


def write_bodies(folder: Path) -> None:
    text = b"".join(page.read_bytes() for page in sorted((ROOT / "docs").rglob("*.md")))
    step = (len(text) - SIZE) // COUNT
    for number in range(COUNT):
        (folder / str(number)).write_bytes(text[number * step:number * step + SIZE])


def measure(stage: ProxyStage, pid: int, port: int, coding: str, seconds: int) -> Run:
    url, header = f"http://127.0.0.1:{port}/", f"Accept-Encoding: {coding}"
    stage.wait_for(url)
    sizes = stage.host.run("curl", "-sf", "-H", header, "-o", "/dev/null", "-w", "%{size_download} ", f"{url}files/[0-{COUNT - 1}]").stdout
    before = cpu_nanoseconds(pid)
    script = stage.write("paths.lua", SCRIPT)
    said = stage.host.run(*stage.others, "wrk", "-t1", "-c32", f"-d{seconds}s", "-H", header, "-s", script, url).stdout
    requests = re.search(r"(\d+) requests in", said)
    assert requests and "Non-2xx" not in said, said
    return {"cpu_ns": cpu_nanoseconds(pid) - before, "requests": int(requests[1]), "size": statistics.mean(map(int, sizes.split()))}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=2)
    options = parser.parse_args()
    with Lan(nodes=1) as lan:
        stage, folder = ProxyStage(lan.nodes[0]), lan.nodes[0].directory
        write_bodies(Path(folder, "files"))
        text = NGINX.format(dir=folder, port=8002, listen="listen 127.0.0.1:8002; gzip on; gzip_types text/plain;")
        nginx = stage.start_proxy("proxy", "/usr/sbin/nginx", "-p", folder, "-c", stage.write("gzip.conf", text))
        afloat, peer = stage.start_afloat(AFLOAT), f"{version_of('/usr/sbin/nginx')} gzip"
        cases = {peer: (nginx, 8002, "gzip")} | {f"Afloat {coding}": (afloat, 8001, coding) for coding in ("gzip", "zstd", "br")}
        runs = interleave(list(cases), options.rounds, lambda name: measure(stage, *cases[name], options.seconds))
        stage.stop()
    costs = {name: statistics.median(cost(run, per_gib=False) for run in own) for name, own in runs.items()}
    for name, own in costs.items():
        print(f"{name:24} {own:6.0f} µs  {own / costs[peer]:.2f} of nginx  {runs[name][0]['size']:6.0f} bytes")


if __name__ == "__main__":
    main()
