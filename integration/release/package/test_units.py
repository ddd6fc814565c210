"""Units of systemd that run on one machine at a time and get their time to stop, and a VIP that goes with them."""

from lab import invariant, wait_until

VIP = "192.0.2.100"
PORT = 7000
AT_BOOT = "[Install]\nWantedBy=multi-user.target\n"
UNITS = {
    "scheduler.service": f"[Service]\nExecStart=systemd-socket-activate --listen={PORT} --inetd --accept cat /etc/hostname\n{AT_BOOT}",
    "work.target": f"[Unit]\nWants=saver.service volume.service srv-data.mount srv-data-wal.mount\n{AT_BOOT}",
    # Like MariaDB's unit, this one forbids systemd to kill it.
    "saver.service": "[Unit]\nPartOf=work.target\n[Service]\nExecStart=bash /root/saver\n"
                     "KillMode=mixed\nSendSIGKILL=no\nTimeoutStopSec=5\n",
    # At a shutdown, systemd would stop these three only after the agent.
    "srv-data.mount": "[Unit]\nPartOf=work.target\n[Mount]\nWhat=tmpfs\nType=tmpfs\nWhere=/srv/data\n",
    "srv-data-wal.mount": "[Unit]\nPartOf=work.target\n[Mount]\nWhat=tmpfs\nType=tmpfs\nWhere=/srv/data/wal\n",
    "volume.service": "[Unit]\nPartOf=work.target\nDefaultDependencies=no\nConflicts=shutdown.target\n"
                      "Before=srv-data.mount shutdown.target\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=true\n"
                      "ExecStop=bash -c 'mountpoint -q /srv/data || echo released $$EPOCHREALTIME >> /root/log'\n",
}
# It needs longer than demote_timeout to save its data, or never ends.
SAVER = """trap 'test -e /root/deaf || { sleep 1.5; echo saved $EPOCHREALTIME >> /root/log; exit; }' TERM
echo started $EPOCHREALTIME >> /root/log
while true; do sleep 0.1; done
"""
CONFIGURATION = f"""
cluster:
  name: lab
  interface: eth0
  key: file:cluster.key
  profile: vm
  members:
    MEMBERS
vips:
  jobs: {{addresses: [{VIP}/24]}}
services:
  jobs: {{kind: unit, units: [scheduler, work.target], vip: jobs, ports: [{PORT}], run: {{demote_timeout: 1s}}}}
"""


def running(machines):
    """The only machine whose unit runs. Two at one time fail the test."""
    found = [one for one in machines if one.running() and one.run("systemctl", "is-active", "scheduler", check=False).returncode == 0]
    assert len(found) < 2, found
    return found[0] if found else None


def served(machines, client, other_than=None):
    """The machine that runs the unit, once clients reach it there through the VIP."""

    def by():
        machine = running(machines)
        if machine in (None, other_than):
            return None
        answer = client.run("curl", "-s", "-m", "1", "--http0.9", f"{VIP}:{PORT}", check=False)
        return machine if machine.name in answer.stdout else None

    return wait_until(by, 40, "an answer through the VIP")


def times(machine, word):
    """The times at which the target's service has started, or saved its data, or the volume was released with no file system on it."""
    log = machine.path("/root/log")
    return [float(line.split()[1]) for line in log.read_text().splitlines() if line.startswith(word)] if log.exists() else []


def assert_saved_first(old, new):
    started = wait_until(lambda: [time for time in times(new, "started") if time > times(old, "started")[-1]], 20, "a start")
    with invariant():
        assert any(times(old, "started")[-1] < time < started[0] for time in times(old, "saved"))


def standby_of(leader, machines):
    standby = next(one for one in machines if one is not leader)
    wait_until(lambda: all(one.run("afloat", "services").stdout.count("could take over") == 2 for one in (leader, standby)), 20,
               "two nodes that stand by")
    return standby


def starts_by_hand(machine):
    machine.run("systemctl", "start", "scheduler", "work.target")
    return [machine.run("systemctl", "is-active", unit, check=False).returncode == 0 for unit in ("scheduler", "saver")]


def test_it_runs_on_one_machine_which_clients_reach(machines):
    three = machines(3)
    client = three[0].host.lan.client
    key = three[0].run("afloat", "keygen").stdout
    members = "\n    ".join(f"{one.name}: {one.host.address}" for one in three)
    for machine in three:
        for name, text in UNITS.items():
            machine.path(f"/etc/systemd/system/{name}").write_text(text)
        machine.path("/root/saver").write_text(SAVER)
        machine.run("sh", "-c", "umask 077; cat > /etc/afloat/cluster.key", stdin=key)
        machine.path("/etc/afloat/afloat.yaml").write_text(CONFIGURATION.replace("MEMBERS", members))
        machine.run("systemctl", "enable", "scheduler", "work.target")
        machine.run("systemctl", "start", "--no-block", "afloat")
    first = served(three, client)
    second = standby_of(first, three)

    second.run("afloat", "move", "jobs", second.name)
    assert served(three, client) is second
    assert_saved_first(first, second)
    standby_of(second, three)
    second.run("systemctl", "restart", "afloat")
    third = served(three, client, other_than=second)
    assert_saved_first(second, third)

    third.run("sync")
    starts = times(third, "started")
    third.cut_power()
    last = served(three, client, other_than=third)
    third.boot()
    assert served(three, client) is last, "the machine that came back took the unit"
    with invariant():
        assert starts_by_hand(third) == [False, False] and times(third, "started") == starts

    standby_of(last, three)
    assert last.run("mountpoint", "-q", "/srv/data/wal", check=False).returncode == 0
    rebooted = last
    rebooted.reboot()
    last = served(three, client, other_than=rebooted)
    assert_saved_first(rebooted, last)
    with invariant():
        assert any(times(rebooted, "started")[-1] < time < times(last, "started")[-1] for time in times(rebooted, "released"))

    for machine in three:
        machine.path("/root/deaf").touch()
    for command in "move jobs {standby}", "drain {leader}":
        words = command.format(leader=last.name, standby=standby_of(last, three).name).split()
        done = last.run("afloat", *words, check=False)
        assert done.returncode == 1 and f"saver.service did not stop in time on {last.name}" in done.stdout + done.stderr, done
        with invariant():
            assert last.run("pgrep", "-f", "^bash /root/saver", check=False).returncode == 1
        last = served(three, client, other_than=last)
    last.run("systemctl", "stop", "afloat")
    assert last.run("systemctl", "show", "--value", "--property=ExecMainStatus", "afloat").stdout == "1\n"
    leader = served(three, client, other_than=last)

    (standby,) = set(three) - {last, leader}
    standby.run("afloat", "pause", "jobs")
    assert starts_by_hand(standby) == [True, True]
    assert starts_by_hand(last) == [False, False]
    last.run("dpkg", "--remove", "afloat")
    assert starts_by_hand(last) == [True, True]
    # A second copy keeps the service from ending on its member.
    standby.path("/root/deaf").unlink()
    standby.run("systemctl", "stop", "scheduler", "work.target", "saver")
    for machine in leader, standby:
        file = machine.path("/etc/afloat/afloat.yaml")
        file.write_text(file.read_text().split("services:")[0])
        machine.run("afloat", "reload", "--force")
    wait_until(lambda: "afloat" not in standby.run("systemctl", "cat", "scheduler", "saver").stdout, 20, "units without a guard")
