"""The set-up of the guides for PostgreSQL: the service `db` as postgresql.md creates it, its clients, and packages for apt."""

import hashlib
import subprocess
from collections.abc import Sequence

from guides.guide import FILE, Guide, configure, shell
from guides.page import Page
from guides.world import DOCS, World
from lab import Host, Machine
from lab.database import DATA, JUDGE_MAY_CONNECT, VIP, System, at_once, fill_cluster
from lab.machines import layers_with_afloat
from support.postgresql.database_upgradable import Upgradable

ETC = "/etc/postgresql/15/main"
UNIT = "postgresql@15-main"
# The lab's words for those of the pages. The ellipsis makes the runner paste the line that `afloat invite` has printed.
WORDS = {"192.0.2.101": VIP, "INVITATION": "…"}
PASSWORD = "lab"


def ask(client: Host, text: str, place: str = f"host={VIP}") -> str | None:
    """The rows that a client outside the cluster gets, or None after an error."""
    login = f"user=judge password={PASSWORD} dbname=postgres gssencmode=disable connect_timeout=3 {place}"
    done = client.run("timeout", "20", "psql", "-qtAXw", login, "-c", text, check=False)
    return str(done.stdout).strip() if done.returncode == 0 else None


def write(client: Host, number: int, place: str = f"host={VIP}") -> str | None:
    """Inserts a row. Returns the name of the node that has acknowledged it."""
    return ask(client, f"insert into judged values ({number}) returning node", place)


def rows(system: System, machine: Machine) -> str:
    return system.sql(machine, "select string_agg(number::text, ' ' order by number) from judged", check=False)


def tolerate_stalls(first: Machine) -> None:
    """Gives a new cluster the profile that `afloat init` chooses only in a virtual machine."""
    if "profile: vm" not in first.path(FILE).read_text():
        configure(first, "cluster", "profile: vm")
        shell(first, "afloat apply --watch 0")


def offer(machine: Machine, package: bytes) -> None:
    """Makes a directory with this package the machine's only source for apt, because lab machines reach no archive."""
    directory = machine.path("/srv/packages")
    directory.mkdir()
    (directory / "offered.deb").write_bytes(package)
    fields = subprocess.run(["dpkg-deb", "--field", directory / "offered.deb"], capture_output=True, text=True, check=True).stdout
    (directory / "Packages").write_text(
        f"{fields}Filename: ./offered.deb\nSize: {len(package)}\nSHA256: {hashlib.sha256(package).hexdigest()}\n")
    machine.path("/etc/apt/sources.list").write_text("deb [trusted=yes] file:/srv/packages ./\n")
    machine.run("apt-get", "update")


class Databases(Upgradable):
    """The members n1, n2 and n3. `machines` has those with PostgreSQL, so it lacks n3 if that is a witness."""

    def __init__(self, world: World, has_witness: bool = False, beside: Sequence[int] = (), settings: str = "") -> None:
        world.lan = world.stage.lan(nodes=3)
        super().__init__(world.lan, beside=beside, settings=settings)
        self.members = list(self.machines)
        world.machines.update({member.name: member for member in self.members})
        world.stage.item.clusters.append(self)
        if not beside:
            self.psql = System.psql
        if has_witness:
            witness = self.machines.pop()
            witness._layers, witness.volumes = layers_with_afloat(world.package), ()
            self.witness = witness.name

    def boot(self) -> None:
        at_once(Machine.boot, self.members)
        at_once(lambda machine: machine.run("chown", "postgres:postgres", DATA), self.machines)

    def start_empty_databases(self) -> None:
        """The state in which Debian's package leaves a machine."""
        def start(machine: Machine) -> None:
            fill_cluster(machine)
            self._configure(machine)
            machine.run("systemctl", "restart", UNIT)

        at_once(start, self.machines)

    def set_up(self) -> None:
        first = self.machines[0]
        with open(first.path(f"{ETC}/pg_hba.conf"), "a", encoding="utf-8") as rules:
            rules.write(f"{JUDGE_MAY_CONNECT}\n")
        # `init` refuses to open the port for a `trust` rule.
        first.path(f"{ETC}/conf.d/00-listen.conf").write_text("listen_addresses = '*'\n")
        self.start_empty_databases()
        guide = Guide(Page(DOCS / "guides/postgresql.md"), {member.name: member for member in self.members})
        guide.instead = WORDS
        guide.run("afloat init --postgresql")
        tolerate_stalls(first)
        guide.run("n1# afloat invite --member")
        guide.run("n2# afloat join")
        guide.run("--witness" if self.witness else "n1# afloat invite --member", first)
        guide.run("n3# afloat join")

    def calm(self) -> Machine | None:
        holder = self.holder()
        following = "select not pg_is_in_recovery(), count(*) from pg_stat_replication where state = 'streaming'"
        is_followed = holder and self.sql(holder, following, check=False) == f"t|{len(self.machines) - 1}"
        return holder if holder and is_followed and self.ready(holder) else None

    def places(self, leader: Machine) -> dict[str, Sequence[Machine]]:
        """The machines for the first lines of the pages' scripts."""
        return {"every node": self.machines, "every database node": self.machines, "the leader": [leader],
                "every replica": self.others(leader)}


class WithoutApply(Databases):
    """Every member has a file that its operator wrote. This set-up is faster than `init` and `join`."""

    set_up = Upgradable.set_up
