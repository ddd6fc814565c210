"""Clients of the cluster of all_features.py, and the promises that must hold after each step of an upgrade."""

from __future__ import annotations

import http.client
import threading
import time
from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Any

from lab import Machine, Traffic, wait_until
from release.upgrade.all_features import NAME, PLAIN_PORT, SITE_NAME, WEB_VIP, AllFeatures, ask
from support.postgresql.database_judge import RANGE, judge, longest_gap
from support.postgresql.database_trial import ClientHost
from support.postgresql.database_untouched import UntouchedTable

REQUESTS_PER_SECOND, HANDSHAKES_PER_SECOND = 300, 20
# A request fails after this many seconds. The margin is for stalls of the lab's machine.
REQUEST_TIMEOUT = 10
SETTLING_SECONDS = 60
# Commits may wait this much longer than in the slowest planned move of the older release, because such moves vary as much.
MARGIN_SECONDS = 0.5


class SecureClient:
    """Sends requests over https to the VIP, each on a new connection, and collects the certificates."""

    def __init__(self, cluster: AllFeatures) -> None:
        self._cluster = cluster
        self._stopped = threading.Event()
        self.requests = 0
        self.failures: list[str] = []
        self.certificates: set[bytes | None] = set()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        while not self._stopped.wait(1 / HANDSHAKES_PER_SECOND):
            self.requests += 1
            try:
                if (status := self._request()) != 200:
                    self.failures.append(f"status {status}")
            except (OSError, http.client.HTTPException) as error:
                self.failures.append(repr(error))

    def _request(self) -> int:
        connection = http.client.HTTPConnection(NAME)
        with self._cluster.lan.client.connect(WEB_VIP, 443, REQUEST_TIMEOUT) as plain, \
                self._cluster.authority.trust.wrap_socket(plain, server_hostname=NAME) as secure:
            self.certificates.add(secure.getpeercert(binary_form=True))
            connection.sock = secure
            connection.request("GET", "/")
            response = connection.getresponse()
            response.read()
            return response.status

    def stop(self) -> None:
        self._stopped.set()
        self._thread.join()


def stored_state(member: Machine) -> dict[str, Any]:
    """The registry of servers and the overrides, as one member has them. Times tell a kept entry from a new one."""
    status = ask(member, "status")
    return {
        "servers": {row["name"]: (row["address"], row["labels"], row["joined"]) for row in ask(member, "members", "--all")["servers"]},
        "drains": {drain["node"]: (drain["by"], drain.get("reason"), drain["since"]) for drain in status["drains"]},
        "switches": {listener["name"]: listener.get("switched") for listener in status["listeners"]},
        "weights": {server["name"]: server["weight"] for pool in status["pools"] if pool["name"] == "app" for server in pool["servers"]},
    }


def is_subsequence(part: Sequence[str], whole: Sequence[str]) -> bool:
    rest = iter(whole)
    return all(item in rest for item in part)


