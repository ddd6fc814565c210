"""The package's contents: Debian's checker, its size, and help in every form for every command."""

import json
import re
import subprocess

import pytest

from lab import executables
from support import ROOT


def run(*command, **options):
    return subprocess.run(command, capture_output=True, text=True, check=True, **options).stdout


@pytest.mark.slow
def test_lintian_finds_no_error_and_the_package_is_small(package):
    run("lintian", "--allow-root", "--fail-on", "error", package)
    assert int(run("dpkg-deb", "--field", package, "Installed-Size")) * 1024 <= 100e6


@pytest.mark.slow
def test_it_ships_the_schema_for_editors(package, tmp_path):
    run("dpkg-deb", "--extract", package, tmp_path)
    assert (tmp_path / "usr/share/afloat/afloat.schema.json").read_text() == (ROOT / "packaging/afloat.schema.json").read_text()


@pytest.mark.slow
def test_its_notices_name_every_resolved_package_with_its_version(package, tmp_path):
    run("dpkg-deb", "--extract", package, tmp_path)
    (notices,) = (tmp_path / "usr/share/doc/afloat").glob("NOTICES*")
    named = re.findall(r"^=== (\S+) (\S+) ===$", run("zcat", "--force", notices), re.MULTILINE)
    pins = json.loads((ROOT / "Package.resolved").read_text())["pins"]
    assert pins and {name.lower(): version for name, version in named} == {pin["identity"]: pin["state"]["version"] for pin in pins}


@pytest.mark.slow
def test_every_command_has_a_manual_page_and_completions(package, tmp_path):
    run("dpkg-deb", "--extract", package, tmp_path)
    help_ = json.loads(run(f"{executables()}/afloat", "--experimental-dump-help"))["command"]
    commands = {one["commandName"] for one in help_["subcommands"] if one["shouldDisplay"]} - {"help"}
    pages = {path.name for path in (tmp_path / "usr/share/man/man1").iterdir()}
    assert pages == {"afloat.1.gz"} | {f"afloat-{name}.1.gz" for name in commands}
    completions = tmp_path / "usr/share/bash-completion/completions/afloat"
    script = f"source {completions}; COMP_WORDS=(afloat dr); COMP_CWORD=1; COMP_LINE='afloat dr'; COMP_POINT=9; " \
        "_afloat afloat dr afloat; echo ${COMPREPLY[*]}"
    assert run("bash", "-c", script).split() == ["drain", "drill"]
    for name in ("usr/share/zsh/vendor-completions/_afloat", "usr/share/fish/vendor_completions.d/afloat.fish"):
        assert "undrain" in (tmp_path / name).read_text()
