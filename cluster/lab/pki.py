"""Certificate authorities, certificates and revocation lists for tests, benchmarks and the demo.

    root = pki.authority()
    middle = root.intermediate()
    middle.issue("www.example.org", "192.0.2.100").write(folder / "www.pem")    # leaf, intermediate and key
    root.write_certificate(folder / "ca.crt")
    alice = root.client("alice")
    (folder / "ca.crl").write_bytes(root.revocations(alice))

An ECDSA certificate takes about a millisecond. An RSA key takes a hundred times as long, so many certificates may share one.
"""

from __future__ import annotations

import ipaddress
import os
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Literal, TypeAlias

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

Key: TypeAlias = "ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey"
Kind: TypeAlias = Literal["ecdsa", "rsa"]
# A date, or a distance from now.
Moment: TypeAlias = datetime | timedelta

YESTERDAY = timedelta(days=-1)
LEAF_LIFE = timedelta(days=90)
AUTHORITY_LIFE = timedelta(days=3650)
LONGEST_COMMON_NAME = 64


def new_key(kind: Kind = "ecdsa") -> Key:
    return rsa.generate_private_key(65537, 2048) if kind == "rsa" else ec.generate_private_key(ec.SECP256R1())


def replace(path: str | Path, content: bytes, mode: int = 0o644) -> str:
    """Writes a file by renaming, so that a watcher never sees half of it. Makes its folder and returns its path."""
    target = Path(path)
    target.parent.mkdir(parents=True, exist_ok=True)
    draft = target.with_name(f".{target.name}.new")
    with open(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode), "wb") as file:
        file.write(content)
    draft.replace(target)
    return str(target)


@dataclass(frozen=True)
class Identity:
    """A certificate with its key. The issuer of a self-signed one is None."""

    certificate: x509.Certificate
    key: Key
    issuer: Authority | None

    @property
    def serial(self) -> int:
        return int(self.certificate.serial_number)

    @property
    def der(self) -> bytes:
        return bytes(self.certificate.public_bytes(serialization.Encoding.DER))

    @property
    def certificate_pem(self) -> bytes:
        return bytes(self.certificate.public_bytes(serialization.Encoding.PEM))

    @property
    def chain_pem(self) -> bytes:
        """The certificate and its intermediates, without the root."""
        return self.certificate_pem + (self.issuer.chain_pem if self.issuer and self.issuer.issuer else b"")

    @property
    def key_pem(self) -> bytes:
        return bytes(self.key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))

    @property
    def pem(self) -> bytes:
        return self.chain_pem + self.key_pem

    def write(self, path: str | Path) -> str:
        """Writes chain and key into one file."""
        return replace(path, self.pem, 0o600)

    def write_certificate(self, path: str | Path) -> str:
        """Writes the chain without the key."""
        return replace(path, self.chain_pem)

    def write_key(self, path: str | Path) -> str:
        return replace(path, self.key_pem, 0o600)


class Authority(Identity):
    """A root or an intermediate."""

    def intermediate(self, name: str = "Lab Intermediate", *, start: Moment = YESTERDAY, end: Moment = AUTHORITY_LIFE) -> Authority:
        return authority(name, issuer=self, start=start, end=end)

    def issue(self, *names: str, key: Kind | Key = "ecdsa", start: Moment = YESTERDAY, end: Moment = LEAF_LIFE) -> Identity:
        """A server's certificate for host names, wildcards and addresses."""
        return _server(self, names, key, start, end)

    def client(self, name: str, *, key: Kind | Key = "ecdsa", start: Moment = YESTERDAY, end: Moment = LEAF_LIFE) -> Identity:
        usage = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.CLIENT_AUTH])
        return Identity(*_sign(self, name, key, start, end, [usage]), self)

    def revocations(self, *revoked: Identity, start: Moment = YESTERDAY, end: Moment = LEAF_LIFE) -> bytes:
        """A revocation list as PEM."""
        draft = x509.CertificateRevocationListBuilder().issuer_name(self.certificate.subject)
        draft = draft.last_update(_date(start)).next_update(_date(end))
        for one in revoked:
            entry = x509.RevokedCertificateBuilder().serial_number(one.serial).revocation_date(_date(start))
            draft = draft.add_revoked_certificate(entry.build())
        return bytes(draft.sign(self.key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM))


def authority(name: str = "Lab Root", *, issuer: Authority | None = None, key: Kind | Key = "ecdsa",
              start: Moment = YESTERDAY, end: Moment = AUTHORITY_LIFE) -> Authority:
    usage = x509.KeyUsage(digital_signature=True, key_cert_sign=True, crl_sign=True, content_commitment=False, key_encipherment=False,
                          data_encipherment=False, key_agreement=False, encipher_only=False, decipher_only=False)
    return Authority(*_sign(issuer, name, key, start, end, [usage], is_authority=True), issuer)


def self_signed(*names: str, key: Kind | Key = "ecdsa", start: Moment = YESTERDAY, end: Moment = LEAF_LIFE) -> Identity:
    return _server(None, names, key, start, end)


def _server(issuer: Authority | None, names: tuple[str, ...], key: Kind | Key, start: Moment, end: Moment) -> Identity:
    alternatives = x509.SubjectAlternativeName([_general_name(name) for name in names])
    usage = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH])
    return Identity(*_sign(issuer, names[0], key, start, end, [alternatives, usage]), issuer)


def _general_name(name: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(name))
    except ValueError:
        return x509.DNSName(name)


def _date(moment: Moment) -> datetime:
    return datetime.now(UTC) + moment if isinstance(moment, timedelta) else moment


def _sign(issuer: Authority | None, name: str, key: Kind | Key, start: Moment, end: Moment,
          extensions: list[x509.ExtensionType], is_authority: bool = False) -> tuple[x509.Certificate, Key]:
    own = new_key("rsa" if key == "rsa" else "ecdsa") if isinstance(key, str) else key
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name[:LONGEST_COMMON_NAME])])
    # An expired certificate needs only its `end`: the start moves before it.
    first = _date(start) if _date(start) < _date(end) else _date(end) - LEAF_LIFE
    draft = (x509.CertificateBuilder().subject_name(subject).issuer_name(issuer.certificate.subject if issuer else subject)
             .public_key(own.public_key()).serial_number(x509.random_serial_number()).not_valid_before(first).not_valid_after(_date(end))
             .add_extension(x509.BasicConstraints(ca=is_authority, path_length=None), critical=True))
    if is_authority:
        draft = draft.add_extension(x509.SubjectKeyIdentifier.from_public_key(own.public_key()), critical=False)
    if issuer:
        identifier = issuer.certificate.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
        draft = draft.add_extension(x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(identifier), critical=False)
    for extension in extensions:
        draft = draft.add_extension(extension, critical=isinstance(extension, x509.KeyUsage))
    return draft.sign(issuer.key if issuer else own, hashes.SHA256()), own
