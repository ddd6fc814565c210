"""A member's versions as an earlier release has stored them: they open, their signatures hold, and a rollback finds the files.

Each sample has two versions, which differ in `balancer.stop_timeout`. The keys were made for the sample.
"""

import shutil
from pathlib import Path

import pytest

from lab.zone import succeeded

SAMPLES = sorted(Path(__file__).with_name("samples").iterdir())


@pytest.mark.parametrize("sample", SAMPLES, ids=lambda path: path.name)
def test_a_member_goes_on_from_its_stored_versions(members, sample):
    cluster = members(count=1, spare=1)
    agent = cluster["n1"]
    agent.stop()
    shutil.rmtree(cluster.file("n1", "state"))
    shutil.copytree(sample, agent.directory, dirs_exist_ok=True)
    for name in ("cluster.key", "apply.key"):
        cluster.file("n1", name).chmod(0o600)
    agent.start()
    cluster.wait_until_calm()
    text = (sample / "afloat.yaml").read_text()
    assert [one["serial"] for one in agent.query("config", "list") if one.get("serial")] == [1, 2]
    succeeded(agent.afloat("config", "rollback", "--all", timeout=60))
    assert cluster.have(text.replace("stop_timeout: 8s", "stop_timeout: 7s"))
    succeeded(cluster.join("n2", cluster.invite()))
    cluster["n2"].start()
    cluster.wait_until_calm()
