"""The README begins with what a user needs, and each of its measured figures is the one in the manual."""

import re

import pytest

from support import ROOT

README = (ROOT / "README.md").read_text()
MEASURED = "\n".join((ROOT / "docs" / page).read_text() for page in ("reference/performance.md", "internals/test-runner.md"))
# Each claim has its words in the README and on one of those pages. A name in braces stands for the same number in both.
CLAIMS = {
    "default failover": ("a pulled cable costs clients {a} ms", "a cable pull or a silent switch costs clients {a} ms"),
    "faults": ("through {a} of {b} injected faults",
               "Of the {b} faults at a holder or standby that apply to both, three nodes serve their clients through {a},"),
    "judge": ("{a} of its {b} cases pass", "{a} of {b} cells hold"),
    "heartbeat": ("with `heartbeat: {a}ms`", "compares a {a} ms heartbeat"),
    "default in the table": ("({a} ms with the default)", "a cable pull or a silent switch costs clients {a} ms"),
    "cable pull": ("| {a} ms | {b} ms (keepalived at its fastest) |", "| cable pull | {a} ms (…) | {b} ms"),
    "planned move": ("planned move of the VIP | {a} ms |", "| planned move | {a} ms (…) | – |"),
    "faults in the table": ("of the project's own {a} | {b} | {c} (keepalived with HAProxy) |",
                            "Of the {a} faults … serve their clients through {b}, and keepalived with HAProxy through {c}."),
    "PostgreSQL": ("loses power | {a} s | {b} s (Patroni at its fastest) |", "| power cut of the leader | {a} s (…) | {b} s"),
    "proxy": ("with {a} keep-alive connections | {b} µs | Afloat takes {c} of HAProxy",
              "| HTTP, {a} connections | {b} µs | … | {c} |"),
    "make test": ("# {a} minutes on two cores", "| `make test` from a clean clone | … | {a} min |"),
    "make test-all": ("# {a} minutes: all tests", "| `.ci/run` from a clean clone, … | … | {a} min |"),
}
NUMBER = r"\d+(?:[.,]\d+)*"
MEASUREMENT = rf"{NUMBER} (?:[mµn]?s|seconds|min|minutes|[KMG]iB of|of)\b|{NUMBER}%|\| {NUMBER}(?: \(| \|)"


def prose(page):
    """The text in one line, with links reduced to their words."""
    return " ".join(re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", page).split())


def pattern(words):
    return re.sub(r"\\\{(\w)\\\}", lambda name: rf"(?<![\d.,])(?P<{name[1]}>{NUMBER})", re.escape(words)).replace("…", "[^|]*?")


def figures(words, page):
    found = [match.groupdict() for match in re.finditer(pattern(words), prose(page))]
    assert len(found) == 1, f"{len(found)} places say: {words}"
    return found[0]


@pytest.mark.parametrize("claim", CLAIMS)
def test_a_figure_is_that_of_the_manual(claim):
    quoted, measured = CLAIMS[claim]
    assert figures(quoted, README) == figures(measured, MEASURED)


def test_every_measurement_is_compared():
    rest = prose(README)
    for quoted, _ in CLAIMS.values():
        rest = re.sub(pattern(quoted), "", rest)
    assert re.findall(MEASUREMENT, rest) == [], "add these to CLAIMS"


def test_users_come_before_developers():
    parts = ["docs/figures/dashboard.png", "apt install", "afloat init --vip", "make demo", "make test"]
    assert sorted(parts, key=README.index) == parts
    assert len(README.splitlines()) <= 150
