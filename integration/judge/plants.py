"""Rows that break a promise on purpose, to show that its oracle notices."""

import signal
import threading
import time
from collections.abc import Iterator

from judge.faults import TO, cable, drop
from judge.network import filtering, ip
from judge.operations import move_twice
from judge.oracles import GRACE
from judge.rows import Disturbance, Fault, Operation, Row
from judge.scene import NETWORKS, Node, Scene, kill


def unseen_outage(scene: Scene, _: Node) -> Iterator[bool]:
    with filtering(scene.router.namespace, "inet", "forward", ["drop"]):
        yield True


def relapse(scene: Scene, node: Node) -> Iterator[bool]:
    outage = unseen_outage(scene, node)
    threading.Timer(GRACE + 5, next, [outage]).start()
    yield True
    next(outage, None)


def lasting_partition(scene: Scene, _: Node) -> Iterator[bool]:
    scene.lan.partition(scene.lan.nodes[:1], scene.lan.nodes[1:])
    yield True


def second_responder(scene: Scene, _: Node) -> Iterator[bool]:
    for verb in ("add", "del"):
        ip(scene.lan.backends[0], f"addr {verb} {scene.vip}/32 dev eth0")
        time.sleep(0.5)
    yield True


def crashing_command(_: Scene, node: Node) -> Iterator[int]:
    kill([node.balancer], signal.SIGABRT)
    yield 0


def flapping(scene: Scene, node: Node) -> Iterator[int]:
    for _ in range(3):
        yield from move_twice(scene, node)


def other_successor(scene: Scene, node: Node) -> Iterator[int]:
    yield scene.order(node, "move", scene.movable, scene.nodes[-1].name)


PLANTS: dict[str, Row] = {
    "unseen-outage": Fault(unseen_outage, disables=False),
    "unseen-trap": Fault(drop([f"{TO} ip saddr {NETWORKS[4]}"], lambda *_: True), disables=False),
    "relapse": Fault(relapse, disables=False),
    "lasting-partition": Fault(lasting_partition),
    "second-responder": Fault(second_responder, disables=False),
    "crashing-command": Operation(crashing_command),
    "flapping": Operation(flapping, names_holder=True),
    "other-successor": Operation(other_successor),
    "harmful": Disturbance(cable),
}
# The oracles that must fail in each cell.
EXPECTED = {
    "plain/unseen-outage/holder": "STA", "dns/unseen-trap/standby": "L", "two/relapse/holder": "R", "dns/lasting-partition/holder": "HO",
    "quorum/second-responder/holder": "Q", "two/crashing-command/holder": "PC", "dns/flapping/holder": "M", "dns/harmful/standby": "N",
    "three/other-successor/holder": "E",
}
