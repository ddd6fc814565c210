"""`afloat apply` with routes that need a sign-in: no removed user comes back, and a 401 is no outage."""

from contextlib import closing

import pytest

from lab import Traffic, wait_until
from lab.pki import replace
from lab.zone import refused, succeeded
from support.proxy.peers import Server, request_loop


def write_users(cluster, *names):
    replace(cluster.file("n1", "users"), "".join(f"{name}:{{PLAIN}}secret\n" for name in names).encode(), 0o600)


def test_a_removed_user_stays_removed(members):
    cluster = members(count=2)
    text = cluster.text.replace("pool: app}", "routes: [{auth: {basic: file:users}, pool: app}]}")
    for names in (["ann", "bob", "eve"], ["ann", "bob"]):
        write_users(cluster, *names)
        succeeded(cluster.apply(text, "--watch", "0"))
    assert "passwords or other secrets" in refused(cluster["n2"].afloat("config", "rollback", "--all"))
    write_users(cluster, "ann")
    done = cluster.apply(text.replace(":8080", ":8081"))
    assert done.returncode == 4 and "keeps your changes to users" in done.stderr, done.stderr
    # The trial may have ended before the holder loaded the file.
    succeeded(cluster["n1"].afloat("reload"))
    wait_until(lambda: "different password files" in cluster["n2"].afloat("status").stdout, 20, "the condition")
    assert "passwords_outdated" in cluster.codes("n2")
    done = cluster.apply(text + "# edited\n", "--watch", "0", on="n2")
    assert done.returncode == 0 and "users keeps changes" in done.stderr, done.stderr
    replace(cluster.file("n2", "users"), b"bob:{PLAIN}other\n", 0o600)
    assert "n1: its secret file users has changes" in refused(cluster["n2"].afloat("apply"))
    replace(cluster.file("n2", "users"), cluster.file("n1", "users").read_bytes(), 0o600)
    succeeded(cluster["n2"].afloat("apply", "--watch", "0"))
    assert "bob" not in cluster.file("n2", "users").read_text()
    cluster["n1"].stop()
    write_users(cluster, "joe")
    wait_until(lambda: "member_dead" in cluster.codes("n2"), 10, "the death of n1")
    succeeded(cluster.apply(text, "--watch", "0", "--allow-missing", on="n2"))
    cluster["n1"].start()
    wait_until(lambda: cluster.have(text) and "passwords_outdated" in cluster.codes("n2"), 60, "the catch-up", every=0.5)
    assert "joe" in cluster.file("n1", "users").read_text()
    succeeded(cluster["n2"].afloat("apply", "--watch", "0", "--force"))
    assert "joe" not in cluster.file("n1", "users").read_text()
    cluster["n1"].stop()
    cluster.file("n1", "users").unlink()
    cluster["n1"].start()
    wait_until(lambda: "n1 cannot serve clients: it has not loaded" in cluster["n2"].afloat("status").stdout, 40, "the gap", every=0.5)



@pytest.mark.slow
def test_a_new_sign_in_passes_its_trial_unless_its_server_is_dead(members):
    cluster = members(count=1)
    write_users(cluster, "ann")
    text = cluster.text.replace("pool: app}", "routes: [{match: {path_prefix: /doc}, static: {root: /usr/share}, exempt: yes}, "
                                              "{pool: app}]}")
    void = text.replace("routes: [", "routes: [{match: {path: /admin/*}, auth: {basic: file:users}, pool: app}, ")
    assert "an access rule is void" in refused(cluster.apply(void, "--watch", "0"))
    # The second run changes nothing, and must still warn.
    for _ in range(2):
        done = cluster.apply(void, "--watch", "0", "--force")
        assert done.returncode == 0 and "write path_prefix: /admin" in done.stdout + done.stderr, done
    assert "access_rule_void" in cluster.codes("n1")
    succeeded(cluster.apply(text, "--watch", "0"))
    clients = [cluster.lan.client.start("curl", "-s", "--rate", "50/s", f"http://192.0.2.100/{path}?[1-3000]", log="curl.log")
               for path in ("", "doc")]
    dead = text.replace("{pool: app}", "{auth: {forward: {pool: gate, path: /}}, pool: app}")
    done = cluster.apply(dead.replace("pools:", "pools:\n  gate: {servers: {g: 192.0.2.11:9}}"), "--watch", "10s")
    assert done.returncode == 4 and ("failed to serve" in done.stderr or "pool gate" in done.stderr), done.stderr
    auth = "auth: {basic: file:users}, "
    succeeded(cluster.apply(text.replace("static:", auth + "static:").replace("pool: app}", auth + "pool: app}"), "--watch", "2s"))
    for client in clients:
        client.terminate()

def test_a_password_file_outside_the_directory_is_loaded_unless_it_is_empty(members):
    cluster = members(count=1)
    users = cluster.file("n1").parent.with_name("users")
    text = cluster.text.replace("pool: app}", f"routes: [{{auth: {{basic: file:{users}}}, pool: app}}]}}")
    for name in (b"ann", b"bob"):
        replace(users, name + b":{PLAIN}secret\n", 0o600)
        succeeded(cluster.apply(text))
        assert "passwords_outdated" not in cluster.codes("n1")
    replace(users, b"\n", 0o600)
    assert "has no users left" in refused(cluster.apply(text))
    succeeded(cluster.apply(text, "--force"))


@pytest.mark.slow
def test_a_broken_auth_server_fails_a_trial_and_shows_on_a_standby(members):
    cluster = members(count=2)
    one = cluster.lan.backends[0]
    text = cluster.text.replace("pool: app}", "forwarded: {trust: [192.0.2.0/24], client: x-forwarded-for}, "
                                              "routes: [{auth: {forward: {pool: gate, path: /}}, pool: app}]}")
    broken = request_loop(lambda _, wire, *__: wire.send("HTTP/1.1 500 Error\r\nContent-Length: 0\r\n\r\n"))
    with closing(Server(one, broken, 8082)):
        text += f"  gate: {{servers: {{g: {one.address}:8082}}}}\n"
        with Traffic(cluster.lan.client, cluster.cluster.vip, rate=50):
            assert "has failed to serve" in cluster.apply(text, "--watch", "6s").stderr
            succeeded(cluster.apply(text, "--watch", "0"))

        # One client alone could have provoked the errors.
        def is_shown_after_visits():
            cluster.lan.client.run("curl", *(word for last in range(1, 17) for word in (
                "--next", "-sm5", "--noproxy", "*", f"-HX-Forwarded-For: 198.51.100.{last}", f"http://{cluster.cluster.vip}/")))
            return "server_failing" in cluster.codes("n1") & cluster.codes("n2")

        wait_until(is_shown_after_visits, 20, "the condition", every=0.3)
