"""A systemd unit and a program with hooks run on one member at a time. The application stands in for both."""

from guides.clients import fetch
from guides.guide import shell
from guides.world import settle
from lab import pki, wait_until

PAGE = "guides/services.md"
NOT_RUN = {
    "afloat init": "the tutorial has the steps",
    "afloat resume db --from n1": "it needs a database; the area postgresql tests it",
    "afloat service db reinit": "it needs a database; the area postgresql tests it",
    "rm -r /var/lib/postgresql": "it needs a database; the area postgresql tests it",
}
UNIT = "[Service]\nExecStart=/usr/sbin/nginx -c /root/{name}.conf\n[Install]\nWantedBy=multi-user.target\n"
PROGRAM = 'daemon off; pid /run/{name}.pid; events {{}} http {{ server {{ listen {port}; return 200 "$hostname"; }} }}'


def test_the_guide_for_services(world, guide):
    n1, n2, n3 = world.tutorial_cluster()
    client = world.client
    guide.instead = {"db": "nfs", "lan": "vm"}
    for member in (n1, n2, n3):
        for name, port in (("nfs-server", 2049), ("queue", 5672)):
            member.path(f"/etc/systemd/system/{name}.service").write_text(UNIT.format(name=name))
            member.path(f"/root/{name}.conf").write_text(PROGRAM.format(name=name, port=port))
        pki.replace(member.path("/opt/queue/hook"), guide.block("#!/bin/sh").encode(), 0o755)

    def wait_for_nfs(*names):
        return wait_until(lambda: (name := fetch(client, "http://192.0.2.102:2049/")) in names and name, 60, f"nfs on {names}", 0.2)

    def queues():
        return [member.name for member in (n1, n2) if fetch(client, "-m", "1", f"http://{member.host.address}:5672/")]

    guide.paste("kind: unit", n1)
    shell(n1, "afloat apply --watch 0")
    if wait_for_nfs("n1", "n2") == "n2":
        shell(n1, "afloat move nfs n1")
    settle(n1, n2, n3)
    guide.run("afloat move db n2", n1)
    wait_for_nfs("n2")

    guide.paste("/opt/queue/hook", n1)
    shell(n1, "afloat apply")
    wait_until(lambda: len(queues()) == 1, 60, "one queue", every=0.2)
    settle(n1, n2, n3)
    assert "queue" in guide.run("afloat services", n1)

    guide.run("afloat pause db", n1)
    shell(n2, "systemctl stop afloat")
    guide.run("afloat agent --remove-leftovers", n2)
    assert fetch(client, f"http://{n2.host.address}:2049/") == "n2"
    n2.cut_power()
    guide.run("afloat resume db", n1)
    wait_for_nfs("n1")
    wait_until(lambda: queues() == ["n1"], 60, "the queue on n1", every=0.2)
