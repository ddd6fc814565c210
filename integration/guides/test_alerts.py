"""Alerts of the tutorial's cluster reach the lab's mail server and webhook. A script stands in for sendmail."""

import ssl
from contextlib import closing

from guides.guide import shell
from guides.world import settle, write_secret
from lab import pki, wait_until
from support.alert_receivers import SECRET, MailServer, Webhook

PAGE = "guides/alerts.md"
SENDMAIL = b"#!/bin/sh\ncat >> /var/tmp/mails\n"
ROUTING_KEY = "0" * 32


def test_the_guide_for_alerts(world, guide):
    members = n1, n2, n3 = world.tutorial_cluster()
    client, authority = world.client, pki.authority()
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(authority.issue("mail.example.org").write(f"{client.directory}/mail.pem"))
    for member in members:
        pki.replace(member.path("/usr/sbin/sendmail"), SENDMAIL, 0o755)
        authority.write_certificate(member.path("/etc/ssl/certs/ca-certificates.crt"))
        shell(member, f"touch /var/tmp/mails; echo {client.address} mail.example.org >> /etc/hosts")

    def local_mails(*machines):
        return "".join(machine.path("/var/tmp/mails").read_text() for machine in machines)

    with closing(Webhook(client)) as hook, closing(MailServer(client, tls)) as server:
        guide.instead = {"https://events.pagerduty.com/v2/enqueue": hook.url, "user: afloat": "user: lb"}
        for name, text in {"chat.url": hook.url, "teams.url": hook.url, "pagerduty.key": ROUTING_KEY, "smtp.password": SECRET}.items():
            write_secret(n1, f"/etc/afloat/{name}", f"{text}\n")

        guide.paste("file:chat.url", n1)
        guide.follow("Send alerts", on=n1)
        for member in (n2, n3):
            guide.run("afloat alerts test", member)
        assert [message["node"] for message in hook.messages] == ["n1", "n2", "n3"]
        assert all("To: ops@example.org" in local_mails(member) for member in members)

        # The chat gets only its kinds of alerts, and gets each once.
        hook.messages.clear()
        if not n1.host.has("192.0.2.100"):
            shell(n1, "afloat move web n1")
        n1.cut_power()
        wait_until(lambda: hook.events() and "moved from n1" in local_mails(n2, n3), 60, "the alerts about n1", every=0.2)
        assert "n1" in guide.run("afloat alerts", n2)
        n1.boot()
        wait_until(lambda: len(hook.events()) > 1, 60, "the recovery of n1", every=0.2)
        settle(*members)
        assert hook.events() == [("member_gone", "n1", "firing"), ("member_gone", "n1", "resolved")]

        guide.paste("smtp.password", n1)
        guide.run("afloat apply", n1)
        guide.run("afloat alerts test", n3)
        assert sorted(server.mails) == ["anna@example.org", "ops@example.org"]
        assert all("afloat@example.org" in mail["From"] for mail in server.mails.values())

        guide.paste("format: teams", n1)
        guide.run("afloat apply", n1)
        guide.run("afloat alerts test", n2)
        assert "AdaptiveCard" in str(hook.messages)

        def incidents(action):
            return [message["dedup_key"] for message in hook.messages
                    if message.get("routing_key") == ROUTING_KEY and message.get("event_action") == action]

        hook.messages.clear()
        for member in members:
            shell(member, "systemctl stop app")
        wait_until(lambda: incidents("trigger"), 60, "an incident", every=0.2)
        for member in members:
            shell(member, "systemctl start app")
        wait_until(lambda: sorted(incidents("resolve")) == sorted(incidents("trigger")), 60, "the end of the incident", every=0.2)
