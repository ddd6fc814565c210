"""The verifiers of Debian's older kernels accept the gate and steering. Each kernel boots under QEMU, without a network."""

import platform
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from lab import guest
from support.steering.loader import compile_objects, link_loader

pytestmark = pytest.mark.skipif(platform.machine() != "x86_64", reason="it boots kernels for amd64")


def build_root(root: Path) -> Path:
    root.mkdir()
    compile_objects(root)
    init = link_loader(root / "init", Path(__file__).with_name("old_kernel_init.c"))
    for library in re.findall(r"/(\S+) \(", subprocess.check_output(["ldd", init], text=True)):
        (root / library).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(f"/{library}", root / library)
    return root


def check_load(directory: Path, suite: str, version: str) -> None:
    console = guest.boot(suite, build_root(directory / "root"))
    print(console)
    assert f"Linux {version}." in console
    assert re.findall(r"(\w+): Success", console) == ["gate", "ports", "offers", "direct"]


def test_both_objects_load_on_linux_5_10(tmp_path: Path) -> None:
    check_load(tmp_path, "bullseye", "5.10")


def test_both_objects_load_on_linux_6_1(tmp_path: Path) -> None:
    check_load(tmp_path, "bookworm", "6.1")
