"""Alerts leave the unit's sandbox: by Debian's own mail server, by SMTP, and by the example program."""

import pytest

from lab import wait_until

CONFIGURATION = """
listeners: {web: {bind: ["*:80"], pool: app}}
pools: {app: {servers: {s1: "127.0.0.1:8080"}, check: none}}
alerts:
  - mail: anna
  - {mail: bert@localhost, smtp: 127.0.0.1, from: root@localhost}
  - run: /usr/share/doc/afloat/examples/alert-to-syslog
"""


@pytest.mark.slow
def test_a_test_alert_arrives_in_mailboxes_and_in_the_journal(machines):
    (machine,) = machines(packages=["exim4-daemon-light"])
    machine.path("/etc/afloat/afloat.yaml").write_text(CONFIGURATION)
    machine.run("sh", "-ec", "useradd -m anna; useradd -m bert; systemctl start afloat")
    machine.run("afloat", "alerts", "test")

    def arrived():
        return machine.run("cat", "/var/mail/anna", "/var/mail/bert", check=False).stdout.count("Subject: [afloat n1] TEST")

    wait_until(lambda: arrived() == 2, 30, "both mails", 0.2)
    wait_until(lambda: "TEST" in machine.run("journalctl", "-t", "afloat-alert").stdout, 10, "the journal's line", 0.2)
