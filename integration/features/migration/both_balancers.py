"""Debian's HAProxy runs configurations on n1, and Afloat runs their import on n2."""

import contextlib
import json
import os
from collections.abc import Callable, Iterator
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any

from lab import Agent, Lan


@contextlib.contextmanager
def both_balancers(afloat: Callable[..., CompletedProcess[str]], lan: Lan, names: list[str], folder: Path | None = None
                   ) -> Iterator[tuple[Agent, Any]]:
    """Yields Afloat's agent and the import's report. $SERVERS names the servers, and $FILES is `folder` or the node's directory."""
    files = [str(Path(__file__).parent / "configurations" / name) for name in names]
    environment = {**os.environ, "SERVERS": lan.backends[0].address, "FILES": str(folder or lan.nodes[0].directory)}
    lan.nodes[0].run("haproxy", "-c", "--", *files, env=environment)
    lan.nodes[0].start("haproxy", "-db", "-n", "200", "--", *files, env=environment, log="haproxy.log")
    environment["FILES"] = str(folder or lan.nodes[1].directory)
    output = Path(lan.nodes[1].directory, "imported.yaml")
    report = json.loads(afloat("import", "--json", "--output", output, *files, env=environment).stdout)
    assert report["errors"] == []
    agent = Agent(lan.nodes[1], report["configuration"] + "balancer: {threads: 1}\n").start()
    try:
        yield agent, report
    finally:
        agent.stop()
