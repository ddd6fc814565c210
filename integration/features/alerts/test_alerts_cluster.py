"""Alerts of a cluster come once, also when their sender is cut off; and the predictions of `explain` come true."""

from contextlib import closing

from lab import pki, wait_until
from support.alert_receivers import Webhook


def test_each_event_is_told_once_and_explained(stage, tmp_path):
    cluster = stage.cluster(backends=2, heartbeat="200ms", start=False, pool_options={"check": "{http: /healthz, every: 1s, down: 1s}"})
    true = pki.replace(tmp_path / "true", b"#!/bin/sh\n", 0o755)
    service = f"  jobs: {{run: {{check: {true}, promote: {true}, demote: {true}, demote_timeout: 1s}}, lease: 1s}}"
    with closing(Webhook(cluster.lan.client)) as hook:
        expected = []

        def told(*events):
            expected.extend(events)
            wait_until(lambda: len(hook.events()) >= len(expected), 40, f"the alerts {events}")
            assert sorted(hook.events()) == sorted(expected)
            wait_until(lambda: other.query("alerts")["receivers"][0]["waiting"] == 0, 20, "the receipt", 0.2)

        for agent in cluster.agents:
            alerts = f"alerts: [{{webhook: {hook.url}, on: [server_down, member_gone, vip_moved, leader_changed]}}]"
            agent.write(cluster.configuration(extra=["services:", service, alerts]))
        cluster.start().wait_for_service()
        other = cluster.agents[0]
        cluster.backends[0].fall_ill()
        told(("server_down", "app/b1", "firing"))
        text = other.afloat("explain", "server", "app/b1").stdout
        assert "is down" in text and "500" in text and "after 2 passed checks" in text and "clients go to b2" in text

        sender = cluster[hook.messages[0]["node"]]
        other = next(agent for agent in cluster.agents if agent is not sender)
        wait_until(lambda: other.query("services")[0]["leader"], 30, "a leader", 0.3)
        moves = [("vip_moved", "web", "moved"), ("leader_changed", "jobs", "moved")]
        told(*[move for move in moves if other.afloat("move", move[1], sender.name).returncode == 0])
        predictions = other.query("explain", "node", sender.name)["changes"]
        assert f"is led by {sender.name}" in other.afloat("explain", "service", "jobs").stdout

        cluster.lan.pull_cable(sender.host)
        told(("member_gone", sender.name, "firing"), *moves)
        assert f"if it fails, {other.holder()} takes VIP web" in predictions
        assert other.query("services")[0]["leader"] in next(line for line in predictions if "service jobs goes to" in line)
        assert f"{sender.name} is not eligible: it is unreachable" in other.query("explain", "vip", "web")["why"]
        unknown = other.afloat("explain", "vip", "wbe")
        assert unknown.returncode == 1 and "known VIPs: web" in unknown.stderr

        # The cable returns while the node tries to report that all others are gone.
        wait_until(lambda: sender.child("afloat"), 40, "an attempt of the node that is cut off", 0.1)
        cluster.lan.plug_cable(sender.host)
        cluster.backends[0].recover()
        told(("member_gone", sender.name, "resolved"), ("server_down", "app/b1", "resolved"))
        wait_until(lambda: "no open problems" in sender.afloat("alerts").stdout, 20, "equal ledgers", 0.3)
        assert "withdrawn" not in sender.afloat("alerts").stdout
