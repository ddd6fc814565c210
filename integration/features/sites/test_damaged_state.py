"""A damaged sites.json is replaced, and the operator is told."""

from pathlib import Path

from lab import wait_until


def test_the_warning_about_a_damaged_state_file_outlasts_its_replacement(sites):
    lab = sites().start()
    agent = lab.berlin.agent
    agent.stop()
    file = Path(agent.directory, "state", "sites.json")
    file.write_text("{junk")
    agent.start()
    wait_until(lambda: '"names"' in file.read_text(), 15, "a new file")
    lab.wait_until_fit()
    warnings = [one["message"] for one in agent.query("status")["conditions"] if one["code"] == "state_not_stored"]
    assert len(warnings) == 1 and "sites.json is damaged" in warnings[0]
    assert "sites.json is damaged" in Path(agent.log).read_text()
