"""A listener that has had a certificate never serves plain HTTP in place of its redirect."""

import shutil
from pathlib import Path

import pytest
from lab import invariant, wait_until
from support.proxy.tls_peers import NAME, ROOT, get, is_served
from support.proxy.tls_site import WWW

CONFIGURATION = 'listeners: {web: {bind: ["*:80", "*:443"], tls: {certificates: $dir/certificates}, routes: [{respond: {}}]}}'


def copies(site):
    return list(Path(site.agent.directory, "state/certificates").glob("*[0-9]"))


def assert_redirects(site):
    status = get(site.connect(80))[0].status
    with invariant():
        assert status == 301


def mismatch(file):
    file.write_bytes(WWW.chain_pem + ROOT.issue(NAME).key_pem)


@pytest.mark.parametrize("damage", [mismatch, lambda file: file.write_text(""), lambda file: shutil.rmtree(file.parent)],
                         ids=["another key", "emptied", "unmounted"])
def test_the_last_good_certificate_outlasts_a_restart(fresh, damage):
    file = fresh.folder / "certificates/www.pem"
    file.parent.mkdir()
    WWW.write(file)
    fresh.start(CONFIGURATION)
    [copy] = wait_until(lambda: copies(fresh), 10, "a copy")
    assert copy.stat().st_mode & 0o077 == 0
    fresh.agent.stop()
    damage(file)
    fresh.start(CONFIGURATION)
    assert_redirects(fresh)
    assert is_served(fresh.prepare())
    wait_until(lambda: str(file.parent) in fresh.agent.afloat("status").stdout, 10, "the warning")


def test_plain_http_is_served_only_before_the_first_certificate(fresh):
    file = fresh.folder / "certificates/www.pem"
    file.parent.mkdir()
    file.with_name("README").touch()
    fresh.start(CONFIGURATION)
    assert get(fresh.connect(80))[0].status == 200
    WWW.write(file)
    wait_until(lambda: copies(fresh), 10, "a copy")
    file.unlink()
    wait_until(lambda: not copies(fresh) and not is_served(fresh.prepare()), 10, "the certificate's withdrawal")
    assert_redirects(fresh)
    fresh.agent.stop()
    assert_redirects(fresh.start(CONFIGURATION))
    assert not is_served(fresh.prepare())
