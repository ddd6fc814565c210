"""Debian machines with a real systemd on hosts of the lab: for packages, units, reboots and power cuts.

A machine is a container of systemd-nspawn in its host's network namespace, and boots in about a second. Its disk is an
overlay over a root file system that all machines share, and lasts from one boot to the next. eBPF works inside. Disk and
processes belong to the lab, which removes both; so does `sweep()` after a test that was killed.

The shared root file system is made once (about half a minute) and kept in `CACHE`, outside any checkout. A new Debian release or
another list of packages makes a new one. `rm -r` of the folder is safe while no machine runs.
"""

import contextlib
import fcntl
import hashlib
import os
import re
import shutil
import signal
import subprocess
import time
import uuid
from collections.abc import Callable, Collection, Sequence
from pathlib import Path

from . import groups
from .crashes import assert_no_crash
from .lan import Host
from .package import KEPT_SECONDS, dependencies
from .volumes import Volume

CACHE = Path(os.environ.get("AFLOAT_LAB_CACHE", "/var/cache/afloat-lab"))
# Packages of every machine, beside the smallest Debian.
BASE = ("systemd", "systemd-sysv", "dbus", "iproute2", "curl", "procps", "logrotate")
# Stands for the steps below: a change of them is a change of this number.
RECIPE = 1
ENVIRONMENT = {
    "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive",
}
BOOT_TIMEOUT = 60.0


def release() -> str:
    """The code name of the machines' Debian release: `AFLOAT_LAB_RELEASE`, or else the host's."""
    if chosen := os.environ.get("AFLOAT_LAB_RELEASE"):
        return chosen
    found = re.search(r"^VERSION_CODENAME=(\w+)", Path("/etc/os-release").read_text(), re.MULTILINE)
    if not found:
        raise RuntimeError("/etc/os-release names no Debian release for the machines: set AFLOAT_LAB_RELEASE")
    return found.group(1)


def _archive() -> str:
    """The Debian archive that this host installs from."""
    files = [Path("/etc/apt/sources.list"), *sorted(Path("/etc/apt/sources.list.d").glob("*"))]
    for file in files:
        if file.suffix in (".list", ".sources") and file.exists():
            found = re.search(r"^(?:URIs:|deb(?:\s+\[[^]]*\])?)\s+(\S+)", file.read_text(), re.MULTILINE)
            if found:
                return found.group(1)
    raise RuntimeError("no file below /etc/apt names a Debian archive to install machines from")


def _run(*command: str) -> None:
    done = subprocess.run(command, capture_output=True, text=True, env={**os.environ, **ENVIRONMENT})
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(command)} gave {done.returncode}: {(done.stdout + done.stderr)[-2000:]}")


def _layer(kind: str, recipe: Sequence[str], fill: Callable[[Path], None]) -> Path:
    """The folder below CACHE that `fill` makes of this recipe. It has its name only once it is complete; whoever else wants
    it waits."""
    digest = hashlib.sha256(repr((RECIPE, release(), recipe)).encode()).hexdigest()
    folder = CACHE / f"{kind}-{digest[:12]}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(f"{folder}.lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            for broken_off in CACHE.glob(f"{folder.name}.new-*"):
                shutil.rmtree(broken_off, ignore_errors=True)
            new = CACHE / f"{folder.name}.new-{os.getpid()}"
            new.mkdir()
            fill(new)
            new.rename(folder)
    return folder


def _overlay(below: Sequence[Path], disk: Path, script: str) -> list[str]:
    """A command that runs a shell script with $root, an overlay on `below` (topmost first) that keeps changes in `disk`.
    The mount is the command's own and ends with it."""
    for part in ("changes", "work", "root"):
        (disk / part).mkdir(parents=True, exist_ok=True)
    options = f"lowerdir={':'.join(map(str, below))},upperdir={disk}/changes,workdir={disk}/work"
    mount = f"root={disk}/root; mount -t overlay overlay -o {options} $root"
    return ["unshare", "--mount", "sh", "-ec", f"{mount}; {script}", "sh"]


