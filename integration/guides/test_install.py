"""Fresh machines get Afloat from a signed repository or as a file. apt and the page's checks refuse a site that was tampered with."""

import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from guides.clients import wait_for_servers
from guides.fresh import Fresh, agent_of, hand_over, installed, version_of
from guides.guide import FILE, configure, shell
from guides.page import PageError
from guides.world import PACKAGES, copy, settle
from lab import invariant
from lab.package import build_package
from support.repository import KEY, OTHER_KEY, gpg, release, run, small_package, throw_away_keys

PAGE = "guides/install.md"
NOT_RUN = {
    "afloat init": "the sentences introduce the whole command",
    "dnf install": "lab machines run Debian; release/portable/prove_formats.py installs the RPM with rpm",
    "dnf remove": "lab machines run Debian; release/portable/prove_formats.py removes the RPM with rpm",
    "docker load": "the lab has no Docker; release/portable/prove_image.py loads the image with Podman",
    "docker compose run": "the lab has no Docker; release/portable/prove_image.py runs Compose with Podman",
    "docker compose up": "the lab has no Docker; release/portable/prove_image.py runs Compose with Podman",
    "docker compose exec": "the lab has no Docker; release/portable/prove_image.py runs Compose with Podman",
}
YES = "y\n"
INSTALLATION_SECONDS = 60


@pytest.fixture(scope="module", autouse=True)
def keyring():
    with throw_away_keys():
        yield


def boot(world, count=1, packages=PACKAGES):
    """The repository's directory, followed by the machines."""
    world.lan = world.stage.lan(nodes=count)
    fresh = Fresh(world, packages)
    return fresh.published / "afloat", *fresh.boot({host.name: host for host in world.lan.nodes})


def on_each(machines, step):
    with ThreadPoolExecutor() as pool:
        list(pool.map(step, machines))


def replace(path, old, new):
    assert old in path.read_bytes()
    path.write_bytes(path.read_bytes().replace(old, new))


@pytest.mark.slow
def test_apt_installs_upgrades_and_goes_back(world, guide):
    later = build_package("99.0")
    first, second = version_of(world.package), version_of(later)
    site, n1 = boot(world)
    release(site, world.package.parent)
    guide.follow("Install from an apt repository", on=n1)
    assert installed(n1) == first
    # The machine is minimal, so the lab's gpg reads its file.
    _, option, key = guide.phrase("gpg --show-keys").split()
    assert gpg("--list-keys", KEY).splitlines()[1] in gpg(option, n1.path(key))
    guide.run("afloat init --vip 192.0.2.100 --app 8080", n1)
    wait_for_servers(world.client, {"n1"})
    guide.run("afloat apply", n1, adding="--watch 0")

    before = agent_of(n1)
    release(site, later.parent)
    guide.follow("Upgrade from the repository", on=n1)
    assert installed(n1) == second != first and agent_of(n1) != before
    wait_for_servers(world.client, {"n1"})

    assert {first, second} <= set(guide.run("apt list", n1).split())
    guide.instead = {"VERSION": first}
    guide.run("apt install afloat=", n1, stdin=YES)
    assert installed(n1) == first
    wait_for_servers(world.client, {"n1"})
    assert f"Inst afloat [{first}] ({second} " in guide.run("apt upgrade", n1, adding="--simulate")


@pytest.mark.slow
def test_three_machines_serve_within_a_minute_and_one_is_purged(world, guide):
    _, n1, n2, n3 = boot(world, 3)
    members, key = (n1, n2, n3), "/etc/afloat/cluster.key"
    for member in members:
        hand_over(world.package, member)
    began = time.monotonic()
    on_each(members, lambda member: guide.run("apt install ./afloat_*.deb", member))
    shell(n1, f"cp {guide.phrase('afloat.yaml.example')} {guide.phrase('/etc/afloat/afloat.yaml')}")
    # This profile tolerates the stalls of a busy test machine.
    configure(n1, "cluster", "profile: vm")
    guide.run("afloat keygen", n1)
    for path in (FILE, key):
        copy(path, n1, n2, n3)
    # The doctor may warn of the test machine's stalls and limits.
    on_each(members, lambda member: guide.run("afloat doctor", member, status=(0, 1)))
    on_each(members, lambda member: guide.run("systemctl enable", member))
    wait_for_servers(world.client, {"n1", "n2", "n3"})
    assert time.monotonic() - began < INSTALLATION_SECONDS
    for member in members:
        settle(member)
        guide.run("afloat status", member)

    kept = [n1.path(path) for path in (FILE, key, "/var/lib/afloat", "/var/log/afloat")]
    guide.run("apt remove", n1, stdin=YES)
    assert n1.host.addresses() == [n1.host.address] and all(path.exists() for path in kept)
    guide.run("apt purge", n1, stdin=YES)
    assert not any(path.exists() for path in kept)
    wait_for_servers(world.client, {"n1", "n2", "n3"})


def test_apt_refuses_a_tampered_repository(world, guide, tmp_path):
    site, n1 = boot(world, packages=())
    source = small_package(tmp_path / "source", "1.0", architecture=n1.run("dpkg", "--print-architecture").stdout.strip())
    sound, forged, suite = tmp_path / "sound", tmp_path / "forged", site / "dists/debian"
    release(sound, source)
    release(forged, source, key=OTHER_KEY)
    shutil.copytree(sound, site)
    guide.follow("Install from an apt repository", on=n1)
    n1.run("dpkg", "--purge", "afloat")

    def change_the_package():
        (file,) = site.glob("pool/*/debian/*.deb")
        # The package keeps its size and stays installable: only the mode of a member of its archive changes.
        replace(file, b"100644  4 ", b"100600  4 ")

    def change_the_index():
        for file in [*suite.glob("main/*/Packages"), *suite.glob("main/*/by-hash/*/*")]:
            replace(file, b"first", b"false")

    tamperings = [
        (change_the_package, "Hash Sum mismatch"),
        (change_the_index, "Hash Sum mismatch"),
        (lambda: replace(suite / "InRelease", b"Label: Afloat", b"Label: Adrift"), "is not signed"),
        (lambda: shutil.copytree(forged, site, dirs_exist_ok=True), "is not signed"),
        ((suite / "InRelease").unlink, "does not have a Release file"),
    ]
    for tamper, complaint in tamperings:
        tamper()
        shell(n1, "apt-get clean; rm -r /var/lib/apt/lists")
        said = guide.run("apt update", n1, status=(0, 100)) + guide.run("apt install afloat", n1, status=(0, 100), stdin=YES)
        with invariant():
            assert installed(n1) == "", said
        assert complaint in said
        shutil.copytree(sound, site, dirs_exist_ok=True)

    guide.follow("Install from an apt repository", on=n1)
    assert installed(n1) == "1.0"


def test_a_download_is_verified_and_a_change_is_noticed(world, guide, tmp_path):
    site, n1 = boot(world, packages=())
    portable, tarball = small_package(tmp_path / "portable", "0.3.0"), "afloat-0.3.0-linux-x86_64.tar.xz"
    (portable / tarball).write_text("first")
    release(site, small_package(tmp_path / "debian", "0.3.0"), portable)
    assert f"{tarball}: OK" in guide.follow("Download single files", on=n1)
    published = site / "pool/0.3.0/portable"
    replace(published / tarball, b"first", b"false")
    with pytest.raises(PageError, match="did NOT match"):
        guide.follow("Download single files", on=n1)
    (published / "SHA256SUMS").write_text(run("sha256sum", tarball, cwd=published).stdout)
    with pytest.raises(PageError, match="BAD signature"):
        guide.follow("Download single files", on=n1)
