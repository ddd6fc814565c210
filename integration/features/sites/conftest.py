"""A lab of sites for one test, and the agents' logs in the report of a failure."""

import pytest

from lab.sites import SiteLab


@pytest.fixture
def sites(stage):
    """Makes a `SiteLab` with its network up and nothing running."""

    def make(*arguments, **options):
        lab = SiteLab(*arguments, **options)
        stage.lans.append(lab)
        return lab.up()

    return make


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    if report.when == "call" and report.failed:
        labs = [*item.funcargs.values(), *getattr(item.funcargs.get("stage"), "lans", [])]
        report.sections += [("sites", lab.logs()) for lab in {one for one in labs if isinstance(one, SiteLab)}]
