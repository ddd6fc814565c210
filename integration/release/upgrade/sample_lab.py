"""The lab in which a sample of a commit is recorded, and later opened: every kind of node that has a state directory.

    n1 n2 n3    a cluster with a replicated service; its VIP is the site berlin
    s1 … s4     the cluster's servers: s1 serves, s2 is drained, s3 was forgotten, and s4 was lost and has a kept key
    lone        a standalone balancer with ACME
    helsinki    a standalone balancer at the second site
    home        a standalone balancer at a dynamic site
    adopter     a cluster of one, which has adopted keepalived's VIP

Hooks need absolute paths that stay valid, so every host has the lab's directory at /etc/opt.
"""

from __future__ import annotations

import json
import os
import shutil
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from lab import Agent
from lab.clocks import set_clock
from lab.site_web import fetch
from lab.zone import Zone

SAMPLES = Path(__file__).with_name("samples")
# The commits whose stored state must open, oldest first.
COMMITS = ("c00399a", "4031d2b", "f5cb036", "02926c84", "073402de", "b983acc1")
FIRST_WITH = {
    "services": "4031d2b", "zone": "4031d2b", "acme": "4031d2b", "alerts": "4031d2b", "adoption": "4031d2b",
    "sites": "f5cb036", "apply": "f5cb036", "watermarks": "f5cb036", "hook state": "02926c84",
    "clock": "073402de", "kept keys": "b983acc1", "frames": "b983acc1",
}
ADOPTED_VIP = "203.0.113.100"
CERTIFIED, REFUSED = "www.example.org", "refused.example.org"
# The files of a node that belong to its sample. The others are the lab's own.
CONFIGURATION = ("afloat.yaml", "*.key", "*.pub")
SHARED = ("history", "acme-ca.pem")
# The replicas share one history, and have all of it. The file `lag` makes them look as if their disks were restored.
QUEUE = """#!/bin/sh
cd /etc/opt
position=$((100 * $(wc -l < history)))
case $1 in
  promote) echo "$AFLOAT_TERM@$position" >> history; touch "$AFLOAT_NODE.leads" ;;
  demote) rm -f "$AFLOAT_NODE.leads" ;;
  check)
    position=$((position - $(cat lag)))
    role='"role": "follower", "streaming": true'
    if [ -e "$AFLOAT_NODE.leads" ]; then
      copies=$(for node in n1 n2 n3; do [ $node = "$AFLOAT_NODE" ] || echo "\\"$node\\": $position"; done | paste -sd,)
      role="\\"role\\": \\"leader\\", \\"committed\\": $position, \\"copies\\": {$copies}"
    fi
    echo "{$role, \\"position\\": $position, \\"identity\\": \\"queue\\", \\"history\\": \\"$(paste -sd' ' history)\\"}" ;;
esac
"""
ON_CHANGE = '#!/bin/sh\necho "$AFLOAT_NODE $AFLOAT_EVENT" >> /etc/opt/changes\n'


def has(commit: str, feature: str) -> bool:
    """A commit that is not listed yet has every feature."""
    return commit not in COMMITS or COMMITS.index(commit) >= COMMITS.index(FIRST_WITH[feature])


