"""Runs a guide on agents in namespaces, without lab machines."""

import os
from pathlib import Path
from typing import Any

from guides.guide import Guide
from guides.page import Page
from lab import Agent, Cluster
from support import ROOT


class Console:
    """Runs a page's commands beside an agent, which saves the boot of a machine."""

    def __init__(self, agent: Agent) -> None:
        self.agent, self.name = agent, agent.name

    def run(self, *command: str, stdin: str = "", **options: Any) -> Any:
        environment = {**os.environ, "AFLOAT_SOCKET": self.agent.socket, "PATH": f"{self.agent.programs}:{os.environ['PATH']}"}
        return self.agent.host.run(*command, input=stdin, env=environment, **options)

    def path(self, inside: str) -> Path:
        return Path(self.agent.directory, Path(inside).relative_to("/etc/afloat"))


def guide_on(cluster: Cluster, page: str) -> Guide:
    consoles: dict[str, Any] = {agent.name: Console(agent) for agent in cluster.agents}
    return Guide(Page(ROOT / "docs" / page), consoles)
