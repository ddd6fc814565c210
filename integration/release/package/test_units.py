"""A unit of systemd that runs on one machine at a time, and a VIP that goes with it."""

from lab import wait_until

VIP = "192.0.2.100"
PORT = 7000
UNIT = f"""[Service]
ExecStart=systemd-socket-activate --listen={PORT} --inetd --accept cat /etc/hostname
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
  jobs: {{kind: unit, units: [scheduler], vip: jobs, ports: [{PORT}]}}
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


def test_it_runs_on_one_machine_which_clients_reach(machines):
    three = machines(3)
    client = three[0].host.lan.client
    key = three[0].run("afloat", "keygen").stdout
    members = "\n    ".join(f"{one.name}: {one.host.address}" for one in three)
    for machine in three:
        machine.path("/etc/systemd/system/scheduler.service").write_text(UNIT)
        machine.run("sh", "-c", "umask 077; cat > /etc/afloat/cluster.key", stdin=key)
        machine.path("/etc/afloat/afloat.yaml").write_text(CONFIGURATION.replace("MEMBERS", members))
        machine.run("systemctl", "daemon-reload")
        machine.run("systemctl", "start", "--no-block", "afloat")
    first = served(three, client)
    second = next(one for one in three if one is not first)
    wait_until(lambda: second.run("afloat", "services").stdout.count("could take over") == 2, 20, "two nodes that stand by")

    assert second.run("afloat", "move", "jobs", second.name).returncode == 0
    assert served(three, client) is second
    second.run("systemctl", "restart", "afloat")
    third = served(three, client, other_than=second)

    third.cut_power()
    last = served(three, client, other_than=third)
    third.boot()
    assert served(three, client) is last, "the machine that came back took the unit"
