"""Alerts at a real Alertmanager, and the greeting of mails."""

import json
import socket

from lab import wait_until
from lab.agent import Agent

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
