"""A script that asks for JSON gets JSON, also when the command fails."""

import json

import pytest


@pytest.mark.parametrize("command, status", [
    ("drain n1", 5), ("undrain n1", 1), ("members", 1), ("reload", 1), ("config list", 1), ("explain node n1", 1), ("move web", 2),
    ("drain --deadline soon", 2), ("stauts", 2)])
def test_an_error_is_an_object(afloat, tmp_path, command, status):
    done = afloat(*command.split(), "--json", "--socket", str(tmp_path / "absent"))
    assert done.returncode == status and json.loads(done.stdout)["error"] and done.stderr


def test_the_version_has_the_usual_flag(afloat):
    assert afloat("--version").stdout == afloat("version").stdout
