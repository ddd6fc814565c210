"""Signed apt repositories as `make release` writes them, with throw-away keys."""

import os
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from unittest import mock

from support import ROOT

KEY, OTHER_KEY = "release@example.org", "other@example.org"


def run(*command: str | Path, **options: Any) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, capture_output=True, text=True, timeout=120, **options)


def gpg(*arguments: str | Path, passphrase: str = "") -> str:
    return run("gpg", "--batch", "--pinentry-mode=loopback", f"--passphrase={passphrase}", *arguments, check=True).stdout


@contextmanager
def throw_away_keys() -> Iterator[None]:
    """A keyring with KEY and OTHER_KEY. The directory's path is short, because the agent's socket may lie in it."""
    with tempfile.TemporaryDirectory(prefix="afloat-keys-") as home, mock.patch.dict(os.environ, GNUPGHOME=home):
        Path(home, "gpg-agent.conf").write_text("s2k-count 65536\n")
        Path(home, "gpg.conf").write_text("pinentry-mode error\n")
        try:
            for name in (KEY, OTHER_KEY):
                gpg("--quick-generate-key", name, "ed25519", "sign", "never")
            yield
        finally:
            run("gpgconf", "--kill", "all")


def release(directory: Path, *sources: Path, key: str = KEY, check: bool = True) -> str:
    """Returns the script's errors. Without `check`, the script must refuse the release."""
    done = run(ROOT / "packaging/release", key, directory, *sources, umask=0o077)
    assert (done.returncode == 0) == check, done.stdout + done.stderr
    return done.stderr


def small_package(directory: Path, version: str, text: str = "first", architecture: str = "amd64") -> Path:
    """A directory with an empty package, for the tests that run no agent."""
    tree = directory / "tree"
    (tree / "DEBIAN").mkdir(parents=True)
    (tree / "DEBIAN/control").write_text(
        f"Package: afloat\nVersion: {version}\nArchitecture: {architecture}\nMaintainer: <{KEY}>\nDescription: {text}\n")
    run("dpkg-deb", "--build", tree, directory, check=True)
    return directory
