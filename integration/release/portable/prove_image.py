"""A cluster of three from the OCI image and its Compose file, with a Podman of its own on each host of the lab."""

import contextlib
import functools
import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import yaml

from lab import Backend, Host, invariant, machines, wait_until

VIP = "192.0.2.100"


@functools.cache
def compose_program() -> str:
    """Docker's Compose, from conda-forge. Debian 12's podman-compose cannot use the host's network."""
    def download(directory: Path) -> None:
        subprocess.run(["micromamba", "create", "-qy", "-p", directory / "files", "-c", "conda-forge", "docker-compose"], check=True)

    return str(next(file for file in machines._layer("compose", [], download).rglob("docker-compose") if file.is_file()))


class Engine:
    """Podman with the network and the name of a host. Its files are in the host's directory."""

    def __init__(self, host: Host, compose_file: Path) -> None:
        self.host = host
        self.directory = directory = Path(host.directory, "podman")
        (directory / "etc").mkdir(parents=True)
        (directory / "storage.conf").write_text(
            f'[storage]\ndriver = "overlay"\ngraphroot = "{directory}/images"\nrunroot = "{directory}/run"\n'
            '[storage.options.overlay]\nskip_mount_home = "true"\n')
        # The real host's resolver and proxy are outside the lab. runc supports both versions of control groups.
        (directory / "containers.conf").write_text(
            '[containers]\ndns_servers = ["127.0.0.1"]\nhttp_proxy = false\nlog_driver = "k8s-file"\n'
            'default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]\n'
            f'[engine]\nruntime = "runc"\ncgroup_manager = "cgroupfs"\nevents_logger = "none"\ntmp_dir = "{directory}/tmp"\n'
            f'lock_type = "file"\n[network]\nnetwork_config_dir = "{directory}/networks"\n')
        compose = yaml.safe_load(compose_file.read_text().replace("- /etc/afloat:", f"- {directory}/etc:"))
        # A test host may be unable to raise its hard limits.
        del compose["services"]["afloat"]["ulimits"]
        (directory / "compose.yaml").write_text(yaml.safe_dump(compose))
        socket = directory / "socket"
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(directory), "DOCKER_HOST": f"unix://{socket}",
                            "CONTAINERS_CONF": f"{directory}/containers.conf", "CONTAINERS_STORAGE_CONF": f"{directory}/storage.conf"}
        # `ip netns exec` would hide the control groups.
        self.within = ["nsenter", f"--net=/run/netns/{host.namespace}", "unshare", "--uts", "sh", "-ec", 'hostname "$0"; exec "$@"',
                       host.name]
        service = [*self.within, "podman", "system", "service", "--time=0", f"unix://{socket}"]
        host.processes.append(subprocess.Popen(service, env=self.environment, stdin=subprocess.DEVNULL))
        wait_until(socket.exists, 60, "Podman's socket")

    def run(self, *command: str, check: bool = True) -> str:
        done = subprocess.run([*self.within, *command], cwd=self.directory, env=self.environment, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=180)
        assert done.returncode == 0 or not check, done.stdout + done.stderr
        return done.stdout

    def compose(self, *words: str, check: bool = True) -> str:
        return self.run(compose_program(), *words, check=check)

    def inside(self, *command: str, check: bool = True) -> str:
        return self.compose("exec", "-T", "afloat", *command, check=check)

    def is_healthy(self) -> bool:
        return self.inside("afloat", "status", check=False).startswith("OK")

    def close(self) -> None:
        print(self.compose("logs", "--tail=30", check=False))
        self.run("podman", "rm", "--all", "--force")


def await_service(engines: list[Engine]) -> Engine:
    """Returns the VIP's holder."""
    client = engines[0].host.lan.client
    wait_until(lambda: sum(engine.host.has(VIP) for engine in engines) == 1, 60, "one holder", every=0.2)
    wait_until(lambda: client.run("curl", "-sfm1", f"http://{VIP}/", check=False).returncode == 0, 30, "a response", every=0.2)
    return next(engine for engine in engines if engine.host.has(VIP))


def await_health(engines: list[Engine]) -> None:
    for engine in engines:
        wait_until(engine.is_healthy, 60, f"a healthy {engine.host.name}", every=1)


