"""A real gRPC server whose messages are raw bytes: grpc_server.py ADDRESS:PORT. SIGTERM stops it gracefully.

It prints "ready", and "cancelled" whenever a call of Wait ends.
"""

import signal
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import grpc

OPTIONS = [("grpc.max_receive_message_length", -1)]
SERVING, NOT_SERVING = b"\x08\x01", b"\x08\x02"
# The answers of grpc.health.v1 by the service's name. The empty name is the whole server.
HEALTH = {b"": SERVING, b"lab.Well": SERVING, b"lab.Ill": NOT_SERVING, b"lab.Unknown": b"", b"lab.Moody": SERVING}


def echo(message: bytes, context: grpc.ServicerContext) -> bytes:
    """Also repeats the metadata that begins with "lab", before and behind the message."""
    own = [(name, value) for name, value in context.invocation_metadata() if name.startswith("lab")]
    context.send_initial_metadata([*own, ("server", sys.argv[1])])
    context.set_trailing_metadata(own)
    return message


def chat(messages: Iterator[bytes], _context: grpc.ServicerContext) -> Iterator[bytes]:
    yield from messages


def join(messages: Iterator[bytes], _context: grpc.ServicerContext) -> bytes:
    return b"".join(messages)


def spell(message: bytes, context: grpc.ServicerContext) -> Iterator[bytes]:
    """Sends the bytes one by one. A space is a pause of two seconds, and "!" an error."""
    for byte in message:
        if byte == ord("!"):
            context.set_trailing_metadata([("grpc-status-details-bin", b"\0\xff" * 1000)])
            context.abort(grpc.StatusCode.FAILED_PRECONDITION, "nö: 100 %")
        elif byte == ord(" "):
            time.sleep(2)
        else:
            yield bytes([byte])


def wait(message: bytes, context: grpc.ServicerContext) -> Iterator[bytes]:
    ended = threading.Event()
    context.add_callback(ended.set)
    # After an early cancellation, gRPC does not resume this generator.
    context.add_callback(lambda: print("cancelled", flush=True))
    if message:
        yield message
    ended.wait(60)


def check(message: bytes, context: grpc.ServicerContext) -> bytes:
    if message[2:] not in HEALTH:
        context.abort(grpc.StatusCode.NOT_FOUND, "no such service")
    return HEALTH[message[2:]]


def toggle(name: bytes, _context: grpc.ServicerContext) -> bytes:
    HEALTH[name] = NOT_SERVING if HEALTH[name] == SERVING else SERVING
    return b""


def main() -> None:
    unary, streaming = grpc.unary_unary_rpc_method_handler, grpc.unary_stream_rpc_method_handler
    methods = {"Echo": unary(echo), "Toggle": unary(toggle), "Spell": streaming(spell), "Wait": streaming(wait),
               "Chat": grpc.stream_stream_rpc_method_handler(chat), "Join": grpc.stream_unary_rpc_method_handler(join)}
    services = [grpc.method_handlers_generic_handler("lab.Test", methods),
                grpc.method_handlers_generic_handler("grpc.health.v1.Health", {"Check": unary(check)})]
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    server = grpc.server(ThreadPoolExecutor(16), services, options=OPTIONS)
    server.add_insecure_port(sys.argv[1])
    server.start()
    print("ready", flush=True)
    signal.sigwait([signal.SIGTERM])
    server.stop(grace=10).wait()


if __name__ == "__main__":
    main()
