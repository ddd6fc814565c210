"""A restart moves no name for good, and a site that must not serve does not serve when it is alone."""

import time
from pathlib import Path

import pytest

from lab import pki, wait_until


def test_a_name_stays_at_the_standby_over_restarts_of_either_site_or_both(sites):
    lab = sites(names={"www": {"failback": "never"}}).start()
    lab.berlin.application.stop()
    lab.wait_for("helsinki")
    lab.berlin.application.start()
    lab.wait_until_fit()
    for restarted in ([lab.helsinki], [lab.berlin], [lab.berlin, lab.helsinki]):
        for site in restarted:
            site.agent.stop()
        for site in restarted:
            site.agent.start()
            if site is lab.berlin and len(restarted) == 2:
                lab.wait_for("berlin", at=[lab.berlin])
        lab.wait_until_fit()
        lab.wait_for("helsinki")


@pytest.mark.slow
def test_a_restart_sends_no_client_to_a_site_without_the_certificate(sites):
    lab = sites(changes={"listeners": {"web": {"bind": ["*:80", "*:443"], "tls": {"certificates": "site.pem"}}}})
    berlin, helsinki, root = lab.berlin, lab.helsinki, pki.authority()
    berlin.put("site.pem", root.issue("www.example.com").pem.decode())
    helsinki.put("site.pem", root.issue("other.example.com").pem.decode())
    lab.start(exempt=[helsinki])

    def answers(seconds):
        deadline, seen = time.monotonic() + seconds, set()
        while time.monotonic() < deadline:
            seen.add(helsinki.says(timeout=0.3))
            time.sleep(0.05)
        return seen

    for restarted in ([berlin], [berlin, helsinki]):
        for site in restarted:
            site.agent.stop()
        if helsinki in restarted:
            helsinki.agent.start()
        lab.wait_for("berlin", at=[helsinki])
        assert "helsinki" not in answers(2)
        berlin.agent.start()
        assert "helsinki" not in answers(1)
        lab.wait_until_fit(exempt=[helsinki])
    # A dead site is not awaited, so the last one can still serve plain HTTP and get its certificate.
    berlin.kill()
    wait_until(lambda: helsinki.health() == 200, 10, "a healthy standby", 0.1)


@pytest.mark.slow
def test_a_site_without_its_required_file_answers_503_when_the_other_is_gone(sites, tmp_path):
    serving = Path(tmp_path, "serving")
    serving.touch()
    lab = sites(names={"www": {"requires": [{"pool": "app"}, {"file": str(serving)}]}}).start()
    lab.berlin.kill()
    lab.wait_for("helsinki", at=[lab.helsinki])
    assert lab.helsinki.fetch().status == 200
    serving.unlink()
    wait_until(lambda: lab.helsinki.fetch().status == 503, 10, "the refusal", every=0.1)
    serving.touch()
    wait_until(lambda: lab.helsinki.fetch().status == 200, 10, "the application", every=0.1)
