"""A void access rule is refused, and one that is already in force takes no site down."""

from pathlib import Path

from lab import invariant, wait_until
from support.proxy.tls_peers import get

GOOD = """listeners:
  web: {bind: ["*:80"], routes: [{match: {path_prefix: /admin}, respond: {status: 403}}, {respond: {body: page}}]}
"""
VOID = GOOD.replace("path_prefix: /admin", "path: /admin/*")


def status(site, path):
    return get(site.connect(80), path)[0].status


def void_conditions(site):
    return [(one["severity"], one["subject"]) for one in site.agent.query("status")["conditions"] if one["code"] == "access_rule_void"]


def test_a_first_start_a_check_and_a_reload_refuse_it(fresh):
    fresh.agent.write(VOID)
    assert fresh.agent.start().process.wait(15) == 2
    fresh.start(GOOD).agent.write(VOID)
    checked, reloaded = fresh.agent.afloat("check", fresh.agent.configuration), fresh.agent.afloat("reload")
    assert checked.returncode == 2 and ":2:34: an access rule is void" in checked.stderr
    assert reloaded.returncode != 0 and "write path_prefix: /admin" in reloaded.stderr
    fresh.agent.stop()
    fresh.agent.launcher = ["sh", "-c", 'exec "$@" --fall-back', "sh"]
    fresh.start(VOID)
    found = status(fresh, "/admin/users")
    with invariant():
        assert found == 403


def test_an_accepted_one_survives_a_restart_other_changes_and_a_rollback(fresh):
    fresh.start(GOOD).agent.write(VOID)
    assert fresh.agent.afloat("reload", "--force").returncode == 0
    fresh.agent.stop()
    fresh.start(VOID).reload(VOID.replace("page", "other"))
    assert status(fresh, "/") == 200 and void_conditions(fresh) == [("degraded", "listener/web")]
    fresh.reload(GOOD)
    wait_until(lambda: not void_conditions(fresh), 10, "the end of the condition")
    done = fresh.agent.afloat("config", "rollback")
    assert done.returncode == 0 and "is void" in done.stdout + done.stderr


def test_a_reload_refuses_an_emptied_list_and_one_with_semicolons(fresh):
    blocked = Path(fresh.folder, "blocked")
    blocked.write_text(f"# old Mac\r203.0.113.9\r{fresh.lan.client.address}\r")
    fresh.start(GOOD.replace("path_prefix: /admin", 'source: "file:$dir/blocked"'))
    for text, words in ("", "no entries left"), (f"203.0.113.9;{fresh.lan.client.address}", "read as a comment"):
        blocked.write_text(text)
        done, found = fresh.agent.afloat("reload"), status(fresh, "/")
        with invariant():
            assert done.returncode != 0 and words in done.stderr and found == 403


def test_a_restart_keeps_an_emptied_blocklist_until_a_forced_reload(fresh):
    blocked, allowed = Path(fresh.folder, "blocked"), Path(fresh.folder, "allowed")
    for file in blocked, allowed:
        file.write_text(f"2001:db8::/32\n{fresh.lan.client.address}\n")
    text = GOOD.replace("path_prefix: /admin}", """path: /a, source: "file:$dir/blocked"}, respond: {status: 403}},
        {match: {path: /b, not: {source: "file:$dir/allowed"}}""")

    def after_restart():
        fresh.agent.stop()
        fresh.start(text)
        return status(fresh, "/a"), status(fresh, "/b"), status(fresh, "/")

    fresh.start(text)
    for file in blocked, allowed:
        file.write_text("")
    found = after_restart(), after_restart()
    with invariant():
        assert found == ((403, 403, 200),) * 2
    assert f"{blocked} has changed" in str(fresh.agent.query("status")["conditions"])
    assert fresh.agent.afloat("reload").returncode != 0 and fresh.agent.afloat("reload", "--force").returncode == 0
    assert after_restart() == (200, 403, 200)
