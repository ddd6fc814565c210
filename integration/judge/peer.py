"""The column for keepalived with HAProxy, in their usual configuration."""

from pathlib import Path

from judge.scene import Node, Scene
from judge.traits import Trait
from lab import Host, routed, wait_until

HAPROXY = """global
  maxconn 500
defaults
  mode http
  option redispatch
  timeout connect 5s
  timeout client 50s
  timeout server 50s
listen web
  bind :80
  option httpchk GET /
"""
KEEPALIVED = """vrrp_script haproxy {{
  script "/usr/bin/test -e /proc/{haproxy}/exe"
  interval 2
  weight 20
}}
vrrp_instance web {{
  state BACKUP
  interface eth0
  virtual_router_id 51
  priority {priority}
  advert_int 1
  virtual_ipaddress {{
    {vip}/24
  }}
  track_script {{
    haproxy
  }}
}}
"""


class PeerNode:
    """keepalived stands for the agent, its VRRP child for the elector, and HAProxy for the balancer."""

    def __init__(self, scene: Scene, host: Host, priority: int) -> None:
        self.host, self.name = host, host.name
        proxy, vrrp = Path(host.directory, "haproxy.cfg"), Path(host.directory, "keepalived.conf")
        proxy.write_text(HAPROXY + "".join(f"  server {one.name} {one.address}:80 check\n" for one in scene.lan.backends))
        self.balancer = host.start("haproxy", "-db", "-f", str(proxy), log="agent.log").pid
        vrrp.write_text(KEEPALIVED.format(haproxy=self.balancer, priority=priority, vip=scene.vip))
        self.pid = host.start("keepalived", "-Pnl", "-f", str(vrrp), "-p", f"{vrrp}.pid", "-r", f"{vrrp}.child", log="agent.log").pid

    @property
    def elector(self: Node) -> int:
        return routed.processes(self)[1]


class Peer(Scene):
    traits = Trait.BALANCER | Trait.PEER | Trait.REFERENCE

    def start_cluster(self) -> None:
        self.nodes = [PeerNode(self, host, 110 - 5 * index) for index, host in enumerate(self.lan.nodes)]
        wait_until(lambda: self.holders() == self.nodes[:1], 30, "n1 as the holder", every=1)

    def processes(self, node: Node) -> list[int]:
        return [*super().processes(node), node.balancer]

    def holders(self) -> list[Node]:
        return [node for node in self.nodes if node.host.has(self.vip)]
