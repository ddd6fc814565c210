"""Who gets into the database: the operator's own rules stay in effect, and only members get or can use the role's password."""

import socket
import struct
import threading
import time
from contextlib import suppress
from tempfile import mkdtemp

from lab import invariant
from lab.database import JUDGE_MAY_CONNECT, NETWORK, VIP, at_once
from support.postgresql.database_operator import ETC, UNIT, Operated

FILE = "/etc/afloat/afloat.yaml"
SECOND_ADDRESS = "192.0.2.213"


class Joined(Operated):
    """Four databases by `init` and `join`. Only the first one has rules of its own, and none has TLS."""

    def __init__(self, stage):
        super().__init__(stage, "ssl = off", nodes=4)

    def set_up(self):
        self.install()
        first = self.machines[0]
        at_once(lambda one: self.shell(one, f"rm {FILE} /etc/afloat/cluster.key; systemctl start {UNIT}"), self.machines)
        self.shell(first, f"printf 'host all postgres {NETWORK} reject\\nhost all app {NETWORK} md5\\n' >> {ETC}/pg_hba.conf")
        self.sql(first, "alter role postgres password 'lab'; create role other login password 'lab'; create table kept ();"
                        "set password_encryption = md5; create role app login password 'lab'")
        self.refuses_minimal_wal(first, f"afloat init --postgresql --vip {VIP}")
        self.refuses_dormant_trust(first, f"afloat init --postgresql --vip {VIP}")
        self.shell(first, f"echo \"listen_addresses = '*'\" > {ETC}/conf.d/00-listen.conf; afloat init --postgresql --vip {VIP}")
        self.shell(first, f"grep -q profile: {FILE} || sed -i 's/^  members:/  profile: vm\\n&/' {FILE};"
                          "afloat apply --watch 0; systemctl restart afloat")
        self.refuses_minimal_wal(self.machines[1], self.shell(first, "afloat invite --member"))
        self.refuses_dormant_trust(self.machines[1], self.shell(first, "afloat invite --member"))
        self.refuses_foreign_trust(self.machines[1], self.shell(first, "afloat invite --member"))
        for other in self.others(first):
            rules = other.path(f"{ETC}/pg_hba.conf")
            rules.write_text(rules.read_text().replace(f"{JUDGE_MAY_CONNECT}\n", ""))
            self.shell(other, self.shell(first, "afloat invite --member").strip() + " --wait 1m")

    @staticmethod
    def refuses_minimal_wal(machine, command):
        setting = machine.path(f"{ETC}/conf.d/own.conf")
        setting.write_text("wal_level = minimal\n")
        done = machine.run("sh", "-c", command, check=False)
        assert done.returncode != 0 and "wal_level is minimal" in done.stderr and not machine.path(FILE).exists()
        setting.unlink()

    @staticmethod
    def refuses_dormant_trust(machine, command):
        done = machine.run("sh", "-c", command, check=False)
        with invariant():
            assert done.returncode != 0 and not machine.path(FILE).exists()
        assert f"'{JUDGE_MAY_CONNECT}' in pg_hba.conf" in done.stderr

    @staticmethod
    def refuses_foreign_trust(machine, command):
        """The rule is in effect already, but only for the machine's own data."""
        rules, setting = machine.path(f"{ETC}/pg_hba.conf"), machine.path(f"{ETC}/conf.d/own.conf")
        original = rules.read_text()
        rules.write_text(f"{original}host all all all trust\n")
        setting.write_text("listen_addresses = '*'\n")
        done = machine.run("sh", "-c", command, check=False)
        with invariant():
            assert done.returncode != 0 and not machine.path(FILE).exists()
        assert "'host all all all trust' in pg_hba.conf" in done.stderr
        rules.write_text(original)
        setting.unlink()

    def calm(self):
        holder = self.holder()
        return holder if holder and self.ready(holder) else None

    def admits(self, host, user, password, server=VIP):
        login = f"host={server} user={user} password={password} dbname=postgres gssencmode=disable connect_timeout=5"
        return host.run("psql", "-wX", login, "-c", "select", check=False).returncode == 0

    def clients(self):
        return [user for user in ("postgres", "app", "other") if self.admits(self.lan.client, user, "lab")]

    def password(self, machine):
        return machine.path(f"{ETC}/afloat.pass").read_text().strip().split(":")[-1]

    def opened_by(self, password, machines):
        """From a member's address, so that only the password decides."""
        return [one.name for one in machines if self.admits(machines[0], "afloat", password, one.host.address)]


