"""Files as people and their tools write them: each is served, or `afloat check` names the fault and the remedy."""

import os
import ssl
import subprocess
from datetime import UTC, datetime, timedelta

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, NoEncryption, PrivateFormat, pkcs12

from features.certificates.certificate_site import MIDDLE, ROOT, WWW, client, configuration
from lab import pki, wait_until
from lab.agent import executables

LEAF = MIDDLE.issue(WWW)
SECRET = BestAvailableEncryption(b"secret")
PAST = timedelta(hours=-1)
OLD_FORM = PrivateFormat.TraditionalOpenSSL

LAYOUTS = {
    "reversed": lambda one: {"a.pem": one.key_pem + ROOT.certificate_pem + MIDDLE.certificate_pem + one.certificate_pem},
    "repeated": lambda one: {"a.pem": one.certificate_pem + one.pem},
    "windows": lambda one: {"A.PEM": b"\xef\xbb\xbf" + one.pem.replace(b"\n", b"\r\n")},
    "utf16": lambda one: {"a.pem": one.pem.decode().encode("utf-16")},
    "glued": lambda one: {"a.pem": one.pem.replace(b"-\n-", b"--").strip()},
    "indented": lambda one: {"a.pem": one.pem.replace(b"\n", b" \n\n    ")},
    "one-line": lambda one: {"a.pem": one.pem.replace(b"\n", b" ")},
    "text": lambda one: {"a.pem": one.pem.replace(b"-----BEGIN", "Bag Attributes\n  name: Müller\n-------\n-----BEGIN".encode())},
    "pair": lambda one: {"a.crt": one.chain_pem, "a.key": one.key.private_bytes(Encoding.PEM, OLD_FORM, NoEncryption())},
    "capitals": lambda one: {"W.CRT": one.chain_pem, "W.KEY": one.key_pem},
    "haproxy": lambda one: {"a.pem": one.chain_pem, "a.pem.key": one.key_pem, "a.pem.ocsp": b"\0", "a.pem.bak": b"old"},
    "mkcert": lambda one: {"a.pem": one.chain_pem, "a-key.pem": one.key_pem, "ca.pem": ROOT.certificate_pem, "ca-key.pem": ROOT.key_pem},
    "acme-sh": lambda one: {"fullchain.cer": one.chain_pem, "a.cer": one.certificate_pem, "a.key": one.key_pem},
    "chained": lambda one: {"a.crt": one.certificate_pem, "a.chained.crt": one.chain_pem, "a.key": one.key_pem},
    "kubernetes": lambda one: {"tls.crt": one.chain_pem, "tls.key": one.key_pem, "ca.crt": ROOT.certificate_pem},
}


def write(folder, files):
    for name, content in files.items():
        pki.replace(folder / name, content)


@pytest.fixture
def check(tmp_path):
    def run(files, more="", routes="", text=None):
        write(tmp_path / "c", files)
        (tmp_path / "afloat.yaml").write_text(text or configuration("c", more, routes))
        done = subprocess.run([os.path.join(executables(), "afloat"), "check", "afloat.yaml"], cwd=tmp_path, capture_output=True, text=True,
                              check=False)
        return done.returncode, done.stdout + done.stderr

    return run


def test_every_usual_layout_is_served_with_its_chain(start, tmp_path):
    leaves = {name: MIDDLE.issue(f"{name}.example.org") for name in LAYOUTS}
    for name, files in LAYOUTS.items():
        write(tmp_path / name, files(leaves[name]))
    site = start(configuration(tmp_path))
    assert "listener web" not in str(site.status()["warnings"])
    assert [name for name, leaf in leaves.items() if site.served(f"{name}.example.org") != leaf.der] == []
    assert site.status()["certificates"][0]["count"] == len(LAYOUTS)


