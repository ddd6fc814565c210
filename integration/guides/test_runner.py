"""Without machines: every page has a test, every test accounts for its page, and the runner reads pages right."""

from pathlib import Path

import pytest

from guides import accounts, editing
from guides.page import Kind, Page, PageError, missing_lines
from runner import areas
from support import ROOT

DOCS = ROOT / "docs"
TESTS = {page: path for path in sorted(Path(__file__).parent.glob("*.py")) if (page := accounts.constant(path, "PAGE"))}
SAMPLE = """# Title

Run `afloat apply`, with `serve: all`.

1. A list:

   ```sh
   afloat drain n1 # a comment
   afloat undrain n1
   ```

```console
n1# afloat invite
afloat join …
n2# afloat join …
```

```yaml
vips: {}
```
"""
FILE = "cluster:\n  name: a    # stays\nvips:\n  web: {addresses: [192.0.2.100/24]}\n  # the end\n"


def test_every_guide_has_a_test_that_make_prove_runs():
    pages = {"tutorial.md", *(str(path.relative_to(DOCS)) for path in DOCS.glob("guides/*.md"))}
    assert sorted(TESTS) == sorted(pages)
    (area,) = (area for area in areas.load() if area.name == "guides")
    assert {str(test.relative_to(ROOT)) for test in TESTS.values()} <= set(area.proof_files())


@pytest.mark.parametrize("page", TESTS)
def test_every_step_runs_or_has_a_reason(page):
    faults = accounts.faults(TESTS[page], Page(DOCS / page))
    assert not faults, "\n".join(faults)


@pytest.fixture
def sample(tmp_path):
    (tmp_path / "sample.md").write_text(SAMPLE)
    return Page(tmp_path / "sample.md")


def test_a_page_has_steps_in_sentences_and_blocks(sample):
    assert [(step.line, step.kind.value, step.written, step.output) for step in sample.steps] == [
        (3, "command", "afloat apply", ""), (3, "phrase", "serve: all", ""), (8, "command", "afloat drain n1", ""),
        (9, "command", "afloat undrain n1", ""), (13, "command", "n1# afloat invite", "afloat join …\n"),
        (15, "command", "n2# afloat join …", ""), (19, "block", "vips: {}\n", "")]
    with pytest.raises(PageError, match="longer key"):
        sample.find("drain n1", [Kind.COMMAND])


@pytest.mark.parametrize("source, fault", [
    ('guide.run("afloat apply"); guide.paste("vips")', None),
    ('guide.run("afloat apply")', "sample.md:19: test.py neither runs `vips: {}`"),
    ('guide.paste("vips")', "sample.md:3: test.py neither runs `afloat apply`"),
    ('NOT_RUN = {"vips": "a reason"}; guide.run("afloat apply")', None),
    ('NOT_RUN = {"vips": ""}; guide.run("afloat apply")', "needs a reason"),
    ('NOT_RUN = {"vips": "a reason"}; guide.run("afloat apply"); guide.paste("vips")', "does run"),
    ('NOT_RUN = {"vips": "a reason", "pools": "a reason"}; guide.run("afloat apply")', "no step with `pools`"),
])
def test_a_forgotten_step_and_a_stale_reason_are_faults(sample, tmp_path, source, fault):
    (tmp_path / "test.py").write_text(f'guide.follow("Title"); {source}')
    assert [fault in found for found in accounts.faults(tmp_path / "test.py", sample)] == ([True] if fault else [])


def test_output_must_have_the_shown_lines_in_their_order():
    assert missing_lines("a  …  c\n…\nd\n", "a b c\nmore\nd\n") == []
    assert missing_lines("d\na\n", "a\nd\n") == ["a"]
    assert missing_lines("version 3\n", "version 33\n") == ["version 3"]


def test_an_edit_keeps_the_rest_of_the_file():
    assert editing.put(FILE, ["vips", "web"], "serve: all") == FILE.replace("]}", "], serve: all}")
    assert editing.put(FILE, ["cluster"], "name: b") == FILE.replace("name: a", "name: b")
    assert editing.put(FILE, ["api"], "tls: auto") == FILE + "\napi:\n  tls: auto\n"
    assert editing.paste(FILE, "cluster:\n  apply: yes\nvips:\n  web:\n    serve: all\n") == (
        "cluster:\n  name: a    # stays\n  apply: yes\nvips:\n  web:\n    serve: all\n  # the end\n")