def form_cluster(engines: list[Engine], image: Path) -> None:
    first = engines[0]
    for engine in engines:
        Backend(engine.host).start()
        # The archive is in both formats.
        engine.run("podman", *(["pull", f"docker-archive:{image}"] if engine is first else ["load", "-i", str(image)]))
        line = f"afloat init --vip {VIP} --app 8080" if engine is first else first.inside("afloat", "invite", "--member")
        print(engine.compose("run", "--rm", "-T", *line.split()))
        engine.compose("up", "-d")
        await_health([engine])
    assert len(json.loads(first.inside("afloat", "members", "--json"))) == 3


def test_three_containers_form_a_cluster_and_fail_over(stage: Any, built: Callable[..., Path]) -> None:
    lan, files = stage.lan(nodes=3), built("container")
    with contextlib.ExitStack() as stack:
        engines = [stack.enter_context(contextlib.closing(Engine(host, files / "compose.yaml"))) for host in lan.nodes]
        form_cluster(engines, next(files.glob("*.oci.tar")))
        holder = await_service(engines)
        assert "afloat" in holder.host.run("tc", "filter", "show", "dev", "eth0", "ingress").stdout
        print(holder.inside("afloat", "doctor", check=False))

        holder.compose("down")
        assert await_service(engines) is not holder
        assert holder.host.run("tc", "filter", "show", "dev", "eth0", "ingress").stdout == ""
        holder.compose("up", "-d")
        await_health(engines)

        holder = await_service(engines)
        holder.compose("stop", "--timeout=0")
        await_service([engine for engine in engines if engine is not holder])
        holder.compose("start")
        await_health(engines)

        file = holder.directory / "etc/afloat.yaml"
        settings = yaml.safe_load(file.read_text())
        settings["vips"]["web"]["serve"] = "all"
        file.write_text(yaml.safe_dump(settings, sort_keys=False))
        holder.inside("afloat", "apply")
        await_health(engines)
        for _ in range(20):
            lan.client.run("curl", "-sfm5", f"http://{VIP}/")


def test_a_container_fences_a_program_of_the_host_also_after_its_agent_has_hung(stage: Any, built: Callable[..., Path]) -> None:
    lan, files = stage.lan(nodes=3), built("container")
    with contextlib.ExitStack() as stack:
        engines = [stack.enter_context(contextlib.closing(Engine(host, files / "compose.yaml"))) for host in lan.nodes]
        form_cluster(engines, next(files.glob("*.oci.tar")))
        for engine in engines:
            engine.host.start(sys.executable, "-m", "http.server", "-d", "/var/empty", "5672", log="service.log")
        with (engines[0].directory / "etc/afloat.yaml").open("a") as file:
            file.write("services: {job: {run: {check: /bin/true, promote: /bin/true, demote: /bin/true}, ports: [5672], lease: 1s}}\n")
        engines[0].inside("afloat", "apply")

        def serving() -> list[Engine]:
            return [one for one in engines if not lan.client.run("curl", "-sm1", f"{one.host.address}:5672", check=False).returncode]

        wait_until(lambda: len(serving()) == 1, 60, "one open port", every=1)
        (leader,) = serving()
        name = leader.compose("ps", "-q").strip()
        assert leader.inside("ls", "/var/log/afloat/.rotation")
        agent = leader.run("podman", "top", name, "hpid", "args")
        os.kill(next(int(line.split()[0]) for line in agent.splitlines() if "afloat agent" in line), signal.SIGSTOP)
        wait_until(lambda: serving() not in ([], [leader]), 30, "another leader", every=1)

        def has_restarted() -> bool:
            with invariant():
                assert leader not in serving()
            return "has hung" in leader.run("podman", "logs", name) and leader.is_healthy()

        wait_until(has_restarted, 120, "the restart", every=0.1)

        # With a cgroup namespace of its own, the agent knows that its gate misses the host's program.
        leader.compose("down")
        leader.run("podman", "run", "-d", "--name=private", "--cgroupns=private", "--network=host", "--uts=host", "--privileged",
                   f"--volume={leader.directory}/etc:/etc/afloat", "localhost/afloat:latest")
        wait_until(lambda: "cgroup namespace" in leader.run("podman", "exec", "private", "afloat", "status", check=False), 60,
                   "the warning", every=1)
