"""The fixture `in_cloud`: agents with an HTTP listener, a backend and a client, in the lab's cloud."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from lab import Agent, Cluster, wait_until
from lab.cloud import TABLE, Cloud
from lab.cloud_aws import AWS
from lab.cloud_json import DigitalOcean, Hetzner

PROVIDERS: dict[str | None, type[Cloud]] = {"aws": AWS, "hetzner": Hetzner, "digitalocean": DigitalOcean, None: Cloud}
ADDRESSES = {"public_ip": "203.0.113.20/32", "private_ip": "192.0.2.100/24", "route_tables": "198.51.100.5/32",
             "probe": "192.0.2.101/32", "program": "203.0.113.30/32"}
PROGRAM = """#!/bin/sh
if [ "$1" = take ]; then method=POST; else method=GET; fi
exec curl --silent --show-error --fail --noproxy '*' --request $method {url}
"""


class CloudCluster(Cluster):
    cloud: Cloud
    probe_port = 59999

    def holders(self) -> list[Agent]:
        """Every member may have the address, so this asks the agents."""
        return [agent for agent in self.agents if agent.running() and agent.holder() == agent.name]

    def wait_for_cloud(self, other_than: Agent | None = None, timeout: float = 60) -> Any:
        """The agent that the cloud points to, once it holds the VIP. No other agent is asked, so others may be frozen or cut off."""
        def found() -> Agent | None:
            named = (agent for agent in self.agents if agent.name == self.cloud.target() and agent is not other_than)
            return next((agent for agent in named if agent.holder() == agent.name), None)

        return wait_until(found, timeout, "the cloud pointing to the holder", every=0.1)

    def save(self, name: str, text: str) -> None:
        """Writes a secret file beside every node's configuration."""
        for agent in self.agents:
            draft = Path(agent.directory, "draft")
            draft.write_bytes(text.encode())
            draft.chmod(0o600)
            draft.rename(draft.with_name(name))


@pytest.fixture
def in_cloud(stage: Any) -> Iterator[Callable[..., CloudCluster]]:
    """`in_cloud("aws", "route_tables", vip_options={"quorum": "majority"})`, `in_cloud("hetzner")` or `in_cloud(None, "probe")`.

    `section` adds keys to `cloud:`, and other options are those of `Cluster`. The result's `cloud` has the faults and the calls.
    With `start`, the VIP is served on return. `follows_probes=False` leaves later moves of a probed VIP to `cloud.point`.
    """
    clouds: list[Cloud] = []

    def make(provider: str | None, reach: str = "public_ip", *, nodes: int = 3, backends: int = 1, start: bool = True,
             ipv6: bool = False, second: bool = False, follows_probes: bool = True, section: dict[str, str] | None = None,
             **options: Any) -> CloudCluster:
        lan = stage.lan(nodes=nodes, backends=backends, clients=2, ipv6=ipv6, second=second)
        cloud = PROVIDERS[provider](lan)
        clouds.append(cloud)
        address = ADDRESSES[reach].split("/")[0]
        cloud.add(address, reach)
        program = Path(lan.directory, "move-vip")
        if reach == "program":
            program.write_text(PROGRAM.format(url=f"{cloud.url}/{address}"))
            program.chmod(0o755)
        argument = {"route_tables": f"[{TABLE}]", "probe": CloudCluster.probe_port, "program": program}.get(reach)
        usual = {"addresses": f"[{ADDRESSES[reach]}]", "reach": f"{{{reach}: {argument}}}" if argument else reach}
        options["vip_options"] = usual | options.get("vip_options", {})
        options["cluster"] = {"transport": "unicast"} | options.get("cluster", {})
        if provider:
            keys = cloud.section() | (section or {})
            options["extra"] = ["cloud:", *(f"  {key}: {value}" for key, value in keys.items()), *options.get("extra", [])]
        options.setdefault("heartbeat", "100ms")
        cluster = CloudCluster(lan, backends=stage.backends(lan), vip=address, **options)
        cluster.cloud = cloud
        cluster.save("cloud.token", cloud.token + "\n")
        stage.item.clusters.append(cluster)
        if reach == "probe" and follows_probes:
            cloud.follow_probes(cluster.probe_port)
        if start:
            cluster.start()
            if reach == "probe" and not follows_probes:
                cloud.point(cluster.wait_for_holder().name)
            cluster.wait_for_cloud()
            if backends:
                cluster.wait_for_service()
            cluster.give_time_to_settle()
        return cluster

    yield make
    for cloud in clouds:
        cloud.close()