def test_a_list_pairs_keys_and_its_first_certificate_is_the_default(start, tmp_path):
    other = MIDDLE.issue("other.example.org", key="rsa", end=datetime(9999, 12, 31, tzinfo=UTC))
    files = {"z": LEAF.chain_pem, "y": LEAF.key_pem, "b": other.chain_pem, "a": other.key_pem}
    write(tmp_path, files)
    site = start(configuration([str(tmp_path / name) for name in files]))
    site.wait_for(other, "other.example.org")
    nameless = client()
    nameless.check_hostname = False
    assert site.served(None, nameless) == LEAF.der


def tampered(identity):
    return ssl.DER_cert_to_PEM_cert(identity.der.replace(b"www.", b"wvw.")).encode() + MIDDLE.certificate_pem + identity.key_pem


REFUSED = [
    ("does not match", {"a.crt": LEAF.chain_pem, "a.key": ROOT.key_pem}),
    ("does not match", {"a.pem": LEAF.chain_pem + MIDDLE.issue(WWW, key="rsa").key_pem}),
    ("has no key", {"a.crt": LEAF.chain_pem}),
    ("expired at", {"a.pem": MIDDLE.issue(WWW, end=PAST).pem}),
    ("serverAuth", {"a.pem": MIDDLE.client(WWW).pem}),
    ("use P-256", {"a.pem": MIDDLE.issue(WWW, key=ec.generate_private_key(ec.SECP256K1())).pem}),
    ("is empty", {"a.pem": b""}),
    ("is not PEM", {"a.pem": b"<html>404</html>"}),
    ("cut off", {"a.pem": (LEAF.key_pem + LEAF.chain_pem)[:-100]}),
    ("longer than 1 MiB", {"a.pem": LEAF.pem * 1000}),
    ("a file of its own", {"a.pem": LEAF.pem + MIDDLE.issue("b.example.org").pem}),
    ("did not sign", {"a.pem": tampered(LEAF)}),
    ("2048 bits", {"a.pem": MIDDLE.issue(WWW, key=rsa.generate_private_key(65537, 1024)).pem}),
    ("openssl x509 -inform der", {"a.cer": LEAF.der, "a.key": LEAF.key_pem}),
    ("openssl pkey -inform der", {"a.crt": LEAF.chain_pem, "a.key": LEAF.key.private_bytes(Encoding.DER, OLD_FORM, NoEncryption())}),
    ("openssl pkcs12", {"a.pfx": pkcs12.serialize_key_and_certificates(b"a", LEAF.key, LEAF.certificate, None, SECRET)}),
    ("is encrypted", {"a.pem": LEAF.chain_pem + LEAF.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, SECRET)}),
    ("is encrypted", {"a.pem": LEAF.chain_pem + LEAF.key.private_bytes(Encoding.PEM, OLD_FORM, SECRET)}),
]


@pytest.mark.parametrize("words, files", REFUSED, ids=[words for words, _ in REFUSED])
def test_check_refuses(check, words, files):
    status, output = check(files)
    assert (status, words in output, "afloat.yaml:5:25: " in output, "1 error" in output) == (2, True, True, True), output


DOUBTED = [
    ("missing an intermediate", {"a.pem": LEAF.certificate_pem + LEAF.key_pem}),
    ('the intermediate "Old"', {"a.pem": ROOT.intermediate("Old", end=PAST).issue(WWW).pem}),
    ('the intermediate "Brief"', {"a.pem": ROOT.intermediate("Brief", start=timedelta(days=-900), end=timedelta(days=3)).issue(WWW).pem}),
    ("expires at", {"a.pem": MIDDLE.issue(WWW, start=timedelta(days=-87), end=timedelta(days=3)).pem}),
    ("not valid before", {"a.pem": MIDDLE.issue(WWW, start=timedelta(days=3)).pem}),
    ("renew or remove it", {"a.pem": LEAF.pem, "b.pem": MIDDLE.issue(WWW, end=PAST).pem}),
    ("is self-signed, so other", {"a.pem": LEAF.pem, "b.pem": pki.self_signed(WWW, end=timedelta(days=3000)).pem}),
    ("no certificate to serve", {"README": b""}),
    ("no such file", {}),
]


@pytest.mark.parametrize("words, files", DOUBTED, ids=[words for words, _ in DOUBTED])
def test_check_warns(check, words, files):
    status, output = check(files)
    assert (status, words in output, output.count("warning")) == (0, True, 1), output


