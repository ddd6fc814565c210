"""Sites that fail over by DNS: Afloat and an application at each, a witness, the zones above theirs, resolvers and a client.

    with SiteLab(when_split="majority") as lab:
        (unbound,) = lab.start().resolvers("unbound")
        lab.berlin.kill()
        print(unbound.resolve(lab.client, "www.example.com"), lab.helsinki.agent.afloat("dns").stdout)

`Internet` has the networks and the cuts between them. Files are dictionaries here, and are written in YAML's flow style.
"""

import contextlib
import copy
import json
import os
import re
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Self

import dns.flags

from .agent import Agent, keygen, wait_until
from .internet import Internet, RoutedHost, address6_in, address_in, prefix_length
from .name_servers import RESOLVERS, ROOT_NAME, NameServer, Resolver, ask, status, values
from .pki import replace
from .site_web import Application, Page, fetch
from .zone import ask as ask_api

PARENT = "example.com"
ZONE = f"ha.{PARENT}"
HEALTH = "/.well-known/afloat/health"
# A host name outside the sites, for the last resort.
STATIC = "static.example.net"
SITE_NUMBER = 10
NAME = {"requires": [{"pool": "app"}], "ttl": "5s", "failback": "at_once"}
CHECK = {"http": "/healthz", "every": "200ms", "timeout": "1s", "fast": "100ms", "down": "200ms"}

Settings = Mapping[str, Any]


def merged(base: Settings, changes: Settings) -> dict[str, Any]:
    """A copy of `base` with the changes at every depth. None removes a key."""
    result = copy.deepcopy(dict(base))
    for key, value in changes.items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = merged(result.get(key, {}), value) if isinstance(value, Mapping) else copy.deepcopy(value)
    return result


def _doubts(agent: Agent, exempt: set[str]) -> list[str]:
    """The places that this agent does not hear, and the sites that it does not know to be fit."""
    view = ask_api(agent, "dns")
    if not view:
        return ["its link to the other sites is not running"]
    unheard = [f"{one['name']} is {one['state']}" for one in view["sites"] if one["state"] not in ("here", "heard")]
    return unheard + [f"{name['name']} at {one['site']}: {one['cause']}" for name in view["names"] for one in name["candidates"]
                      if one["health"] not in (("fit", "unfit") if one["site"] in exempt else ("fit",))]


class Place:
    """The agents of a site or of the witness. `changes` are laid over the lab's file at this place only."""

    def __init__(self, lab: "SiteLab", name: str, hosts: Sequence[RoutedHost]) -> None:
        self.lab, self.name, self.hosts = lab, name, list(hosts)
        self.changes: dict[str, Any] = {}
        self.agents = [Agent(host, "") for host in hosts]
        self.put("sites.key", lab.key)

    def __repr__(self) -> str:
        return f"<{self.name}>"

    @property
    def agent(self) -> Agent:
        return self.agents[0]

    def settings(self) -> dict[str, Any]:
        shared = self.lab.settings
        own = {key: value for key, value in shared["dns"].items() if key not in ("names", "update", "port", "rate_limit")}
        return merged({"sites": shared["sites"], "dns": {**own, "site": self.name}}, self.changes)

    def put(self, name: str, text: str) -> None:
        """Writes a secret file beside each agent's configuration."""
        for agent in self.agents:
            replace(Path(agent.directory, name), text.encode(), 0o600)

    def write(self) -> None:
        for agent in self.agents:
            # In quotes, words such as `none` and `no` would be text and no keywords.
            agent.write(re.sub(r'"([a-z_]+)"', r"\1", json.dumps(self.settings(), indent=2)) + "\n")

    def start(self) -> None:
        self.write()
        for agent in self.agents:
            if not agent.running():
                agent.start()

    def reload(self) -> None:
        self.write()
        done = self.agent.afloat("reload")
        assert done.returncode == 0, done.stdout + done.stderr

    def kill(self) -> None:
        """A power cut: packets to and from the place vanish first, so that no process can say goodbye."""
        self.lab.isolate(self.name)
        for host in self.hosts:
            for pid in subprocess.run(["ip", "netns", "pids", host.namespace], capture_output=True, text=True).stdout.split():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)
        for agent in self.agents:
            if agent.process:
                agent.process.wait(10)

    def revive(self) -> None:
        """The power is back after `kill`. This undoes all cuts of the lab."""
        for host in self.hosts:
            host.lose_network()
            host.bring_up_network()
        self.lab.heal()
        self.start()


