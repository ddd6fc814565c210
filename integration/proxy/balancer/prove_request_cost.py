"""The instructions and system calls of one request, held to a budget. Timings are too noisy to show a creep of 2%.

Callgrind counts the balancer's worker thread for two numbers of requests. Their difference is free of the cost of connecting.
One request is in flight at a time, so the passes of the event loop do not depend on the machine's speed.
The profiles stay in .build/results/request-cost, for callgrind_annotate.
"""
# mypy: disable-error-code="untyped-decorator"

import platform
import re
import shutil
import socket
import ssl
import subprocess
import tempfile
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from lab import Host, Lan, pki, wait_until
from lab.agent import executables
from support import ROOT
from support.proxy.proxy_stage import ProxyStage

# Counted on amd64 with Swift 6.3.1 and the libraries of Debian 12. `own` and `libraries` are instructions.
# A commit that changes a figure gives the reason.
BUDGETS: dict[str, dict[str, int]] = {
    "http": {"own": 5_822, "libraries": 365, "calls": 6},
    "https": {"own": 6_597, "libraries": 14_448, "calls": 6},
    "http2": {"own": 13_345, "libraries": 23_766, "calls": 6},
    "handshake": {"own": 24_933, "libraries": 3_165_000, "calls": 23},
}
# It applies in both directions, because an unrecorded gain would hide the next creep.
TOLERANCE = 0.01
FEWER_REQUESTS = 100
# Reading a clock is a system call only under valgrind. The timer wheel's searches and the sweep of open files depend on elapsed time.
UNCOUNTED = re.compile("clock_gettime|gettimeofday|time_syscall|nextOccupied|nextExpired|OpenFiles.*sweep")
NAME, PLAIN_PORT, TLS_PORT, DUMP_PORT = "www.example.org", 8080, 8443, 8081
PROFILES = ROOT / ".build/results/request-cost"
CONFIGURATION = """balancer: {{threads: 1}}
listeners:
  plain: {{bind: ["127.0.0.1:{plain}"], pool: app}}
  dump: {{bind: ["127.0.0.1:{dump}"], routes: [{{match: {{path_regex: "."}}, respond: {{}}}}], pool: app}}
  secure: {{bind: ["127.0.0.1:{tls}"], pool: app, tls: {{certificates: [{pem}], ports: [{tls}]}}}}
pools:
  app: {{servers: {{s1: 127.0.0.1:9001, s2: 127.0.0.1:9002}}, check: none}}
"""
STATISTICS = "haproxy: {{statistics_port: 7781}}\n"
# Only the listener `dump` matches a pattern. So a request to it has callgrind write and reset the counts, before the response.
WRAPPER = """#!/bin/sh
echo $$ >{directory}/pid
exec valgrind -q --tool=callgrind --vgdb=no --separate-threads=yes --collect-systime=yes --compress-strings=no \\
  --dump-before=pcre2_match_8 --callgrind-out-file={directory}/profiles/thread {directory}/counted "$@"
"""

pytestmark = pytest.mark.skipif(
    (platform.machine(), platform.freedesktop_os_release().get("VERSION_CODENAME")) != ("x86_64", "bookworm"),
    reason="the budgets are for Debian 12 on amd64")


def read_profile(path: Path) -> Counter[str]:
    counts: Counter[str] = Counter()
    owner = function = previous = ""
    for line in path.read_text().splitlines():
        if line.startswith("ob="):
            owner = "own" if line.endswith("/counted") else "libraries"
        elif line.startswith("fn="):
            function = line
        # The line after `calls=` repeats the cost of the callee.
        elif line.startswith(tuple("0123456789+-*")) and not previous.startswith("calls="):
            _, instructions, calls, *_ = [*line.split(), "0", "0"]
            if not UNCOUNTED.search(function):
                counts.update({owner: int(instructions), "calls": int(calls)})
        previous = line
    return counts


def shake_hands(connection: socket.socket, context: ssl.SSLContext, settle: Callable[[], None]) -> None:
    """A full handshake and a request. Each flight reaches an idle worker in one segment, so the calls are the same every time."""
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    session = context.wrap_bio(incoming, outgoing, server_hostname=NAME)
    with suppress(ssl.SSLWantReadError):
        session.do_handshake()
    settle()
    connection.sendall(outgoing.read())
    incoming.write(connection.recv(1 << 16))
    session.do_handshake()
    session.write(f"GET / HTTP/1.1\r\nHost: {NAME}\r\n\r\n".encode())
    settle()
    connection.sendall(outgoing.read())
    incoming.write(connection.recv(1 << 16))
    try:
        response = session.read()
    except ssl.SSLWantReadError:  # The ticket came alone.
        incoming.write(connection.recv(1 << 16))
        response = session.read()
    assert response.startswith(b"HTTP/1.1 200")
    settle()