class Judge:
    """It collects the broken promises in `errors`, so that one run shows all of them."""

    def __init__(self, cluster: AllFeatures) -> None:
        self._cluster = cluster
        self.errors: list[str] = []
        # The steps declare these: drains of members, and the statuses that the alert of the failing server must have had.
        self.member_drains: dict[str, Any] = {}
        self.due_alerts: list[str] = []
        # The steps also declare the name's sites so far, and the end of the planned moves that set the limit for commits.
        self.sites = ["berlin"]
        self.planned_wait: float | None = None
        self.longest_wait = 0.0
        self.leader = cluster.wait_until_ok()
        self.holder: Machine = wait_until(cluster.web_holder, 30, "a holder of the VIP web")
        self._stored = stored_state(self.leader)
        assert all(self._stored["switches"].values()) and self._stored["weights"][cluster.weighted.name] == 50, self._stored
        assert set(self._stored["drains"]) == {cluster.drained.name} and len(self._stored["servers"]) == 3, self._stored
        self._certificate = cluster.authority.served(WEB_VIP, NAME)
        self._untouched = UntouchedTable(cluster, self.leader)
        self._leaders, self._holders = [self.leader.name], [self.holder.name]
        self._earlier_alerts = len(cluster.webhook.messages)
        self._requests = 0
        self._writer = ClientHost(cluster.lan.client, RANGE)
        self._secure = SecureClient(cluster)
        self._secure_failures = 0
        self._traffic = Traffic(cluster.lan.client, WEB_VIP, PLAIN_PORT, rate=REQUESTS_PER_SECOND, cookies=False,
                                timeout=1000 * REQUEST_TIMEOUT)
        wait_until(lambda: self._writer.served_within(0.5), 30, "the first writes")
        self._lap_began = time.time()

    def alerts(self) -> list[dict[str, Any]]:
        """The events that the webhook has got since the start, each with the name of its `sender`."""
        messages = self._cluster.webhook.messages[self._earlier_alerts:]
        return [{**event, "sender": message["node"]} for message in messages for event in message["events"]]

    def failure_alerts(self) -> list[dict[str, Any]]:
        return [one for one in self.alerts() if (one["kind"], one["subject"]) == ("server_down", f"app/{self._cluster.failing.name}")]

    def judge_step(self, step: str, leaders: Sequence[Machine], holders: Sequence[Machine]) -> str:
        """Waits for the cluster to settle, and returns a row of figures. `leaders` and `holders` are the outcomes that the plan allows."""
        unsettled = self._settle()
        self.leader = self._cluster.wait_until_calm(SETTLING_SECONDS)
        self.holder = wait_until(self._cluster.web_holder, 30, "a holder of the VIP web")
        wait_until(lambda: self._writer.served_within(0.5), SETTLING_SECONDS, f"writes after: {step}")
        errors = [*unsettled, *self._database_errors(), *self._certificate_errors()]
        for role, machine, allowed, history in (("leader", self.leader, leaders, self._leaders),
                                                ("holder", self.holder, holders, self._holders)):
            if machine not in allowed:
                errors.append(f"the {role} is {machine.name}, against the plan")
            if machine.name != history[-1]:
                history.append(machine.name)
        seen, began, self._lap_began = self._traffic.lap(), self._lap_began, time.time()
        wait = self._commit_wait(began, self._lap_began)
        self.longest_wait = max(self.longest_wait, wait)
        if self.planned_wait is not None and wait > self.planned_wait + MARGIN_SECONDS:
            errors.append(f"commits waited {wait:.2f} s, and only {self.planned_wait:.2f} s in a planned move")
        self.errors += [f"{step}: {error}" for error in (*errors, *self._request_errors(seen))]
        return f"{seen['requests']:6,} requests, {seen['failed']} failed; commits waited {wait:5.2f} s"

    def _commit_wait(self, since: float, until: float) -> float:
        """The longest time without an acknowledgement, or of one acknowledged commit."""
        self._writer.listen()
        writes = self._writer.writes
        own = [one.ended - one.began for one in writes if one.result == "acknowledged" and since < one.ended <= until]
        return max([longest_gap(writes, since, until), *own])

    def _is_failing(self) -> bool:
        return self.due_alerts[-1:] == ["firing"]

    def _settle(self) -> list[str]:
        deadline = time.monotonic() + SETTLING_SECONDS
        while (errors := list(self._unsettled())) and time.monotonic() < deadline:
            time.sleep(0.5)
        return errors

    def _unsettled(self) -> Iterator[str]:
        cluster = self._cluster
        for member in cluster.machines:
            yield from self._view_errors(member)
        if (answers := cluster.answers()) != {site: [cluster.sites[self.sites[-1]]] for site in cluster.sites}:
            yield f"the name belongs to {self.sites[-1]}, but the sites answer {answers}"

    def _view_errors(self, member: Machine) -> Iterator[str]:
        cluster, is_failing = self._cluster, self._is_failing()
        status = ask(member, "status")
        # The failing server and a drained member are reasons for a worse verdict.
        if status["verdict"] != "OK" and not is_failing and not self.member_drains:
            yield f"{member.name} says {status['verdict']}: {status['reasons']}"
        states = {one["name"]: one["state"] for one in status["members"]}
        if any(states[one.name] not in (("draining", "drained") if one.name in self.member_drains else ("alive",))
               for one in cluster.machines):
            yield f"{member.name} sees the members as {states}"
        if (stored := stored_state(member)) != {**self._stored, "drains": {**self._stored["drains"], **self.member_drains}}:
            yield f"{member.name} has {stored} instead of {self._stored}, with the drains {self.member_drains}"
        rows = {row["name"]: (row["heard"], row["pools"].get("app")) for row in ask(member, "members", "--all")["servers"]}
        wanted = {cluster.weighted.name: "up", cluster.failing.name: "down" if is_failing else "up", cluster.drained.name: "drain"}
        if rows != {name: (True, state) for name, state in wanted.items()}:
            yield f"{member.name} sees the servers as {rows}"

    def _database_errors(self) -> Iterator[str]:
        verdict = judge(self._writer.writes, self._writer.reads, self._cluster.numbers(self.leader))
        # A read is compared with all later writes, so judging it again at each step would take minutes.
        self._writer.reads.clear()
        if not verdict.sound:
            yield str(verdict)
        if copied := self._untouched.copied_anew():
            yield f"{', '.join(copied)} got a new copy"

    def _certificate_errors(self) -> Iterator[str]:
        authority = self._cluster.authority
        for member in self._cluster.machines:
            if (served := authority.served(member.host.address, NAME)) != self._certificate:
                yield f"{member.name} serves {'another' if served else 'no'} certificate"

    def _request_errors(self, seen: dict[str, Any]) -> Iterator[str]:
        self._requests += seen["requests"]
        if seen["failed"] or not seen["requests"]:
            yield f"requests failed: {seen}"
        if self._cluster.drained.name in seen["servers"]:
            yield f"the drained server got requests: {seen['servers']}"
        if not self._is_failing() and len(seen["servers"]) < 2:
            yield f"a server of the pool got no request: {seen['servers']}"
        if failures := self._secure.failures[self._secure_failures:]:
            self._secure_failures += len(failures)
            yield f"requests over https failed: {failures}"

    def _alert_errors(self) -> Iterator[str]:
        failure = self.failure_alerts()
        if [one["status"] for one in failure] != self.due_alerts:
            yield f"the failing server should have the alerts {self.due_alerts}: {failure}"
        others = [one for one in self.alerts() if one not in failure]
        # Moves are alerted also when planned. Quick ones may share an event, so not each of them has its own.
        for kind, subject, history in (("leader_changed", "db", self._leaders), ("vip_moved", "db", self._leaders),
                                       ("vip_moved", "web", self._holders), ("site_changed", SITE_NAME, self.sites)):
            moves = [one for one in others if (one["kind"], one["subject"]) == (kind, subject)]
            others = [one for one in others if one not in moves]
            if not is_subsequence([one["to"] for one in moves], history[1:]):
                yield f"the alerts {[one['text'] for one in moves]} do not match the moves {history}"
        yield from (f"false alert from {one['sender']} at {one['time']}: {one['text']}" for one in others)

    def conclude(self) -> list[str]:
        """Stops the clients, judges the whole run, and returns its totals."""
        self._secure.stop()
        self._writer.stop()
        self._traffic.stop()
        writes = sorted((write for write in self._writer.writes if write.result == "acknowledged"), key=lambda write: write.at)
        # Each promotion starts a timeline, so this also shows a leader that came and went within one step.
        terms = [node for (node, _), _ in groupby(writes, lambda write: (write.node, write.timeline))]
        if terms != self._leaders:
            self.errors.append(f"the writes went to {terms}, and the planned leaders were {self._leaders}")
        verdict = judge(self._writer.writes, self._writer.reads, self._cluster.numbers(self.leader))
        if not verdict.sound:
            self.errors.append(str(verdict))
        orders = self._cluster.authority.ordered()
        if orders != [NAME] or len(self._secure.certificates) != 1:
            self.errors.append(f"clients saw {len(self._secure.certificates)} certificates, and the orders were {orders}")
        self.errors += self._alert_errors()
        return [
            f"requests     {self._requests:,} over http, {self._secure.requests:,} over https",
            f"database     {verdict.acknowledged:,} acknowledged writes, {len(verdict.lost)} lost; leaders {' '.join(terms)}",
            f"commits      waited at most {self.longest_wait:.2f} s; in a planned move of the older release {self.planned_wait:.2f} s",
            f"DNS name     at {' '.join(self.sites)}",
            f"certificate  {len(self._secure.certificates)} seen, {len(orders)} ordered",
            *(f"alert        from {one['sender']}: {one['status']}: {one['text']}" for one in self.alerts())]
