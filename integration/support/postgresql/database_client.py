#!/usr/bin/python3
"""A client host of a database behind a VIP: writers that insert numbers, each in a transaction of its own, and a reader.

    database_client.py ADDRESS FIRST [OWN]

With OWN, it is a light client on a member: it tries that address before the VIP, and stays only on a primary.

Numbers count from FIRST. A line of JSON on standard output tells of each write and read that ended, and how.

A writer that gets no answer soon goes on with a new connection and the next number. The write that hangs keeps its connection
and may still end either way. So the time without acknowledgements is found to a few dozen milliseconds, whatever hangs.
"""

from __future__ import annotations

import asyncio
import itertools
import json
import random
import select
import sys
import time
from collections.abc import Iterator
from typing import Any

import psycopg2
from psycopg2 import extensions

WRITERS = 4
PAUSE = 0.02
# Each try at a replica costs that server a process.
MEMBER_PAUSE = 0.2
CONNECT_PATIENCE = 0.2
# A SYN that nobody answers is replaced after so long; the kernel would repeat it after a second.
SYN_PATIENCE = 0.03
# A server that has accepted a write keeps a backend for it, so a writer asks anew at growing intervals only.
PATIENCE = 0.1
LONGEST_PATIENCE = 5.0
GIVE_UP = 20.0
# Numbers that a read goes back.
READ_BACK = 200

INSERT = "insert into judged (number) values (%s) returning node, timeline, extract(epoch from at)::float8"
READ = """select judge_node(), array(select number from judged where number > %s and number < %s), case when pg_is_in_recovery() then 0
    else ('x' || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))::bit(32)::int end"""


def settle(moved: asyncio.Future[None]) -> None:
    if not moved.done():
        moved.set_result(None)


async def answered(connection: Any) -> None:
    """Until the connection has done what it was told."""
    loop = asyncio.get_running_loop()
    while (state := connection.poll()) != extensions.POLL_OK:
        moved = loop.create_future()
        wait, leave = ((loop.add_reader, loop.remove_reader) if state == extensions.POLL_READ
                       else (loop.add_writer, loop.remove_writer))
        descriptor = connection.fileno()
        wait(descriptor, settle, moved)
        try:
            await moved
        finally:
            leave(descriptor)


async def accepted(connection: Any) -> bool:
    """Whether the server's kernel answers a new connection soon."""
    deadline = time.monotonic() + SYN_PATIENCE
    while not select.select([], [connection], [], 0)[1]:
        if time.monotonic() > deadline:
            return False
        await asyncio.sleep(SYN_PATIENCE / 3)
    return True


