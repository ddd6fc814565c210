"""A cluster with something of everything, whose nodes offer the API over TLS by one and the same file."""

import pytest

from agent.api.api_client import AUTHORITY, PORT, over_tls, write_certificate, write_token
from lab import Backend, Cluster, Lan, wait_until
from lab.zone import succeeded

HOOK = """#!/bin/sh
case $1 in
  promote) touch "$0.$AFLOAT_NODE" ;;
  demote) rm -f "$0.$AFLOAT_NODE" ;;
  check) [ "$AFLOAT_ROLE" = follower ] || test -e "$0.$AFLOAT_NODE" ;;
esac
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    folder = tmp_path_factory.mktemp("api")
    hook = folder / "queue"
    hook.write_text(HOOK)
    hook.chmod(0o755)
    extra = [
        "services:", f"  queue: {{run: {{check: {hook}, promote: {hook}, demote: {hook}, demote_timeout: 1s}}, ports: [5672], lease: 1s}}",
        "alerts: [{run: /bin/true}]",
        f"api: {{listen: 'member:{PORT}', tls: {{certificates: certificates}}, metrics: token}}"]
    with Lan(nodes=3, backends=2) as lan:
        made = Cluster(lan, backends=[Backend(lan.backends[0]).start()], heartbeat="100ms", extra=extra,
                       listener='{bind: ["*:80"], pool: app, routes: [{name: ping, match: {path: /ping}, respond: {body: ok}}]}')
        made.authority = AUTHORITY.write_certificate(folder / "authority.pem")
        for agent in made.agents:
            write_token(agent)
            write_certificate(agent)
        try:
            succeeded(made["n1"].afloat("check", made["n1"].configuration))
            made.start().wait_for_service()
            for api in map(over_tls, made.agents):
                wait_until(lambda api=api: api.answers() and api.ok("/v1/status")["verdict"] == "OK", 60, "a sound cluster", every=0.3)
            yield made
        finally:
            made.stop()
