"""Runs tests of other areas with the tarball's programs, on libraries that are as old as those of RHEL 9 and Ubuntu 22.04.

glibc, libstdc++, OpenSSL and libcurl come from conda-forge, by micromamba. The other libraries come from Debian 11.
"""

import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from lab import machines
from support import ROOT

SYSROOT = "sysroot_linux-" + platform.machine().removeprefix("x86_")
# This libcurl needs another OpenSSL, and so an environment of its own.
CONDA = {"base": (f"{SYSROOT}=2.34", "libstdcxx-ng=11.2", "openssl=3.0.0"), "curl": ("libcurl=7.76",)}
DEBIAN = "libaprutil1,libbrotli1,libcap2,libcrypt1,libelf1,libgcc-s1,libldns3,libnl-route-3-200,libpcre2-8-0,libzstd1"
# Each library has a test that calls it. The tests with moto are missing, because this libcurl signs only for default ports.
TESTS = (
    "election/gate/test_gate.py::test_a_node_whose_every_process_is_struck_falls_silent_by_itself",
    "election/gate/test_ports.py::test_clients_reach_the_leader_only_and_members_every_node",
    "proxy/http2/test_negotiation.py::test_alpn_chooses_the_protocol",
    "proxy/web/test_auth.py::test_every_hash_of_htpasswd_admits_its_password_alone",
    "proxy/web/test_auth.py::test_an_escape_does_not_make_a_pattern_match",
    "proxy/web/test_compression.py::test_curl_decodes_every_framing",
    "features/alerts/test_alerts_lone.py::test_a_test_alert_goes_every_way_and_each_failure_has_its_cause",
    "features/cloud/test_providers.py::test_routes_of_both_families_are_created_in_every_table",
    "features/acme/test_acme_dns.py::test_bind_proves_a_wildcard_and_its_domain_beside_a_bought_certificate",
)


def download(directory: Path) -> None:
    assert shutil.which("micromamba"), "install micromamba, which fetches glibc 2.34"
    for name, packages in CONDA.items():
        subprocess.run(["micromamba", "create", "-qy", "-p", directory / name, "-c", "conda-forge", *packages], check=True)
    # libcurl has the path of its authorities built in, and the lab renames this directory.
    library = (directory / "curl/lib/libcurl.so.4").resolve()
    built_in = bytes(directory / "curl/ssl/cacert.pem")
    library.write_bytes(library.read_bytes().replace(built_in, b"/etc/ssl/certs/ca-certificates.crt".ljust(len(built_in), b"\0")))
    # Debian 11 has the older one.
    for file in directory.glob("base/lib/libgcc_s.*"):
        file.unlink()
    subprocess.run(["mmdebstrap", "--quiet", "--variant=extract", f"--include={DEBIAN}", "bullseye", directory / "debian",
                    machines._archive()], check=True)


def bind_to_old_libraries(tree: Path) -> None:
    """Moves the programs to the top of the unpacked tarball, and changes their loader and their search path."""
    old = machines._layer("libraries", [repr(CONDA), DEBIAN], download)
    (glibc,) = old.glob("base/*/sysroot/lib64")
    (loader,) = glibc.glob("ld-linux-*")
    search = [tree / "lib/afloat", glibc, old / "base/lib", *old.glob("debian/**/lib/*-linux-gnu"), old / "curl/lib"]
    for source in [tree / "bin/afloat", *tree.glob("libexec/afloat/*")]:
        program = source.rename(tree / source.name)
        subprocess.run(["patchelf", "--set-interpreter", loader, program], check=True)
        subprocess.run(["patchelf", "--force-rpath", "--set-rpath", ":".join(map(str, search)), program], check=True)
        # These variables make the loader resolve every symbol, and list the libraries instead of running the program.
        trace = dict.fromkeys(("LD_TRACE_LOADED_OBJECTS", "LD_BIND_NOW", "LD_WARN"), "1")
        done = subprocess.run([program], env=trace, capture_output=True, text=True, check=True)
        assert done.stderr == "" and str(glibc / "libc.so.6") in done.stdout, done.stderr
        assert all(path.startswith((str(old), str(tree))) for path in re.findall(r"=> (\S+)", done.stdout)), done.stdout


def test_the_programs_work_on_glibc_2_34(built: Callable[..., Path]) -> None:
    with tempfile.TemporaryDirectory(prefix="afloat-old-") as tree:
        subprocess.run(["tar", "-C", tree, "--strip-components=1", "-xf", *built("portable").glob("*.tar.xz")], check=True)
        os.chmod(tree, 0o755)
        bind_to_old_libraries(Path(tree))
        command = [sys.executable, "-m", "pytest", "-q", "--tb=short", *TESTS]
        subprocess.run(command, cwd=ROOT / "integration", env={**os.environ, "AFLOAT_BIN": tree}, check=True)
