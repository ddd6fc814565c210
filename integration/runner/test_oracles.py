"""`make test-all` runs every test whose oracle is a lost write, two leaders or a wrong access, but soaks and version matrices."""

import ast

from runner import ROOT, areas, plan
from runner.oracles import PLAINLY_JUDGING, judging_tests, names

TOP = ROOT / "integration"
# A file, or one function of it.
EXEMPT = {
    "features/apply/prove_secrets_upgrade.py": "versions: release 0.3.0, for the secrets of test_witness_secrets.py",
    "guides/prove_writers.py": "soak: 100 of the faults in guides/test_galera.py and guides/test_redis.py",
    "guides/test_postgresql_upgrade.py": "versions: PostgreSQL 15 to 17",
    "postgresql/prove_agency.py::test_no_write_is_lost": "soak: three rounds of the events in guides/test_agency.py",
    "postgresql/prove_lived_in.py": "soak: 200 random steps",
    "postgresql/prove_slow_disk.py": "soak: the power cut and the move of test_postgresql.py, with flushes of 200 ms",
    "postgresql/test_soak.py": "soak: five steps of prove_lived_in.py",
    "postgresql/test_version_18.py": "versions: PostgreSQL 18",
    "release/portable/prove_image.py": "versions: the container's image, for the fence of test_service_ports.py",
}


def left_out_oracles(source, is_left_out):
    """Tests that reach an oracle, and that are slow or in a file that is left out."""
    body = ast.parse(source).body
    is_left_out |= any({"pytestmark", "slow"} <= names(node) for node in body)
    return [node.name for node in judging_tests(body)
            if is_left_out or any("slow" in names(decorator) for decorator in node.decorator_list)]


def test_only_soaks_and_version_matrices_keep_an_oracle_out_of_make_test_all():
    usual = {ROOT / file for area in areas.load() for file in area.test_files()}
    found = {f"{path.relative_to(TOP)}::{name}" for pattern in ("test_*.py", "prove_*.py") for path in TOP.rglob(pattern)
             for name in left_out_oracles(path.read_text(), path not in usual)}
    excused = {entry: {test for test in found if entry in (test, test.partition("::")[0])} for entry in EXEMPT}
    assert sorted(found.difference(*excused.values())) == [], "let `make test-all` run these"
    assert [entry for entry, tests in excused.items() if not tests] == [], "remove these from EXEMPT"


def test_a_lack_of_time_spares_every_file_with_an_oracle():
    jobs = plan.integration_jobs(areas.load(), plan.RELEASE)
    required = {job.command[-2] for job in jobs if not job.may_be_dropped}
    judging = {job.command[-2] for job in jobs if left_out_oracles((ROOT / job.command[-2]).read_text(), True)}
    assert required == judging | {f"integration/{file}" for file in PLAINLY_JUDGING}
    assert {"integration/postgresql/test_rewinds.py", "integration/proxy/web/test_auth.py"} <= required
