"""`make install` and `make uninstall`, and the memory of the programs while they are idle."""

import re
import subprocess
import time
from pathlib import Path

from lab import executables, wait_until
from support import ROOT

ACCEPTOR = "import socket\nserver = socket.create_server(('', 8080), backlog=1024)\nfor _ in range(10**6): server.accept()[0].close()"


def test_installed_programs_serve_outside_the_checkout_and_leave_nothing_behind(stage, tmp_path):
    make = ["make", "--assume-old=build", f"RELEASE={executables()}", f"PREFIX={tmp_path}"]
    subprocess.run([*make, "install"], cwd=ROOT, check=True)
    cluster = stage.cluster(backends=1, start=False)
    for agent in cluster.agents:
        agent.programs = str(tmp_path / "bin")
    cluster.start()
    holder = cluster.wait_for_holder()
    cluster.wait_for_service()
    assert Path(f"/proc/{holder.balancer}/exe").resolve().is_relative_to(tmp_path)
    cluster.stop()
    subprocess.run([*make, "uninstall"], cwd=ROOT, check=True)
    assert [path for path in tmp_path.rglob("*") if path.is_file()] == []


def test_three_processes_with_a_thousand_servers_take_twenty_mebibytes_at_most(stage):
    servers = ", ".join(f"s{number}: 127.0.{number // 250}.{number % 250 + 1}:8080" for number in range(1000))
    cluster = stage.cluster(nodes=1, start=False, extra=[
        "balancer: {threads: 2}", 'listeners: {web: {bind: ["*:80"], pool: app}}', f"pools: {{app: {{servers: {{{servers}}}}}}}"])
    (agent,) = cluster.agents
    agent.host.start("/usr/bin/python3", "-c", ACCEPTOR)
    agent.start()
    wait_until(cluster.holder, 30, "a holder")
    time.sleep(5)
    rollups = [Path(f"/proc/{pid}/smaps_rollup").read_text() for pid in (agent.pid, agent.elector, agent.balancer)]
    kibibytes = [int(re.search(r"^Anonymous: +(\d+)", text, re.MULTILINE)[1]) for text in rollups]
    print(f"anonymous KiB of agent, elector and balancer: {kibibytes}")
    assert sum(kibibytes) <= 20 * 1024
    assert list(agent.server_states().values()) == ["up"] * 1000
