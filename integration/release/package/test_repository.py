"""The directory of `make release`: its files, and the releases that are refused. guides/test_install.py installs from it."""

import os
import re
import shutil

import pytest

from support import ROOT
from support.repository import KEY, OTHER_KEY, gpg, release, run, small_package, throw_away_keys


@pytest.fixture(scope="module", autouse=True)
def keyring():
    with throw_away_keys():
        gpg("--quick-generate-key", "certifies@example.org", "ed25519", "cert", "never")
        gpg("--quick-generate-key", "locked@example.org", "ed25519", "sign", "never", passphrase="secret")
        gpg("--faked-system-time=20200101T000000", "--quick-generate-key", "expired@example.org", "ed25519", "sign", "1d")
        gpg("--cert-digest-algo=SHA1", "--faked-system-time=20200101T000000", "--quick-generate-key", "sha1@example.org", "rsa2048",
            "sign", "never")
        yield


def contents(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def offered(directory, suite, architecture="amd64"):
    return re.findall(r"(?m)^Filename: (.*)", (directory / f"dists/{suite}/main/binary-{architecture}/Packages").read_text())


def test_every_format_is_published_readable_and_each_deb_has_its_own_index(tmp_path):
    output = tmp_path / "a directory"
    debian, portable = small_package(tmp_path / "debian", "1.0"), small_package(tmp_path / "portable", "1.0", "portable")
    others = {"afloat-1.0-1.x86_64.rpm", "afloat-1.0-linux-x86_64.tar.xz", "afloat-1.0-amd64.oci.tar", "compose.yaml"}
    for name in others:
        (portable / name).write_text(name)
    (debian / "build.log").touch()
    release(output, debian, portable)
    release(output, small_package(tmp_path / "arm64", "1.0", architecture="arm64"))

    for suite, names in (("debian", {"afloat_1.0_arm64.deb"}), ("portable", others)):
        checked = run("sha256sum", "--check", "SHA256SUMS", cwd=output / "pool/1.0" / suite, check=True).stdout
        assert set(checked.splitlines()) == {f"{name}: OK" for name in {"afloat_1.0_amd64.deb", *names}}
        assert offered(output, suite) == [f"pool/1.0/{suite}/afloat_1.0_amd64.deb"]
    assert offered(output, "debian", "arm64") == ["pool/1.0/debian/afloat_1.0_arm64.deb"]
    assert {path.lstat().st_mode for path in [output, *output.rglob("*")]} == {0o100644, 0o40755}
    assert "secret" not in gpg("--list-packets", output / "afloat.gpg")


def test_a_removed_version_leaves_the_index(tmp_path):
    output = tmp_path / "output"
    assert "has no packages yet" in release(output, check=False)
    for version in ("1.0", "2.0"):
        release(output, small_package(tmp_path / version, version))
    shutil.rmtree(output / "pool/1.0")
    release(output)
    assert offered(output, "debian") == ["pool/2.0/debian/afloat_2.0_amd64.deb"]


def test_a_refused_release_changes_nothing(tmp_path):
    output, first, second = tmp_path / "output", small_package(tmp_path / "first", "1.0"), small_package(tmp_path / "second", "2.0")
    release(output, first)
    release(output, first)
    before = contents(output)
    assert "exists with other content" in release(output, small_package(tmp_path / "rebuilt", "1.0", "other"), check=False)
    assert "its users would refuse another" in release(output, second, key=OTHER_KEY, check=False)
    assert "must have one package" in release(output, second, tmp_path / "missing", check=False)
    assert contents(output) == before


@pytest.mark.parametrize("name,with_checksums", [("afloat_1.0_amd64.deb", False), ("afloat_1.0_amd64.deb", True), ("extra.deb", False)])
def test_a_package_that_changed_in_the_directory_gets_no_new_signature(tmp_path, name, with_checksums):
    output = tmp_path / "output"
    release(output, small_package(tmp_path / "first", "1.0"))
    published = output / "pool/1.0/debian"
    shutil.copy(small_package(tmp_path / "other", "1.0", "other") / "afloat_1.0_amd64.deb", published / name)
    if with_checksums:
        (published / "SHA256SUMS").write_text(run("sha256sum", name, cwd=published).stdout)
    assert "differ from their signed checksums" in release(output, check=False)


def make_release(*arguments):
    """Installs nothing, and fails where the build would begin, because the toolchain is missing."""
    environment = {name: os.environ[name] for name in ("PATH", "GNUPGHOME")} | {"SWIFT": "no-swift", "KEY": KEY}
    done = run("make", "--assume-old=packages-for-release", "release", *arguments, cwd=ROOT, env=environment)
    assert done.returncode != 0
    return done.stderr


@pytest.mark.parametrize("key,complaint", [
    (None, "name the signing key"), ("nobody@example.org", "has no secret key"), ("example.org", "matches several keys"),
    ("expired@example.org", "cannot sign"), ("certifies@example.org", "cannot sign"), ("locked@example.org", "cannot sign")])
def test_make_refuses_an_unusable_key_before_the_build(tmp_path, key, complaint):
    said = make_release(f"OUTPUT={tmp_path}", *([f"KEY={key}"] if key else []))
    assert complaint in said and "no-swift" not in said


def test_a_key_with_sha_1_is_refused_until_the_named_command_has_renewed_it(tmp_path):
    arguments = f"OUTPUT={tmp_path}", "KEY=sha1@example.org"
    said = make_release(*arguments)
    assert "Debian 13's apt refuses" in said and "no-swift" not in said
    gpg(*re.search(r"with gpg (.*) EXPIRY", said)[1].split(), "never")
    assert "no-swift is missing" in make_release(*arguments)


def test_make_goes_on_to_the_build_with_a_usable_key(tmp_path):
    assert "no-swift is missing" in make_release(f"OUTPUT={tmp_path}", f"KEY={KEY}")