# Without /dev/shm, PostgreSQL's package would configure another kind of shared memory than on a real machine.
INSTALL = """
mount -t proc proc $root/proc
mount -t tmpfs -o mode=1777 tmpfs $root/dev/shm
printf '#!/bin/sh\\nexit 101\\n' > $root/usr/sbin/policy-rc.d
chmod 755 $root/usr/sbin/policy-rc.d
chroot $root apt-get update -q
chroot $root apt-get install -y -q --no-install-recommends -o Dpkg::Options::=--force-unsafe-io "$@"
chroot $root apt-get clean
rm -r $root/usr/sbin/policy-rc.d $root/var/lib/apt/lists
"""


INSTALL_AFLOAT = """
mount -t proc proc $root/proc
cp "$1" $root/root/afloat.deb
chroot $root dpkg --force-unsafe-io --install /root/afloat.deb
"""


def _install_base(folder: Path) -> None:
    # Its mounts below the folder end with it, also when it is killed.
    _run("unshare", "--mount", "mmdebstrap", "--mode=root", "--variant=minbase", "--dpkgopt=force-unsafe-io",
         f"--include={','.join(BASE)}", release(), str(folder), _archive())
    (folder / "etc/hostname").unlink(missing_ok=True)
    (folder / "var/log/journal").mkdir(exist_ok=True)  # logs outlast a reboot


def root_layers(packages: Collection[str] = ()) -> list[Path]:
    """The shared root file system with these Debian packages, as layers with the topmost first. Made where missing."""
    base = _layer("debian", BASE, _install_base)
    if not packages:
        return [base]
    wanted = sorted(packages)
    added = _layer("packages", [INSTALL, *BASE, *wanted], lambda folder: _run(*_overlay([base], folder, INSTALL), *wanted))
    return [added / "changes", base]


def layers_with_afloat(package: Path, packages: Sequence[str] = ()) -> list[Path]:
    """`root_layers` with this package of Afloat installed, and its file in /root/afloat.deb."""
    below = root_layers({*dependencies(package), *packages})

    def fill(layer: Path) -> None:
        # Every build of the programs makes new layers.
        for used in CACHE.glob("afloat-*/used"):
            with contextlib.suppress(FileNotFoundError):
                if time.time() - used.stat().st_mtime > KEPT_SECONDS:
                    shutil.rmtree(used.parent.rename(layer / "outdated"))
        _run(*_overlay(below, layer, INSTALL_AFLOAT), str(package.resolve()))

    layer = _layer("afloat", [hashlib.sha256(package.read_bytes()).hexdigest(), *map(str, below)], fill)
    (layer / "used").touch()
    return [layer / "changes", *below]


