"""A real gRPC client for grpc_server.py. It prints one JSON object. Its own retries are off, so they hide no failure.

A message is a text, or a number of random bytes. `--steady` asks until standard input ends, after it has printed "ready".
"""

import argparse
import collections
import json
import queue
import random
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc

OPTIONS = [("grpc.max_receive_message_length", -1), ("grpc.enable_retries", 0), ("grpc.enable_http_proxy", 0),
           ("grpc.ssl_target_name_override", "www.example.org")]
METADATA = [("lab-text", "plain"), ("lab_under_score", "kept"), ("lab-bin", b"\0\r\n\xff")]
LONGEST_RUN = 120


def texts(metadata: Any) -> dict[str, str]:
    return {name: value.hex() if isinstance(value, bytes) else value for name, value in metadata or []}


def call(channel: grpc.Channel, options: argparse.Namespace) -> dict[str, Any]:
    """On the wire every kind of call is a stream in both directions."""
    messages = [random.randbytes(int(word)) if word.isdigit() else word.encode() for word in options.messages]

    def paced() -> Iterator[bytes]:
        for place, message in enumerate(messages):
            time.sleep(options.pause if place else 0)
            yield message

    running, got = channel.stream_stream(f"/lab.Test/{options.method}")(paced(), options.deadline, METADATA), []
    try:
        for message in running:
            got.append(message)
            if options.cancel:
                running.cancel()
    except grpc.RpcError:
        pass
    return {"code": running.code().name, "details": running.details(), "sizes": [len(one) for one in got],
            "is_echo": b"".join(got) == b"".join(messages), "initial": texts(running.initial_metadata()),
            "trailing": texts(running.trailing_metadata())}


def steady(channel: grpc.Channel, options: argparse.Namespace) -> dict[str, Any]:
    """Calls of Echo by four threads, or one call of Chat in which each message waits for the echo of the last."""
    ended, deadline = threading.Event(), time.monotonic() + LONGEST_RUN

    def echoes() -> list[str]:
        outcomes = []
        while not ended.wait(0.002) and time.monotonic() < deadline:
            try:
                _, done = channel.unary_unary("/lab.Test/Echo").with_call(b"text", 20)
                outcomes.append(texts(done.initial_metadata())["server"])
            except grpc.RpcError as error:
                outcomes.append(f"failed: {error.code().name}, {error.details()}")
        return outcomes

    def chat() -> list[str]:
        outbox: queue.SimpleQueue[bytes] = queue.SimpleQueue()
        outbox.put(b"text")
        running, outcomes = channel.stream_stream("/lab.Test/Chat")(iter(outbox.get, b""), LONGEST_RUN), []
        for message in running:
            outcomes.append("echoed")
            started.set()
            outbox.put(b"" if ended.wait(0.01) else message)
        return [*outcomes, running.code().name]

    started = threading.Event()
    channel.unary_unary("/lab.Test/Echo")(b"", 20)
    with ThreadPoolExecutor(4) as threads:
        runs = [threads.submit(chat)] if options.method == "Chat" else [threads.submit(echoes) for _ in range(4)]
        if options.method == "Chat":
            started.wait(20)
        print("ready", flush=True)
        sys.stdin.read()
        ended.set()
    return collections.Counter(outcome for run in runs for outcome in run.result())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("target")
    parser.add_argument("method")
    parser.add_argument("messages", nargs="*")
    parser.add_argument("--ca", type=Path, help="speak TLS and trust this authority")
    parser.add_argument("--deadline", type=float, default=20)
    parser.add_argument("--pause", type=float, default=0, help="seconds between messages")
    parser.add_argument("--cancel", action="store_true", help="cancel after the first message of the answer")
    parser.add_argument("--steady", action="store_true")
    options = parser.parse_args()
    channel = (grpc.secure_channel(options.target, grpc.ssl_channel_credentials(options.ca.read_bytes()), OPTIONS) if options.ca
               else grpc.insecure_channel(options.target, OPTIONS))
    with channel:
        print(json.dumps((steady if options.steady else call)(channel, options)))


if __name__ == "__main__":
    main()
