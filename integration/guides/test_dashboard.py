"""The dashboard of the tutorial's cluster, through SSH and over HTTPS. agent/dashboard tests the page in a browser."""

from guides.clients import fetch, status_of
from guides.guide import FILE
from guides.world import settle
from lab import pki, wait_until

PAGE = "guides/dashboard.md"
NOT_RUN = {
    "afloat status": "the sentence compares the page with this command",
    "afloat errors": "the sentence compares the page with this command",
    "afloat top --clients": "the sentence compares the page with this command",
}


def test_the_guide_for_the_dashboard(world, guide):
    n1, n2, n3, laptop = world.tutorial_cluster("laptop")

    def assert_opens(client, url, *options):
        token = n1.path(guide.phrase("/etc/afloat/api.token")).read_text().strip()
        wait_until(lambda: "<title>" in fetch(client, *options, url), 30, f"the page at {url}", every=0.2)
        assert status_of(client, *options, "--oauth2-bearer", token, f"{url}v1/status") == 200

    # The steps without `cluster.apply`
    plain = n2.path(FILE).read_text()
    guide.paste("listen: 127.0.0.1:7780", n2)
    guide.run("afloat keygen", n2)
    guide.run("afloat reload", n2)
    wait_until(lambda: "<title>" in fetch(n2.host, "http://127.0.0.1:7780/"), 30, "the page on n2", every=0.2)
    n2.path(FILE).write_text(plain)
    guide.run("afloat reload", n2)
    n2.path("/etc/afloat/api.token").unlink()

    guide.paste("listen: 127.0.0.1:7780", n1)
    guide.run("afloat apply", n1)
    # The reader's session stays open, and these options stand for that.
    guide.run("ssh -L", laptop, adding="-fN > /dev/null 2>&1")
    assert_opens(laptop.host, guide.phrase("http://localhost"))

    guide.set("tls: auto", n1)
    guide.run("afloat apply", n1)
    authority = pki.replace(f"{world.client.directory}/ca.pem", guide.run("afloat certificates --ca", n1).encode())
    for member in (n1, n2, n3):
        assert_opens(world.client, f"https://{member.host.address}:7780/", "--cacert", authority)
    settle(n1, n2, n3)
