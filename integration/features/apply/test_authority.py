"""Clients that trust the authority of `api.tls: auto` accept the members, and no other site that its key has signed."""

import subprocess
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from lab import invariant, pki, wait_until
from lab.zone import succeeded
from support.browser import Browser

P256_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551


def signer(key_file, exported):
    """The authority as any holder of authority.key can use it."""
    secret = bytes.fromhex(key_file.read_text().strip().split(":")[1])
    seed = HKDF(hashes.SHA256(), 48, None, b"afloat api authority 2").derive(secret)
    key = ec.derive_private_key(int.from_bytes(seed) % (P256_ORDER - 1) + 1, ec.SECP256R1())
    return pki.Authority(x509.load_pem_x509_certificate(exported.read_bytes()), key, None)


def test_clients_accept_the_members_and_refuse_other_sites(members):
    cluster = members(count=2, spare=1)
    client = cluster.lan.client
    succeeded(cluster.apply(cluster.text + "api: {listen: '*:7780', tls: auto}\n", "--watch", "0"))
    exported = Path(client.directory, "ca.pem")
    exported.write_text(succeeded(cluster["n1"].afloat("certificates", "--ca")))

    def openssl(name, address, port):
        identity = ["-verify_ip", name] if name[0].isdigit() else ["-servername", name, "-verify_hostname", name]
        return client.run("openssl", "s_client", "-connect", f"{address}:{port}", "-CAfile", str(exported), *identity,
                          input="", check=False).stdout

    def accepts(name, address, port=7780):
        printed = openssl(name, address, port)
        return "BEGIN CERTIFICATE" in printed and "Verify return code: 0 (ok)" in printed

    # The forgeries run on the client's host. The first is within the constraints, and shows that the signatures are good.
    authority = signer(cluster.file("n2", "authority.key"), exported)
    forged = dict(zip(("n1", "bank.example.com", "bank.n1", "198.51.100.7"), range(8441, 8445), strict=True))
    for name, port in forged.items():
        client.start("openssl", "s_server", "-www", "-accept", f"127.0.0.1:{port}", "-cert",
                     authority.issue(name).write(f"{client.directory}/{name}.pem"), log="forgeries.log")
    wait_until(lambda: Path(client.directory, "forgeries.log").read_text().count("ACCEPT") == len(forged), 30, "the forgeries")
    own = {"n1": "192.0.2.11", "n2": "192.0.2.12", "192.0.2.12": "192.0.2.12", "192.0.2.100": "192.0.2.100"}
    assert all(accepts(name, address) for name, address in own.items()) and accepts("n1", "127.0.0.1", forged.pop("n1"))
    for name, port in forged.items():
        with invariant():
            assert "subtree violation" in openssl(name, "127.0.0.1", port), name

    store = Path(client.directory, ".pki/nssdb")
    store.mkdir(parents=True)
    for arguments in (["-N", "--empty-password"], ["-A", "-n", "afloat", "-t", "C,,", "-i", exported]):
        subprocess.run(["certutil", "-d", f"sql:{store}", *arguments], check=True)
    hosts = {f"{name}:7780": f"{address}:7780" for name, address in own.items()} | {"n1:443": "127.0.0.1:8441"}
    browser = Browser(client, hosts=hosts | {f"{name}:443": f"127.0.0.1:{port}" for name, port in forged.items()})
    for host in hosts:
        browser.visit(f"https://{host}/")
        assert browser.value("location.protocol") == "https:", (host, browser.text("body"))
    for name in forged:
        browser.visit(f"https://{name}/")
        with invariant():
            assert "ERR_CERT_" in browser.text("body"), name

    # A new member and a VIP in another network break no client with the earlier export, and the status asks for a new one.
    succeeded(cluster.join("n3", cluster.invite()))
    cluster["n3"].start()
    wait_until(lambda: accepts("192.0.2.13", "192.0.2.13"), 30, "the API of n3")
    text = cluster.file("n1").read_text().replace("vips:\n", "vips:\n  other: {addresses: [203.0.113.5/32]}\n")
    wait_until(lambda: cluster.apply(text, "--watch", "0").returncode == 0, 30, "the new VIP")
    assert all(accepts(name, address) for name, address in own.items()) and not accepts("n3", "192.0.2.13")
    assert "does not cover n3, 203.0.113.5/32" in cluster["n2"].afloat("status").stdout
    exported.write_text(succeeded(cluster["n3"].afloat("certificates", "--ca")))
    assert accepts("n3", "192.0.2.13")
    wait_until(lambda: "certificate_warning" not in cluster.codes("n1") | cluster.codes("n2"), 20, "the end of the warning")
