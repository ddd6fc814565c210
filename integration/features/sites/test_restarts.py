"""A restart moves no name for good, and a site that must not serve does not serve when it is alone."""

from pathlib import Path

from lab import wait_until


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
