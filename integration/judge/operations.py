"""The rows of planned work. Downloads last until an operation ends, or for 2 s if it waits for them."""

import threading
import time
from collections.abc import Iterator

from judge import reports
from judge.faults import power
from judge.rows import Operation, Targets
from judge.scene import Node, Scene
from judge.traits import Trait
from lab import wait_until

PAUSE = 2


def drain_and_reboot(scene: Scene, node: Node) -> Iterator[int]:
    earlier = reports.count_events(node, "draining")

    def end_downloads() -> None:
        # On a busy machine, the command alone can take longer to start than the pause.
        wait_until(lambda: reports.count_events(node, "draining") > earlier, 60, "the start of the drain", every=0.2)
        time.sleep(PAUSE)
        scene.downloads_end.set()

    threading.Thread(target=end_downloads, daemon=True).start()
    yield scene.order(node, "drain", node.name, "--deadline", "30s")
    for is_off in power(scene, node):
        assert is_off, "the node is still on"
        time.sleep(PAUSE)
    wait_until(node.holder, 30, "the node's return", every=1)
    yield node.afloat("undrain", node.name).returncode


def move_twice(scene: Scene, node: Node) -> Iterator[int]:
    for step in (1, 2):
        target = scene.nodes[(scene.nodes.index(node) + step) % scene.size]
        yield scene.order(node, "move", scene.movable, target.name)
        time.sleep(PAUSE)
        assert scene.holders() == [target], "the VIP did not move"


def restart(scene: Scene, node: Node) -> Iterator[int]:
    threading.Timer(PAUSE, scene.downloads_end.set).start()
    yield node.stop()
    scene.start_agent(node)


def reload(scene: Scene, node: Node) -> Iterator[int]:
    scene.revision += 1
    for one in scene.nodes:
        one.write(scene.configuration())
    yield scene.order(node, "reload", "--all")
    time.sleep(PAUSE)


OPERATIONS = {
    "drain-off": Operation(drain_and_reboot, targets=Targets.SERVING),
    "move-twice": Operation(move_twice, targets=Targets.HOLDER, resets_on=Trait.QUORUM, names_holder=True),
    "restart": Operation(restart, targets=Targets.SERVING),
    "reload": Operation(reload, targets=Targets.HOLDER),
}
