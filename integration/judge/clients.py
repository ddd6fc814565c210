"""Clients that visit the VIP at a steady rate, each on a new connection. A visit is known by the time of its start."""

import itertools
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from time import monotonic as now

from judge import web
from lab import Host
from lab.lan import enter

# Takes a source, the VIP and a time limit. Returns the error, or "".
Visit = Callable[[str, str, float], str]
VISIT_LIMIT, DOWNLOAD_LIMIT = 3, 90
MOST_VISITS = 200_000


class Clients:
    def __init__(self, host: Host, ends: Sequence[tuple[str, str]], visit: Visit, rate: int) -> None:
        self._pool = ThreadPoolExecutor(100, initializer=enter, initargs=(host.namespace,))
        self._ends = itertools.cycle(ends)
        self._open: set[float] = set()
        self._errors: dict[float, str] = {}
        self._last_failure = 0.0
        self.is_paused = False
        self._lock, self._stopped = threading.Lock(), threading.Event()
        threading.Thread(target=self._run, args=(visit, rate), daemon=True).start()

    def _run(self, visit: Visit, rate: int) -> None:
        for _ in range(MOST_VISITS):
            if self._stopped.wait(1 / rate):
                break
            if self.is_paused:
                continue
            with self._lock:
                self._open.add(start := now())
            self._pool.submit(self._visit, visit, start)
        # A time without clients must not count as clean.
        with self._lock:
            self._open.add(now())

    def _visit(self, visit: Visit, start: float) -> None:
        error = visit(*next(self._ends), VISIT_LIMIT)
        with self._lock:
            self._errors[start] = error
            self._open.remove(start)
            if error:
                self._last_failure = max(self._last_failure, start)

    def stop(self) -> None:
        self._stopped.set()

    def download(self, count: int) -> list[Future[str]]:
        """Returns once all downloads have begun."""
        begun = threading.Semaphore(0)
        downloads = [self._pool.submit(web.fetch, *next(self._ends), DOWNLOAD_LIMIT, ["/slow"], begun.release) for _ in range(count)]
        assert all(begun.acquire(timeout=10) for _ in downloads), "the downloads did not begin"
        return downloads

    def outage(self, since: float) -> float:
        """The seconds from `since` to the start of the last failed visit."""
        return max(0, self._last_failure - since)

    def clean_for(self, since: float) -> float:
        """The seconds without a failure, up to the oldest visit whose result is not known yet."""
        with self._lock:
            return min(self._open, default=now()) - max(self._last_failure, since)

    def summary(self, since: float) -> str:
        with self._lock:
            results = [error for start, error in self._errors.items() if start > since]
        errors = list(filter(None, results))
        return f"{len(errors)} of {len(results)} visits fail" + (f" ({', '.join(sorted(set(errors)))})" if errors else "")
