"""Workloads of bench_wide.py: requests and bodies of many sizes in HTTP/1.1 and HTTP/2, and static files."""

from dataclasses import replace

from benchmarks.wide_model import KIB, MIB, Afloat, Load, Nginx, Origin, Setup, Workload, chunks, download, upload

BROWSER = (
    "user-agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/131.0.0.0 Safari/537.36",
    "accept: text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,image/apng,*/*;q=0.8",
    "accept-encoding: gzip, deflate, br, zstd", "accept-language: en-US,en;q=0.9,de;q=0.8", "cache-control: max-age=0",
    'sec-ch-ua: "Google Chrome";v="131", "Chromium";v="131", "Not_A Brand";v="24"', "sec-ch-ua-mobile: ?0",
    'sec-ch-ua-platform: "Linux"', "sec-fetch-dest: document", "sec-fetch-mode: navigate", "sec-fetch-site: same-origin",
    "sec-fetch-user: ?1", "upgrade-insecure-requests: 1", "referer: https://www.example.org/shop/articles?page=2", "priority: u=0, i",
    "cookie: " + "; ".join(f"cookie{number}={'0123456789abcdef' * 3}" for number in range(8)),
)
STATIC_SIZES = (1000, 30_000, 100_000, 4 * MIB)
CHUNKED_UPLOAD = replace(upload(MIB, 16), headers=("transfer-encoding: chunked",),
                         body=(b"4000\r\n" + bytes(16 * KIB) + b"\r\n") * 64 + b"0\r\n\r\n")

BULK = Setup(bulk=True)
HTTP2 = Setup(tls=True, http2=True)
HTTP2_BULK = replace(HTTP2, bulk=True)


def static(name: str, title: str, size: int, tls: bool = False, streams: int = 0) -> Workload:
    # For a small file, one write of head and body is cheaper than sendfile.
    sending = "sendfile on; tcp_nopush on;" if size > 16 * KIB and not tls else ""
    setup = Setup(Afloat(('{static: {root: "@DIR@/static"}}',)), None, Nginx(f"root @DIR@/static; {sending}"),
                  tls=tls, http2=streams > 0, bulk=True)
    load = Load((f"/{size}.bin",), size, connections=8 if streams or size > MIB else 32, streams=streams)
    return Workload(name, title, setup, load, server_requests=0)


WORKLOADS = [
    Workload("get", "small GET"),
    Workload("browser", "browser headers", load=Load(headers=BROWSER)),
    Workload("post-2k", "POST 2 kB", load=upload(2000)),
    Workload("post-64k", "POST 64 kB", BULK, upload(64_000)),
    Workload("upload", "upload 1 MiB", BULK, upload(MIB, 16)),
    Workload("upload-chunked", "upload 1 MiB, chunked", BULK, CHUNKED_UPLOAD),
    Workload("chunks-256", "chunked, 64 × 256 B", load=chunks(64, 256, 32)),
    Workload("chunks-100", "chunked, 1 MiB in 100 B", BULK, chunks(MIB // 100, 100)),
    Workload("chunks-4k", "chunked, 1 MiB in 4 KiB", BULK, chunks(256, 4 * KIB)),
    Workload("h2-get", "HTTP/2 small GET", HTTP2, download(64, 8, 32)),
    Workload("h2-browser", "browser headers, HTTP/2", HTTP2, Load(connections=8, streams=16, headers=BROWSER)),
    Workload("h2-single", "HTTP/2, 64 connections of one stream", HTTP2, download(64, 64, 1)),
    Workload("h2-connection", "HTTP/2 connection with one request", HTTP2, Load(mode="full", connections=16, streams=1)),
    Workload("h2-30k", "HTTP/2, 30 kB", HTTP2_BULK, download(30_000, 8, 8)),
    Workload("h2-download", "HTTP/2 download 1 MiB", HTTP2_BULK, download(MIB, 4, 4)),
    Workload("h2-upload", "HTTP/2 upload 1 MiB", HTTP2_BULK, upload(MIB, 4, 4)),
    Workload("h2-chunks", "chunked 1 MiB in 4 KiB, HTTP/2", HTTP2_BULK, chunks(256, 4 * KIB, 4, 4)),
    Workload("h2-to-h2", "HTTP/2 to HTTP/2 servers, 1 MiB", Setup(http2=True, origin=Origin.HTTP2, bulk=True), download(MIB, 4, 4)),
    # Clients never share an HTTP/2 server connection, so that none can slow down another.
    Workload("h1-to-h2", "HTTP/1.1 to HTTP/2 servers", Setup(origin=Origin.HTTP2), limit=None),
    static("static-1k", "static 1 kB", 1000),
    static("static-30k", "static 30 kB", 30_000),
    static("static-100k", "static 100 kB", 100_000),
    static("static-4m", "static 4 MiB", 4 * MIB),
    static("static-1k-tls", "static 1 kB, TLS", 1000, tls=True),
    static("static-100k-tls", "static 100 kB, TLS", 100_000, tls=True),
    static("static-4m-tls", "static 4 MiB, TLS", 4 * MIB, tls=True),
    static("static-1k-h2", "static 1 kB, HTTP/2", 1000, tls=True, streams=16),
    static("static-100k-h2", "static 100 kB, HTTP/2", 100_000, tls=True, streams=4),
]