class SampleLab(Zone):
    """No agent runs at first. Those of `nodes` are the ones that the commit's sample has."""

    def __init__(self, commit: str) -> None:
        super().__init__()
        self.commit = commit
        self.sample = SAMPLES / commit
        self.facts: dict[str, Any] = {}
        self.clock_offset = 0
        self.shared = Path(self.lan.directory)
        self.n1, self.n2, self.n3 = self.agents
        self.helsinki, self.home, self.adopter = (Agent(self.host(name), "") for name in ("helsinki", "home", "adopter"))
        self.s1, self.s2, self.s3, self.s4, self.newcomer = (self.server(name) for name in ("s1", "s2", "s3", "s4", "s5"))
        self.lone = Agent(self.host("lone"), "")
        for name, text in {"queue": QUEUE, "on-change": ON_CHANGE, "history": "", "lag": "0", "changes": ""}.items():
            (self.shared / name).write_text(text)
            (self.shared / name).chmod(0o755)
        for host in self.lan.hosts:
            directory = Path("/etc/netns", host.namespace)
            directory.mkdir(parents=True)
            (directory / "opt").symlink_to(self.shared)
            (directory / "resolv.conf").write_text(f"nameserver {self.lan.client.address}\n")

    def has(self, feature: str) -> bool:
        return has(self.commit, feature)

    @property
    def nodes(self) -> list[Agent]:
        optional: dict[str, list[Agent]] = {
            "zone": [self.s1, self.s2, self.s3], "kept keys": [self.s4], "sites": [self.helsinki, self.home], "adoption": [self.adopter]}
        return [*self.agents, self.lone, *(node for feature, nodes in optional.items() if self.has(feature) for node in nodes)]

    def cookie(self, address: str) -> str:
        """The affinity cookie that a new client gets there, or an empty text."""
        return fetch(self.lan.client, address).headers.get("set-cookie", "").partition(";")[0]

    def challenge(self) -> str:
        """The standalone balancer's response to an HTTP challenge, which contains the thumbprint of its account's key."""
        return fetch(self.lan.client, self.lone.host.address, f"/.well-known/acme-challenge/{'t' * 43}", name=CERTIFIED).text

    def save(self) -> None:
        """Copies the files of the running nodes, as a backup does."""
        for node in self.nodes:
            for file in _files(Path(node.directory)):
                copy = self.sample / file.relative_to(self.shared)
                copy.parent.mkdir(parents=True, exist_ok=True)
                copy.write_bytes(_with_machine(file, _machine_id(), b"MACHINE-ID"))
        for name in SHARED:
            shutil.copyfile(self.shared / name, self.sample / name)
        (self.sample / "facts.json").write_text(json.dumps(self.facts, indent=1) + "\n")

    def restore(self) -> None:
        """The agents' clocks go on from the time of the recording, so no certificate, key or invitation ever expires."""
        self.facts = json.loads((self.sample / "facts.json").read_text())
        self.clock_offset = self.facts["time"] + 1 - int(time.time())
        set_clock(self.lone, self.clock_offset)
        for node in (*self.nodes, self.newcomer):
            node.launcher = self.lone.launcher
        for node in self.nodes:
            for file in _files(self.sample / node.name):
                copy = self.shared / file.relative_to(self.sample)
                copy.parent.mkdir(parents=True, exist_ok=True)
                copy.write_bytes(_with_machine(file, b"MACHINE-ID", _machine_id()))
                copy.chmod(0o600)
        for name in SHARED:
            shutil.copyfile(self.sample / name, self.shared / name)

    def logs(self, lines: int = 8) -> str:
        return "\n".join(f"--- {node.name} ---\n" + "\n".join(Path(node.log).read_text().splitlines()[-lines:])
                         for node in self.nodes if os.path.exists(node.log))

    def __exit__(self, *failure: object) -> None:
        for node in [*self.nodes, self.newcomer]:
            if node.running():
                node.kill()
        for member in self.agents:
            member.clear_away()
        super().__exit__(*failure)


def _files(directory: Path) -> Iterator[Path]:
    for pattern in (*CONFIGURATION, "state/**/*"):
        yield from (path for path in sorted(directory.glob(pattern)) if path.is_file() and path.suffix not in (".lock", ".new"))


def _machine_id() -> bytes:
    path = Path("/etc/machine-id")
    return path.read_bytes().strip() if path.exists() else b""


def _with_machine(file: Path, old: bytes, new: bytes) -> bytes:
    """A server's key is valid only on the machine that it names."""
    content = file.read_bytes()
    return content.replace(b'"machine":"%s"' % old, b'"machine":"%s"' % new) if file.name == "server.key" else content