class Site(Place):
    """A lone server that has the site's address, or a cluster that has it as the VIP `web`. The application has a host of its own."""

    def __init__(self, lab: "SiteLab", name: str, nodes: int) -> None:
        numbers = [SITE_NUMBER] if nodes == 1 else [SITE_NUMBER + 1 + index for index in range(nodes)]
        super().__init__(lab, name, [lab.add(f"{name}{index + 1}", name, number) for index, number in enumerate(numbers)])
        self.address, self.address6 = address_in(name, SITE_NUMBER), address6_in(name, SITE_NUMBER)
        # Observers use this host too, because it reaches the site through every cut.
        self.inside = lab.add(f"{name}app", name, 21)
        self.application = Application(self.inside, name)
        if nodes > 1:
            self.put("cluster.key", keygen())

    def settings(self) -> dict[str, Any]:
        own: dict[str, Any] = {"dns": {"site": self.name}, "pools": {"app": {"servers": {"s1": self.application.address}}}}
        if len(self.hosts) > 1:
            members = {host.name: host.address for host in self.hosts}
            own["cluster"] = {"name": self.name, "interface": "eth0", "key": "file:cluster.key", "heartbeat": "50ms", "members": members}
            own["vips"] = {"web": {"addresses": [f"{self.address}/{prefix_length(self.name)}"]}}
            if self.lab.settings["dns"].get("when_split") == "majority":
                own["vips"]["web"] |= {"quorum": "majority", "lease": "300ms"}
        return merged(merged(own, self.lab.settings), self.changes)

    def start(self, *, application: bool = True) -> None:
        if application:
            self.application.start()
        super().start()

    def kill(self) -> None:
        super().kill()
        self.application.stop()

    def holder(self) -> Agent | None:
        """The one agent whose host has the site's address."""
        holders = [agent for agent in self.agents if agent.host.has(self.address)]
        return holders[0] if len(holders) == 1 else None

    def ask(self, name: str = "www", kind: str = "A", *, inside: bool = False, **options: Any) -> Any:
        """Asks this site's name server for a name of the zone, from the internet or from `inside` the site."""
        full = self.lab.zone if name == "@" else f"{name}.{self.lab.zone}"
        return ask(self.inside if inside else self.lab.client, self.address, full, kind, **options)

    def says(self, name: str = "www", **options: Any) -> str:
        """The site that this site's answer names; otherwise the answer's records, or its status. Truncation leads to TCP."""
        answer = self.ask(name, **options)
        if answer and answer.flags & dns.flags.TC:
            answer = self.ask(name, **{**options, "tcp": True})
        found = " ".join(values(answer) or values(answer, "CNAME")) or status(answer)
        return next((site.name for site in self.lab.sites if site.address == found), found)

    def fetch(self, path: str = "/", *, inside: bool = False, **options: Any) -> Page:
        return fetch(self.inside if inside else self.lab.client, self.address, path, **options)

    def health(self, name: str = "www", **options: Any) -> int:
        return self.fetch(f"{HEALTH}/{name}" if name else HEALTH, **options).status


