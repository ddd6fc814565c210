"""Alerts at a real Alertmanager, receivers with another clock or a rate limit, and the greeting and login of mails."""

import json
import socket
import ssl
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from lab import pki, wait_until
from lab.agent import Agent
from support.alert_receivers import SECRET, Webhook, listen

FILE = """
listeners: {web: {bind: ["*:80"], pool: app}}
pools: {app: {servers: {s1: "127.0.0.1:8080"}, check: {http: /, every: 200ms}}}
alerts: [%s]
"""


def test_alertmanager_has_a_problem_until_it_ends(stage, tmp_path):
    host = stage.lan(nodes=1).nodes[0]
    (tmp_path / "manager.yml").write_text("route: {receiver: nobody}\nreceivers: [{name: nobody}]\n")
    host.start("prometheus-alertmanager", f"--config.file={tmp_path}/manager.yml", f"--storage.path={tmp_path}",
               "--web.listen-address=127.0.0.1:9093", "--cluster.listen-address=", log="alertmanager.log")
    url = "http://127.0.0.1:9093/api/v2/alerts"
    agent = Agent(host, FILE % f'{{webhook: "{url}", format: alertmanager, on: server_down}}').start()

    def alerts():
        return [one["labels"] for one in json.loads(host.run("curl", "-s", url, check=False).stdout or "[]")]

    expected = {"alertname": "afloat_server_down", "cluster": "n1", "subject": "app/s1", "severity": "warning"}
    wait_until(lambda: alerts() == [expected], 40, "the alert", every=0.3)
    host.start("/usr/bin/python3", "-m", "http.server", "-b", "127.0.0.1", "-d", str(tmp_path), "8080", log="server.log")
    wait_until(lambda: not alerts(), 30, "its end", every=0.3)
    assert agent.afloat("alerts", "test").returncode == 0 and alerts()[0]["alertname"] == "afloat_test"
    agent.stop()


@pytest.mark.slow
def test_alertmanager_gets_times_by_its_own_clock(stage):
    lan = stage.lan(nodes=1)
    with closing(Webhook(lan.client)) as hook:
        agent = Agent(lan.nodes[0], FILE % f'{{webhook: "{hook.url}", format: alertmanager, on: certificate}}').start()
        wait_until(agent.server_states, 30, "the agent")
        for hook.date, day in [("Mon, 01 Jan 2001 12:00:00 GMT", "2001-01-01"), ("Sun, 01 Jan 2090 12:00:00 GMT", "2090-01-01")]:
            assert agent.afloat("alerts", "test").returncode == 0
            assert hook.messages[-1][0]["endsAt"] == f"{day}T12:10:00.000Z"
        agent.stop()


def test_pagerduty_gets_each_event_once_despite_its_rate_limit(stage, tmp_path):
    lan = stage.lan(nodes=1)
    key = pki.replace(tmp_path / "key", b"0" * 32, 0o600)
    text = FILE.replace("{s1:", '{s2: "127.0.0.1:8082", s3: "127.0.0.1:8083", s1:')
    with closing(Webhook(lan.client)) as hook:
        hook.limit = 2
        agent = Agent(lan.nodes[0], text % f'{{webhook: "{hook.url}", format: pagerduty, key: "file:{key}", on: server_down}}').start()

        def state():
            return [(one["failing"], one["waiting"]) for one in (agent.query("alerts") or {}).get("receivers", [])]

        wait_until(lambda: state() == [(True, 1)], 40, "the refusal of the third event", every=0.3)
        hook.limit = None
        wait_until(lambda: state() == [(False, 0)], 40, "its delivery", every=0.3)
        assert len(hook.messages) == len({message["dedup_key"] for message in hook.messages}) == 3
        agent.stop()


@pytest.mark.slow
def test_a_refusal_shows_its_reason_and_is_obeyed_until_a_test_arrives(stage):
    lan = stage.lan(nodes=1)
    with closing(Webhook(lan.client)) as hook:
        hook.status, hook.refusal = 429, ({"Retry-After": "900"}, json.dumps({"message": f"quota of {SECRET} reached"}).encode())
        agent = Agent(lan.nodes[0], FILE % f'{{webhook: "{hook.url}", format: discord, on: server_down}}').start()
        wait_until(lambda: "429: quota of [hidden] reached" in agent.afloat("alerts").stdout, 40, "the reason", every=0.5)
        hook.status = 200
        # Without Retry-After, the second attempt comes after two seconds.
        time.sleep(4)
        (name,) = hook.user_agents
        assert name.startswith("DiscordBot (")
        assert agent.afloat("alerts", "test").returncode == 0
        wait_until(lambda: len(hook.messages) == 2, 20, "the waiting alert")
        agent.stop()


@pytest.mark.slow
def test_a_login_uses_a_mechanism_that_takes_a_password(stage, tmp_path):
    lan = stage.lan(nodes=1)
    far, root = lan.client.address, pki.authority()
    root.write_certificate(tmp_path / "ca.pem")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(root.issue(far).write(tmp_path / "far.pem"))
    password = pki.replace(tmp_path / "password", b"secret", 0o600)
    relay = f'{{server: "{far}:465", user: lb@example.org, password: "file:{password}"}}'
    agent = Agent(lan.nodes[0], FILE % f"{{mail: ops@example.org, on: certificate, ca: {tmp_path}/ca.pem, smtp: {relay}}}").start()
    wait_until(agent.server_states, 30, "the agent")

    def mechanism(offer):
        connection = listener.accept()[0]
        connection.settimeout(30)
        with tls.wrap_socket(connection, server_side=True) as secure, secure.makefile() as lines:
            secure.sendall(b"220 mail.example.org\r\n")
            lines.readline()
            secure.sendall(f"250-mail.example.org\r\n250 AUTH {offer}\r\n".encode())
            if not (command := lines.readline()).startswith("AUTH"):
                return None
            secure.sendall(b"535 refused\r\n")
            return command.split()[1]

    cases = [("GSSAPI NTLM LOGIN", ["LOGIN"], "535"), ("GSSAPI NTLM", [None, "NTLM"], "535"),
             ("GSSAPI", [None, None], "no login by password")]
    with closing(listen(lan.client, 465)) as listener, ThreadPoolExecutor() as pool:
        listener.settimeout(30)
        for offer, expected, words in cases:
            test = pool.submit(agent.afloat, "alerts", "test")
            assert [mechanism(offer) for _ in expected] == expected
            assert words in test.result().stdout
    agent.stop()


@pytest.mark.slow
def test_a_host_without_a_domain_greets_with_its_address(stage):
    host = stage.lan(nodes=1).nodes[0]
    with host.socket() as listener:
        listener.bind(("127.0.0.1", 2525))
        listener.listen()
        listener.settimeout(40)
        agent = Agent(host, FILE % '{mail: ops@example.org, smtp: "127.0.0.1:2525"}')
        agent.start("unshare", "--uts", "sh", "-c", 'echo nameless > /proc/sys/kernel/hostname; exec "$@"', "sh")
        with listener.accept()[0] as connection:
            connection.sendall(b"220 mail.example.org\r\n")
            expected = f"EHLO [{host.address}]\r\n".encode()
            assert connection.recv(len(expected), socket.MSG_WAITALL) == expected
    agent.stop()
