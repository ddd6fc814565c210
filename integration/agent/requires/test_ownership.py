"""Root runs only programs that only root can change."""

import os
from pathlib import Path

import pytest

from lab import invariant, wait_until

NOBODY = 65534


@pytest.fixture
def node(stage):
    """One member, not started. Each of its scripts appends its user's number to a file in `marks`."""
    cluster = stage.cluster(nodes=1, start=False)
    agent = cluster.agents[0]
    home = Path(cluster.lan.directory, "programs")
    (home / "marks").mkdir(parents=True)
    (home / "marks").chmod(0o1777)

    class Node:
        def __init__(self):
            self.agent = agent

        def script(self, name, owner=0, mode=0o755, text=None):
            path = home / name
            path.write_text("#!/bin/sh\n" + (text or f"id -u >> {home}/marks/{name}\n"))
            path.chmod(mode)
            os.chown(path, owner, owner)
            return path

        def users(self, name):
            mark = home / "marks" / name
            return set(map(int, mark.read_text().split())) if mark.exists() else set()

        def write(self, *scripts, hook=None):
            options = {"requires": "[" + ", ".join(f"{{script: {path}, every: 100ms}}" for path in scripts) + "]"}
            agent.write(cluster.configuration(vip_options=options | ({"on_change": str(hook)} if hook else {})))

        def says(self, *command):
            done = agent.afloat(*command)
            return done.returncode, done.stdout + done.stderr

    return Node()


def test_a_script_runs_as_its_owner_and_an_exposed_hook_not_at_all(node):
    inner = node.script("inner", NOBODY)
    imported = node.script("imported", mode=0o700, text=f"# Written by afloat import.\nexec {inner} word\n")
    scripts = node.script("own"), node.script("foreign", NOBODY), node.script("open", mode=0o777), imported
    hook = node.script("hook", NOBODY)
    node.write(*scripts, hook=hook)
    status, said = node.says("check", node.agent.configuration)
    assert status == 2 and f"chown root {hook}" in said and f"chmod go-w {scripts[2]}" in said, said

    node.agent.start()
    wait_until(lambda: all(map(node.users, ("own", "foreign", "inner"))), 20, "a run of each script")
    wait_until(lambda: "hook_failed" in node.says("events")[1], 20, "the refusal of the hook")
    with invariant():
        assert [node.users(name) for name in ("own", "foreign", "inner", "open", "hook")] == [{0}, {NOBODY}, {NOBODY}, set(), set()]
    assert f"chown root {hook}" in node.says("status")[1]

    os.chown(scripts[0], NOBODY, NOBODY)
    Path(scripts[0].parent, "marks/own").chmod(0o666)
    wait_until(lambda: NOBODY in node.users("own"), 20, "a run as the script's new owner")

    added = node.script("added", NOBODY)
    node.write(*scripts, hook=added)
    status, said = node.says("reload")
    assert status != 0 and f"chown root {added}" in said and "chmod" not in said, said


def test_a_program_that_ran_before_an_upgrade_runs_until_it_is_fixed(node):
    script, hook = node.script("script"), node.script("hook")
    node.write(script, hook=hook)
    node.agent.start()
    wait_until(lambda: node.users("hook"), 20, "a run of the hook")
    node.agent.stop()
    Path(node.agent.directory, "state/exempt-programs.json").unlink()
    for path in script, hook:
        os.chown(path, NOBODY, NOBODY)

    for _ in range(2):
        for name in "script", "hook":
            Path(script.parent, "marks", name).write_text("")
        node.agent.start()
        wait_until(lambda: node.users("script") == node.users("hook") == {0}, 20, "runs as root")
        assert node.says("status")[1].count("still runs as root") == 2
        node.agent.stop()

    os.chown(hook, 0, 0)
    node.agent.start()
    wait_until(lambda: node.says("status")[1].count("still runs as root") == 1, 20, "one warning")
    node.agent.stop()
    os.chown(hook, NOBODY, NOBODY)
    Path(script.parent, "marks/hook").write_text("")
    node.agent.start()
    wait_until(lambda: "hook_failed" in node.says("events")[1], 20, "the refusal of the hook")
    with invariant():
        assert not node.users("hook")