class SiteLab(Internet):
    """`nodes` has the number of nodes by site, the best site first. `names` are laid over NAME each, and `changes` over the whole file."""

    def __init__(self, nodes: Mapping[str, int] | None = None, *, when_split: str = "serve", names: Mapping[str, Settings] | None = None,
                 changes: Settings | None = None, ipv6: bool = False) -> None:
        super().__init__()
        self.key: str = keygen()
        self.clients = [self.add("client", "internet", 18)]
        self.root_host, self.parent_host = self.add("root", "internet", 20), self.add("parent", "internet", 21)
        self.resolver_host = self.add("resolver", "internet", 10)
        self.static_address = address_in("internet", 28)
        self.resolver_count = 0
        self.parent: NameServer | None = None
        self.root: NameServer | None = None
        self.witness: Place | None = None
        self.sites = [Site(self, name, count) for name, count in (nodes or {"berlin": 1, "helsinki": 1}).items()]
        order = [site.name for site in self.sites]
        section = {"zone": ZONE, "key": "file:sites.key", "when_split": when_split,
                   "names": {name: merged({**NAME, "prefer": order}, own) for name, own in (names or {"www": {}}).items()}}
        if when_split == "majority" and len(self.sites) == 2:
            self.witness = Place(self, "witness", [self.add("witness", "witness", 30)])
            section["witness"] = self.witness.hosts[0].address
        self.settings = merged({
            "sites": {site.name: [site.address, site.address6] if ipv6 else site.address for site in self.sites}, "dns": section,
            "balancer": {"threads": 1}, "listeners": {"web": {"bind": ["*:80", "[::]:80"] if ipv6 else ["*:80"], "pool": "app"}},
            "pools": {"app": {"check": CHECK}}}, changes or {})

    def site(self, name: str) -> Site:
        return next(site for site in self.sites if site.name == name)

    @property
    def berlin(self) -> Site:
        return self.site("berlin")

    @property
    def helsinki(self) -> Site:
        return self.site("helsinki")

    @property
    def places(self) -> list[Place]:
        return [*self.sites, *([self.witness] if self.witness else [])]

    @property
    def zone(self) -> str:
        return str(self.settings["dns"]["zone"])

    def up(self) -> Self:
        """Agents check their DNS records, and must ask the lab's first resolver instead of this machine's."""
        super().up()
        for host in self.hosts:
            # A demo without root cannot write there.
            with contextlib.suppress(OSError):
                os.makedirs(f"/etc/netns/{host.namespace}", exist_ok=True)
                Path(f"/etc/netns/{host.namespace}/resolv.conf").write_text(f"nameserver {self.resolver_host.address}\n")
        return self

    def __enter__(self) -> Self:
        return self.up()

    def start(self, *, wait: bool = True, exempt: Sequence[Site] = ()) -> Self:
        """Starts applications and agents, and waits until the best site serves every name and all sites but `exempt` are fit."""
        for place in self.places:
            place.start()
        if wait:
            for name, own in self.settings["dns"]["names"].items():
                self.wait_for(own["prefer"][0], name, timeout=40)
            self.wait_until_fit(exempt=exempt)
        return self

    def wait_for(self, answer: str, name: str = "www", *, at: Sequence[Site] = (), timeout: float = 15, **options: Any) -> None:
        """Until the name servers of all sites, or those of `at`, give this answer in the words of `Site.says`."""
        deadline = time.monotonic() + timeout
        while set((said := {site.name: site.says(name, timeout=0.5, **options) for site in at or self.sites}).values()) != {answer}:
            for agent in (agent for site in at or self.sites for agent in site.agents):
                if agent.process and agent.process.poll() not in (None, 0, -signal.SIGKILL):
                    raise RuntimeError(f"{agent.name} has ended with status {agent.process.returncode}:\n{self.logs()}")
            assert time.monotonic() < deadline, f"{name} is not {answer} after {timeout} s: the sites say {said}"
            time.sleep(0.05)

    def wait_until_fit(self, *, exempt: Sequence[Site] = ()) -> None:
        """Until each application has passed its check, and each agent hears all places and knows that all sites are fit.

        The health of the `exempt` sites must be known too, but they may be unfit.
        """
        for site in self.sites:
            for agent in site.agents:
                wait_until(lambda agent=agent: agent.server_states() == {"s1": "up"}, 15, f"the application of {agent.name}", 0.05)
        deadline = time.monotonic() + 30
        for agent in (agent for place in self.places if "dns" in place.settings() for agent in place.agents):
            while doubts := _doubts(agent, {site.name for site in exempt}):
                assert time.monotonic() < deadline, f"{agent.name} does not see all sites as fit: {doubts}"
                time.sleep(0.05)

    # The zones above, and resolvers

    def delegation(self) -> list[str]:
        """The parent's records, made without Afloat's help."""
        records = []
        for name, addresses in self.settings["sites"].items():
            records.append(f"{self.zone}. NS ns-{name}.{self.zone}.")
            records += [f"ns-{name}.{self.zone}. {'AAAA' if ':' in one else 'A'} {one}"
                        for one in ([addresses] if isinstance(addresses, str) else addresses)]
        return records + [f"{name}.{PARENT}. CNAME {name}.{self.zone}." for name in self.settings["dns"]["names"] if name != "@"]

    def publish(self, records: Sequence[str], kind: str = "knot") -> NameServer:
        """Serves example.com with these records, in place of earlier ones. The first call chooses the program and starts the root."""
        own = [f"ns.{PARENT}. A {self.parent_host.address}"]
        if self.parent:
            self.parent.stop()
            self.parent.write(PARENT, [*own, *records])
        else:
            root = [f"{PARENT}. NS ns.{PARENT}.", *own, f"{ROOT_NAME} A {self.root_host.address}", f"{STATIC}. A {self.static_address}"]
            self.root = NameServer("knot", self.root_host, ROOT_NAME, {".": root}).start()
            self.parent = NameServer(kind, self.parent_host, f"ns.{PARENT}.", {PARENT: [*own, *records]})
        return self.parent.start()

    def resolvers(self, *kinds: str) -> list[Resolver]:
        """Starts new resolvers, by default one of each kind. The lab's first has port 53. Without a parent zone yet, it delegates."""
        if not self.parent:
            self.publish(self.delegation())
        made = []
        for kind in kinds or RESOLVERS:
            port = 5300 + self.resolver_count if self.resolver_count else 53
            made.append(Resolver(kind, self.resolver_host, self.root_host.address, port))
            self.resolver_count += 1
        for resolver in made:
            resolver.wait_for(".")
        return made

    def logs(self, lines: int = 30) -> str:
        paths = {agent.name: Path(agent.log) for place in self.places for agent in place.agents}
        return "\n".join(f"--- {name} ---\n" + "\n".join(path.read_text(errors="replace").splitlines()[-lines:])
                         for name, path in paths.items() if path.exists())

    def down(self) -> None:
        # A killed process needs no time to stop, and everything that it leaves behind goes with its namespace.
        for host in self.hosts:
            for process in host.processes:
                process.kill()
        for site in self.sites:
            site.application.stop()
        super().down()
