#!/usr/bin/python3
"""A consumer of a logical slot behind a VIP, as change data capture runs one.

    database_consumer.py CONNINFO SLOT

It prints the number of each row that a committed transaction inserted into `judged`, and confirms the transaction afterwards.
A failed attempt prints `error SQLSTATE TIME message`, with the time at which the attempt began. It never creates the slot.
"""

from __future__ import annotations

import re
import select
import sys
import time
from contextlib import closing
from typing import Any

import psycopg2
from psycopg2.extras import LogicalReplicationConnection

INSERT = re.compile(r"table public\.judged: INSERT: number\[bigint\]:(\d+)")
# A server without power sends no reset.
TIMEOUTS = "connect_timeout=2 keepalives_idle=1 keepalives_interval=1 keepalives_count=2 tcp_user_timeout=2000"
RETRY_SECONDS = 0.3


def consume(cursor: Any) -> None:
    numbers: list[str] = []
    while True:
        message = cursor.read_message()
        if message is None:
            sys.stdout.flush()
            select.select([cursor], [], [], 1)
        elif found := INSERT.match(message.payload):
            numbers.append(found[1])
        elif message.payload.startswith("COMMIT"):
            sys.stdout.writelines(f"{number}\n" for number in numbers)
            numbers.clear()
            cursor.send_feedback(flush_lsn=message.data_start)


def main() -> None:
    conninfo, slot = sys.argv[1:]
    while True:
        began = time.time()
        try:
            with closing(psycopg2.connect(f"{conninfo} {TIMEOUTS}", connection_factory=LogicalReplicationConnection)) as connection:
                cursor = connection.cursor()
                cursor.start_replication(slot, decode=True, status_interval=1)
                consume(cursor)
        except psycopg2.Error as error:
            print("error", error.pgcode or "-", began, *str(error).split(), flush=True)
        time.sleep(RETRY_SECONDS)


if __name__ == "__main__":
    main()
