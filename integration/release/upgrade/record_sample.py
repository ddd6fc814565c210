#!/usr/bin/python3
"""Runs the programs of a commit, and stores their state directories and frames in samples/COMMIT.

    make run ARGS="release/upgrade/record_sample.py COMMIT"

Record each release, and add its commit to COMMITS in sample_lab.py. Unless $AFLOAT_OLDER_BIN names its programs, the commit is
built, which takes some ten minutes once. All keys are made for the sample.
"""

from __future__ import annotations

import argparse
import os
import shutil
import sys
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

from support.keepalived_site import instance, start_keepalived
from lab import Agent, sweep, wait_until
from lab.agent import keygen
from lab.pki import replace
from lab.zone import succeeded
from release.upgrade import record_postgresql, sample_frames
from release.upgrade.sample_lab import ADOPTED_VIP, CERTIFIED, REFUSED, SAMPLES, SampleLab
from support.acme_authority import Authority, problem
from support.alert_receivers import Webhook
from support.older_builds import older_programs

PATIENCE = 60
CLUSTER = """cluster:
  name: lab
  interface: eth0
  key: file:cluster.key
  heartbeat: 250ms
  max_draining: 4
  members: {n1: 192.0.2.11, n2: 192.0.2.12, n3: 192.0.2.13}
"""
VIPS = "vips:\n  web: {addresses: [192.0.2.100/24], prefer: [n2], on_change: /etc/opt/on-change}\n"
HOOKS = ", ".join(f"{hook}: /etc/opt/queue" for hook in ("check", "promote", "demote", "follow", "sync", "rebuild"))
SERVICES = f"services:\n  queue: {{run: {{{HOOKS}}}, ports: [5672], lease: 1s, failover: manual, prefer: [n1]}}\n"
# The server `dead` has an open alert, for which its pool must stay in use.
BALANCER = """listeners:
  web: {bind: ["*:80"], pool: former}
  other: {bind: ["*:81"], pool: former}
pools:
  former: {servers: {dead: "203.0.113.4:8081", first: "203.0.113.4:8080"}, check: {http: /healthz}}
  static: {servers: {first: "203.0.113.4:8080", second: "203.0.113.5:8080"}, affinity: {cookie: {}}, check: none}
"""
ZONE_POOL = "  app: {servers: {members: {label: app}, port: 8080}, check: {http: /healthz}}\n"
SITES = """sites: {berlin: 192.0.2.100, helsinki: 203.0.113.1, home: dynamic}
dns:
  site: %s
  zone: ha.example.com
  key: file:sites.key
  dead_after: 3s
  names:
    www: {prefer: [berlin, helsinki, home], ttl: 1s, failback: never}
"""
ADOPTER = f"""cluster: {{name: adopter, interface: eth0, key: file:cluster.key, heartbeat: 250ms, adopt: keepalived,
  members: {{adopter: 203.0.113.3}}}}
vips:
  web: {{addresses: [{ADOPTED_VIP}/24]}}
"""


def until(condition: Callable[[], Any], what: str) -> Any:
    print(f"waiting for {what}", flush=True)
    return wait_until(condition, PATIENCE, what, every=1)


def command(agent: Agent, *words: str) -> None:
    """Repeats the command while the agent refuses it, as it does soon after a start."""
    deadline = time.monotonic() + PATIENCE
    while (done := agent.afloat(*words, timeout=PATIENCE)).returncode and time.monotonic() < deadline:
        time.sleep(1)
    succeeded(done)


def stored(agent: Agent, name: str) -> str:
    path = Path(agent.directory, "state", name)
    return path.read_text() if path.exists() else ""


