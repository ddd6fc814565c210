"""A configuration with each kind of secret, and a search for these secrets on a member's disk."""

import contextlib
import secrets

from features.apply.members import Members
from lab import pki

# It replaces the line `pools:`.
SERVING = """\
  safe: {bind: ["*:443"], pool: app, tls: {certificates: certs}}
  admin: {bind: ["*:81"], routes: [{auth: {basic: file:users}, headers: {request: {set: {X-Key: sesame}}}, pool: app}]}
api: {listen: member:7780, tls: auto}
alerts: [{webhook: file:chat.url, on: [critical]}]
pools:"""
NAMES = ("api.token", "authority.key", "certs/site.key", "chat.url", "users")


def write_secrets(cluster: Members) -> None:
    """Gives n1 new ones. `afloat apply` creates the API's secrets."""
    cluster.file("n1", "certs").mkdir(exist_ok=True)
    identity = pki.self_signed("example.org")
    identity.write_certificate(cluster.file("n1", "certs/site.crt"))
    identity.write_key(cluster.file("n1", "certs/site.key"))
    pki.replace(cluster.file("n1", "users"), f"ann:{{PLAIN}}{secrets.token_hex(16)}\n".encode(), 0o600)
    pki.replace(cluster.file("n1", "chat.url"), f"http://127.0.0.1:9/{secrets.token_hex(16)}\n".encode(), 0o600)


def held_by(cluster: Members, member: str) -> list[str]:
    """The secrets of n1 that any file of the member contains, also in the hexadecimal form of a bundle."""
    stored = b""
    for path in cluster.file(member).parent.rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            stored += path.read_bytes() if path.is_file() else b""
    # The first lines of all PEM keys are alike.
    lines = {name: cluster.file("n1", name).read_bytes().splitlines()[:3][-1] for name in NAMES}
    return [name for name, line in lines.items() if line in stored or line.hex().encode() in stored]
