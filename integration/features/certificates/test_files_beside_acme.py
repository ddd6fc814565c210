"""The end of a bought certificate beside a wildcard by ACME. The test writes the wildcard's file itself."""

from datetime import timedelta
from pathlib import Path

from features.certificates.certificate_site import MIDDLE, ROOT, WWW, configuration
from lab import pki, wait_until

ACME = ('acme: {contact: a@example.org, names: ["*.example.org"], directory: "https://127.0.0.1/dir", '
        "dns: {run: /bin/false, resolver: 127.0.0.1}}")


def test_only_a_trusted_wildcard_relieves_a_bought_certificate(start, tmp_path, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", ROOT.write_certificate(tmp_path / "system.crt"))
    folder = tmp_path / "bought"
    folder.mkdir()
    bought = MIDDLE.issue(WWW, start=timedelta(days=-90), end=timedelta(hours=5))
    bought.write(folder / "www.pem")
    MIDDLE.issue("old.example.org", start=timedelta(days=-90), end=timedelta(hours=-5)).write(folder / "old.pem")
    site = start(configuration(f"[acme, {folder}]", ACME))
    ordered = Path(site.agent.directory, "state/acme/certificates/*.example.org.pem")
    wait_until(ordered.parent.exists, 30, "the directory of ACME")
    site.wait_for(bought)

    pki.authority("Staging").intermediate("Staging Intermediate").issue("*.example.org").write(ordered)
    wait_until(lambda: "old.example.org gets an ACME certificate" in str(site.status()["reasons"]), 30, "the verdict", every=0.2)
    site.wait_for(bought)

    trusted = MIDDLE.issue("*.example.org")
    trusted.write(ordered)
    site.wait_for(trusted)
    wait_until(lambda: not site.status()["reasons"], 30, "a good verdict", every=0.2)
