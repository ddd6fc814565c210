"""The keys and the API's token of the tutorial's cluster are replaced while clients are served."""

import yaml

from guides.clients import no_request_fails, status_of
from guides.guide import FILE, configure, shell
from guides.world import copy, settle, write_secret
from lab import wait_until

PAGE = "guides/rotate-keys.md"
NOT_RUN = {
    "afloat leave --force": "it needs a server that has missed a rotation",
    "afloat forget": "it needs a server that has missed a rotation",
}


def test_the_guide_for_keys(world, guide):
    n1, n2, n3, server = world.tutorial_cluster("web-1")
    members, client = (n1, n2, n3), world.client
    shell(server, shell(n1, "afloat invite"))
    configure(n1, "", "api: {listen: member:7780, token: file:api.token, tls: auto}")
    shell(n1, "afloat apply --watch 0")

    def accepts(token):
        return status_of(client, "-k", "--oauth2-bearer", token, "https://192.0.2.13:7780/v1/status") == 200

    with no_request_fails(client):
        old = n1.path("/etc/afloat/cluster.key").read_text()
        guide.run("afloat key rotate", n2)
        settle(*members, server)
        assert old not in [key.read_text() for member in members for key in member.path("/etc/afloat").glob("*.key")]

        # The key of apply
        old = n1.path("/etc/afloat/apply.pub").read_text()
        key = guide.run("afloat keygen", n1)
        for member in members:
            write_secret(member, "/etc/afloat/apply.key", key)
            guide.run("afloat reload", member)
        guide.run("afloat apply --watch 0", n1)
        settle(*members)
        assert n3.path("/etc/afloat/apply.pub").read_text() != old

        # The API's token
        old = n1.path("/etc/afloat/api.token").read_text().strip()
        guide.set("token: [file:new.token", n1, under="api")
        guide.run("afloat apply", n1)
        new = n1.path("/etc/afloat/new.token").read_text().strip()
        assert accepts(old) and accepts(new)
        configure(n1, "api", "token: file:new.token")
        guide.run("afloat apply", n1)
        assert accepts(new) and not accepts(old)

        # Rotate by hand. The rotation above may have given the current key another name.
        guide.instead = {"file:cluster.key": yaml.safe_load(n1.path(FILE).read_text())["cluster"]["key"]}
        guide.run("/etc/afloat/new.key", n1)
        copy("/etc/afloat/new.key", n1, n2, n3)
        for member in members:
            guide.set("key: [file:new.key, file:cluster.key]", member, under="cluster")
            guide.run("afloat reload", member)
        wait_until(lambda: "web-1" not in guide.run("--state old_key", n1), 60, "the server's new key", every=0.5)
        for member in members:
            guide.set("key: file:new.key", member, under="cluster")
            guide.run("afloat reload", member)
        settle(*members, server)
