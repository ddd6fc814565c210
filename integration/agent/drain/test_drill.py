"""`afloat drill` tries every standby, and ends on the original holder."""

import contextlib
import json
import re
import signal
import socket
import sys

import pytest

from lab import Traffic, wait_until
from lab.zone import succeeded


def test_a_drill_of_a_healthy_cluster_fails_no_request(stage):
    cluster = stage.cluster(backends=1, vip_options={"on_change": "/bin/true"})
    holder = cluster.holder()
    wait_until(lambda: len(holder.query("vips")[0]["eligible"]) == 3, 20, "three eligible members")
    with Traffic(cluster.lan.client, cluster.vip, rate=1000) as traffic, holder.host.socket() as program:
        program.bind(("", 81))
        program.listen()
        first, *lines = succeeded(holder.afloat("drill", "--watch", "1s")).splitlines()
        seen = traffic.stop()
    assert "/bin/true" in first and [line.split(": ")[1] for line in lines] == ["served"] * 3
    assert f"responds at {cluster.vip}:80" in lines[0] and holder.holder() == holder.name
    assert lines[0].endswith("(not tested: port 81/tcp)")
    moves = [one["cause"] for one in holder.query("events") if one["kind"] == "move_done"]
    assert len(moves) == 3 and moves[-1] == f"a drill moved it to {holder.name}"
    for agent in cluster.agents:
        causes = {re.sub(r"^from n\d to n\d: ", "", one["cause"]) for one in agent.query("events") if "operator" in one["cause"]}
        assert causes == {"moved by an operator"}
    assert seen["requests"] > 500 and seen["failed"] == 0, seen
    standby = next(agent for agent in cluster.agents if agent is not holder)
    with standby.host.connect(cluster.vip, 80):
        for agent in cluster.agents:
            assert f"of programs on {standby.name} to that VIP" in agent.afloat("drill", "--check").stdout
    assert holder.afloat("drill", "nothing").returncode == holder.afloat("drill", "--watch", "2h").returncode == 2


@pytest.mark.slow
def test_a_drill_finds_a_switch_that_drops_only_the_vip(stage):
    cluster = stage.cluster(nodes=2, backends=1)
    holder = cluster.holder()
    (standby,) = (agent for agent in cluster.agents if agent is not holder)
    wait_until(lambda: len(holder.query("vips")[0]["eligible"]) == 2, 20, "an eligible standby")
    cluster.lan._nft(f"add rule bridge lab pass oifname {standby.name} ip daddr {cluster.vip} drop")
    # These clients make the holder keep the address, so its probes must not end on its own host.
    with Traffic(cluster.lan.client, cluster.vip, rate=100):
        done = holder.afloat("drill", "--json")
    failed, back = json.loads(done.stdout)["drills"][0]["members"]
    assert (done.returncode, failed["node"], failed["result"], back["result"]) == (1, standby.name, "failed", "served"), done.stdout
    assert f"cannot reach {cluster.vip}:80" in failed["detail"] and holder.holder() == holder.name


@pytest.mark.slow
def test_a_drill_finds_a_standby_without_the_holders_program(stage):
    cluster = stage.cluster(nodes=2)
    holder = cluster.holder()
    wait_until(lambda: len(holder.query("vips")[0]["eligible"]) == 2, 20, "an eligible standby")
    with holder.host.socket() as program:
        program.bind(("", 81))
        program.listen()
        done = next(agent for agent in cluster.agents if agent is not holder).afloat("drill")
    assert done.returncode == 1 and f"cannot reach {cluster.vip}:81" in done.stdout and holder.holder() == holder.name


@pytest.mark.slow
def test_a_drill_probes_every_vip_of_a_group(stage):
    other = "192.0.2.101"
    sibling = f"  other: {{addresses: [{other}/24], group: both}}"
    cluster = stage.cluster(nodes=2, backends=1, vip_options={"group": "both"}, vips=[sibling])
    holder = cluster.holder()
    (standby,) = (agent for agent in cluster.agents if agent is not holder)
    wait_until(lambda: all(len(one["eligible"]) == 2 for one in holder.query("vips")), 20, "an eligible standby")
    succeeded(holder.afloat("drill", "web", "--watch", "1s"))
    cluster.lan._nft(f"add rule bridge lab pass oifname {standby.name} ip daddr {other} drop")
    done = holder.afloat("drill", "web", "--watch", "1s")
    assert done.returncode == 1 and f"cannot reach {other}:80" in done.stdout and holder.holder() == holder.name, done.stdout


