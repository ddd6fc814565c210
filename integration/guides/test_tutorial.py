"""The tutorial, on three fresh machines."""

import json
import time

import yaml

import pytest

from guides.clients import VIP, fetch, no_request_fails, status_of, wait_for_servers
from guides.guide import FILE, shell
from guides.world import settle
from lab import pki, wait_until

PAGE = "tutorial.md"
NOT_RUN = {"afloat init": "the sentence introduces the whole command"}
FIVE_COMMANDS_SECONDS = 60


def without_profile(text):
    """`init` sets a profile only in a virtual machine."""
    return yaml.safe_load(text)["cluster"] | {"profile": None}


@pytest.mark.slow
def test_the_tutorial(world, guide):
    n1, n2, n3 = world.boot_lan("n1", "n2", "n3")
    client = world.client
    guide.optional_lines = ("this is a virtual machine",)

    began = time.monotonic()
    guide.follow("Create the cluster")
    guide.follow("Add two members")
    assert fetch(client, f"http://{VIP}/") in world.machines
    assert time.monotonic() - began < FIVE_COMMANDS_SECONDS
    assert len(json.loads(shell(n3, "afloat members --json"))) == 3

    settle(n1, n2, n3)
    guide.follow("Check the cluster")
    wait_for_servers(client, {"n1", "n2", "n3"})

    with no_request_fails(client):
        guide.run("afloat drain n2")
        wait_for_servers(client, {"n1", "n3"})
        guide.run("afloat undrain n2")
        wait_for_servers(client, {"n1", "n2", "n3"})

    settle(n1, n2, n3)
    # With the tutorial's heartbeat, a stall of the test machine may have moved the VIP.
    if not n1.host.has(VIP):
        shell(n1, "afloat move web n1")
    n1.cut_power()
    wait_for_servers(client, {"n2", "n3"})
    guide.follow("Pull a plug")
    n1.boot()
    settle(n1, n2, n3)
    wait_for_servers(client, {"n1", "n2", "n3"})

    certificate = pki.self_signed("example.org")
    certificate.write_certificate(n1.path("/etc/afloat/certificates/www.crt"))
    certificate.write_key(n1.path("/etc/afloat/certificates/www.key"))
    assert without_profile(guide.block("new: HTTPS")) == without_profile(n1.path(FILE).read_text())
    guide.paste("new: HTTPS", n1, without=["cluster"])
    guide.run("afloat apply")
    assert fetch(client, "-k", f"https://{VIP}/") in world.machines
    assert json.loads(shell(n3, "afloat status --json"))["alerts"]

    authority = pki.replace(f"{client.directory}/ca.pem", guide.run("afloat certificates --ca").encode())
    token = n1.path(guide.phrase("api.token")).read_text().strip()
    assert status_of(client, "--cacert", authority, guide.phrase("https://192.0.2.11")) == 200
    assert status_of(client, "--cacert", authority, "https://192.0.2.13:7780/healthz") == 200
    assert status_of(client, "--cacert", authority, "--oauth2-bearer", token, "https://192.0.2.13:7780/v1/status") == 200

    guide.follow("Roll the change back")
    wait_until(lambda: status_of(client, "-k", f"https://{VIP}/") == 0, 30, "the end of HTTPS", every=0.2)
    wait_for_servers(client, {"n1", "n2", "n3"})
