"""The first start on machines that each have a database of their own: none is destroyed, and an operator says whose counts."""

from lab import invariant, wait_until
from support.postgresql.database_afloat import Afloat


def tables(system, machine):
    return system.sql(machine, "select relname from pg_class where relname like 'of_%' order by 1", check=False)


def test_databases_with_data_of_their_own_are_left_alone(stage):
    system = Afloat(stage.lan(nodes=3, clients=0))
    system.boot()
    system.install()
    for machine in system.machines:
        machine.run("pg_ctlcluster", "15", "main", "start")
        system.sql(machine, f"create table of_{machine.name} (number int)")
    system.launch()
    one, two, three = system.machines
    wait_until(lambda: "hold data of their own" in system.explain(one), 60, "a question to the operator")
    with invariant():
        assert system.holders() == []

    one.run("afloat", "resume", "db", "--from", "n2")
    wait_until(lambda: system.holder() is two, 60, "the chosen leader")
    assert tables(system, two) == "of_n2"

    # It joins once its own data has been removed by hand.
    wait_until(lambda: "data is unrelated" in system.explain(one), 20, "the reason why it does not follow")
    one.run("systemctl", "stop", "afloat", "postgresql@15-main")
    one.run("rm", "-r", "/var/lib/postgresql/15/main")
    one.run("systemctl", "start", "afloat")
    wait_until(lambda: tables(system, one) == "of_n2", 60, "a copy on n1")
    assert tables(system, three) == "of_n3"


def test_a_role_on_the_first_member_is_kept(stage):
    system = Afloat(stage.lan(nodes=3, clients=0), profile="vm")
    system.boot()
    system.install()
    for machine in system.machines:
        file = machine.path("/etc/afloat/afloat.yaml")
        file.write_text(file.read_text().replace("vip: db,", "vip: db, prefer: [n3, n2],"))
    first = system.machines[0]
    first.run("systemctl", "start", "postgresql@15-main")
    system.sql(first, "create role app")
    system.launch()
    leader = system.wait_until_calm(90)
    with invariant():
        assert system.sql(leader, "select count(*) from pg_roles where rolname = 'app'") == "1"
