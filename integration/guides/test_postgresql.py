"""PostgreSQL from its installation to its return to a plain server, with a witness; and the daily work with three databases."""

import subprocess

import yaml

from guides.databases import ETC, PASSWORD, UNIT, WORDS, Databases, ask, offer, rows, tolerate_stalls, write
from guides.editing import entries
from guides.guide import FILE, shell
from guides.world import settle
from lab import wait_until
from lab.database import PACKAGES, TABLE, VIP, at_once
from lab.machines import root_layers
from lab.package import dependencies
from support.postgresql.database_untouched import UntouchedTable

PAGE = "guides/postgresql.md"
NOT_RUN = {
    "afloat init": "the sentence describes the command of the block",
    "afloat invite": "the sentence describes the command of the block",
    "afloat join": "the sentence describes the command of the block",
}


def test_two_databases_and_a_witness(world, guide, tmp_path):
    system = Databases(world, has_witness=True)
    n1, n2, n3 = system.members
    client = world.client
    guide.instead = WORDS
    for member in system.members:
        member._layers = root_layers({*dependencies(world.package), *(() if member is n3 else PACKAGES)})
    system.boot()
    system.start_empty_databases()
    system.sql(n1, f"{TABLE} alter role judge password '{PASSWORD}'; insert into judged values (1)")

    # The machines have the server already, so apt adds only Debian's metapackage.
    subprocess.run(["apt-get", "download", "postgresql"], cwd=tmp_path, check=True, timeout=120)
    for member in system.members:
        member.path(f"/root/{world.package.name}").write_bytes(world.package.read_bytes())
        offer(member, next(tmp_path.glob("*.deb")).read_bytes())
    at_once(lambda machine: guide.run("apt install", machine), system.machines)
    shell(n3, "apt install ./afloat_*.deb")

    guide.run("afloat init --postgresql")
    tolerate_stalls(n1)
    guide.run("n1# afloat invite --member")
    guide.run("n2# afloat join")
    guide.run("--witness", n1)
    guide.run("n3# afloat join")
    guide.run("afloat services db")
    settle(n1, n2, n3)
    assert yaml.safe_load(guide.block("hba_last")).items() <= yaml.safe_load(n1.path(FILE).read_text()).items()
    assert guide.run("afloat status", n3).startswith("OK")
    assert write(client, 2) == "n1"
    assert ask(client, "select 1", f"host={VIP} password=wrong") is None

    n1.cut_power()
    wait_until(lambda: ask(client, "select judge_node()") == "n2", 60, "n2 at the VIP", every=0.3)
    assert write(client, 3, f"host={n1.host.address},{n2.host.address} {guide.phrase('target_session_attrs')}") == "n2"
    n1.boot()
    assert system.wait_until_ok() is n2
    wait_until(lambda: rows(system, n1) == rows(system, n2) == "1 2 3", 30, "all rows on both nodes", every=0.3)

    # Return to a plain PostgreSQL
    file = n2.path(FILE)
    file.write_text("".join(f"{text}\n" for name, text in entries(file.read_text()) if name not in ("vips", "services")))
    assert "Return to a plain PostgreSQL" in guide.run("afloat apply --force", n2)
    wait_until(lambda: not system.holders() and "starts as a primary" in n2.run("afloat", "events").stdout, 30, "the release of n2", 0.3)
    files = " ".join([guide.phrase("conf.d/afloat*"), guide.phrase("zz-afloat"), guide.phrase("afloat.pass")])
    for machine in system.machines:
        shell(machine, f"cd {ETC}; echo {guide.phrase('auto')} > {guide.phrase('start.conf')}; systemctl start {UNIT}; rm -f {files}")
        machine.path(f"{ETC}/conf.d/own.conf").write_text(f"{guide.phrase('listen_addresses')} = '*'\n")
    system.sql(n2, guide.phrase("ALTER SYSTEM RESET"))
    shell(n2, f"systemctl restart {UNIT}")
    assert [system.sql(machine, "select pg_is_in_recovery()") for machine in (n1, n2)] == ["t", "f"]
    system.sql(n2, f"select pg_drop_replication_slot(slot_name) from pg_replication_slots; {guide.phrase('ALTER ROLE')}")
    assert write(client, 4, f"host={n2.host.address}") == "n2"

    system.sql(n2, f"create role own replication login password '{PASSWORD}'")
    shell(n2, f"echo 'host replication own {n1.host.address}/32 scram-sha-256' >> {ETC}/pg_hba.conf")
    system.sql(n1, f"alter system set {guide.phrase('primary_conninfo')} = 'host={n2.host.address} user=own password={PASSWORD}'")
    at_once(lambda machine: machine.reboot(), system.machines)
    wait_until(lambda: ask(client, "select 1", f"host={n2.host.address}"), 30, "the plain primary after a reboot", every=0.3)
    assert write(client, 5, f"host={n2.host.address}") == "n2"
    wait_until(lambda: rows(system, n1) == "1 2 3 4 5", 30, "all rows on the plain standby", every=0.3)


def test_pools_and_daily_work_with_three_databases(world, guide):
    system = Databases(world)
    n1, n2, n3 = system.members
    client = world.client
    system.start()
    # Any of three empty databases can lead first.
    if system.wait_until_ok() is not n1:
        shell(n1, "afloat move db n1")

    def expect_leader(leader, number):
        assert system.wait_until_ok() is leader
        assert write(client, number, f"host={n3.host.address} port=6432") == leader.name
        replicas = {one.name for one in system.others(leader)}
        wait_until(lambda: {ask(client, "select judge_node()", f"host={VIP} port=6433") for _ in range(4)} == replicas, 30,
                   f"reads from {replicas}", every=0.5)

    def on_all(text):
        return [system.sql(machine, text) for machine in system.machines]

    guide.paste("6432", n1, without=["vips", "services"])
    shell(n1, "afloat apply")
    expect_leader(n1, 1)

    guide.run("afloat move db n2", n1)
    expect_leader(n2, 2)

    untouched = UntouchedTable(system, n2)
    guide.run("reinit n3", n1)
    expect_leader(n2, 3)
    assert untouched.copied_anew() == ["n3"]

    starts = on_all("select pg_postmaster_start_time()")
    guide.run("afloat service db restart", n1)
    leader = system.wait_until_ok()
    assert leader is not n2 and set(starts).isdisjoint(on_all("select pg_postmaster_start_time()"))
    expect_leader(leader, 4)

    for machine in system.machines:
        machine.path(f"{ETC}/conf.d/own.conf").write_text(f"{guide.phrase('max_connections')} = 50\n")
        shell(machine, f"systemctl reload {UNIT}")
    wait_until(lambda: "on n1, n2, n3: a restart is needed" in " ".join(system.explain(n1).split()), 30, "pending restarts", every=0.5)
    guide.run("afloat service db restart", n1)
    expect_leader(leader, 5)
    assert on_all("show max_connections") == ["50"] * 3
    wait_until(lambda: {rows(system, one) for one in system.machines} == {"1 2 3 4 5"}, 30, "all rows on every node", every=0.3)
