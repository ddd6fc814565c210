"""Passes connections from this machine's loopback to a port on the loopback of a lab's host, as `ssh -L` would."""

import asyncio
import contextlib
import socket

from .lan import enter

LOOPBACK = "127.0.0.1"


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(OSError), contextlib.closing(writer):
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()


async def _serve(listener: socket.socket, port: int) -> None:
    async def connect(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError), contextlib.closing(writer):
            far_reader, far_writer = await asyncio.open_connection(LOOPBACK, port)
            await asyncio.gather(_copy(reader, far_writer), _copy(far_reader, writer))

    await (await asyncio.start_server(connect, sock=listener)).serve_forever()


def forward(listener: socket.socket, namespace: str, port: int) -> None:
    """Serves until Ctrl-C. The listener stays in the namespace in which it was made."""
    enter(namespace)
    with contextlib.suppress(KeyboardInterrupt):
        asyncio.run(_serve(listener, port))
