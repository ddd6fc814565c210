"""The release programs need no library and no symbol version that RHEL 9 or Ubuntu 22.04 lacks."""

import platform
import subprocess
from pathlib import Path

import pytest

from lab import executables
from support import ROOT

pytestmark = pytest.mark.skipif(platform.libc_ver()[1] != "2.36", reason="portable packages are built on Debian 12")


def check(*programs):
    return subprocess.run([ROOT / "packaging/portable/libraries.py", "private", *programs], capture_output=True, text=True)


@pytest.mark.optimized
def test_the_programs_and_their_private_libraries_fit_glibc_2_34():
    done = check(*(Path(executables(), name) for name in ("afloat", "afloat-elector", "afloat-balancer")))
    assert done.returncode == 0, done.stderr
    assert [Path(line).name for line in done.stdout.split()] == ["libbpf.so.1", "libisal.so.2", "libnghttp2.so.14"]


@pytest.mark.parametrize("function,library,error", [
    ("arc4random", "c", "needs GLIBC_2.36 of libc.so.6"), ("BrotliDecoderVersion", "brotlidec", "links libbrotlidec.so.1")])
def test_a_later_symbol_or_an_unknown_library_is_refused(tmp_path, function, library, error):
    source = f"unsigned {function}(void); int main(void) {{ return {function}(); }}"
    subprocess.run(["gcc", "-xc", "-", f"-l{library}", "-o", tmp_path / "program"], input=source, text=True, check=True)
    done = check(tmp_path / "program")
    assert done.returncode == 1 and error in done.stderr
