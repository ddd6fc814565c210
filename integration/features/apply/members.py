"""A running cluster with `cluster.apply`, and an operator's steps in it."""

import json
import subprocess
from pathlib import Path
from typing import Any

from lab import Agent, Traffic, wait_until
from lab.agent import keygen
from lab.pki import replace
from lab.zone import ask, succeeded

OF_THE_HOST = {"configuration_warning", "elector_warning", "balancer_warning", "lease_too_short"}


class Members:
    """`spare` further hosts are on the LAN, with an agent that has no file and does not run."""

    def __init__(self, stage: Any, count: int = 3, spare: int = 0, settings: dict[str, str] | None = None, **options: Any) -> None:
        self.cluster = stage.cluster(nodes=count + spare, backends=2, start=False, cluster={"apply": "yes", **(settings or {})},
                                     **{"vip_options": {"prefer": "[n1]"}, **options})
        self.lan = self.cluster.lan
        text = "".join(line for line in self.cluster.configuration().splitlines(keepends=True)
                       if not any(line.startswith(f"    {agent.name}:") for agent in self.cluster.agents[count:]))
        key = keygen().encode()
        for agent in self.cluster.agents[:count]:
            agent.write(text)
            replace(self.file(agent.name, "apply.key"), key, 0o600)
            agent.start()
        for agent in self.cluster.agents[count:]:
            self.file(agent.name).unlink()
            self.file(agent.name, "cluster.key").unlink()
        self.text = text
        self.cluster.wait_for_service()
        self.wait_until_calm()
        if self.cluster.wait_for_holder().name != "n1":
            succeeded(self["n1"].afloat("move", "web", "n1"))
            self.wait_until_calm()

    def __getitem__(self, name: str) -> Agent:
        agent: Agent = self.cluster[name]
        return agent

    def file(self, member: str, name: str = "afloat.yaml") -> Path:
        return Path(self[member].directory, name)

    def running(self) -> list[Agent]:
        return [agent for agent in self.cluster.agents if agent.running()]

    def codes(self, member: str) -> set[str]:
        status = ask(self[member], "status") or {"conditions": [{"code": "no agent"}]}
        return {one["code"] for one in status["conditions"]} - OF_THE_HOST

    def wait_until_calm(self) -> None:
        try:
            wait_until(lambda: not any(self.codes(agent.name) for agent in self.running()), 20, "a calm status", every=0.1)
        except AssertionError as error:
            raise AssertionError([(ask(agent, "status") or {}).get("conditions") for agent in self.running()]) from error

    def draft(self, text: str, member: str = "n1") -> str:
        """A file outside the configuration's directory."""
        path = Path(self.lan.directory, f"draft-{member}.yaml")
        path.write_text(text)
        return str(path)

    def apply(self, text: str, *options: str, on: str = "n1") -> subprocess.CompletedProcess[str]:
        watch = [] if "--watch" in options else ["--watch", "1s"]
        done: subprocess.CompletedProcess[str] = self[on].afloat("apply", self.draft(text, on), *watch, *options, timeout=90)
        return done

    def have(self, text: str) -> bool:
        """Every running member has this file on its disk, and runs it."""
        def runs(agent: Agent) -> bool:
            checked = agent.query("reload", "--check") or {}
            return self.file(agent.name).read_text() == text and checked.get("changes") == []

        return all(runs(agent) for agent in self.running())

    def invite(self, *options: str, on: str = "n1") -> list[str]:
        answer = json.loads(succeeded(self[on].afloat("invite", "--member", *options, "--json")))
        return [answer["core"][0], answer["invitation"]]

    def join(self, name: str, invitation: list[str]) -> subprocess.CompletedProcess[str]:
        done: subprocess.CompletedProcess[str] = self[name].afloat(
            "join", *invitation, "--node", name, "--config", str(self.file(name)), "--state-dir", str(self.file(name, "state")))
        return done

    def traffic(self) -> Traffic:
        return Traffic(self.lan.client, self.cluster.vip, rate=1000)