def _init_below(pid: int) -> int:
    """The child of this process that is process 1 of a container, or 0."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            ids = re.search(r"^NSpid:\t(.*)$", Path(f"/proc/{child}/status").read_text(), re.MULTILINE)
            if ids and ids.group(1).split()[1:] == ["1"]:
                return int(child)
    return 0


class Machine:
    """A Debian machine on a host of the lab. `packages` are installed on it from the start, and so is the package file `afloat`.
    `volumes` are further disks.

    `shared` maps directories of the machine to directories of the lab, which are mounted from the next boot on, like a file server's.
    """

    def __init__(self, host: Host, packages: Sequence[str] = (), volumes: Sequence[Volume] = (), afloat: Path | None = None) -> None:
        self.host = host
        self.volumes = volumes
        self.shared: dict[str, Path] = {}
        self.name: str = host.name
        self._id: str = host.namespace
        self._layers = layers_with_afloat(afloat, packages) if afloat else root_layers(packages)
        self._disk = Path(host.directory) / "disk"
        self._process: subprocess.Popen[bytes] | None = None
        self._init = 0
        settings = self._disk / "changes/etc"
        settings.mkdir(parents=True)
        (settings / "hostname").write_text(f"{self.name}\n")
        # The real host's resolver is outside the lab.
        (settings / "resolv.conf").write_text("nameserver 127.0.0.1\n")
        (settings / "machine-id").write_text(f"{uuid.uuid4().hex}\n")

    def __repr__(self) -> str:
        return f"<machine {self.name}>"

    def boot(self, network: bool = True) -> "Machine":
        """Switches it on, and returns once systemd has started everything. Its interfaces have their addresses by then; without
        `network` they wait for `host.bring_up_network()`."""
        self.host.lose_network()
        if network:
            self.host.bring_up_network()
        script = "".join(f"echo $$ > {file}; " for file in groups.make(self._id))
        script += "".join(volume.mounting() for volume in self.volumes) + 'exec "$@" -D $root'
        nspawn = ["systemd-nspawn", "--quiet", "--boot", "--register=no", "--keep-unit", f"--machine={self._id}",
                  f"--hostname={self.name}", f"--network-namespace-path=/run/netns/{self._id}",
                  "--capability=all", "--system-call-filter=bpf", "--resolv-conf=off",
                  *(f"--bind={outside}:{inside}" for inside, outside in self.shared.items())]
        with open(self._disk / "console", "ab") as console:
            self._process = subprocess.Popen(
                [*_overlay(self._layers, self._disk, script), *nspawn], stdin=subprocess.DEVNULL, stdout=console, stderr=console,
                start_new_session=True)
        self.host.processes.append(self._process)
        deadline = time.monotonic() + BOOT_TIMEOUT
        # The command fails at once until systemd listens.
        ask = ("timeout", "5", "systemctl", "is-system-running", "--wait")
        while time.monotonic() < deadline and self._process.poll() is None:
            self._init = _init_below(self._process.pid)
            if self._init and self.run(*ask, check=False).stdout.strip() in ("running", "degraded"):
                return self
            time.sleep(0.05)
        raise RuntimeError(f"{self.name} did not boot:\n{self.console()[-2000:]}")

    def console(self) -> str:
        """All that it has written to its console, over every boot."""
        return (self._disk / "console").read_text(errors="replace")

    def run(self, *command: str, check: bool = True, timeout: float = 60, stdin: str = "") -> subprocess.CompletedProcess[str]:
        """Runs a command on the machine as root; returns the finished process."""
        done = subprocess.run(
            ["nsenter", "--target", str(self._init), "--all", *command], env=ENVIRONMENT, timeout=timeout, capture_output=True,
            text=True, input=stdin)
        assert_no_crash(done)
        if check and done.returncode != 0:
            raise RuntimeError(f"{self.name}: {' '.join(command)} gave {done.returncode}: {done.stdout}{done.stderr}")
        return done

    def processes(self, name: str) -> list[int]:
        """Process ids, as the lab sees them, of what runs there under this name (of 15 characters at most)."""
        found = []
        for pid in subprocess.run(["ip", "netns", "pids", self._id], capture_output=True, text=True, check=True).stdout.split():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if Path(f"/proc/{pid}/comm").read_text().strip() == name:
                    found.append(int(pid))
        return found

    def path(self, inside: str) -> Path:
        """Where a file of the running machine is found from here."""
        return Path(f"/proc/{self._init}/root") / inside.lstrip("/")

    def running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def wait_until_off(self, timeout: float = 90) -> None:
        """Until it has shut down, by itself or by an order."""
        if self._process:
            self._process.wait(timeout)
        self.host.lose_network()

    def power_off(self) -> None:
        """An orderly shutdown."""
        self.run("systemctl", "poweroff", check=False)
        self.wait_until_off()

    def reboot(self) -> None:
        """An orderly shutdown and a boot."""
        self.run("systemctl", "reboot", check=False)
        self.wait_until_off()
        self.boot()

    def cut_power(self) -> None:
        """Every process is gone at once. Volumes lose what was not synced; the machine's own disk keeps everything written."""
        if self._process and self.running():
            mounted = [os.open(self.path(volume.inside), os.O_RDONLY) for volume in self.volumes]
            os.kill(self._init, signal.SIGKILL)
            for folder in mounted:
                Volume.lose_unsynced(folder)
                os.close(folder)
            self._process.wait(20)
        self.host.lose_network()

    def freeze(self) -> None:
        """No process of it runs, until `thaw()`. Its kernel, which is the lab's, still answers the network."""
        groups.freeze(self._id, True)

    def thaw(self) -> None:
        groups.freeze(self._id, False)
