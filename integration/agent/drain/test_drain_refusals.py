"""What a drain refuses and warns of, a state disk that is full or hangs, and clocks that differ."""

import os
import subprocess
import time

import pytest

from lab import Backend, Volume, wait_until

MEMBERS = """listeners:
  web: {bind: ["*:80"], pool: app}
pools:
  app:
    servers: {members: true, port: 8080}
    check: {http: /healthz, every: 500ms, timeout: 300ms, fast: 100ms, down: 500ms}
"""


def test_a_drain_of_the_last_working_server_is_refused_and_undrain_names_what_is_down(stage):
    cluster = stage.cluster(nodes=3, start=False, extra=[MEMBERS])
    servers = [Backend(node).start() for node in cluster.lan.nodes]
    cluster.start()
    cluster.wait_for_holder()
    n1, _, _ = cluster.agents
    cluster.give_time_to_settle()
    wait_until(lambda: set(n1.server_states().values()) == {"up"}, 15, "servers")
    # A rolling upgrade with a package that does not work.
    assert n1.afloat("drain", "n2").returncode == 0
    servers[1].stop()
    last_check = lambda: next(one for one in n1.query("pools")[0]["servers"] if one["name"] == "n2")["last_check"]  # noqa: E731
    wait_until(lambda: not last_check().startswith("200"), 10, "a failed check")
    time.sleep(1)  # it takes three of them
    back = n1.afloat("undrain", "n2")
    assert back.returncode == 0 and "app/n2 is down" in back.stdout, back.stdout + back.stderr
    assert [one["cause"][:13] for one in n1.query("events") if one["kind"] == "undrained"] == ["asked by root"]
    servers[2].fall_ill()
    wait_until(lambda: n1.server_states() == {"n1": "up", "n2": "down", "n3": "down"}, 10, "two servers down")
    refused = n1.afloat("drain", "n1")
    assert refused.returncode == 3, refused.stdout + refused.stderr
    for part in ("pool app", "n2 is down", "n3 is down", "--force --yes"):
        assert part in refused.stderr, refused.stderr
    assert n1.server_states()["n1"] == "up"
    forced = n1.afloat("drain", "n1", "--force", "--yes", "--detach")
    assert forced.returncode == 0 and "warning: pool app has no other working server" in forced.stdout
    second = n1.afloat("drain", "n2")
    assert second.returncode == 3 and "then only n3 would be left to hold the VIPs" in second.stderr, second.stderr


@pytest.mark.slow
def test_a_node_with_a_full_state_disk_is_drained_and_records_that_later(stage):
    cluster = stage.cluster(nodes=2, start=False, extra=[MEMBERS])
    one, other = cluster.agents
    state = os.path.join(one.directory, "state")
    # A small disk that only this agent sees.
    one.start("unshare", "-m", "sh", "-c", f'mount -t tmpfs -o size=256k tmpfs {state} && exec "$@"', "sh")
    other.start()
    cluster.wait_for_holder()
    cluster.give_time_to_settle()
    there = f"/proc/{one.pid}/root{state}"
    filler = os.path.join(there, "filler")
    with open(filler, "wb", buffering=0) as file:
        try:
            while True:
                file.write(b"x" * 4096)
        except OSError:
            pass
    drained = one.afloat("drain", one.name)
    assert drained.returncode == 0, drained.stdout + drained.stderr
    assert f"applied on {one.name}, but not saved to its disk" in drained.stdout and "no space left" in drained.stdout
    assert any("in memory only" in line for line in one.query("status")["warnings"])
    wait_until(lambda: other.query("status")["drains"][0]["phase"] == "drained", 10, "the end of the drain")
    ordered = other.afloat("server", "app/n2", "weight", "50")
    assert f"applied on {one.name}, but not saved to its disk" in ordered.stdout and "not confirmed" not in ordered.stdout
    os.unlink(filler)

    def is_recorded():
        with open(os.path.join(there, "intents"), encoding="utf-8") as file:
            return f"drain/{one.name} " in file.read()

    wait_until(lambda: os.path.exists(os.path.join(there, "intents")) and is_recorded(), 15, "the record")
    wait_until(lambda: not any("in memory" in line for line in one.query("status")["warnings"]), 5, "no warning")


