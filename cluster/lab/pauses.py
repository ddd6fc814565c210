"""Pauses of a virtual machine: its processes are stopped, and the switch queues its frames. Its kernel's timers go on."""

import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from .agent import Agent
from .routed import frozen, processes
from .steered import Flow, Steered, lost

FLOW_COUNT = 12


def pause(agent: Agent, seconds: float) -> None:
    def deliver_at(rate: str) -> None:
        subprocess.run(["tc", "-n", agent.host.lan.switch, "qdisc", "replace", "dev", agent.name, "root", "handle", "1:",
                        "tbf", "rate", rate, "burst", "1600", "limit", "10mb"], check=True)

    with frozen(processes(agent)):
        end = time.monotonic() + seconds
        deliver_at("1kbit")
        time.sleep(max(0, end - time.monotonic()))
        deliver_at("1gbit")
    time.sleep(0.3)


def broken_by_pause(lab: Steered, seconds: float) -> tuple[int, int]:
    """The broken connections and all connections. Most are older than the pause, and one begins in its middle."""
    flows, holder = lab.flows(FLOW_COUNT), lab.holder()

    def survives(flow: Flow | None, delay: float) -> bool:
        time.sleep(delay)
        try:
            (flow,) = [flow] if flow else lab.flows(1)
        except ConnectionError:
            return False
        with flow.channel:
            while not (is_lost := bool(lost([flow], timeout=5))) and not paused.done():
                time.sleep(0.01)
            return not is_lost

    with ThreadPoolExecutor(FLOW_COUNT + 2) as pool:
        paused = pool.submit(pause, holder, seconds)
        # A client that waits for a response sends nothing, so the first requests are spread over the pause.
        delays = [seconds * number / FLOW_COUNT for number in range(FLOW_COUNT)]
        survived = list(pool.map(survives, [*flows, None], [*delays, seconds / 2]))
        paused.result()
    return survived.count(False), len(survived)