OTHER, LATER = MIDDLE.issue("other.example.org"), MIDDLE.issue(WWW, end=timedelta(days=200))
SKIPPED = [
    ("other.example.org is not served: its name does not end", {"other.example.org": OTHER.pem}),
    ("b.pem.txt is not served", {"b.pem.txt": OTHER.pem}),
    ("a.pem.new is not served", {"a.pem.new": LATER.pem}),
    ("b.key is not served", {"b.key": OTHER.pem}),
    ("begins with a dot", {".example.org.pem": OTHER.pem}),
    ("c/x/y/z is not read", {"x/y/z/b.pem": OTHER.pem}),
    ("b.key holds a key that no certificate uses", {"b.key": OTHER.key_pem}),
    ("b.pem holds a key that no certificate uses", {"b.pem": OTHER.key_pem}),
    ("b.crt is not served: it has no key", {"b.crt": pki.authority("other.example.org").certificate_pem}),
    ("looks like a CA certificate", {"b.pem": pki.authority("other.example.org").pem}),
    ("TRUSTED CERTIFICATE format",
     {"b.pem": OTHER.certificate_pem.replace(b"CERTIFICATE", b"TRUSTED CERTIFICATE") + OTHER.key_pem}),
    ("b.bin is DER", {"b.bin": OTHER.der}),
    ("is a Java keystore", {"b.jks": b"\xfe\xed\xfe\xed\0\0\0\2"}),
    ("b.cer is not served: the fullchain file", {"x/fullchain.cer": LEAF.pem, "x/b.cer": OTHER.pem}),
    ("cert.pem is not served: the fullchain file", {"x/fullchain.pem": LEAF.pem, "x/cert.pem": LATER.certificate_pem}),
    ("only the subdirectory `live/` is read", {"x/live/README": b"", "x/archive/old.pem": LATER.pem, "x/b.pem": OTHER.pem}),
]


@pytest.mark.parametrize("words, files", SKIPPED, ids=[words for words, _ in SKIPPED])
def test_check_names_a_file_that_is_not_served(check, words, files):
    status, output = check({"a.pem": LEAF.pem, **files})
    assert (status, words in output, output.count("warning")) == (0, True, 1), output


def test_check_is_quiet_about_companions_backups_and_files_with_another_use(check):
    files = {"a.pem": LATER.pem, "a.pem.bak": LEAF.pem, "a.conf": b"text", "README": b"", ".git/config": b"", "root.pem": ROOT.pem,
             "x/y/z/b.pem": OTHER.pem, "listed": MIDDLE.issue("listed.example.org").pem}
    status, output = check(files, text=configuration("[c, c/x/y/z, c/listed]"))
    assert (status, output.count("warning")) == (0, 0), output


def test_status_names_a_skipped_file_until_it_is_renamed(start, tmp_path):
    write(tmp_path, {"a.pem": LEAF.pem})
    site = start(configuration(tmp_path))
    site.wait_for(LEAF)
    write(tmp_path, {"other": OTHER.pem})
    site.wait_for_warning("other is not served")
    (tmp_path / "other").rename(tmp_path / "other.pem")
    site.wait_for(OTHER, "other.example.org")
    wait_until(lambda: "not served" not in str(site.status()["warnings"]), 20, "the end of the warning")


@pytest.mark.parametrize("store", ["file", "directory"])
def test_a_root_of_the_system_goes_before_a_private_one(check, tmp_path, tmp_path_factory, monkeypatch, store):
    staging = pki.authority("Staging").intermediate("Pretend").issue(WWW, end=timedelta(days=200))
    files = {"a.pem": staging.pem, "b.pem": LEAF.pem}
    assert "warning" not in check(files)[1]
    if store == "file":
        monkeypatch.setenv("SSL_CERT_FILE", ROOT.write_certificate(tmp_path / "system.crt"))
    else:
        # Ubuntu 22.04 has only the hashed links, and no file at OpenSSL's default path.
        links = tmp_path_factory.mktemp("links")
        ROOT.write_certificate(links / "system.crt")
        subprocess.run(["openssl", "rehash", links], check=True)
        monkeypatch.setenv("SSL_CERT_DIR", str(links))
        monkeypatch.setenv("SSL_CERT_FILE", str(links / "absent.pem"))
    assert "a.pem chains to a root CA that this system does not trust" in check(files)[1]