class Stage(ProxyStage):
    def __init__(self, host: Host, programs: Path, configuration: str) -> None:
        super().__init__(host)
        self.programs = programs
        self.pem = pki.self_signed(NAME).write(Path(host.directory, "www.pem"))
        # The agent starts the balancer that lies beside it. Valgrind cannot read Swift's debug information.
        for name in ("afloat", "afloat-elector"):
            shutil.copy(Path(executables(), name), programs)
        subprocess.run(["objcopy", "--strip-debug", Path(executables(), "afloat-balancer"), programs / "counted"], check=True)
        (programs / "afloat-balancer").write_text(WRAPPER.format(directory=programs))
        (programs / "afloat-balancer").chmod(0o755)
        # The profiles are written after the balancer has dropped its privileges.
        programs.chmod(0o755)
        (programs / "profiles").mkdir()
        (programs / "profiles").chmod(0o777)
        self.start_agent(configuration, str(programs), plain=PLAIN_PORT, tls=TLS_PORT, dump=DUMP_PORT, pem=self.pem)
        # Valgrind translates all code of the start and of the first request, which is slow on a busy machine.
        request = ("curl", "-sf", "-m", "20", f"http://127.0.0.1:{PLAIN_PORT}/")
        wait_until(lambda: host.run(*request, check=False, timeout=30).returncode == 0, 120, "a response from the balancer")
        threads = Path("/proc", (programs / "pid").read_text().strip(), "task")
        [self.worker] = [thread for thread in threads.iterdir() if (thread / "comm").read_text().startswith("worker")]

    def _settle(self) -> None:
        wait_until(lambda: "poll" in (self.worker / "wchan").read_text(), 30, "an idle worker", every=0.001)

    def count(self, row: str, requests: int) -> Counter[str]:
        self._load(row, requests)
        self.host.run("curl", "-sf", f"http://127.0.0.1:{DUMP_PORT}/", timeout=60)
        [profile] = (self.programs / "profiles").glob("thread.*")
        PROFILES.mkdir(parents=True, exist_ok=True)
        return read_profile(Path(shutil.move(profile, PROFILES / f"{row}-{requests}")))

    def _load(self, row: str, requests: int) -> None:
        if row == "handshake":
            context = ssl.create_default_context(cafile=self.pem)
            # Otherwise the host's openssl.cnf would choose the group.
            context.set_ecdh_curve("prime256v1")
            for _ in range(requests):
                with self.host.connect("127.0.0.1", TLS_PORT, timeout=30) as connection:
                    shake_hands(connection, context, self._settle)
            return
        url = f"http://127.0.0.1:{PLAIN_PORT}/" if row == "http" else f"https://127.0.0.1:{TLS_PORT}/"
        options = ["--npn-list=h2" if row == "http2" else "--h1", "--tls13-ciphers=TLS_AES_128_GCM_SHA256", "-H", "user-agent: h2load"]
        output = self.host.run(*self.others, "h2load", *options, "-n", str(requests), url, timeout=300).stdout
        assert f"status codes: {requests} 2xx" in output, output


@contextmanager
def staged(configuration: str) -> Iterator[Stage]:
    with tempfile.TemporaryDirectory() as programs, Lan(nodes=1, clients=0) as lan:
        yield Stage(lan.nodes[0], Path(programs), configuration)


@pytest.fixture(scope="module")
def stage() -> Iterator[Stage]:
    with staged(CONFIGURATION) as one:
        yield one


def cost(stage: Stage, row: str) -> dict[str, int]:
    added = 100 if row == "handshake" else 2000
    # The first requests open connections to the servers, and fill the libraries' caches.
    stage.count(row, FEWER_REQUESTS)
    fewer, more = stage.count(row, FEWER_REQUESTS), stage.count(row, FEWER_REQUESTS + added)
    # Rounding drops the few wake-ups by timers.
    return {kind: round((more[kind] - fewer[kind]) / added) for kind in BUDGETS[row]}


@pytest.mark.parametrize("row", BUDGETS)
def test_a_request_costs_its_budget(stage: Stage, row: str) -> None:
    counted = cost(stage, row)
    print(f"\n{row}: {counted}")
    assert counted == pytest.approx(BUDGETS[row], rel=TOLERANCE)


def test_the_statistics_for_haproxys_tools_add_at_most_a_hundredth(stage: Stage) -> None:
    without = cost(stage, "http")
    with staged(CONFIGURATION + STATISTICS) as counting:
        counted = cost(counting, "http")
    print(f"\nhttp without the section haproxy: {without}; with it: {counted}")
    assert counted["calls"] == without["calls"] and counted["own"] > without["own"]
    assert counted["own"] + counted["libraries"] <= 1.01 * (without["own"] + without["libraries"])
