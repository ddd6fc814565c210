"""`afloat import` as an operator meets it: files, scripts and exit statuses. integration/guides runs the migration."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from lab import pki
from support import ROOT

HAPROXY, KEEPALIVED = (str(ROOT / "cluster/import" / name) for name in ("haproxy.cfg", "keepalived.conf"))
MEMBERS = ["--member", "n1=192.0.2.11", "--member", "n2=192.0.2.12"]


def test_the_report_links_once_to_the_general_differences(afloat):
    notes = json.loads(afloat("import", HAPROXY, "--json").stdout)["notes"]
    (page,) = (note["advice"].split("/usr/share/doc/afloat/")[1] for note in notes if "every configuration" in note["advice"])
    assert page.endswith("#general-differences.") and "\n## General differences\n" in (ROOT / page.split("#")[0]).read_text()
    assert len([note for note in notes if note["directive"] == "frontend web"]) == 2


def test_a_file_is_checked_and_never_replaced_unasked(afloat, tmp_path):
    command = ["import", HAPROXY, KEEPALIVED, "--output", "afloat.yaml"]
    first = afloat(*command, cwd=tmp_path)
    assert first.returncode == 3 and "--member" in first.stderr
    assert afloat(*command, *MEMBERS, cwd=tmp_path).returncode == 2
    assert afloat(*command, *MEMBERS, "--force", cwd=tmp_path).returncode == 0
    assert afloat("check", "afloat.yaml", cwd=tmp_path).returncode == 0


def test_passwords_and_the_token_are_private_and_never_replaced(afloat, tmp_path):
    (tmp_path / "x.cfg").write_text("userlist u\n user anna insecure-password swordfish\nlisten web\n mode http\n bind :80\n"
                                    " http-request auth unless { http_auth(u) }\n server a 192.0.2.21:80\n"
                                    " http-request use-service prometheus-exporter if { path /metrics }\n")
    printed = afloat("import", "x.cfg", cwd=tmp_path)
    assert printed.returncode == 3 and "afloat keygen" in printed.stderr and "swordfish" not in printed.stdout + printed.stderr
    command = ["import", tmp_path / "x.cfg", "--force", "-o", tmp_path / "afloat.yaml"]
    assert afloat(*command).returncode == 3
    users, token = tmp_path / "u.htpasswd", tmp_path / "api.token"
    assert users.stat().st_mode & 0o777 == token.stat().st_mode & 0o777 == 0o600
    first = token.read_text()
    assert afloat(*command).returncode == 3 and token.read_text() == first
    users.write_text("edited")
    assert afloat(*command).returncode == 2 and users.read_text() == "edited"


def test_a_certificate_that_only_haproxy_serves_needs_a_decision(afloat, tmp_path):
    (folder := tmp_path / "certificates").mkdir()
    pki.self_signed("a.example.org").write(folder / "a.pem")
    (tmp_path / "x.cfg").write_text(f"listen web\n mode http\n bind :443 ssl crt {folder}\n server a 192.0.2.21:80\n")
    assert afloat("import", "x.cfg", cwd=tmp_path).returncode == 0
    pki.self_signed("www.example.org").write(folder / "www.example.org")
    done = afloat("import", "x.cfg", cwd=tmp_path)
    assert done.returncode == 3 and f"{folder}/www.example.org" in done.stderr


@pytest.mark.parametrize("encoding, newline", [("utf-8-sig", "\r\n"), ("utf-16", "\r\n"), ("latin-1", "\n")])
def test_files_may_be_saved_in_other_ways(afloat, tmp_path, encoding, newline):
    (tmp_path / "haproxy.cfg").write_text(Path(HAPROXY).read_text() + "# é", encoding=encoding, newline=newline)
    assert afloat("import", "haproxy.cfg", cwd=tmp_path).stdout == afloat("import", "haproxy.cfg", cwd=Path(HAPROXY).parent).stdout


@pytest.mark.parametrize("text, words", [("", "no frontend"), ("server {\n", "x.cfg:1: "), (None, "cannot read")])
def test_unusable_input_writes_nothing(afloat, tmp_path, text, words):
    if text is not None:
        (tmp_path / "x.cfg").write_text(text)
    done = afloat("import", "x.cfg", "-o", "out.yaml", cwd=tmp_path)
    assert done.returncode == 2 and words in done.stderr and not (tmp_path / "out.yaml").exists()


def test_scripts_get_the_arguments_and_users_of_keepalived(afloat, tmp_path):
    text = Path(KEEPALIVED).read_text().replace('"/usr/bin/pgrep -x haproxy"', '"/usr/bin/id -un"\n user nobody')
    (tmp_path / "k.conf").write_text(text.replace("state MASTER", 'notify /bin/echo\n notify_backup "/bin/echo \'a  b\'"'))
    check, hook = sorted(json.loads(afloat("import", "k.conf", *MEMBERS, "-o", "a.yaml", "--json", cwd=tmp_path).stdout)["scripts"])
    assert subprocess.check_output([check], text=True) == "nobody\n"
    said = subprocess.check_output([hook], text=True, env={**os.environ, "AFLOAT_EVENT": "standby"})
    assert sorted(said.splitlines()) == ["INSTANCE web BACKUP 110", "a  b"]
