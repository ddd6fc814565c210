"""The README's commands name a missing root or toolchain before they install or build anything."""

import os
import shutil
import subprocess
import tempfile

import pytest

from runner import ROOT

AS_NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]


@pytest.fixture
def make():
    """Runs make in a copy of the few files that a refusal needs, with a `swift` that only prints its version."""
    tree = tempfile.mkdtemp(prefix="afloat-host-")
    os.chmod(tree, 0o755)
    for file in ("Makefile", "Package.swift", "cluster/lab/check-host"):
        os.makedirs(os.path.join(tree, os.path.dirname(file)), exist_ok=True)
        shutil.copy(ROOT / file, os.path.join(tree, file))

    def run(target, version, prefix=()):
        swift = f"{tree}/swift"
        if version:
            with open(swift, "w") as file:
                file.write(f"#!/bin/sh\necho 'Swift version {version} (swift-{version}-RELEASE)'\n")
            os.chmod(swift, 0o755)
        done = subprocess.run([*prefix, "make", target], cwd=tree, env={"PATH": "/usr/bin:/bin", "SWIFT": swift}, capture_output=True,
                              text=True, timeout=30)
        assert done.returncode != 0
        return done.stdout + done.stderr

    yield run
    shutil.rmtree(tree)


@pytest.mark.parametrize("target", ["test", "test-all", "demo"])
@pytest.mark.parametrize("version,expected", [("", "is missing"), ("6.2.4", "has version 6.2.4")])
def test_a_missing_or_old_toolchain_is_named(make, target, version, expected):
    said = make(target, version)
    assert f"{expected}. Install Swift 6.3 or later" in said and "install-dependencies" not in said


@pytest.mark.parametrize("version", ["6.3", "6.3.1", "6.10"])
def test_a_newer_toolchain_leads_on_to_the_packages(make, version):
    assert "install-dependencies" in make("test", version)


def test_the_tests_refuse_a_user_other_than_root(make):
    said = make("test", "6.3", AS_NOBODY)
    assert "run it as root" in said and "install-dependencies" not in said


def test_the_demo_tells_a_user_other_than_root(make):
    assert "root" in make("demo", "6.3", AS_NOBODY).splitlines()[0]