def test_check_warns_only_of_the_host_that_no_certificate_covers(check):
    files = {"a.pem": ROOT.issue("*.example.org").pem, "ca.crt": ROOT.certificate_pem, "b.pem": pki.self_signed("192.0.2.1").pem}
    _, output = check(files, routes="{match: {host: [a.example.org, a.b.example.org, 192.0.2.1]}, respond: {}}, ")
    assert (output.count("warning"), "no certificate covers a.b.example.org" in output) == (1, True), output


def test_check_finds_an_expired_revocation_list(check, tmp_path):
    write(tmp_path, {"ca": ROOT.certificate_pem, "crl": ROOT.revocations(end=PAST)})
    status, output = check({"a.pem": LEAF.pem}, f"client_ca: {tmp_path}/ca, client_crl: {tmp_path}/crl")
    assert (status, "crl expired at" in output) == (2, True), output


@pytest.mark.parametrize("days, words", [(3, "will be refused"), (-3, "are refused"), (-90, ""), (90, "")])
def test_check_warns_around_the_expiry_of_one_root_in_a_bundle(check, tmp_path, days, words):
    old = pki.authority("Old", start=timedelta(days=-900), end=timedelta(days=days))
    write(tmp_path, {"ca": ROOT.certificate_pem + old.certificate_pem})
    status, output = check({"a.pem": LEAF.pem}, "client_ca: ca")
    assert (status, words in output, "warning" in output) == (0, True, bool(words)), output


MISFITS = [
    ("has no revocation list of the CA", pki.authority("Second").certificate_pem, ROOT.revocations()),
    ("was issued by an authority in client_ca", b"", pki.authority("Other").revocations()),
    ("has no revocation list of the intermediate", MIDDLE.certificate_pem, ROOT.revocations()),
    ("ca expired at", (OLD := ROOT.intermediate("Old", end=PAST)).certificate_pem, OLD.revocations()),
]


@pytest.mark.parametrize("words, intermediate, lists", MISFITS, ids=[case[0] for case in MISFITS])
def test_check_compares_lists_with_authorities(check, tmp_path, words, intermediate, lists):
    write(tmp_path, {"ca": ROOT.certificate_pem + intermediate, "crl": lists})
    status, output = check({"a.pem": LEAF.pem}, "client_ca: ca, client_crl: crl")
    assert (status, words in output, output.count("warning")) == (0, True, 1), output


POOL = "pools: {app: {servers: {s: 192.0.2.1:1}, tls: %s}}\n"
MISTAKES = [
    ("write `certificates: acme`", 2, configuration("ACME")),
    ("must be in lower case", 2, configuration("[ACME, c]")),
    ("name the directory", 2, configuration("c/*.pem")),
    ("afloat.yaml:5:39: ", 2, configuration("c", "client_ca: c")),
    ("clientAuth", 2, configuration("c") + POOL % "{certificate: c/a.pem}"),
    ("port 80 responds with 403", 0, configuration("c", "client_ca: c/a.pem, redirect: no")),
    ("acme.ca: cannot read", 0,
     configuration("acme", f"acme: {{contact: a@{WWW}, names: {WWW}, directory: 'https://192.0.2.1', ca: typo}}")),
    ("in TLS again", 0, POOL % "yes" + "listeners: {web: {bind: '*:443', mode: tcp, routes: [{match: {sni: a.example}, pool: app}]}}"),
]


@pytest.mark.parametrize("words, expected, text", MISTAKES, ids=[case[0] for case in MISTAKES])
def test_check_explains_a_mistake_in_the_configuration(check, words, expected, text):
    status, output = check({"a.pem": LEAF.pem}, text=text)
    assert (status, words in output) == (expected, True), output
