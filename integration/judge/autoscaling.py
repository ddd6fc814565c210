"""The set-up whose servers have joined the zone, and the rows of an autoscaler. The first server is the one that is replaced."""

import itertools
import json
import threading
import time
from collections.abc import Iterator
from typing import Any

from judge import web
from judge.network import pings
from judge.rows import Fault, Operation, Row, Targets
from judge.scene import Node, Scene
from judge.traits import Trait
from lab import Host, wait_until
from lab.zone import Server, ask, succeeded

# A cloud gives an address to another machine only after some seconds.
ADDRESS_PAUSE = 10
DOWNLOAD_SECONDS = 2


class Joined(Scene):
    traits = Trait.BALANCER | Trait.JOINED
    further_ports = ("7077/tcp",)

    def __init__(self) -> None:
        super().__init__()
        self.servers: list[Server] = []
        self.foreign: set[Host] = set()
        self.names = (f"web-{number}" for number in itertools.count(1))

    def sections(self) -> dict[str, Any]:
        sections = super().sections()
        sections["pools"]["app"]["servers"] = {"members": {"label": "app"}, "port": 80}
        return sections

    def parts(self) -> dict[str, Any]:
        parts = super().parts()
        parts["cluster"]["forget_after"] = "30s"
        # The pool is empty until the first join.
        return parts if self.servers else parts | {"extra": [line for line in parts["extra"] if not line.startswith("alerts:")]}

    def start_application(self) -> None:
        for host in [*self.lan.backends, self.bystander]:
            self.serve(host)

    def serve(self, host: Host) -> None:
        web.serve(host, self.downloads_end, is_foreign=lambda: host in self.foreign)

    def fill_pool(self) -> None:
        wait_until(self.holders, 30, "a holder", every=0.5)
        answer = json.loads(succeeded(self.nodes[0].afloat("invite", "--label", "app", "--json")))
        self.invitation = [",".join(answer["core"]), answer["invitation"], "--wait", "50s"]
        self.servers = [Server(host) for host in [*self.lan.backends, self.bystander]]
        for server in self.servers[:-1]:
            self.launch(server, next(self.names))
        wait_until(self.is_ok, 60, "the status OK after the joins", every=0.5)
        for node in self.nodes:
            node.write(self.configuration())
            succeeded(node.afloat("reload"))

    def launch(self, server: Server, name: str) -> int:
        """A new machine takes the host's address. Returns the exit status of its join."""
        server.name = name
        server.key_file.unlink(missing_ok=True)
        self.foreign.discard(server.host)
        self.lan.restore(server.host)
        status = server.join(self.invitation).returncode
        server.start()
        wait_until(lambda: status or ((ask(server, "membership") or {}).get("seen") or {}).get("pools") == {"app": "up"}, 30,
                   f"clients for {name}", every=0.5)
        return status

    def terminate(self, server: Server) -> bool:
        self.lan.silence(server.host)
        server.kill()
        return not pings(self.router, server.host.address)


def _joined(scene: Scene) -> Joined:
    assert isinstance(scene, Joined)
    return scene


def terminate(scene: Scene, _: Node, *, has_stranger: bool = False, reuses_name: bool = False) -> Iterator[bool]:
    zone = _joined(scene)
    server = zone.servers[0]
    is_off = zone.terminate(server)
    if has_stranger:
        time.sleep(ADDRESS_PAUSE)
        zone.foreign.add(server.host)
        zone.lan.restore(server.host)
    yield is_off
    assert not zone.launch(server, server.name if reuses_name else next(zone.names)), "the new machine has not joined"


def scale(scene: Scene, _: Node, *, is_out: bool) -> Iterator[int]:
    """The bystander joins and leaves again, or the first server leaves and is replaced."""
    zone = _joined(scene)
    server = zone.servers[-1 if is_out else 0]
    if is_out:
        yield zone.launch(server, next(zone.names))
    threading.Timer(DOWNLOAD_SECONDS, zone.downloads_end.set).start()
    yield server.afloat("leave").returncode
    if is_out:
        yield server.stop()
    else:
        assert zone.terminate(server), "the server is still on"
        time.sleep(DOWNLOAD_SECONDS)
        yield zone.launch(server, next(zone.names))


def _termination(**options: bool) -> Fault:
    return Fault(lambda scene, node: terminate(scene, node, **options), disables=False, targets=Targets.CLUSTER, needs=Trait.JOINED)


AUTOSCALING: dict[str, Row] = {
    "scale-out": Operation(lambda scene, node: scale(scene, node, is_out=True), targets=Targets.CLUSTER, needs=Trait.JOINED),
    "scale-in": Operation(lambda scene, node: scale(scene, node, is_out=False), targets=Targets.CLUSTER, needs=Trait.JOINED),
    "terminate": _termination(),
    "reused-address": _termination(has_stranger=True),
    "reused-name": _termination(reuses_name=True),
}
