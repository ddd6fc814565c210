"""Fixtures: a LAN of namespaces, backends on it, and Afloat on its nodes. Every test gets its own, fresh."""

import contextlib
import os
import shutil
import subprocess
import tempfile

import pytest

from lab import Backend, Cluster, Lan, executables, sweep
from lab.agent import available
from lab.crashes import assert_no_crash
from lab.violation import is_violation
from runner import ROOT, plan
from runner.jobs import MARKED_LOADS, VIOLATION
from support.proxy import lone_balancer

# At the default heartbeat, a host that stalls for 35 ms moves a VIP. So tests that share the machine get a slower one.
CALM_HEARTBEAT, ELECTION_HEARTBEAT = "100ms", "40ms"
UNOPTIMIZED = [os.path.realpath(ROOT / build.directory) for build in (plan.QUICK, plan.DEBUG)]


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config):
    # Every start of pytest closes its shared directory to other users, which would lock out the balancers of runs beside it.
    if not config.option.basetemp:
        config.option.basetemp = tempfile.mkdtemp(prefix="afloat-pytest-")
        if not os.environ.get("AFLOAT_LAB_KEEP_LOGS"):
            config.add_cleanup(lambda: shutil.rmtree(config.option.basetemp, ignore_errors=True))


def pytest_sessionstart(session):
    if os.geteuid() != 0:
        raise pytest.UsageError("the tests make network namespaces: run them as root")
    if not available():
        raise pytest.UsageError(f"the programs are missing in {executables()}: make build")
    sweep()


def pytest_runtest_setup(item):
    if item.get_closest_marker("optimized") and os.path.realpath(executables()) in UNOPTIMIZED:
        pytest.skip("it measures the release build: make test-all AREA=…")


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(item, call):
    if call.excinfo and is_violation(call.excinfo.value):
        item.user_properties.append((VIOLATION, call.when))
    outcome = yield
    report = outcome.get_result()
    if report.when == "call" and report.failed:
        for cluster in getattr(item, "clusters", []):
            report.sections.append(("agents", cluster.logs()))


class Stage:
    """Makes labs and clusters for one test, and clears them away after it."""

    def __init__(self, item):
        self.item = item
        self.item.clusters = []
        self.lans = []
        self.is_of_election = "election" in item.path.relative_to(item.config.rootpath).parts

    def lan(self, **options):
        lan = Lan(**options)
        self.lans.append(lan)
        return lan.up()

    def backends(self, lan):
        return [Backend(host).start() for host in lan.backends]

    def cluster(self, nodes=3, backends=0, clients=1, start=True, ipv6=False, second=False, **options):
        """Agents on `nodes` hosts, in front of nginx on `backends` hosts; waits until the VIP is held and served, and
        others may take it."""
        has_own_timing = self.is_of_election and "dead_after" in options.get("cluster", {})
        if not any(map(self.item.get_closest_marker, MARKED_LOADS)) and not has_own_timing:
            options.setdefault("heartbeat", ELECTION_HEARTBEAT if self.is_of_election else CALM_HEARTBEAT)
        lan = self.lan(nodes=nodes, backends=backends, clients=clients, ipv6=ipv6, second=second)
        cluster = Cluster(lan, backends=self.backends(lan), **options)
        self.item.clusters.append(cluster)
        if start:
            cluster.start()
            cluster.wait_for_holder()
            if backends:
                cluster.wait_for_service()
            cluster.give_time_to_settle()
        return cluster

    def clear(self):
        with contextlib.ExitStack() as stack:
            for lan in reversed(self.lans):
                stack.callback(lan.down)
            for cluster in self.item.clusters:
                cluster.stop()


@pytest.fixture
def stage(request):
    made = Stage(request.node)
    try:
        yield made
    finally:
        made.clear()


@pytest.fixture(scope="session")
def afloat():
    """Runs `afloat …` outside any lab; returns the finished process."""

    def run(*arguments, **options):
        options.setdefault("capture_output", True)
        options.setdefault("text", True)
        done = subprocess.run([os.path.join(executables(), "afloat"), *arguments], timeout=60, **options)
        assert_no_crash(done)
        return done

    return run


@pytest.fixture
def lone(stage):
    """A lone balancer (no cluster) in front of servers that a test writes itself; see `lone_balancer.start`."""
    made = []

    def start(*behaviours, **options):
        one = lone_balancer.start(stage.lan(nodes=1, backends=len(behaviours)), *behaviours, **options)
        made.append(one)
        stage.item.clusters.append(one)
        return one

    yield start
    for one in made:
        one.close()