@pytest.mark.slow
def test_a_drain_that_the_disk_has_lost_ends_after_a_reboot_but_not_after_a_restart(stage):
    cluster = stage.cluster(nodes=2)
    one, other = cluster.agents

    def start_without_the_drain(*prefix):
        one.stop()
        for name in "intents", "drained-in-boot":
            os.remove(os.path.join(one.directory, "state", name))
        one.start(*prefix)

    cluster.give_time_to_settle()
    assert other.afloat("drain", one.name, "--until-reboot").returncode == 0
    start_without_the_drain()
    wait_until(lambda: (one.query("status") or {}).get("drains"), 20, "the peer's drain")
    time.sleep(3)
    assert one.query("status")["drains"] and other.query("status")["drains"]
    start_without_the_drain("unshare", "--time", f"--boottime=-{int(time.clock_gettime(time.CLOCK_BOOTTIME))}")
    wait_until(lambda: other.query("status")["drains"] == [], 20, "the end of the drain")


@pytest.mark.slow
def test_a_node_with_a_hung_state_disk_is_drained(stage, tmp_path):
    cluster = stage.cluster(nodes=2, start=False)
    one, other = cluster.agents
    state, disk = os.path.join(one.directory, "state"), Volume(tmp_path / "disk", "/", 64 << 20)
    subprocess.check_call(["mount", "-o", "loop", disk.image, state])
    try:
        cluster.start()
        cluster.wait_for_holder()
        cluster.give_time_to_settle()
        disk.hang(state)
        drained = other.afloat("drain", one.name, "--until-reboot")
        assert drained.returncode == 0 and "recorded on 1 of 2 nodes" in drained.stdout, drained
        assert any("in memory only" in line for line in one.query("status")["warnings"])
        assert f"applied on {one.name}, but not saved to its disk" in other.afloat("drain", one.name, "--reason", "bad disk").stdout
        disk.work()
        wait_until(lambda: not any("in memory" in line for line in one.query("status")["warnings"]), 15, "no warning")
    finally:
        disk.work()
        cluster.stop()
        subprocess.call(["umount", "--lazy", state])


AHEAD = """
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
  int result = (int)syscall(SYS_clock_gettime, clock, time);
  if (clock == CLOCK_REALTIME) time->tv_sec += 700;
  return result;
}
"""


@pytest.mark.slow
def test_a_drain_lasts_as_long_as_asked_for_where_a_clock_is_far_ahead(stage, tmp_path):
    cluster = stage.cluster(nodes=2, start=False, extra=[MEMBERS])
    one, other = cluster.agents
    servers = [Backend(node).start() for node in cluster.lan.nodes]
    source, library = tmp_path / "ahead.c", tmp_path / "ahead.so"
    source.write_text(AHEAD)
    tmp_path.chmod(0o755)
    subprocess.run(["gcc", "-shared", "-fPIC", "-O2", "-o", str(library), str(source)], check=True)
    one.start("env", f"LD_PRELOAD={library}")
    other.start()
    cluster.wait_for_holder()
    cluster.give_time_to_settle()
    wait_until(lambda: set(other.server_states().values()) == {"up"}, 15, "servers")
    wait_until(lambda: any("clock of n1 is 11 min ahead" in line for line in other.query("status")["reasons"]), 10, "the condition")
    wait_until(lambda: any("clock of n2 is 11 min behind" in line for line in one.query("status")["reasons"]), 10, "the condition")
    doctor = other.afloat("doctor", "--config", other.configuration, "--for", "1s")
    assert "the clock of n1 is 700" in doctor.stdout or "the clock of n1 is 699" in doctor.stdout, doctor.stdout
    # Somebody who stays keeps the drain from its end.
    client = cluster.lan.client.connect(cluster.vip, 80)
    client.sendall(b"GET / HTTP/1.1\r\nHost: t\r\n")
    assert other.afloat("drain", "n1", "--deadline", "10m", "--on-deadline", "force", "--detach").returncode == 0
    wait_until(lambda: all(agent.server_states()["n1"] == "drain" for agent in (one, other)), 5, "the drain")
    for _ in range(10):
        for agent in (one, other):
            assert agent.query("status")["drains"][0]["phase"] != "deadline_passed"
            assert agent.server_states()["n1"] == "drain", "maint would be the deadline's"
    client.close()
    for server in servers:
        server.stop()
