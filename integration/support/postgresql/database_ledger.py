"""Clients that write without a break, and the account of all rows that they were promised."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from lab import Violation, wait_until
from support.postgresql.database_judge import RANGE, Read, Write, judge, longest_overstay, reads_of_deposed
from support.postgresql.database_trial import ClientHost

# Writes that are judged again with the next reads, which go back 200 numbers.
OVERLAP = 500
# Seconds for which a primary without its lease may answer programs on its own machine: usually, and after its agent has started.
GRACE_PERIOD, START_GRACE_PERIOD = 2.0, 10.0
# For a hook that still runs, the shutdown, and an agent's restart.
MARGIN = 3.0


class Ledger:
    """A row that was acknowledged or read must stay, unless `give_up` names its time."""

    def __init__(self, host: Any) -> None:
        self._client = ClientHost(host, RANGE)
        self._hosts = 1
        # The members with a client, by that client's range of numbers.
        self._members: dict[int, str] = {}
        self._writes: list[Write] = []
        self._reads: list[Read] = []
        self._given_up: tuple[float, float] | None = None
        self.promised: set[int] = set()

    @contextmanager
    def second_client(self, host: Any) -> Iterator[None]:
        """Another host writes and reads meanwhile."""
        self._hosts += 1
        client = ClientHost(host, self._hosts * RANGE)
        try:
            wait_until(lambda: client.served_within(0.5), 20, "a write of the second client", every=0.1)
            yield
        finally:
            client.stop()
            self._take(client)

    @contextmanager
    def member_clients(self, hosts: Sequence[Any]) -> Iterator[None]:
        """A client on each of these members writes and reads meanwhile, at the member's own address or else at the VIP."""
        clients = [ClientHost(host, (self._hosts + place) * RANGE, is_member=True) for place, host in enumerate(hosts, 1)]
        self._members.update({self._hosts + place: host.name for place, host in enumerate(hosts, 1)})
        self._hosts += len(clients)
        try:
            wait_until(lambda: all(client.served_within(2) for client in clients), 30, "a write from each member", every=0.1)
            yield
        finally:
            for client in clients:
                client.stop()
                self._take(client)

    def wait_for_write(self, timeout: float = 60, not_by: str = "") -> None:
        """Until a write that begins from now on is acknowledged, by another node than `not_by`."""
        since = time.time()

        def written() -> bool:
            self._client.listen()
            return any(one.result == "acknowledged" and one.began > since and one.node != not_by for one in self._client.writes[-100:])

        wait_until(written, timeout, f"a write on another leader than {not_by}" if not_by else "an acknowledged write", every=0.1)

    def give_up(self, since: float, until: float) -> None:
        """An operator has accepted the loss of the writes between these times."""
        self._given_up = (since, until)

    def close_period(self) -> None:
        """Takes in what the clients have seen. The rows for `check` must be read afterwards."""
        self._client.listen()
        self._take(self._client)

    def _take(self, client: ClientHost) -> None:
        self._writes += client.writes
        self._reads += client.reads
        client.writes.clear()
        client.reads.clear()

    def check(self, rows: list[int], grace_period: float = GRACE_PERIOD) -> None:
        there = set(rows)
        if self._given_up:
            self._forget(there, *self._given_up)
            self._given_up = None
        self._excuse_local_reads(grace_period)
        verdict = judge(self._writes, self._reads, rows)
        verdict.lost = sorted({*verdict.lost, *(self.promised - there)})
        verdict.assert_sound()
        self.promised.update(write.number for write in self._writes if write.result == "acknowledged")
        self.promised.update(*(read.numbers for read in self._reads))
        self._writes, self._reads = self._writes[-OVERLAP:], []

    def _excuse_local_reads(self, grace_period: float) -> None:
        """A deposed primary may give stale rows only to a client on its own machine, and only within the grace period."""
        late = reads_of_deposed(self._writes, self._reads)
        if remote := [read for read in late if self._members.get((read.above + 1) // RANGE) != read.node]:
            raise Violation(f"{remote[0].node} has answered {len(remote)} reads of other hosts after its successor's first write")
        if (seconds := longest_overstay(late)) > grace_period + MARGIN:
            nodes = " or ".join(sorted({read.node for read in late}))
            raise Violation(f"{nodes} has answered local reads as a deposed primary for {seconds:.1f} s")
        self._reads = [read for read in self._reads if read not in late]

    def _forget(self, there: set[int], since: float, until: float) -> None:
        back = [write.number for write in self._writes if since < write.began < until and write.number in there]
        assert not back, f"the restore was undone: {len(back)} rows from after its target are there"
        kept = there | self.promised | {write.number for write in self._writes if write.ended < since or write.began > until}
        self._writes = [write for write in self._writes if write.number in kept]
        self._reads = [replace(read, numbers=frozenset(read.numbers & kept)) for read in self._reads]
