"""Debian's Prometheus scrapes a cluster by the configuration in docs/guides/monitoring.md, and evaluates the shipped rules and panels."""

import json
import re
import subprocess
from pathlib import Path
from urllib.parse import urlencode

import pytest

from agent.api.api_client import Client, over_tls
from lab import wait_until
from support import ROOT

MONITORING = ROOT / "packaging/monitoring"
RULES = MONITORING / "prometheus-rules.yml"


def promtool(*arguments, text=None):
    done = subprocess.run(["promtool", *arguments], input=text, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stdout + done.stderr


def test_every_rule_is_valid_and_fires_when_it_should():
    cases = Path(__file__).with_name("rules-test.yml")
    promtool("check", "rules", "--lint-fatal", RULES)
    promtool("test", "rules", cases)
    assert set(re.findall(r"alert: (\w+)", RULES.read_text())) == set(re.findall(r"alertname: (\w+)", cases.read_text()))


@pytest.mark.slow
def test_prometheus_has_data_for_every_panel_and_rule(cluster, tmp_path):
    text = re.search(r"```yaml prometheus\n(.*?)```", (ROOT / "docs/guides/monitoring.md").read_text(), re.DOTALL)[1]
    text = text.replace("/usr/share/afloat/monitoring", str(MONITORING)).replace("/etc/prometheus/afloat-ca.pem", cluster.authority)
    text = text.replace("/etc/prometheus/afloat.token", f"{cluster['n1'].directory}/api.token")
    (tmp_path / "prometheus.yml").write_text(text + "global: {scrape_interval: 1s, evaluation_interval: 1s}\n")
    host = cluster.lan.client
    host.start("prometheus", f"--config.file={tmp_path}/prometheus.yml", f"--storage.tsdb.path={tmp_path}/data",
               "--web.listen-address=127.0.0.1:9090", log="prometheus.log")
    prometheus = Client(lambda: host.connect("127.0.0.1", 9090), None)

    def has_data(expression):
        try:
            answer = prometheus.ask("/api/v1/query?" + urlencode({"query": expression}))
        except OSError:
            return False
        return answer.status == 200 and answer.json["data"]["result"]

    def wait_for(expression):
        wait_until(lambda: has_data(expression), 40, expression, every=0.3)

    wait_for("sum(up) == 3 and sum(afloat_vip_held_here) == 1 unless on () ALERTS")
    for panel in json.loads((MONITORING / "grafana-dashboard.json").read_text())["panels"]:
        for target in panel["targets"]:
            wait_for(target["expr"].replace("$job", "afloat").replace("$__rate_interval", "1m"))
    api = over_tls(cluster["n1"])
    api.ok("/v1/drain", {"node": "n3"})
    for name in set(re.findall(r"afloat_\w+", RULES.read_text())):
        wait_for(name)
    promtool("check", "metrics", text=api.ask("/metrics").text)
    cluster.backends[0].stop()
    wait_for('ALERTS{alertname="AfloatServersDown",pool="app"} and on () ALERTS{alertname="AfloatCritical"}')