class Recorder:
    def __init__(self, lab: SampleLab, webhook: Webhook, authority: Authority) -> None:
        self._lab, self._webhook, self._authority = lab, webhook, authority

    def _only(self, feature: str, text: str) -> str:
        return text if self._lab.has(feature) else ""

    def _members_file(self, forget_after: str = "1d", stop_timeout: str = "7s") -> str:
        return (CLUSTER + self._only("apply", "  apply: yes\n")
                + self._only("kept keys", f"  forget_after: {forget_after}\n  rejoin_within: 90d\n")
                + VIPS + self._only("services", SERVICES) + BALANCER + self._only("zone", ZONE_POOL) + self._only("sites", SITES % "berlin")
                + self._only("alerts", f"alerts:\n  - webhook: {self._webhook.url}\n")
                + f"balancer: {{threads: 1, stop_timeout: {stop_timeout}}}\n")

    def start(self) -> None:
        lab = self._lab
        keys = {name: keygen().encode() for name, feature in (("apply.key", "apply"), ("sites.key", "sites")) if lab.has(feature)}
        shutil.copyfile(self._authority.ca, lab.shared / "acme-ca.pem")
        tls = self._authority.tls(CERTIFIED, REFUSED).replace(self._authority.ca, "/etc/opt/acme-ca.pem")
        ports = '"*:80"]' if not lab.has("acme") else f'"*:80", "*:443"], tls: {tls[:-1]}, redirect: no}}'
        standalone = "balancer: {threads: 1}\n" + BALANCER
        files = {**dict.fromkeys(lab.agents, self._members_file(forget_after="10s")),
                 lab.lone: standalone.replace('"*:80"]', ports), lab.helsinki: standalone + SITES % "helsinki",
                 lab.home: standalone + SITES % "home"}
        for agent in (agent for agent in lab.nodes if agent in files):
            agent.write(files[agent])
            for name, key in keys.items():
                if agent in lab.agents or (name == "sites.key" and agent is not lab.lone):
                    replace(Path(agent.directory, name), key, 0o600)
            agent.start()
        if lab.wait_for_holder(PATIENCE) is not lab.n2:
            command(lab.n1, "move", "web", "n2")

    def join_servers(self) -> str:
        """Returns the invitation."""
        lab = self._lab
        invitation = lab.invite("app")
        servers = [server for server in lab.servers if server in lab.nodes]
        for server in servers:
            succeeded(server.join(invitation))
            server.start()
        lab.wait_until_serving(server.name for server in servers)
        lab.s3.kill()
        command(lab.n1, "forget", "s3")
        if lab.has("kept keys"):
            lab.s4.terminate()
            until(lambda: "kept_keys" in lab.n1.query("members", "--all"), "the kept key")
        return invitation[1]

    def change_configuration(self) -> None:
        """The last two configurations differ in `balancer.stop_timeout`."""
        lab = self._lab
        for text in (self._members_file(), self._members_file(stop_timeout="8s")):
            if lab.has("apply"):
                (draft := lab.shared / "draft.yaml").write_text(text)
                command(lab.n1, "apply", str(draft), "--watch", "1s")
                continue
            for agent in lab.agents:
                agent.write(text)
                command(agent, "reload")

    def lead(self) -> None:
        """The leader is not the preferred node, and has a predecessor."""
        lab = self._lab
        until(lambda: any(lab.shared.glob("*.leads")) or not lab.n1.afloat("move", "queue", "n1").returncode, "the first leader")
        until(lambda: (lab.shared / "n2.leads").exists() or not lab.n1.afloat("move", "queue", "n2").returncode, "the leader n2")
        position = 100 * len((lab.shared / "history").read_text().split())
        if lab.has("watermarks"):
            until(lambda: all(f'"position":{position}' in stored(agent, "watermarks/queue") for agent in lab.agents), "the watermarks")

    def override(self) -> None:
        lab = self._lab
        for agent in (lab.n1, lab.lone):
            command(agent, "server", "static/first", "weight", "50")
            command(agent, "server", "static/second", "drain")
            command(agent, "switch", "web/default", "static")
        command(lab.n1, "drain", "n3", "--reason", "a new disk", "--detach")
        if lab.has("zone"):
            # The run stores its command's environment, which must not be the recording machine's.
            failed = lab.n1.host.run(f"{lab.n1.programs}/afloat", "rolling", "--socket", lab.n1.socket, "--node", "s2", "--", "/bin/false",
                                     check=False, timeout=PATIENCE, env={"PATH": "/usr/sbin:/usr/bin"})
            assert "exit status 1" in failed.stdout + failed.stderr, failed
        if lab.has("sites"):
            command(lab.helsinki, "dns", "move", "www", "helsinki")

    def adopt(self) -> None:
        adopter = self._lab.adopter
        start_keepalived(adopter.host, instance(1, f"{ADOPTED_VIP}/24", 100))
        until(lambda: adopter.host.has(ADOPTED_VIP), "keepalived's VIP")
        adopter.write(ADOPTER, keygen())
        command(adopter.start(), "adopt", "keepalived")

    def wait_for_files(self) -> None:
        lab = self._lab
        due = [("alerts", lab.agents, "alerts.json", "dead"), ("clock", lab.agents, "clock.json", "unixNanoseconds"),
               ("acme", [lab.lone], "acme/attempts.json", "rejectedIdentifier"),
               ("acme", [lab.lone], "acme/attempts.json", "issued"), ("sites", [lab.home], "site-address.json", lab.home.host.address),
               ("hook state", [lab.n2], "hooks.json", "web")]
        if lab.has("alerts"):
            until(lambda: "former/dead" in str(self._webhook.messages), "the alert")
        for feature, agents, name, words in due:
            if lab.has(feature):
                until(lambda: all(words in stored(agent, name) for agent in agents), f"{words} in {name}")  # noqa: B023  (called at once)
        # Stores write in the background.
        time.sleep(3)

    def clients_view(self) -> dict[str, str]:
        """The values that clients and the authority have got, and that depend on stored keys."""
        lab = self._lab
        return {name: lab.cookie(address) for name, address in (("cluster cookie", lab.vip), ("cookie", lab.lone.host.address))} | (
            {"challenge": lab.challenge()} if lab.has("acme") else {})


def record(lab: SampleLab) -> None:
    with closing(Webhook(lab.lan.client)) as webhook, closing(Authority(lab.lan)) as authority:
        authority.resolver.names |= {name: [lab.lone.host.address] for name in (CERTIFIED, REFUSED)}
        authority.on_order = lambda order: problem(400, "rejectedIdentifier") if REFUSED in str(order) else None
        recorder = Recorder(lab, webhook, authority)
        recorder.start()
        invitation = recorder.join_servers() if lab.has("zone") else ""
        recorder.change_configuration()
        if lab.has("services"):
            recorder.lead()
        recorder.override()
        if lab.has("adoption"):
            recorder.adopt()
        recorder.wait_for_files()
        lab.facts = {"time": round(time.time()), "invitation": invitation, **recorder.clients_view()}
        lab.save()
        sample_frames.record(lab, invitation, lab.sample / "frames")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit")
    options = parser.parse_args()
    os.environ["AFLOAT_BIN"] = older_programs(options.commit)
    sample = SAMPLES / options.commit
    shutil.rmtree(sample, ignore_errors=True)
    # An adoption stores the working directory of keepalived.
    os.chdir("/")
    sweep()
    with SampleLab(options.commit) as lab:
        try:
            record(lab)
        except Exception:
            print(lab.logs(), file=sys.stderr)
            raise
    if lab.has("services"):
        record_postgresql.record(options.commit, sample / "postgresql")
    print(f"recorded {sample}")


if __name__ == "__main__":
    main()