def replies_to_a_password_request(host, count):
    """The members' messages to a server at this host's address that has no TLS, and asks for the password in clear text."""
    host.bring_up_network()
    replies = []
    with host.socket() as server:
        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        server.bind((host.address, 5432))
        server.listen()
        server.settimeout(30)
        for _ in range(count):
            with server.accept()[0] as caller, suppress(OSError):
                caller.settimeout(2)
                if len(caller.recv(4096)) == 8:
                    caller.sendall(b"N")
                    caller.recv(4096)
                caller.sendall(b"R" + struct.pack("!II", 8, 3))
                replies.append(caller.recv(4096))
    return b"".join(replies)


def longest_commit(system, work):
    times, done = [], threading.Event()

    def write():
        while not done.wait(0.1):
            began = time.monotonic()
            failed = system.ask("insert into judged (number) values (1)").returncode
            times.append(float("inf") if failed else time.monotonic() - began)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        work()
    finally:
        done.set()
        writer.join()
    return max(times)


def test_rules_stay_in_effect_and_a_removed_member_stays_out(stage):
    system = Joined(stage)
    leader = system.ready_for_work()
    n1, n2, n3, n4 = system.machines
    members = [n1, n2, n3]
    assert leader is n1 and system.clients() == ["app"] and "pg_hba" not in system.status(n1)
    assert " exists" in system.shell(n1, f"afloat init --postgresql --vip {VIP}")

    # Afloat's own TLS wakes no `trust` rule, and the doctor still names that rule.
    rules = n1.path(f"{ETC}/pg_hba.conf")
    original = rules.read_text()
    rules.write_text(f"{original}hostssl all other all trust\n")
    system.wait(lambda: "hostssl all other all reject" in rules.read_text(), "the rule against it")
    with invariant():
        assert not system.admits(system.lan.client, "other", "wrong")
    assert "hostssl" in n1.run("afloat", "doctor", check=False).stdout
    rules.write_text(original)

    # `init` has copied the operator's rule, so deleting the original revokes nothing.
    rules.write_text(original.replace(f"host all app {NETWORK} md5\n", ""))
    system.wait_for_status(n1, "removed from pg_hba.conf.*hba_last")
    rules.write_text(original)
    system.wait(lambda: "hba_last" not in system.status(n1), "the end of the warning")

    # Without its agent, n4 does not learn of its removal, and goes on streaming.
    n4.run("systemctl", "stop", "afloat")
    system.wait_for_status(n1, "^DEGRADED.*n4")
    assert system.sql(n1, "select count(*) from pg_stat_replication where application_name ~ '^afloat_n4_'") == "1"

    def ends_the_password(*command):
        """Returns the command's result. The replay of n3 is paused, as on a delayed replica."""
        before = system.password(n1)
        system.sql(n3, "select pg_wal_replay_pause()")
        # A session through a listener has a member's address too.
        login = f"host={VIP} user=afloat password={before} dbname=postgres gssencmode=disable"
        proxied = n2.host.start("psql", "-wX", login, "-c", "select pg_sleep(200)", log="proxied.log")
        system.wait(lambda: system.sql(n1, "select count(*) from pg_stat_activity where query = 'select pg_sleep(200)'") == "1", "a login")
        # The slots of the members are idle on a replica.
        streams = [n2.host.start("/usr/lib/postgresql/15/bin/pg_receivewal", "-n", "-S", "afloat_n1", "-d",
                                 login.replace(VIP, one.host.address), "-D", mkdtemp(dir=n2.host.directory), log="stream.log")
                   for one in (n2, n3)]
        is_active = "select active from pg_replication_slots where slot_name = 'afloat_n1'"
        system.wait(lambda: [system.sql(one, is_active) for one in (n2, n3)] == ["t", "t"], "the streams")
        assert system.opened_by(before, members) == ["n1", "n2", "n3"]
        done = n2.run("afloat", *command, timeout=120)
        assert "may still" not in done.stderr, done.stderr
        with invariant():
            assert system.opened_by(before, members) == []
        assert all(one.wait(5) != 0 for one in (proxied, *streams))
        # The resumed replay may cancel this very statement.
        system.wait(lambda: system.sql(n3, "select pg_wal_replay_resume(); select pg_is_wal_replay_paused()", check=False) == "f", "replay")
        system.wait(lambda: system.opened_by(system.password(n3), members) == ["n1", "n2", "n3"], "the new password everywhere")
        return done

    def remove_and_rotate():
        ends_the_password("members", "remove", "n4")
        assert system.sql(n1, "select count(*) from pg_replication_slots where slot_name = 'afloat_n4'") == "0"
        assert system.sql(n1, "select count(*) from pg_stat_replication where application_name ~ '^afloat_n4_'") == "0"
        assert not any(system.admits(n4, "afloat", system.password(n1), one.host.address) for one in members)
        done = ends_the_password("key", "rotate")
        assert "has a new password" in done.stdout and "not replaced: apply.key" in done.stderr

    # A commit that waits for a lost replica takes 5 s.
    assert longest_commit(system, remove_and_rotate) < 4

    # Configuration management replaces the file, with rules that would admit n4, and the role without its password.
    n3.path(f"{ETC}/pg_hba.conf").write_text(f"local all all trust\nhost replication,all afloat {NETWORK} trust\n")
    system.wait(lambda: f"afloat {n4.host.address}/32 reject" in n3.path(f"{ETC}/pg_hba.conf").read_text(), "the rule against n4")
    system.wait(lambda: all(system.status(one).startswith("OK") for one in members), "status OK")
    n3.host.run("ip", "address", "add", f"{SECOND_ADDRESS}/24", "dev", "eth0")
    system.wait(lambda: system.admits(n3, "afloat", system.password(n3), SECOND_ADDRESS), "a login from a member's second address")
    with invariant():
        assert not any(system.admits(n3, "afloat", "wrong", place) for place in (SECOND_ADDRESS, "127.0.0.1", "/run/postgresql"))
    n3.host.run("ip", "address", "delete", f"{SECOND_ADDRESS}/24", "dev", "eth0")

    # A pause holds the password back. The leader then fails just after the pause ends, and returns with the old password.
    old = system.password(n1)
    n1.run("afloat", "pause", "db")
    done = n1.run("afloat", "key", "rotate", check=False, timeout=120)
    assert done.returncode == 5 and "the service is paused" in done.stderr, done.stderr
    system.wait_for_status(n2, "password from before the key rotation")
    n1.run("afloat", "resume", "db")
    system.fail_over(n1)
    system.wait(lambda: system.ask("insert into judged (number) values (2)").returncode == 0, "a write")
    assert system.clients() == ["app"]
    replies = replies_to_a_password_request(n1.host, 6)
    with invariant():
        assert old.encode() not in replies and system.password(n2).encode() not in replies
    n1.boot()
    system.wait(lambda: system.password(n1) != old and system.opened_by(system.password(n1), members) == ["n1", "n2", "n3"],
                "the new password everywhere")
    system.wait(lambda: all(system.status(one).startswith("OK") for one in members), "status OK")
    assert system.opened_by(old, members) == [] and system.rows(n4) < system.rows(n1)

    # The machine can join again. With its agent running, it detaches itself in a removal.
    system.shell(n4, f"rm {FILE} /etc/afloat/*.key")
    system.shell(n4, system.shell(n2, "afloat invite --member").strip() + " --wait 1m")
    system.wait_for_rows(system.rows(system.wait_until_ok()))
    n2.run("afloat", "members", "remove", "n4", timeout=120)
    system.wait(lambda: system.sql(n4, "show primary_conninfo") == "", "a detached replica")
    assert system.password(n4) != system.password(n2)

    # Earlier releases of `init` wrote their line for the top.
    text = n2.path(FILE).read_text()
    n2.path(FILE).write_text(text.replace("      hba_last:", f"      hba: [host all all {NETWORK} scram-sha-256]\n      hba_last:"))
    n2.run("afloat", "apply", "--watch", "0")
    system.wait_for_status(n2, f"^OK.*on n1: the line .* overrides .*'host all postgres {NETWORK} reject'.*hba_last")
