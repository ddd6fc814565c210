"""Workloads of bench_wide.py: gRPC, WebSockets and server-sent events."""

import struct
from dataclasses import replace

from benchmarks.wide_model import KIB, HAProxy, Load, Nginx, Origin, Setup, Workload

# Without this option, HAProxy lets the kernel hold each message back for up to 200 ms.
AT_ONCE = HAProxy("option http-no-delay\n default_backend app")
GRPC = Setup(haproxy=AT_ONCE, http2=True, origin=Origin.HTTP2)
EVENTS = Setup(haproxy=AT_ONCE, nginx=Nginx(outer="proxy_buffering off;"))
WEBSOCKETS = Setup(nginx=Nginx(
    "location / { proxy_pass http://app; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade; }"))


def call(connections: int, streams: int, size: int = 100) -> Load:
    """A unary call. `size` includes the prefix of the message."""
    return Load(("/bench.Service/echo",), size, connections=connections, streams=streams, method="POST",
                body=struct.pack(">BI", 0, size - 5) + bytes(size - 5), options=("-f", "grpc-status"),
                headers=("content-type: application/grpc", "te: trailers", "user-agent: grpc-c/1.51"))


def ping_pong(connections: int, streams: int, size: int = 100) -> Load:
    return replace(call(connections, streams, size), mode="echo")


def websocket(size: int) -> Load:
    length = struct.pack("B", 0x80 | size) if size < 126 else struct.pack(">BH", 0x80 | 126, size)
    frame = b"\x82" + length + bytes(4 + size)
    return Load(("/echo",), len(frame), "echo", body=frame, headers=(
        "connection: upgrade", "upgrade: websocket", "sec-websocket-version: 13", "sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ=="))


WORKLOADS = [
    Workload("grpc-unary", "gRPC unary, 64 × 1", GRPC, call(64, 1)),
    Workload("grpc-unary-16", "gRPC unary, 8 × 16", GRPC, call(8, 16)),
    Workload("grpc-ping", "gRPC ping-pong, 32 × 1", GRPC, ping_pong(32, 1)),
    Workload("grpc-ping-16", "gRPC ping-pong, 4 × 16", GRPC, ping_pong(4, 16)),
    Workload("grpc-ping-64k", "gRPC ping-pong, 64 KiB", replace(GRPC, bulk=True), ping_pong(8, 1, 64 * KIB)),
    Workload("grpc-stream", "gRPC server stream, a message", GRPC, replace(call(64, 1), paths=("/events/100",), mode="events")),
    Workload("sse", "SSE event, 200 streams", EVENTS, Load(("/events/100",), 100, "events", 200)),
    Workload("websocket", "WebSocket 100 B", WEBSOCKETS, websocket(100)),
    Workload("websocket-tls", "WebSocket 100 B, TLS", replace(WEBSOCKETS, tls=True), websocket(100)),
    Workload("websocket-60k", "WebSocket 60 kB", replace(WEBSOCKETS, bulk=True), websocket(60_000)),
]
