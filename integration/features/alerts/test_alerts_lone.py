"""Alerts of a lone balancer: every way of delivery, failing receivers, secrets, mass failures and restarts."""

import json
import ssl
from contextlib import closing
from datetime import timedelta
from pathlib import Path

import pytest

from lab import pki, wait_until
from lab.agent import Agent
from support.alert_receivers import SECRET, MailServer, Webhook


def start(lan, alerts, servers="s1: 192.0.2.21:8080", check="none", listener='bind: ["*:80"]'):
    text = f"listeners: {{web: {{{listener}, pool: app}}}}\npools: {{app: {{servers: {{{servers}}}, check: {check}}}}}\n"
    agent = Agent(lan.nodes[0], text).start()
    wait_until(agent.server_states, 20, "the agent")
    assert "alerts" not in agent.query("status") and "no receiver" in agent.afloat("alerts", "test").stderr
    agent.write(text + "alerts:\n" + "".join(f"  - {{{entry}}}\n" for entry in alerts))
    done = wait_until(lambda: (done := agent.afloat("reload")).returncode == 0 and done, 10, "the reload", 0.5)
    assert "is new" in done.stdout and SECRET not in done.stdout
    return agent


def program(path, text):
    return pki.replace(path, f"#!/bin/sh\n{text}\n".encode(), 0o755)


def test_a_test_alert_goes_every_way_and_each_failure_has_its_cause(stage, tmp_path):
    lan = stage.lan(nodes=1, backends=1)
    far, folder, root = lan.client.address, Path(lan.nodes[0].directory), pki.authority()
    root.write_certificate(folder / "ca.pem")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(root.issue(far).write(tmp_path / "far.pem"))
    with closing(Webhook(lan.client, tls)) as hook, closing(MailServer(lan.client, tls)) as post:
        pki.replace(folder / "url", f"\ufeff{hook.url}\r\n".encode(), 0o600)
        pki.replace(folder / "open", hook.url.encode(), 0o644)
        pki.replace(folder / "password", f"{SECRET}\n".encode(), 0o600)
        login = "user: lb, password: file:password"
        cases = {
            "webhook: file:url, ca: ca.pem": None,
            f"mail: plain@example.org, smtp: {far}, from: lb@example.org": None,
            f"mail: tls@example.org, smtp: {far}:465, ca: ca.pem": None,
            f"mail: login@example.org, smtp: {{server: {far}:587, {login}}}, ca: ca.pem": None,
            "run: " + program(tmp_path / "page", 'cat > "$0.$AFLOAT_EVENT.$AFLOAT_NODE"'): None,
            f"webhook: {hook.url}": "private certificate authority",
            f"webhook: {hook.url}/wrong, ca: ca.pem": "responded with status 400",
            "webhook: file:open": "chmod 600",
            f"mail: a@example.org, smtp: {{server: {far}, {login}}}": "STARTTLS",
            f"mail: b@example.org, smtp: {{server: {far}:587, user: x, password: file:password}}, ca: ca.pem": "535",
            f"mail: full@example.org, smtp: {far}": "552 the mailbox is full",
            "run: " + pki.replace(tmp_path / "dos", b"#!/bin/sh\r\n", 0o755): "CRLF",
            f"mail: c@example.org, sendmail: {tmp_path}/absent": "install a mail server",
            "run: " + program(tmp_path / "fail", "echo no credit; exit 3"): "exit status 3: no credit",
            "timeout: 1s, run: " + program(tmp_path / "hang", "sleep 100"): "delivery timed out after 1 s",
        }
        agent = start(lan, cases)
        done = agent.afloat("alerts", "test", "--json")
        assert done.returncode == 1
        for words, result in zip(cases.values(), json.loads(done.stdout), strict=True):
            assert words in result["fault"] if words else result["fault"] is None, result
        assert hook.messages[0]["text"].startswith("[afloat n1] TEST")
        assert json.loads((tmp_path / "page.test.n1").read_text()) == hook.messages[0]
        assert sorted(post.mails) == ["login@example.org", "plain@example.org", "tls@example.org"]
        assert all(mail["Date"].datetime and "TEST" in mail["Subject"] and "TEST" in mail.get_content() for mail in post.mails.values())
        assert agent.afloat("alerts", "test", "file:url").stdout == "file:url: sent\n"
    commands = [["status"], ["status", "--json"], ["alerts"], ["events"], ["config", "show"], ["config", "diff"],
                ["check", agent.configuration]]
    for text in [done.stdout, Path(agent.log).read_text(), *(agent.afloat(*command).stdout for command in commands)]:
        assert text and SECRET not in text


@pytest.mark.slow
def test_a_mass_failure_waits_for_a_failing_receiver_and_a_restart_repeats_nothing(stage, tmp_path):
    lan = stage.lan(nodes=1, backends=1)
    servers = ", ".join(f"s{port}: {lan.backends[0].address}:{port}" for port in range(8000, 8030))
    site = pki.self_signed("www.example.org", start=timedelta(days=-89), end=timedelta(days=1)).write(tmp_path / "site.pem")
    with closing(Webhook(lan.client)) as hook:
        hook.status = 503
        receivers = ["timeout: 60s, run: " + program(tmp_path / "hang", "sleep 100"), f"name: chat, webhook: {hook.url}"]
        agent = start(lan, receivers, servers, "tcp", f'bind: ["*:443"], tls: {{certificates: [{site}]}}')
        wait_until(lambda: "alerts do not reach chat" in agent.afloat("status").stdout, 30, "the warning", 0.3)
        metrics = agent.host.run("curl", "-s", "--unix-socket", agent.socket, "http://localhost/metrics").stdout
        assert 'afloat_alert_receiver_failing{receiver="chat"} 1' in metrics
        hook.status = 200
        wait_until(lambda: len(hook.events()) >= 3, 40, "the alerts")
        assert sorted(kind for kind, _, _ in hook.events()) == ["certificate", "critical", "server_down"]
        assert "30 servers of pool app are down" in str(hook.messages)
        wait_until(lambda: agent.query("alerts")["receivers"][1]["waiting"] == 0, 10, "the receipt", 0.3)
        assert "alerts do not reach" not in agent.afloat("status").stdout
        assert agent.stop(timeout=15) == 0
        pki.self_signed("www.example.org").write(site)
        agent.start()
        wait_until(lambda: len(hook.events()) > 3, 30, "the recovery")
        assert hook.events()[3:] == [("certificate", f"listener{site}", "resolved")]
