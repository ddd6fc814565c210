"""The guide's pool in front of Debian's Galera, and then a power cut under pooled clients. The hosts are namespaces."""

import re

from guides.consoles import guide_on
from support.writers.databases import Galera
from support.writers.site import Site, start_members

PAGE = "guides/galera.md"


def test_the_guide_for_galera(stage):
    cluster = start_members(stage)
    guide = guide_on(cluster, PAGE)
    n1 = guide.machines["n1"]
    site = Site(cluster, Galera(cluster.lan, guide.block("CREATE USER")))
    password = n1.path(guide.phrase("/etc/afloat/galera.password"))
    password.write_text(re.findall(r"'(.*)'", guide.block("CREATE USER"))[0])
    password.chmod(0o600)
    guide.paste("balance: one", n1)
    guide.run("afloat apply", adding="--watch 3s")
    with site.load():
        guide.run("afloat pools")
        guide.run("afloat move")
        site.settle()
        guide.run("afloat drain", adding="--deadline 2s", status=(0, 4))
        assert site.writer().name == "n1"
        guide.run("afloat undrain")
        site.settle()
        site.power_cut(cluster["n1"])
        assert site.writer().name == "n2"
    site.assert_sound()
    assert not guide.wrong_output