class Client:
    """What the writers and the reader of this host share."""

    def __init__(self, address: str, first: int, own: str = "") -> None:
        self.addresses = [own, address] if own else [address]
        self.pause = MEMBER_PAUSE if own else PAUSE
        self.session = "primary" if own else "any"
        self.first = first
        self.numbers: Iterator[int] = itertools.count(first)
        self.newest = first
        self.hanging: set[asyncio.Task[bool]] = set()

    async def connect(self) -> Any:
        for address in self.addresses:
            if connection := await self.connect_to(address):
                return connection
        return None

    async def connect_to(self, address: str) -> Any:
        """A new connection, or None. A try that hangs is joined by others, so a busy server has more time than a silent one takes.

        A try keeps its place in the server's queue. Otherwise abandoned tries could fill that queue for good.
        """
        tries: set[asyncio.Task[Any]] = set()
        deadline = time.monotonic() + GIVE_UP
        try:
            while time.monotonic() < deadline:
                tries.add(asyncio.create_task(self.connect_once(address)))
                done, tries = await asyncio.wait(tries, timeout=CONNECT_PATIENCE, return_when=asyncio.FIRST_COMPLETED)
                first, *rest = [one.result() for one in done if one.result()] or [None]
                for connection in rest:
                    connection.close()
                if first or not tries:
                    return first
                if done:
                    await asyncio.sleep(self.pause)
            return None
        finally:
            for one in tries:
                if not one.cancel() and one.result():
                    one.result().close()

    async def connect_once(self, address: str) -> Any:
        connection = None
        try:
            connection = psycopg2.connect(
                host=address, user="judge", dbname="postgres", sslmode="disable", gssencmode="disable", async_=1,
                target_session_attrs=self.session)
            if await accepted(connection):
                await answered(connection)
                return connection
            connection.close()
        except (psycopg2.Error, OSError):
            pass
        except asyncio.CancelledError:
            if connection:
                connection.close()
            raise
        return None

    async def write(self, connection: Any, number: int) -> bool:
        """Whether it was acknowledged. The connection is closed if not, or if its writer has left it."""
        told = {"write": number, "began": time.time(), "result": "unknown"}
        try:
            cursor = connection.cursor()
            cursor.execute(INSERT, (number,))
            await asyncio.wait_for(answered(connection), GIVE_UP)
            told["node"], told["timeline"], told["at"] = cursor.fetchone()
            # PostgreSQL acknowledges a commit whose wait for copies was cancelled, and warns.
            alone = any("might not have been replicated" in notice for notice in connection.notices)
            told["result"] = "alone" if alone else "acknowledged"
            self.newest = max(self.newest, number)
        except (psycopg2.Error, OSError) as error:
            # An error that leaves the connection open is PostgreSQL's word that nothing was written.
            refused = isinstance(error, psycopg2.Error) and error.pgcode and error.pgcode[:2] not in ("57", "58", "08", "XX")
            told["result"] = "refused" if refused and not connection.closed else "unknown"
            told["error"] = str(error).strip().split("\n")[0]
            connection.close()
        print(json.dumps({**told, "ended": time.time()}), flush=True)
        if asyncio.current_task() in self.hanging:
            connection.close()
        return told["result"] in ("acknowledged", "alone")

    async def write_for_ever(self) -> None:
        connection = None
        patience = PATIENCE
        while True:
            connection = connection or await self.connect()
            if not connection:
                await asyncio.sleep(random.uniform(0.5, 1.5) * self.pause)
                continue
            writing = asyncio.create_task(self.write(connection, next(self.numbers)))
            done, _ = await asyncio.wait({writing}, timeout=patience)
            if not done:
                self.hanging.add(writing)
                writing.add_done_callback(self.hanging.discard)
                patience = min(2 * patience, LONGEST_PATIENCE)
                connection = None
            elif writing.result():
                patience = PATIENCE
            else:
                connection = None
            await asyncio.sleep(random.uniform(0.5, 1.5) * self.pause)

    async def read_for_ever(self) -> None:
        connection = None
        while True:
            connection = connection or await self.connect()
            above = max(self.first - 1, self.newest - READ_BACK)
            began = time.time()
            if connection:
                try:
                    cursor = connection.cursor()
                    cursor.execute(READ, (above, self.first + 10**9))
                    await asyncio.wait_for(answered(connection), 2 * CONNECT_PATIENCE)
                    node, numbers, timeline = cursor.fetchone()
                    told = {"read": numbers, "above": above, "node": node, "timeline": timeline, "began": began, "ended": time.time()}
                    print(json.dumps(told), flush=True)
                except (psycopg2.Error, OSError):
                    connection.close()
                    connection = None
            await asyncio.sleep(2 * self.pause)


async def tell_of_delays() -> None:
    """The lab's machine is shared: what its client notices says little for a time in which the client itself was held up."""
    while True:
        began = time.time()
        await asyncio.sleep(PAUSE)
        late = time.time() - began - PAUSE
        if late > PATIENCE:
            print(json.dumps({"late": late, "ended": time.time()}), flush=True)


async def main() -> None:
    client = Client(sys.argv[1], int(sys.argv[2]), *sys.argv[3:])
    writers = 1 if sys.argv[3:] else WRITERS
    await asyncio.gather(tell_of_delays(), client.read_for_ever(), *(client.write_for_ever() for _ in range(writers)))


if __name__ == "__main__":
    asyncio.run(main())
