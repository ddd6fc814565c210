"""Debian's keepalived on n1 and n2, and its imported files on n3 and n4, call the same notify scripts with the same arguments."""

import json
from pathlib import Path

import pytest

from lab import Agent, wait_until
from lab.agent import keygen

# The script for MASTER never ends.
CONFIGURATION = """
global_defs {{
  script_user root
}}
vrrp_script program {{
  script {directory}/check
  interval 1
}}
vrrp_instance site {{
  interface eth0
  virtual_router_id 7
  priority {priority}
  advert_int 1
  virtual_ipaddress {{
    {vip}/24 label eth0:vip
  }}
  track_script {{
    program
  }}
  notify {directory}/record
  notify_master "{directory}/record own master"
  notify_backup "{directory}/record own backup"
  notify_fault "{directory}/record own fault"
  notify_stop "{directory}/record own stop"
}}
"""
# All members share one file, so the scripts tell the nodes apart by their addresses.
NODE = '#!/bin/sh\nnode=${0%/*}/$(ip -o -4 address show dev eth0 | grep -o "192.0.2.1[1-4]/" | tr -d /)\n'
SCRIPTS = {"check": NODE + 'test ! -e "$node.broken"\n',
           "record": NODE + 'echo "$*" >> "$node.$1"\n[ "$2" != master ] || exec sleep 60\n'}


@pytest.mark.slow
def test_a_pair_gets_the_same_calls(afloat, stage):
    lan = stage.lan(nodes=4)
    directory, pairs = Path(lan.directory), [lan.nodes[:2], lan.nodes[2:]]
    for name, text in SCRIPTS.items():
        (directory / name).write_text(text)
        (directory / name).chmod(0o755)
    for vip, pair in zip(("192.0.2.100", "192.0.2.101"), pairs, strict=True):
        for node, priority in zip(pair, (150, 100), strict=True):
            (directory / f"{node.name}.conf").write_text(CONFIGURATION.format(directory=directory, priority=priority, vip=vip))
    done = afloat("import", "n3.conf", "n4.conf", *(f"--member={node.name}={node.address}" for node in pairs[1]), "-o", "a.yaml", "--json",
                  cwd=directory)
    assert done.returncode == 0, done.stdout
    text, key, running = json.loads(done.stdout)["configuration"].replace("adopt: keepalived", "heartbeat: 200ms"), keygen(), {}

    def start(place):
        file = directory / f"{pairs[0][place].name}.conf"
        running[place] = [pairs[0][place].start("keepalived", "-Pnl", "-f", str(file), "-p", f"{file}.pid", "-r", f"{file}.vrrp",
                                                log="log"),
                          Agent(pairs[1][place], text, key=key).start().process]

    def stop(place):
        for process in running[place]:
            process.terminate()

    def calls(node, kind="INSTANCE"):
        file = directory / f"{node.address}.{kind}"
        return file.read_text().splitlines() if file.exists() else []

    def expect(place, states):
        wanted = [f"INSTANCE site {state} {(150, 100)[place]}" for state in states.split()]
        wait_until(lambda: all(len(calls(pair[place])) >= len(wanted) for pair in pairs), 30, f"the calls {states}", every=0.1)
        assert [calls(pair[place]) for pair in pairs] == [wanted, wanted]

    start(0)
    expect(0, "BACKUP MASTER")
    assert all("eth0:vip" in pair[0].run("ip", "address").stdout for pair in pairs)
    start(1)
    expect(1, "BACKUP")
    flags = [directory / f"{pair[0].address}.broken" for pair in pairs]
    for flag in flags:
        flag.touch()
    expect(0, "BACKUP MASTER FAULT")
    expect(1, "BACKUP MASTER")
    for flag in flags:
        flag.unlink()
    expect(0, "BACKUP MASTER FAULT BACKUP MASTER")
    expect(1, "BACKUP MASTER BACKUP")
    stop(0)
    expect(0, "BACKUP MASTER FAULT BACKUP MASTER STOP")
    expect(1, "BACKUP MASTER BACKUP MASTER")
    stop(1)
    expect(1, "BACKUP MASTER BACKUP MASTER STOP")
    wait_until(lambda: all(calls(theirs, "own") == calls(ours, "own") != [] for theirs, ours in zip(*pairs, strict=True)), 10, "the others")
