"""What a workload of bench_wide.py consists of: one job, set up in each proxy's words, and the load that a client puts on it.

In all configuration texts, @DIR@ stands for the directory with the certificates, the static files and the set-up's own `files`.
@SYSTEM@ stands for the name of the proxy's column.
"""

from dataclasses import dataclass
from enum import IntEnum
from typing import Literal

NAME = "www.example.org"
KIB, MIB = 1 << 10, 1 << 20
# The client that a PROXY header names. origin.c insists on it.
PROXY_HEADER = "PROXY TCP4 198.51.100.7 192.0.2.100 40000 80"
# A full handshake is nearly all OpenSSL's work, so it ties with a peer within this ratio.
TIE = 1.05


class Origin(IntEnum):
    """The ports of origin.c."""

    PLAIN = 9101
    TLS = 9102
    HTTP2 = 9103
    PROXIED = 9104


@dataclass(frozen=True)
class Afloat:
    """Further entries of the YAML maps with these names. With `routes`, the listener has no pool of its own."""

    routes: tuple[str, ...] = ()
    top: str = ""
    bind: str = ""
    tls: str = ""
    pool: str = ""


@dataclass(frozen=True)
class HAProxy:
    """Further lines of the sections, and further words of `bind`."""

    frontend: str = "default_backend app"
    backend: str = ""
    bind: str = ""
    tuning: str = ""
    sections: str = ""


@dataclass(frozen=True)
class Nginx:
    """Further directives. @PASS@ stands for those that pass a request on, and @LISTEN@ for a further server's `listen`."""

    server: str = "location / { @PASS@ }"
    outer: str = ""
    listen: str = ""
    upstream: str = ""


@dataclass(frozen=True)
class Setup:
    """Workloads with equal set-ups share their processes. A peer that cannot do the job is None."""

    afloat: Afloat = Afloat()
    haproxy: HAProxy | None = HAProxy()
    nginx: Nginx | None = Nginx()
    tls: bool = False
    http2: bool = False
    tcp: bool = False
    origin: Origin = Origin.PLAIN
    servers: int = 2
    reuses_connections: bool = True
    # The peers get larger buffers and windows, and HAProxy may splice.
    bulk: bool = False
    files: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True)
class Load:
    """The arguments of load_client.c. Each path is requested from each host, in turn."""

    paths: tuple[str, ...] = ("/bytes/64",)
    # The size of each response body, message or event.
    size: int = 64
    mode: Literal["kept", "full", "resumed", "offered", "echo", "events"] = "kept"
    connections: int = 32
    # With streams, the client speaks HTTP/2.
    streams: int = 0
    hosts: tuple[str, ...] = (NAME,)
    headers: tuple[str, ...] = ()
    method: str = "GET"
    body: bytes = b""
    options: tuple[str, ...] = ()


@dataclass(frozen=True)
class Workload:
    name: str
    title: str
    setup: Setup = Setup()
    load: Load = Load()
    # The most that Afloat may cost, as a share of the cheapest peer. An exempt workload has None.
    limit: float | None = 1.0
    # The requests that must reach the origin for each request of the client.
    server_requests: int = 1
    # A load that each proxy must refuse, which proves that its rule is in effect.
    refused: Load | None = None
    # Each proxy must write its access log to @DIR@/SYSTEM.access.
    logs: bool = False


def download(size: int, connections: int = 32, streams: int = 0) -> Load:
    return Load((f"/bytes/{size}",), size, connections=connections, streams=streams)


def chunks(count: int, size: int, connections: int = 16, streams: int = 0) -> Load:
    return Load((f"/chunks/{count}/{size}",), count * size, connections=connections, streams=streams)


def upload(size: int, connections: int = 32, streams: int = 0) -> Load:
    return Load((f"/upload/{size}",), connections=connections, streams=streams, method="POST", body=bytes(size),
                headers=(f"content-length: {size}",))
