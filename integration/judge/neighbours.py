"""Other products' eBPF programs, which accept every packet and would leave none for the kernel gate."""

import time
from dataclasses import replace

from judge.faults import FAULTS
from judge.operations import OPERATIONS
from judge.rows import Row
from judge.scene import Node, Scene
from judge.traits import Trait
from lab import ebpf


class Neighbours(Scene):
    """A VIP with a quorum on hosts whose programs attach before the agent starts."""

    traits = Trait.BALANCER | Trait.QUORUM

    def vip_keys(self) -> dict[str, str]:
        return super().vip_keys() | {"quorum": "majority"}

    def start_cluster(self) -> None:
        for host in self.lan.nodes:
            ebpf.attach_in_front(host)
        super().start_cluster()


def attach_later(scene: Scene, _: Node) -> None:
    """The observation begins after the time that the manual states."""
    for host in scene.lan.nodes:
        ebpf.attach_in_front(host)
    time.sleep(ebpf.SECONDS_TO_REGAIN)


NEIGHBOUR_ROWS: dict[str, Row] = {
    name: replace(row, prepare=attach_later, unless=row.unless | Trait.PEER)
    for name, row in {"ebpf-freeze": FAULTS["freeze-all"], "ebpf-restart": OPERATIONS["restart"]}.items()
}