@pytest.mark.slow
def test_a_drill_finds_a_standby_whose_program_hangs_and_spares_its_connections(stage):
    cluster = stage.cluster(nodes=2, vip_options={"requires": [{"port": 81}]})
    programs = {host.name: host.start(sys.executable, "-m", "http.server", "81", log="http.log") for host in cluster.lan.nodes}
    wait_until(lambda: len(cluster["n1"].query("vips")[0]["eligible"]) == 2, 30, "both programs")
    holder = wait_until(cluster.agreed, 10, "a holder")
    (standby,) = (agent for agent in cluster.agents if agent is not holder)
    with standby.host.connect(cluster.vip, 81):
        warning = f"would reset 1 connection of programs on {standby.name}"
        assert warning in " ".join((done := holder.afloat("move", "web", standby.name, "--check")).stdout.split() + done.stderr.split())
        assert warning in holder.afloat("drill").stdout
    programs[standby.name].send_signal(signal.SIGSTOP)
    done = holder.afloat("drill")
    programs[standby.name].send_signal(signal.SIGCONT)
    assert done.returncode == 1, done.stdout
    assert f"its program does not respond on TCP port 81 at {cluster.vip}" in done.stdout
    assert holder.holder() == holder.name


@pytest.mark.slow
def test_a_refused_request_proves_no_service_and_a_move_warns_of_the_targets_connections(stage):
    cluster = stage.cluster(nodes=2, vip_options={"requires": [{"port": 81}]})
    program = "import http.server as s; s.BaseHTTPRequestHandler.do_HEAD = lambda it: it.send_error(400); s.test(port=81, bind='0.0.0.0')"
    for host in cluster.lan.nodes:
        host.start(sys.executable, "-c", program, log="http.log")
    wait_until(lambda: len(cluster["n1"].query("vips")[0]["eligible"]) == 2, 30, "both programs")
    holder = wait_until(cluster.agreed, 10, "a holder")
    (standby,) = (agent for agent in cluster.agents if agent is not holder)
    with standby.host.connect(cluster.vip, 81):
        done = holder.afloat("move", "web", standby.name)
    assert "1 connection of programs" in " ".join((done.stdout + done.stderr).split())
    wait_until(lambda: cluster.agreed() is standby, 20, "the move")
    assert "no response proves service at TCP port 81" in succeeded(holder.afloat("drill", "--watch", "1s"))


@pytest.mark.slow
def test_a_drill_fails_if_the_holder_refuses_the_required_port(stage):
    cluster = stage.cluster(nodes=2, vip_options={"requires": [{"port": 81}]})
    holder = cluster.holder()
    with holder.host.socket() as program:
        program.bind((holder.host.address, 81))
        program.listen()
        wait_until(lambda: holder.query("vips")[0]["eligible"] == [holder.name], 20, "an eligible holder")
        done = holder.afloat("drill")
    assert done.returncode == 1 and f"refuses clients at {cluster.vip}:81" in done.stdout + done.stderr


@pytest.mark.slow
@pytest.mark.parametrize("kind, named", [(socket.SOCK_STREAM, []), (socket.SOCK_DGRAM, [{"port": "82/udp"}])], ids=["tcp", "udp"])
def test_a_drill_passes_beside_a_helpers_port_at_another_address(stage, kind, named):
    cluster = stage.cluster(nodes=2, heartbeat="100ms", vip_options={"requires": [{"port": 81}, *named]})
    with contextlib.ExitStack() as sockets:
        for host in cluster.lan.nodes:
            helper, program = sockets.enter_context(host.socket()), sockets.enter_context(host.socket(kind))
            helper.bind((host.address, 81))
            helper.listen()
            program.bind(("", 82))
            if kind == socket.SOCK_STREAM:
                program.listen()
        wait_until(lambda: all(len(one.query("vips")[0]["eligible"]) == 2 for one in cluster.agents), 20, "both members", every=0.2)
        told = succeeded(wait_until(cluster.agreed, 10, "a holder").afloat("drill", "--watch", "1s"))
    assert "no response proves service at TCP port 81" in told and f"port 82 at {cluster.vip}" in told
